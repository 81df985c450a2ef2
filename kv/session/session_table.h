// The sessions of clients, by which a command that is sent twice takes effect once.
//
// A client opens a session through the log, and the session is bound to its user. Each command has
// a sequence number and the lowest number whose outcome the client still needs; older outcomes are
// deleted. If a command arrives again, the client gets the stored outcome. A session that was
// unused for `idle_max_ms` of elapsed time is deleted, and its commands are then refused and never
// applied.
//
// A cloned process has the session and the numbers of its original. So each outcome is stored with
// the random nonce of its call, and no other call gets it.
//
// No limit refuses the command with the lowest unacknowledged number, because the client can
// acknowledge nothing until that one ends. So each session may have one outcome beyond the limits.
//
// The whole table is in memory and also in the engine, so its size is limited. When it is full, the
// user who has the largest part loses the sessions that were unused for the longest time. So no
// user can take another one's fair share. The table belongs to the apply role.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"

namespace keel::kv {

// These limits affect how the log is applied. Every member must have the same ones, or the members'
// states will differ.
struct SessionLimits {
  size_t table_bytes_max = size_t{64} << 20;   // unless max-session-bytes is set
  size_t answers_max = 1'024;                  // unacknowledged outcomes per session
  size_t answers_bytes_max = size_t{1} << 20;  // bytes of outcomes per session
  size_t answer_bytes_max = size_t{64} << 10;  // a larger outcome is not kept
  uint64_t idle_max_ms = 3'600'000;
  // In a full table, a user's requests replace its own sessions only after this time without use.
  uint64_t idle_min_ms = 60'000;
};

class SessionTable {
 public:
  // The memory of a session without outcomes, and of an outcome in addition to its encoding.
  static constexpr size_t kSessionBytes = 256;
  static constexpr size_t kAnswerOverheadBytes = 96;
  // A full table keeps no larger outcome, so it stays below twice its limit.
  static constexpr size_t kSmallAnswerBytes = kSessionBytes - kAnswerOverheadBytes;

  explicit SessionTable(const SessionLimits& limits) : limits_(limits) {}
  void SetBytesMax(size_t bytes_max) { limits_.table_bytes_max = bytes_max; }

  struct Scope {
    WriteBatch* batch = nullptr;
    uint64_t elapsed_ms = 0;
  };

  [[nodiscard]] KvError Open(SessionId id, const std::string& user, const Scope& scope);
  [[nodiscard]] KvError Close(SessionId id, const std::string& user, const Scope& scope);
  void DropAllOf(const std::string& user, const Scope& scope);
  // Deletes sessions that were unused for too long. If there are very many, later calls continue.
  void Expire(const Scope& scope);

  // The result of the check before a command is applied. Without an error and an answer, the
  // command is applied.
  struct DuplicateCheck {
    KvError refused = KvError::kNone;
    std::optional<Outcome> answer;
  };
  [[nodiscard]] DuplicateCheck CheckDuplicate(const Origin& origin, const Scope& scope);
  // Returns whether the sender has such a session, and no command of that number was applied in it.
  [[nodiscard]] bool AwaitsOutcome(const Origin& origin) const;
  // Stores the outcome of a command that was applied.
  void SaveOutcome(const Origin& origin, const Outcome& outcome, const Scope& scope);
  // Removes the keys and values from the outcomes before the revision. A retry of such a command
  // still learns whether it was executed.
  void EmptyOutcomesBefore(Revision revision, const Scope& scope);

  [[nodiscard]] size_t size() const { return sessions_.size(); }
  [[nodiscard]] size_t size_bytes() const { return size_bytes_; }
  [[nodiscard]] bool Contains(SessionId id) const { return sessions_.contains(id); }
  [[nodiscard]] size_t answers_bytes() const { return answers_bytes_; }

  Status Load(Engine* engine);

  void CheckInvariants() const;

 private:
  using ByUse = std::set<std::pair<uint64_t, SessionId>>;  // the least recently used one is first
  struct User {
    ByUse by_use;  // not empty
    size_t size_bytes = 0;
  };
  using Users = std::map<std::string, User>;
  struct Session {
    Users::iterator user;
    uint64_t used_ms = 0;
    uint64_t lowest = 0;                      // outcomes with lower numbers are deleted
    std::map<uint64_t, std::string> answers;  // the nonce, and then the encoded outcome
    size_t answers_bytes = 0;
  };
  using Sessions = std::map<SessionId, Session>;

  // These three change only the memory.
  Session* Add(SessionId id, const std::string& user, uint64_t used_ms);
  void AddAnswer(Session* session, uint64_t sequence, std::string bytes);
  void CountBytes(Session* session, ptrdiff_t change_bytes);

  void Touch(SessionId id, Session* session, const Scope& scope);
  void Acknowledge(SessionId id, Session* session, uint64_t lowest, const Scope& scope);
  void Drop(Sessions::iterator at, const Scope& scope);
  // Drops sessions until the table is not full. Returns false if `user` must wait.
  [[nodiscard]] bool MakeRoomFor(const std::string& user, const Scope& scope);

  SessionLimits limits_;
  Sessions sessions_;
  Users users_;
  ByUse by_use_;
  size_t answers_bytes_ = 0;
  size_t size_bytes_ = 0;
};

}  // namespace keel::kv
