// The members that a client knows, their state, and the choice of the member for the next call.
//
// An endpoint is never removed. If the cluster no longer lists it, it gets no new calls, but its
// running calls can finish. Each endpoint has two connections, each created at its first use. An
// endpoint that cannot be reached gets no calls for some time, which grows with each failure,
// unless there is no other. The same holds while it is silent (core/silence_detector.h) or fenced.
// The pool belongs to the client's executor.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/ids.h"
#include "base/prng.h"
#include "base/result.h"
#include "keel/client.h"
#include "keel/options.h"
#include "net/io/tcp.h"
#include "net/rpc/channel.h"

namespace keel {

struct Route {
  enum class Kind : uint8_t {
    kVoter,         // any voter
    kMember,        // any member
    kNearest,       // the member with the lowest latency
    kPreferLeader,  // the leader or, while it is unknown, any voter
    kLeader,        // only the leader
    kEndpoint,      // only the given endpoint
  };
  Kind kind = Kind::kVoter;
  std::string endpoint;

  [[nodiscard]] bool WantsLeader() const {
    return kind == Kind::kLeader || kind == Kind::kPreferLeader;
  }
  [[nodiscard]] static Route Of(const Target& target);
  [[nodiscard]] static Route Of(ReadMode mode);
};

class EndpointPool {
 public:
  struct Endpoint {
    std::string name;  // "host:port"; with a scheme if that is not the default
    std::unique_ptr<net::Channel> channel;
    // It sends its calls through `channel`, and so must be destroyed first.
    std::unique_ptr<net::Channel> merging_channel;
    // On `channel`, a probe would wait behind large messages.
    std::unique_ptr<net::Channel> probe_channel;
    NodeId member;
    bool learner = false;
    // The last attempt to connect has failed because of a certificate or of other TLS settings.
    bool refuses_tls = false;
    // True for endpoints from the options. They are used for discovery even if the cluster does not
    // list them.
    bool seed = false;
    bool listed = false;
    // It has named the id of the cluster that lists it. A member may advertise an address, such as
    // localhost, that leads to another cluster here.
    bool verified = false;
    // MemberDiscovery has requested its status.
    bool status_requested = false;
    // Round robin picks the endpoint with the most credit.
    int64_t credit = 0;
    uint32_t failures = 0;
    uint64_t down_until_us = 0;
    uint64_t latency_us = 0;  // 0: not measured
    // The shortest time in which it has reported its status; 0: not measured.
    uint64_t round_trip_us = 0;
    // When it reported that it has no leader; 0 if its last status named one.
    uint64_t leaderless_at_us = 0;
    // When it last said that its cluster is fenced; 0 if discovery has found it unfenced since.
    uint64_t fenced_at_us = 0;
    bool silent = false;
    // The total size of the large requests that are running at it.
    uint64_t upload_bytes = 0;

    // Returns whether calls may go to it if any member can serve them.
    [[nodiscard]] bool IsCandidate() const { return seed || (listed && verified); }
  };

  struct Environment {
    const Options* options = nullptr;
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    std::function<std::unique_ptr<net::Channel>(const std::string& name)> make_channel;
    uint64_t seed = 1;
  };
  explicit EndpointPool(Environment environment);

  // Parses an endpoint as users and members write it: "host:port", "http://host:port/", "host".
  [[nodiscard]] Result<net::Address> Parse(std::string_view text) const;
  // Adds the endpoints from the options. Returns an error if one of them is invalid.
  [[nodiscard]] Status AddSeeds();
  // Returns the endpoint with this address and creates it if necessary; null if the address is
  // invalid.
  Endpoint* Add(const std::string& text);
  // Sets the addresses of all members, as the cluster has listed them.
  void SetListed(const std::vector<std::string>& addresses);

