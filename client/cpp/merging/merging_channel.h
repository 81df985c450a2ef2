// A channel for unary calls that lets concurrent ones travel together on one stream of another
// channel (docs/design/merged_calls.md).
//
// It opens a stream when two calls overlap. No call waits for that: until the stream has proved
// that it works, calls travel alone. Either way, an observer gets the events of a single call. Each
// call must write exactly one message, and starts to travel with it. The channel belongs to the
// client's executor; its destructor ends the merged calls with CANCELLED.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "client/cpp/merging/merged_stream.h"
#include "net/lifetime_token.h"
#include "net/rpc/channel.h"

namespace keel {

class MergingChannel final : public net::Channel, private MergedStream::Owner {
 public:
  // All of them must outlive the MergingChannel.
  struct Environment {
    net::Channel* channel = nullptr;
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    size_t reply_bytes_max = 0;  // the same limit as that of `channel`
  };
  explicit MergingChannel(const Environment& environment) : environment_(environment) {}
  ~MergingChannel() override;

  [[nodiscard]] net::ClientCallId Start(net::CallOptions options,
                                        std::unique_ptr<net::CallObserver> observer) override;
  [[nodiscard]] net::WriteResult Write(net::ClientCallId id, Payload message) override;
  void CloseWrites(net::ClientCallId /*id*/) override {}
  void Cancel(net::ClientCallId id) override;
  void ResumeReads(net::ClientCallId /*id*/) override {}

 private:
  class SingleObserver;
  struct Call : MergedStream::Call {
    uint64_t deadline_us = 0;  // 0: none
    // These two are set while the call is merged.
    MergedStream* stream = nullptr;
    TimerId timer;
    // A call that travels alone has this id in the other channel, which then has its observer.
    net::ClientCallId single;
    bool is_mergeable = false;
  };
  using Calls = std::unordered_map<uint64_t, Call>;

  // ---- MergedStream::Owner ----
  [[nodiscard]] uint64_t TimeoutUs(const MergedStream::Call& call) const override;
  void OnCallAnswered(MergedStream::Call* call, std::string_view response) override;
  void OnCallFailed(MergedStream::Call* call, const Status& status,
                    const net::Metadata& trailers) override;
  void OnCallReturned(MergedStream::Call* call) override;
  void OnStreamClosed(bool has_failed) override;

  [[nodiscard]] bool MayMerge(const Call& call) const;
  // Returns null if calls must travel alone now.
  [[nodiscard]] MergedStream* FindStream();
  void SendAlone(Call* call);
  // Ends a call that does not travel alone, without waiting for its reply.
  void Abort(Call* call, const Status& status);
  // Removes a call, so that its observer may start and cancel calls as it likes.
  Calls::node_type Take(uint64_t id);

  const Environment environment_;
  Calls calls_;
  uint64_t last_id_ = 0;
  size_t mergeable_calls_ = 0;
  // Only the last one may take calls. The others finish theirs.
  std::vector<std::unique_ptr<MergedStream>> streams_;
  uint64_t pause_us_ = 0;
  uint64_t paused_until_us_ = 0;
  net::LifetimeToken alive_;
};

}  // namespace keel
