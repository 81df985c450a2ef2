// Repairs damaged values with copies from the other members, and sends them copies in turn.
//
// A value is named by its key and revision, because each member keeps it in another place. The
// store accepts a copy only if it has the checksum of the original. A lost request is not repeated:
// the next read of the value queues it again.
//
// The node owns the object. Its methods and callbacks run on the node role; the pool reads and
// writes the values.
#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "base/status.h"
#include "raft/config.h"
#include "server/node/apply/state_machine.h"
#include "server/node/messages/roles.h"
#include "server/node/messages/transport.h"

namespace keel::node {

class ValueRepair {
 public:
  struct Options {
    NodeId self;
    Roles roles;
    StateMachine* machine = nullptr;
    Transport* transport = nullptr;
    // These two may be null.
    std::function<void(const std::vector<ValueName>&)> on_damaged;
    std::function<void(const ValueName&)> on_repaired;
    std::function<void(const Status&)> on_failed;  // final: the member must stop
  };
  explicit ValueRepair(Options options) : options_(std::move(options)) {}

  // Asks the other members of `config` for the values that reads have found damaged since the last
  // call. The node calls it periodically.
  void RequestDamaged(const raft::Config& config);
  void OnRequest(NodeId from, ValueRequest request);
  void OnReply(ValueReply reply);
  // No copy is sent any more.
  void Shutdown() { is_stopped_ = true; }

 private:
  const Options options_;
  bool is_stopped_ = false;
};

}  // namespace keel::node
