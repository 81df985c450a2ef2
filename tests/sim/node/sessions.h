// Clients with sessions. Each one puts its own key, one put at a time, and repeats a put at any
// member until it gets a reply. Every put must take effect exactly once, so the key's version must
// equal the number of puts. Some puts are part of an order, which fails if nothing is left to sell.
//
// Two clients often become clones of each other, with the same session and sequence number. The
// third one lets later commands fill its session before a put, which must still be accepted.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/sim/node/orders.h"
#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class Sessions {
 public:
  Sessions(RequestTracker* tracker, const Orders* orders) : tracker_(tracker), orders_(orders) {}
  void Start();
  // Returns whether no client waits for a reply.
  [[nodiscard]] bool IsIdle() const;

 private:
  struct Client {
    std::string key;
    kv::SessionId session;
    bool is_open = false;
    uint64_t sequence = 0;
    OpNumber op = 0;  // the put that is under way; 0 if there is none
    uint64_t puts = 0;
    uint64_t unknown_puts = 0;
    kv::Origin origin;         // of the put; it has no session until the put has a number
    bool is_in_doubt = false;  // an attempt of the put may have taken effect
    Client* twin = nullptr;
  };
  void Step(Client* client);
  void StepLater(Client* client, uint64_t pause_us_max);
  void OpenSession(Client* client, node_test::SimMember* member);
  [[nodiscard]] kv::Origin TakeSequence(Client* client);
  void Put(Client* client, node_test::SimMember* member);
  void Overtake(Client* client, node_test::SimMember* member);
  void LeaveSession(Client* client);
  void OnPut(Client* client, const node::ProposalOutcome* outcome);

  RequestTracker* const tracker_;
  const Orders* const orders_;
  std::vector<std::unique_ptr<Client>> clients_;
};

}  // namespace keel::nodesim
