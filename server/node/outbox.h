// Sends the messages of the Raft core to the other members.
//
// A message that confirms durability waits here until its write is on disk. The outbox also adds
// what the nodes tell each other along with the core's messages: the clocks, the disks, the newest
// supported cluster version, the voided entries, and which entries the members still need. The
// node owns it, and it belongs to the node role.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

#include "raft/durability.h"
#include "raft/io.h"
#include "server/node/apply/voided_entries.h"
#include "server/node/cluster_clock.h"
#include "server/node/messages/transport.h"
#include "server/node/storage/log_retention.h"

namespace keel::node {

class Outbox {
 public:
  struct Options {
    Transport* transport = nullptr;
    const ClusterClock* clock = nullptr;
    const VoidedEntries* voided = nullptr;
    const LogRetention* retention = nullptr;
    uint32_t version_max = 0;
    // For observers: called with each durable write before the messages that waited for it are
    // sent. May be null.
    std::function<void(raft::PersistId)> on_persisted;
    std::function<DiskReport()> disk = [] { return DiskReport(); };
    std::function<DiskNeed(NodeId)> disk_need = [](NodeId) { return DiskNeed::kUnknown; };
  };
  explicit Outbox(Options options) : options_(std::move(options)) {}

  void Send(raft::Message message);
  void SendAfter(raft::PersistId write, std::vector<raft::Message> messages);
  // This write and all earlier ones are durable.
  void OnPersisted(raft::PersistId write);
  // Drops the messages that wait.
  void Clear() { waiting_.clear(); }

  void CheckInvariants(const raft::Durability& writes) const;

 private:
  struct Waiting {
    raft::PersistId after;
    std::vector<raft::Message> messages;
  };

  const Options options_;
  std::deque<Waiting> waiting_;
};

}  // namespace keel::node
