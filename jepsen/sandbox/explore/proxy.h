// Forwards the requests of a run's commands to its member, over gRPC, Connect or JSON. Each role
// has a port of its own. The proxy decides nothing: a Gatekeeper says when each message may pass.
//
// A waiting message pauses its sender, so the queues stay short. Use it on the run's thread.
#pragma once

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "base/result.h"
#include "jepsen/sandbox/explore/calls.h"
#include "jepsen/sandbox/explore/member.h"
#include "jepsen/sandbox/explore/roles.h"
#include "net/lifetime_token.h"

namespace keel::jepsen::explore {

// One request with its reply, or one stream. A write goes on after its client has left, as it does
// in a network; all others end with their client.
struct Exchange {
  Role role = Role::kProgram;
  std::string path;
  net::Metadata metadata;
  bool has_request_stream = false;
  Time began = Now();
  uint64_t timeout_us = 0;  // of a gRPC client; 0 means none

  Request request;  // the latest one
  std::string request_bytes;
  std::optional<size_t> call;  // the place of that request in the trace

  std::deque<std::string> requests;  // these wait for the member
  std::deque<std::string> replies;   // these wait for the client
  bool has_all_requests = false;
  bool has_closed_writes = false;
  std::optional<Status> end;  // the member's status, which follows the replies

  net::ServerCall client;
  std::optional<net::ClientCallId> upstream;

  // Ends the call for the client. A write still reaches the member, unless `requests` is cleared.
  void Fail(const Status& status) {
    client.Finish(status);
    replies.clear();
  }
};

using ExchangePtr = std::shared_ptr<Exchange>;

class Gatekeeper {
 public:
  struct Gates {
    bool request = true;  // the first waiting request may go to the member
    bool reply = true;    // the first waiting reply, or the end, may go to the client
  };

  virtual ~Gatekeeper() = default;

  virtual void OnRequest(const ExchangePtr& exchange) = 0;
  // Called when the last one of `replies` has arrived. It may be changed or removed.
  virtual void OnReply(const ExchangePtr& exchange) = 0;
  virtual void OnEnd(const ExchangePtr& exchange) = 0;
  // Called before each message passes, and in each Proxy::Pump.
  virtual Gates Decide(const ExchangePtr& exchange) = 0;
};

// These errors end a call at once: no client retries them.
[[nodiscard]] Status OutcomeUnknownAtOnce();
[[nodiscard]] Status RefusedAtOnce();
[[nodiscard]] Status UnavailableAtOnce();  // for a read

class Proxy {
 public:
  Proxy(net::EventLoop* loop, Member* member, Gatekeeper* gatekeeper);
  Proxy(const Proxy&) = delete;
  Proxy& operator=(const Proxy&) = delete;
  ~Proxy();

  // Opens the role's port if necessary, and returns its address.
  Result<std::string> EndpointOf(Role role);
  // While a role is cut off, all its calls fail, and its waiting requests are dropped.
  void SetCutOff(Role role, bool is_cut_off);
  // Moves all messages that may pass. Call it when the Gatekeeper may have changed its mind.
  void Pump();
  // Returns whether the program waits for a reply that needs no other client.
  [[nodiscard]] bool IsProgramWaiting() const;

 private:
  struct Port;
  class FromClient;
  class FromMember;

  std::unique_ptr<net::CallHandler> Begin(Exchange exchange);
  void PumpSoon();
  // Each returns whether it has moved something.
  bool PassRequest(const ExchangePtr& exchange);
  bool PassReply(const ExchangePtr& exchange);

  net::EventLoop* const loop_;
  Member* const member_;
  Gatekeeper* const gatekeeper_;
  std::list<ExchangePtr> exchanges_;
  std::set<Role> cut_off_;
  bool is_pump_posted_ = false;
  std::map<Role, std::unique_ptr<Port>> ports_;
  net::LifetimeToken alive_;
};

}  // namespace keel::jepsen::explore
