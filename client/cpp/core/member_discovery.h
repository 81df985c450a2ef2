// Finds the members of the cluster, their leader and their latencies.
//
// In each round it requests the status of every endpoint, and the member list from one of those
// that answered. A round starts regularly while the client is in use, and at once if a call
// indicates a new leader. Only one round runs at a time, with a minimum time between two of them.
// The class belongs to the client's executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/executor.h"
#include "base/status.h"
#include "client/cpp/core/pool.h"
#include "net/lifetime_token.h"
#include "net/rpc/channel.h"

namespace keel {

class MemberDiscovery {
 public:
  struct Environment {
    EndpointPool* pool = nullptr;
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    uint64_t refresh_us = 10'000'000;
    uint64_t connect_timeout_us = 0;
    uint64_t operation_timeout_us = 0;  // 0: none
    bool discover = true;
    bool picks_first = false;  // Balance::kPickFirst
    bool has_credentials = false;
    std::function<net::Metadata()> credentials;
    // Called when the pool has a first member, or with an error if no member replies.
    std::function<void(const Status&)> on_picked;
  };
  explicit MemberDiscovery(Environment environment) : environment_(std::move(environment)) {}
  ~MemberDiscovery();
  MemberDiscovery(const MemberDiscovery&) = delete;
  MemberDiscovery& operator=(const MemberDiscovery&) = delete;

  // Called when the client is used. Starts a round if the last one is too old.
  void OnUse();
  // Starts a round soon, because the leader may have changed.
  void RefreshSoon();
  // Avoids this member from now on, and looks for the cluster that has taken over.
  void OnFenced(EndpointPool::Endpoint* endpoint);
  // Calls `on_picked` as soon as a member is picked, or when none has replied.
  void PickFirst();
  // Starts a call that no other cluster may answer, unless the program has named the address: a
  // restored cluster may take that over.
  [[nodiscard]] net::ClientCallId StartCall(const Route& route, EndpointPool::Endpoint* to,
                                            net::Channel* channel, net::CallOptions options,
                                            std::unique_ptr<net::CallObserver> observer) const;

 private:
  static constexpr uint64_t kAnswerTimeoutUs = 1'000'000;

  void Round(uint64_t answer_timeout_us = kAnswerTimeoutUs);
  [[nodiscard]] uint64_t LongTimeoutUs() const;
  void Query(EndpointPool::Endpoint* endpoint);
  // Asks for the cluster with a request that needs no login. Tells `then` whether the endpoint may
  // get the credentials.
  void RequestIdentity(EndpointPool::Endpoint* endpoint, std::function<void(bool)> then);
  void Identify(EndpointPool::Endpoint* endpoint, uint64_t cluster_id);
  void RequestStatus(EndpointPool::Endpoint* endpoint);
  void OnStatus(EndpointPool::Endpoint* endpoint, uint64_t began_us,
                const net::UnaryResult& result);
  void RequestMemberList(EndpointPool::Endpoint* endpoint);
  void OnAnswer();
  void PickSecondBest();

  const Environment environment_;
  uint64_t running_ = 0;  // running calls of this round
  uint64_t last_round_us_ = 0;
  uint64_t answer_timeout_us_ = 0;  // of this round
  bool again_ = false;
  bool has_timed_out_ = false;  // an endpoint has not replied in time in this round
  bool listed_ = false;         // this round has requested the member list
  bool has_voter_ = false;      // a voter that knows a leader has replied in this round
  uint64_t cluster_id_ = 0;     // of the last member list
  uint64_t leader_term_ = 0;
  // A learner, or a member that knows no leader, that has replied in this round.
  EndpointPool::Endpoint* second_best_ = nullptr;
  std::string failures_;  // this round's errors, with their endpoints
  Status tls_failure_;    // one of them that is about TLS; OK if there is none
  TimerId timer_;
  net::LifetimeToken alive_;
};

}  // namespace keel