  // Returns null if only the leader may serve the call and no leader is known, if the address is
  // invalid, or if Balance::kPickFirst has not picked a member yet. `not_this` is chosen only if
  // there is no other.
  [[nodiscard]] Endpoint* Pick(const Route& route, const Endpoint* not_this = nullptr);
  // Picks a member for a further attempt of a call that is running at those in `taken`. Returns
  // null if no other suitable member is up.
  [[nodiscard]] Endpoint* PickAnother(const Route& route, const std::vector<Endpoint*>& taken);
  [[nodiscard]] net::Channel* ChannelOf(Endpoint* endpoint);
  // Returns a channel for unary calls that may travel together.
  [[nodiscard]] net::Channel* MergingChannelOf(Endpoint* endpoint);
  [[nodiscard]] net::Channel* ProbeChannelOf(Endpoint* endpoint);

  void OnAnswered(Endpoint* endpoint, uint64_t latency_us);
  void OnUnreachable(Endpoint* endpoint);
  // With Balance::kPickFirst, `successor` takes the place of the silent member.
  void OnSilent(Endpoint* endpoint, Endpoint* successor);
  void OnFenced(Endpoint* endpoint);
  // Returns whether every configured endpoint has said so at or after this time.
  [[nodiscard]] bool AreSeedsFencedSince(uint64_t since_us) const;
  [[nodiscard]] bool avoids_fenced() const { return environment_.options->avoid_fenced; }
  [[nodiscard]] bool HasNoOtherCluster(uint64_t since_us) const {
    return !avoids_fenced() || AreSeedsFencedSince(since_us);
  }
  // Returns whether a call gets from this member what a fenced cluster still serves, such as a
  // snapshot. While any configured endpoint is silent, that one may be the living cluster.
  [[nodiscard]] bool IsLastResort(const Endpoint& endpoint) const {
    return !avoids_fenced() || (endpoint.fenced_at_us != 0 && AreSeedsFencedSince(1));
  }
  [[nodiscard]] bool IsUp(const Endpoint& endpoint) const;

  // The member that Balance::kPickFirst has picked, or null.
  [[nodiscard]] Endpoint* first() const { return first_; }
  void SetFirst(Endpoint* endpoint) { first_ = endpoint; }
  void ForgetFirstIf(const Endpoint* failed) {
    if (first_ == failed) first_ = nullptr;
  }
  [[nodiscard]] size_t CountCandidates() const;

  // A member has replied, even if with an error. From then on the settings count as right, and
  // neither of the next two functions reports a problem.
  void OnContact() { has_contact_ = true; }
  [[nodiscard]] bool AllRefuseTls() const;
  // Returns an error if an operation that began at `begun_us` should not wait for the first reply
  // any longer. `failure` is that of its last attempt.
  [[nodiscard]] Status CheckFirstContact(uint64_t begun_us, const Status& failure) const;

  [[nodiscard]] Endpoint* leader() const { return leader_; }
  // Null means that the leader is unknown.
  void SetLeader(Endpoint* endpoint) { leader_ = endpoint; }
  void ForgetLeader() { leader_ = nullptr; }
  [[nodiscard]] const std::vector<std::unique_ptr<Endpoint>>& endpoints() const {
    return endpoints_;
  }
  // The names of all endpoints, for error messages.
  [[nodiscard]] std::string Names() const;
  // Ends all calls.
  void CloseChannels();

 private:
  [[nodiscard]] std::string NameOf(const net::Address& address) const;
  // Fills candidates_ with the endpoints that suit the route.
  void FindCandidates(const Route& route);
  [[nodiscard]] static Endpoint* Choose(const std::vector<Endpoint*>& from);
  [[nodiscard]] static Endpoint* Nearest(const std::vector<Endpoint*>& from);

  const Environment environment_;
  Prng prng_;
  std::vector<std::unique_ptr<Endpoint>> endpoints_;
  std::vector<Endpoint*> candidates_;  // used during Pick()
  Endpoint* leader_ = nullptr;
  Endpoint* first_ = nullptr;
  bool has_contact_ = false;
};

}  // namespace keel
