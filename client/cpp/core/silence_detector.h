// Finds members that have fallen silent: they are frozen, unreachable, or cut off from their peers.
//
// A probe is a linearizable MemberList, which a member can answer only while it is in contact with
// a majority. The detector probes a member when one of its calls is late, and regularly while it
// serves a watch. If that probe is late too, it probes the other voters. The member is silent if
// one of them answers and it still does not. So nobody is silent during an election, or while all
// members are slow. A silent member is used again once it answers a probe in time.
//
// Probes have their own connection, so they do not wait for a whole large message. They still wait
// in the queue of a slow link. So a probe is not late while data arrives that may be ahead of it,
// and it gets more time behind large requests. Newer data does not count, because a member without
// a majority still serves serializable reads.
//
// The detector has no timer unless a call or a watch is open. It belongs to the client's executor.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "client/cpp/core/hedging.h"
#include "client/cpp/core/pool.h"
#include "net/lifetime_token.h"
#include "net/rpc/channel.h"

namespace keel {

class SilenceDetector {
 public:
  using Endpoint = EndpointPool::Endpoint;
  enum class Message : uint8_t { kPartial, kComplete };
  struct Environment {
    EndpointPool* pool = nullptr;
    Hedging* hedging = nullptr;
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    bool enabled = true;
    // The time between two probes of a member that serves a watch; 0: no such probes.
    uint64_t watch_probe_us = 0;
    std::function<net::Metadata()> credentials;
    // Calls OnLateCall() for each late call, and moves those that wait for a silent member. Returns
    // whether any call is open.
    std::function<bool()> check_calls;
    // Called when a member has fallen silent, or has come back.
    std::function<void()> on_change;
    // Called with the error of a member that has refused a probe.
    std::function<void(const Status&)> on_refusal;
  };
  explicit SilenceDetector(Environment environment) : environment_(std::move(environment)) {}
  SilenceDetector(const SilenceDetector&) = delete;
  SilenceDetector& operator=(const SilenceDetector&) = delete;

  // Makes sure that `check_calls` runs soon.
  void OnCallStarted(uint64_t now_us);
  void OnLateCall(Endpoint* endpoint, uint64_t sent_us);
  // Called when a member has refused a call for lack of a leader. That counts as a late call.
  void OnNoLeader(Endpoint* endpoint, uint64_t now_us);
  // Called when bytes arrive of the reply to a request that was sent at `sent_us`.
  void OnReplyData(Endpoint* endpoint, uint64_t sent_us, Message message);
  void OnStreamData(Endpoint* endpoint, Message message);
  // Returns whether a large request or reply may be delaying the calls at this member.
  [[nodiscard]] bool IsTransferring(Endpoint* endpoint);
  // Calls `move` if the member falls silent before RemoveWatch(). The watch has moved `moves` times
  // since its last progress.
  void AddWatch(Endpoint* endpoint, const void* watch, uint32_t moves, std::function<void()> move);
  void RemoveWatch(Endpoint* endpoint, const void* watch);
  // Must be called before the channels are closed.
  void Stop();

 private:
  struct Watch {
    uint64_t stays_until_us = 0;
    std::function<void()> move;
  };
  // In all times, 0 means none.
  struct Member {
    std::map<const void*, Watch> watches;
    // When the newest of its late calls was sent. Each tick finds this anew.
    uint64_t late_call_us = 0;
    uint64_t no_leader_us = 0;
    // Since when the client has been waiting for this member to answer a probe.
    uint64_t suspected_us = 0;
    // A call or a watch has waited for it during that time. Only such a member causes probes of
    // the others, so that probing ends when the client is idle.
    bool is_needed = false;
    // When another member first answered during that time, and which one.
    uint64_t overtaken_us = 0;
    Endpoint* overtaken_by = nullptr;
    // How much later it may still answer. After an election all members answer, but not at once.
    uint64_t grace_us = 0;
    // The additional time for the large requests that are ahead of the probe.
    uint64_t upload_us = 0;
    // When data last arrived that may be ahead of the probe, and whether it ended a message.
    uint64_t data_us = 0;
    Message data = Message::kComplete;
    // When the unfinished message of a stream began to arrive.
    uint64_t stream_message_us = 0;
    // The last probe, and how many have failed in a row.
    bool is_probing = false;
    uint64_t probed_us = 0;
    uint32_t failures = 0;
  };

  void TickAt(uint64_t due_us);
  void Tick();
  // Returns when the member must be checked again, or UINT64_MAX.
  [[nodiscard]] uint64_t Check(Endpoint* endpoint, uint64_t now_us);
  // Returns when the next probe of a member that is not suspected is due, or UINT64_MAX.
  [[nodiscard]] uint64_t NextProbeUs(const Member& member) const;
  // Returns the time from which the probe of a suspected member is late.
  [[nodiscard]] uint64_t LateUs(const Member& member, uint64_t now_us) const;
  void Suspect(Endpoint* endpoint, uint64_t now_us);
  void ProbeAllVoters(uint64_t now_us);
  void Probe(Endpoint* endpoint, uint64_t now_us);
  void OnProbeEnd(Endpoint* endpoint, const net::UnaryResult& result);
  void OnSilent(Endpoint* endpoint, uint64_t now_us);
  [[nodiscard]] uint64_t TickUs() const;

  const Environment environment_;
  std::map<Endpoint*, Member> members_;
  TimerId timer_;
  uint64_t due_us_ = UINT64_MAX;
  bool has_skipped_tick_ = false;
  bool is_stopped_ = false;
  net::LifetimeToken alive_;
};

}  // namespace keel
