// The client's session. It numbers the writes, so that the server executes each write only once.
//
// Sequence numbers are assigned in order and released when a write ends, whatever its outcome. The
// client acknowledges all numbers below the lowest one in use. The server may then delete their
// replies, and refuses late copies of those writes. The window limits how far the newest number may
// be ahead, since the server keeps only a limited number of replies. If the server has lost the
// session (after an hour without use, or after a restore), or a clone of this process uses it, the
// client opens a new one. The class belongs to the client's executor and makes no calls itself.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

namespace keel {

class Session {
 public:
  enum class State : uint8_t {
    kNone,
    kOpening,
    kOpen,
    kUnsupported,  // the server does not support sessions
  };
  struct Number {
    uint64_t session = 0;
    uint64_t sequence = 0;
    uint64_t nonce = 0;
  };

  explicit Session(size_t window) : window_(window) {}

  [[nodiscard]] State state() const { return state_; }
  [[nodiscard]] uint64_t id() const { return id_; }

  void OnOpening() { state_ = State::kOpening; }
  void OnOpened(uint64_t id);
  void OnOpenFailed() { state_ = State::kNone; }
  void OnUnsupported() { state_ = State::kUnsupported; }
  // Called when the server no longer has session `id`.
  void OnGone(uint64_t id);

  [[nodiscard]] bool HasRoom() const;
  // Needs an open session with room.
  [[nodiscard]] Number Take();
  // Called when the write has ended: its reply has arrived, or the caller no longer waits for it.
  // Returns the call that has waited for this, or 0.
  uint64_t ReleaseSequence(Number number);
  // Makes `call` wait until its write is the oldest of its session. Returns false if it already is.
  [[nodiscard]] bool AwaitOldest(Number number, uint64_t call);
  // All writes of `session` up to this number have ended. An old session must have an open write.
  [[nodiscard]] uint64_t Acknowledged(uint64_t session) const;

 private:
  const size_t window_;
  State state_ = State::kNone;
  uint64_t id_ = 0;
  uint64_t last_ = 0;
  // Maps the session and sequence of each open write to its call if that waits, and otherwise to 0.
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> open_;
};

}  // namespace keel
