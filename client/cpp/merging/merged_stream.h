// One stream of merged calls to a member (api/keel/batch.proto).
//
// It sends whatever has queued up as one batch, hands each reply to its call, and closes itself
// when it is useless or old. Its limits count checks and not time, so that a pause of this process
// does not count against it. A MergingChannel owns the stream and its calls, on the client's
// executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "net/lifetime_token.h"
#include "net/rpc/channel.h"

namespace keel {

class MergedStream {
 public:
  // A call stays in the stream from Add() until the stream reports its end, or until Withdraw().
  struct Call {
    // Calls are sent in the order of their ids.
    uint64_t id = 0;
    net::CallOptions options;
    Payload request;
    std::unique_ptr<net::CallObserver> observer;
    uint64_t number = 0;  // 0 until it is sent
    std::string pieces;   // the beginning of a large reply
  };

  class Owner {
   public:
    Owner() = default;
    Owner(const Owner&) = delete;
    Owner& operator=(const Owner&) = delete;
    virtual ~Owner() = default;

    // Returns the time that a call has left; 0 means no limit.
    [[nodiscard]] virtual uint64_t TimeoutUs(const Call& call) const = 0;
    virtual void OnCallAnswered(Call* call, std::string_view response) = 0;
    virtual void OnCallFailed(Call* call, const Status& status, const net::Metadata& trailers) = 0;
    // No member has begun the call, and it should travel alone.
    virtual void OnCallReturned(Call* call) = 0;
    // Called once, when the stream will take no more calls.
    virtual void OnStreamClosed(bool has_failed) = 0;
  };

  struct Environment {
    Owner* owner = nullptr;
    net::Channel* channel = nullptr;
    Executor* executor = nullptr;
    size_t reply_bytes_max = 0;
  };
  explicit MergedStream(const Environment& environment);
  MergedStream(const MergedStream&) = delete;
  MergedStream& operator=(const MergedStream&) = delete;
  // Cancels the stream, and reports nothing about its calls.
  ~MergedStream();

  // The member must first answer an empty batch. A proxy that collects whole requests or replies
  // never lets that happen.
  [[nodiscard]] bool TakesCalls() const { return state_ == State::kOpen; }
  [[nodiscard]] bool IsClosed() const { return state_ > State::kOpen; }
  [[nodiscard]] bool HasEnded() const { return state_ == State::kEnded; }

  void Add(Call* call);
  void Withdraw(Call* call);

 private:
  class Observer;
  enum class State : uint8_t { kOpening, kOpen, kClosed, kEnded };
  // These things have happened since the last check.
  struct Activity {
    bool has_new_calls = false;
    bool has_received = false;
    bool has_succeeded = false;
  };

  void FlushSoon();
  void Flush();
  void SendBatch();
  // Returns whether the channel has accepted the message.
  [[nodiscard]] bool Send(std::string message);
  void OnPartialBatch();
  void OnBatch(std::string_view message);
  void OnReply(Call* call, int content, std::string_view data);
  void CheckLater();
  void Check();
  void Close(bool has_failed);
  void End(const Status& status);

  const Environment environment_;
  net::ClientCallId id_;
  State state_ = State::kOpening;

  // The dispatcher's limits on operations bound these.
  std::map<uint64_t, Call*> unsent_;  // by id
  std::map<uint64_t, Call*> sent_;    // by number
  std::vector<uint64_t> cancelled_;
  uint64_t last_number_ = 0;
  bool owes_ping_ = true;
  bool is_flush_posted_ = false;
  bool is_full_ = false;

  TimerId timer_;
  Activity activity_;
  uint32_t checks_ = 0;
  uint32_t useless_checks_ = 0;
  uint32_t silent_checks_ = 0;
  net::LifetimeToken alive_;
};

}  // namespace keel
