#include "client/cpp/core/silence_detector.h"

#include <algorithm>
#include <vector>

#include "api/etcdserverpb/cluster.pb.h"
#include "client/cpp/core/outcome.h"

namespace keel {

namespace {

// A link may queue the 1 MiB of a window ahead of a probe, which takes 4.2 s at 2 Mbit/s.
constexpr uint64_t kProbeTimeoutUs = 5'000'000;
// The longest gap within a message. A full link loses packets, and TCP resends them after 200 ms.
constexpr uint64_t kMessageGapUs = 500'000;
// A message of a stream may be ahead of a probe if it begins to arrive within this time after it.
constexpr uint64_t kStreamBacklogUs = 2'000'000;
// The time between two probes of a member that is silent, keeps failing, or runs one long call.
constexpr uint64_t kReprobeUs = 400'000;
constexpr uint32_t kProbeDoublingsMax = 8;

}  // namespace

void SilenceDetector::OnCallStarted(uint64_t now_us) { TickAt(now_us + TickUs()); }

void SilenceDetector::OnLateCall(Endpoint* endpoint, uint64_t sent_us) {
  uint64_t& newest_us = members_[endpoint].late_call_us;
  newest_us = std::max(newest_us, sent_us);
}

void SilenceDetector::OnNoLeader(Endpoint* endpoint, uint64_t now_us) {
  members_[endpoint].no_leader_us = now_us;
  TickAt(now_us + TickUs());
}

void SilenceDetector::OnReplyData(Endpoint* endpoint, uint64_t sent_us, Message message) {
  Member& member = members_[endpoint];
  if (member.suspected_us != 0 && sent_us > member.suspected_us) return;
  member.data_us = environment_.clock->MonotonicUs();
  member.data = message;
}

void SilenceDetector::OnStreamData(Endpoint* endpoint, Message message) {
  uint64_t& began_us = members_[endpoint].stream_message_us;
  if (began_us == 0) began_us = environment_.clock->MonotonicUs();
  OnReplyData(endpoint, began_us - std::min(began_us, kStreamBacklogUs), message);
  if (message == Message::kComplete) began_us = 0;
}

bool SilenceDetector::IsTransferring(Endpoint* endpoint) {
  const Member& member = members_[endpoint];
  return endpoint->upload_bytes != 0 ||
         (member.data == Message::kPartial &&
          environment_.clock->MonotonicUs() < member.data_us + kMessageGapUs);
}

void SilenceDetector::AddWatch(Endpoint* endpoint, const void* watch, uint32_t moves,
                               std::function<void()> move) {
  const uint64_t now_us = environment_.clock->MonotonicUs();
  if (environment_.watch_probe_us != 0) TickAt(now_us + TickUs());
  members_[endpoint].watches[watch] = {.stays_until_us = now_us + Hedging::StayUs(moves),
                                       .move = std::move(move)};
}

void SilenceDetector::RemoveWatch(Endpoint* endpoint, const void* watch) {
  if (endpoint != nullptr) members_[endpoint].watches.erase(watch);
}

void SilenceDetector::Stop() {
  is_stopped_ = true;
  environment_.executor->Cancel(timer_);
}

uint64_t SilenceDetector::TickUs() const {
  const Hedging& hedging = *environment_.hedging;
  return std::min(hedging.DelayUs(Hedging::Kind::kRead), hedging.DelayUs(Hedging::Kind::kWrite)) /
         2;
}

void SilenceDetector::TickAt(uint64_t due_us) {
  if (due_us >= due_us_ || !environment_.enabled || is_stopped_) return;
  due_us_ = due_us;
  environment_.executor->Cancel(timer_);
  const uint64_t now_us = environment_.clock->MonotonicUs();
  timer_ = environment_.executor->PostAfter(due_us - std::min(due_us, now_us), [this] { Tick(); });
}

void SilenceDetector::Tick() {
  const uint64_t now_us = environment_.clock->MonotonicUs();
  // If this thread was paused, the replies may be waiting in its sockets.
  const bool was_paused = now_us > std::exchange(due_us_, UINT64_MAX) + TickUs();
  has_skipped_tick_ = was_paused && !has_skipped_tick_;
  if (has_skipped_tick_) return TickAt(now_us + TickUs());
  for (auto& [endpoint, member] : members_) {
    member.late_call_us = now_us < member.no_leader_us + kReprobeUs ? member.no_leader_us : 0;
  }
  uint64_t next_us = environment_.check_calls() ? now_us + TickUs() : UINT64_MAX;
  // A check may add endpoints to the pool.
  for (size_t i = 0; i < environment_.pool->endpoints().size(); ++i) {
    next_us = std::min(next_us, Check(environment_.pool->endpoints()[i].get(), now_us));
  }
  TickAt(next_us);
}

uint64_t SilenceDetector::NextProbeUs(const Member& member) const {
  if (member.late_call_us > member.probed_us) return 0;
  uint64_t next_us = member.late_call_us == 0 ? UINT64_MAX : member.probed_us + kReprobeUs;
  if (!member.watches.empty() && environment_.watch_probe_us != 0) {
    next_us = std::min(next_us, member.probed_us + environment_.watch_probe_us);
  }
  return next_us;
}

uint64_t SilenceDetector::Check(Endpoint* endpoint, uint64_t now_us) {
  Member& member = members_[endpoint];
  if (endpoint->silent && endpoint->IsCandidate() && now_us >= member.probed_us + kReprobeUs) {
    Probe(endpoint, now_us);
  }
  const uint64_t probe_us = NextProbeUs(member);
  if (probe_us != UINT64_MAX) {
    member.is_needed = true;
  } else if (!member.is_probing) {
    member.suspected_us = 0;
  }
  if (member.suspected_us == 0) {
    if (now_us < probe_us) return probe_us;
    // With a single address there is nowhere to go. Discovery may find more later.
    if (environment_.pool->CountCandidates() < 2) return now_us + kReprobeUs;
    Suspect(endpoint, now_us);
  }
  Probe(endpoint, now_us);
  const uint64_t late_us = LateUs(member, now_us);
  // The end of a message can make the probe late sooner.
  if (now_us < late_us) return std::min(late_us, now_us + TickUs());
  if (member.overtaken_us == 0) {
    if (member.is_needed) ProbeAllVoters(now_us);
    return now_us + TickUs();
  }
  const uint64_t silent_us =
      std::max(late_us, member.overtaken_us) + member.grace_us + 2 * endpoint->round_trip_us;
  if (now_us < silent_us) return silent_us;
  OnSilent(endpoint, now_us);
  return now_us + TickUs();
}

uint64_t SilenceDetector::LateUs(const Member& member, uint64_t now_us) const {
  const uint64_t delay_us = environment_.hedging->ProbeDelayUs(now_us);
  const uint64_t gap_us = std::max(delay_us, member.data == Message::kPartial ? kMessageGapUs : 0);
  return std::max(member.suspected_us + member.upload_us + delay_us, member.data_us + gap_us);
}

void SilenceDetector::Suspect(Endpoint* endpoint, uint64_t now_us) {
  Member& member = members_[endpoint];
  member.suspected_us = now_us;
  member.overtaken_us = 0;
  member.upload_us = environment_.hedging->UploadUs(endpoint->upload_bytes);
  // This is fixed now, because the replies that have waited for an election lengthen the delay.
  member.grace_us = environment_.hedging->ProbeDelayUs(now_us) / 2;
}

// All of them become suspects, because a partition may have taken several members.
void SilenceDetector::ProbeAllVoters(uint64_t now_us) {
  for (const auto& endpoint : environment_.pool->endpoints()) {
    if (!endpoint->IsCandidate() || endpoint->learner || endpoint->silent) continue;
    Probe(endpoint.get(), now_us);
    Member& member = members_[endpoint.get()];
    if (member.suspected_us != 0) continue;
    Suspect(endpoint.get(), now_us);
    member.is_needed = false;
  }
}

void SilenceDetector::Probe(Endpoint* endpoint, uint64_t now_us) {
  Member& member = members_[endpoint];
  if (member.is_probing) return;
  // An election may fail one probe, so only further failures cause a pause.
  const uint64_t pause_us = TickUs() << std::min(member.failures, kProbeDoublingsMax);
  if (member.failures > 1 && now_us < member.probed_us + std::min(pause_us, kReprobeUs)) return;
  member.is_probing = true;
  member.probed_us = now_us;
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  net::CallUnary(environment_.pool->ProbeChannelOf(endpoint),
                 {.path = "/etcdserverpb.Cluster/MemberList",
                  .metadata = environment_.credentials(),
                  .timeout_us = kProbeTimeoutUs},
                 Payload::Of(request.SerializeAsString()),
                 alive_.Guard([this, endpoint](const net::UnaryResult& result) {
                   if (!is_stopped_) OnProbeEnd(endpoint, result);
                 }));
}

void SilenceDetector::OnProbeEnd(Endpoint* endpoint, const net::UnaryResult& result) {
  const uint64_t now_us = environment_.clock->MonotonicUs();
  Member& member = members_[endpoint];
  member.is_probing = false;
  // A refusal, such as that of a missing login, shows at least that the member is running.
  const Status status = RecognizeEtcdError(result.status);
  const bool is_learner = AdvisesRetry(status, ErrorRetry::kAtVoter);
  if (!status.ok() && OutcomeOf(status, result.trailers) != Outcome::kRefused && !is_learner) {
    if (++member.failures == 1 && member.suspected_us != 0) Probe(endpoint, now_us);
    return;
  }
  member.failures = 0;
  member.suspected_us = 0;
  const uint64_t limit_us =
      environment_.hedging->ProbeDelayUs(now_us) + 2 * endpoint->round_trip_us;
  if (result.status.ok()) {
    environment_.hedging->OnReply(Hedging::Kind::kRead,
                                  {.sent_us = member.probed_us, .received_us = now_us});
  } else {
    environment_.on_refusal(status);
  }
  if (endpoint->silent) {
    if (now_us > member.probed_us + limit_us) return;
    endpoint->silent = false;
    environment_.on_change();
  }
  if (is_learner) return;
  for (auto& [other, suspect] : members_) {
    if (suspect.suspected_us == 0 || suspect.overtaken_us != 0) continue;
    suspect.overtaken_us = now_us;
    suspect.overtaken_by = endpoint;
  }
}

void SilenceDetector::OnSilent(Endpoint* endpoint, uint64_t now_us) {
  Member& member = members_[endpoint];
  member.suspected_us = 0;
  if (!endpoint->silent) {
    environment_.pool->OnSilent(endpoint, member.overtaken_by);
    environment_.on_change();
    (void)environment_.check_calls();
  }
  // A watch that stays causes more probes, and moves after one of those.
  std::vector<std::function<void()>> moves;
  for (const auto& [key, watch] : member.watches) {
    if (now_us >= watch.stays_until_us) moves.push_back(watch.move);
  }
  std::erase_if(member.watches,
                [now_us](const auto& entry) { return now_us >= entry.second.stays_until_us; });
  for (const auto& move : moves) move();
}

}  // namespace keel
