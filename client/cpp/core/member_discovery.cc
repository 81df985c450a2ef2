#include "client/cpp/core/member_discovery.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "client/cpp/core/cluster_check.h"
#include "client/cpp/core/outcome.h"

namespace keel {

namespace {

constexpr uint64_t kRoundGapUs = 50'000;
constexpr net::Metadata::Field kAvoidFenced = {"keel-avoid-fenced", "true"};

}  // namespace

MemberDiscovery::~MemberDiscovery() { environment_.executor->Cancel(timer_); }

void MemberDiscovery::OnUse() {
  if (running_ > 0) return;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  if (last_round_us_ != 0 && now_us - last_round_us_ < environment_.refresh_us) return;
  Round();
}

void MemberDiscovery::RefreshSoon() {
  if (running_ > 0) {
    again_ = true;
    return;
  }
  if (!timer_.IsNone()) return;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  const uint64_t next_us = last_round_us_ == 0 ? now_us : last_round_us_ + kRoundGapUs;
  if (next_us <= now_us) return Round();
  timer_ = environment_.executor->PostAfter(next_us - now_us, [this] {
    timer_ = {};
    if (running_ == 0) Round();
  });
}

void MemberDiscovery::OnFenced(EndpointPool::Endpoint* endpoint) {
  environment_.pool->OnFenced(endpoint);
  RefreshSoon();
}

void MemberDiscovery::PickFirst() {
  if (running_ == 0) RefreshSoon();
}

net::ClientCallId MemberDiscovery::StartCall(const Route& route, EndpointPool::Endpoint* to,
                                             net::Channel* channel, net::CallOptions options,
                                             std::unique_ptr<net::CallObserver> observer) const {
  // No write in a session is among what a fenced cluster still serves.
  const bool accepts_fenced =
      route.kind == Route::Kind::kEndpoint ||
      (environment_.pool->IsLastResort(*to) && !options.metadata.Find("keel-session"));
  if (!accepts_fenced) options.metadata.Add(kAvoidFenced);
  if (to->seed || route.kind == Route::Kind::kEndpoint) {
    return channel->Start(std::move(options), std::move(observer));
  }
  const ExpectedCluster cluster{
      .id = cluster_id_, .clock = environment_.clock, .credentials = &environment_.credentials};
  return StartInCluster(channel, cluster, std::move(options), std::move(observer));
}

// The calls that wait for a member have no timers, so both rounds must fit into their timeout.
uint64_t MemberDiscovery::LongTimeoutUs() const {
  const uint64_t total_us = environment_.operation_timeout_us;
  if (total_us == 0) return environment_.connect_timeout_us;
  return std::min(environment_.connect_timeout_us, total_us - std::min(total_us, kAnswerTimeoutUs));
}

void MemberDiscovery::Round(uint64_t answer_timeout_us) {
  answer_timeout_us_ = answer_timeout_us;
  has_timed_out_ = false;
  last_round_us_ = environment_.clock->MonotonicUs();
  again_ = false;
  listed_ = false;
  has_voter_ = false;
  leader_term_ = 0;
  failures_.clear();
  tls_failure_ = {};
  second_best_ = nullptr;
  // Endpoints that are added during this round are queried in the next one.
  std::vector<EndpointPool::Endpoint*> all;
  for (const auto& endpoint : environment_.pool->endpoints()) {
    if (endpoint->seed || endpoint->listed) all.push_back(endpoint.get());
  }
  running_ = all.size();
  for (EndpointPool::Endpoint* const endpoint : all) Query(endpoint);
}

void MemberDiscovery::Query(EndpointPool::Endpoint* endpoint) {
  endpoint->status_requested = true;
  if (endpoint->IsCandidate() || !environment_.has_credentials) return RequestStatus(endpoint);
  RequestIdentity(endpoint, [this, endpoint](bool is_trusted) {
    is_trusted ? RequestStatus(endpoint) : OnAnswer();
  });
}

void MemberDiscovery::RequestIdentity(EndpointPool::Endpoint* endpoint,
                                      std::function<void(bool)> then) {
  net::Metadata metadata;
  metadata.Add({"keel-details", "true"});
  net::CallUnary(
      environment_.pool->ChannelOf(endpoint),
      {.path = "/etcdserverpb.Auth/AuthStatus",
       .metadata = std::move(metadata),
       .timeout_us = answer_timeout_us_},
      Payload(),
      alive_.Guard([this, endpoint, then = std::move(then)](const net::UnaryResult& result) {
        etcdserverpb::AuthStatusResponse reply;
        if (result.status.ok() && reply.ParseFromString(result.response)) {
          Identify(endpoint, reply.header().cluster_id());
          return then(endpoint->verified);
        }
        // etcd may refuse this request, and can then be identified only with the token.
        then(IsTokenRefusal(RecognizeEtcdError(result.status)) ||
             result.status.code() == Code::kPermissionDenied ||
             result.status.code() == Code::kUnimplemented);
      }));
}

void MemberDiscovery::Identify(EndpointPool::Endpoint* endpoint, uint64_t cluster_id) {
  endpoint->verified = cluster_id == cluster_id_;
  if (endpoint->verified || endpoint->seed) return;
  if (endpoint == environment_.pool->first()) again_ = true;
  if (endpoint == second_best_) second_best_ = nullptr;
  endpoint->member = NodeId();
  environment_.pool->OnUnreachable(endpoint);
}

void MemberDiscovery::RequestStatus(EndpointPool::Endpoint* endpoint) {
  const uint64_t now_us = environment_.clock->MonotonicUs();
  net::Metadata metadata = environment_.credentials();
  if (environment_.pool->avoids_fenced()) metadata.Add(kAvoidFenced);
  net::CallUnary(environment_.pool->ChannelOf(endpoint),
                 {.path = "/etcdserverpb.Maintenance/Status",
                  .metadata = std::move(metadata),
                  .timeout_us = answer_timeout_us_},
                 Payload(), alive_.Guard([this, endpoint, now_us](net::UnaryResult result) {
                   result.status = RecognizeEtcdError(result.status);
                   OnStatus(endpoint, now_us, result);
                   if (endpoint->seed || !IsTokenRefusal(result.status)) return OnAnswer();
                   // The address may have passed to another cluster, which refuses every token.
                   RequestIdentity(endpoint, [this](bool /*is_trusted*/) { OnAnswer(); });
                 }));
}

void MemberDiscovery::OnStatus(EndpointPool::Endpoint* endpoint, uint64_t began_us,
                               const net::UnaryResult& result) {
  EndpointPool* const pool = environment_.pool;
  etcdserverpb::StatusResponse status;
  const bool has_status = result.status.ok() && status.ParseFromString(result.response);
  if (has_status) Identify(endpoint, status.header().cluster_id());
  if (!endpoint->IsCandidate()) return;
  endpoint->refuses_tls = IsTlsRefusal(result.status);
  if (endpoint->refuses_tls) tls_failure_ = result.status;
  if (IsReplyOfMember(result.status)) pool->OnContact();
  if (!has_status) {
    if (result.status.code() == Code::kDeadlineExceeded) has_timed_out_ = true;
    failures_ += (failures_.empty() ? "" : "; ") + endpoint->name + ": " +
                 std::string(result.status.message());
    if (AdvisesRetry(result.status, ErrorRetry::kAtOtherCluster)) {
      if (endpoint == pool->first()) again_ = true;
      pool->OnFenced(endpoint);
      if (second_best_ == nullptr) second_best_ = endpoint;
    } else if (result.status.code() == Code::kUnavailable ||
               result.status.code() == Code::kDeadlineExceeded) {
      // Another round picks a new first member, also among those that have already replied.
      if (endpoint == pool->first()) again_ = true;
      pool->OnUnreachable(endpoint);
      // A member that is catching up after a crash still answers calls that diagnose it.
      if (IsReplyOfMember(result.status) && second_best_ == nullptr) second_best_ = endpoint;
    } else {
      // The member is reachable: it replied with an error, such as a missing login.
      if (IsReplyOfMember(result.status)) endpoint->fenced_at_us = 0;
      second_best_ = endpoint;
    }
    return;
  }
  const uint64_t took_us = environment_.clock->MonotonicUs() - began_us;
  pool->OnAnswered(endpoint, took_us);
  endpoint->fenced_at_us = 0;
  if (endpoint->round_trip_us == 0 || took_us < endpoint->round_trip_us) {
    endpoint->round_trip_us = took_us;
  }
  endpoint->member = NodeId(status.header().member_id());
  endpoint->learner = status.islearner();
  endpoint->leaderless_at_us = status.leader() == 0 ? began_us + took_us : 0;
  const bool is_suitable = status.leader() != 0 && !status.islearner() && !endpoint->silent;
  has_voter_ = has_voter_ || is_suitable;
  if (!is_suitable) {
    second_best_ = endpoint;
  } else if (environment_.picks_first && pool->first() == nullptr) {
    pool->SetFirst(endpoint);
    environment_.on_picked(Status());
  }
  if (environment_.discover && !std::exchange(listed_, true)) RequestMemberList(endpoint);
  // If members name different leaders, believe the one with the higher term.
  if (status.leader() == 0 || status.raftterm() < leader_term_) return;
  leader_term_ = status.raftterm();
  for (const auto& other : pool->endpoints()) {
    if (other->member.value() == status.leader() && pool->IsUp(*other))
      pool->SetLeader(other.get());
  }
}

void MemberDiscovery::RequestMemberList(EndpointPool::Endpoint* endpoint) {
  ++running_;
  net::CallUnary(environment_.pool->ChannelOf(endpoint),
                 {.path = "/etcdserverpb.Cluster/MemberList",
                  .metadata = environment_.credentials(),
                  .timeout_us = answer_timeout_us_},
                 Payload(), alive_.Guard([this](const net::UnaryResult& result) {
                   etcdserverpb::MemberListResponse list;
                   if (result.status.ok() && list.ParseFromString(result.response)) {
                     std::vector<std::string> addresses;
                     for (const auto& member : list.members()) {
                       for (const auto& url : member.clienturls()) addresses.push_back(url);
                     }
                     cluster_id_ = list.header().cluster_id();
                     environment_.pool->SetListed(addresses);
                   }
                   OnAnswer();
                 }));
}

void MemberDiscovery::OnAnswer() {
  if (--running_ > 0) return;
  // Request the status of the endpoints that the member list has added.
  std::vector<EndpointPool::Endpoint*> strangers;
  for (const auto& endpoint : environment_.pool->endpoints()) {
    if (endpoint->listed && !endpoint->status_requested) strangers.push_back(endpoint.get());
  }
  running_ = strangers.size();
  for (EndpointPool::Endpoint* const endpoint : strangers) Query(endpoint);
  if (running_ > 0) return;
  // The waiting calls have no timers, and a watch asks for further rounds throughout an outage. So
  // the calls wait for the next round only if this one has found a suitable member.
  if (again_ && has_voter_) return RefreshSoon();
  if (environment_.picks_first && environment_.pool->first() == nullptr) {
    // Rounds are short, so that a frozen member delays nobody for long. If no member has replied,
    // except fenced ones, they may all be slow, and get one longer round.
    const bool has_choice = second_best_ != nullptr && second_best_->fenced_at_us == 0;
    if (!has_choice && has_timed_out_ && answer_timeout_us_ < LongTimeoutUs()) {
      return Round(LongTimeoutUs());
    }
    PickSecondBest();
  }
  if (again_) RefreshSoon();
}

// Uses this member only for the calls that are waiting now, because it refuses most calls.
void MemberDiscovery::PickSecondBest() {
  environment_.pool->SetFirst(second_best_);
  const Status cause = tls_failure_.ok() ? AsUnreachable(Unavailable("")) : tls_failure_;
  environment_.on_picked(
      second_best_ != nullptr ? Status() : cause.WithMessage("no endpoint answers: " + failures_));
  environment_.pool->SetFirst(nullptr);
}

}  // namespace keel
