// Interface to the other members: it sends messages, and reports received messages and broken
// connections.
//
// Send() never blocks or fails; messages that cannot be delivered are lost. Messages on one link to
// one peer arrive in order and at most once. The urgent link (votes, heartbeats, reads) never waits
// for the bulk link (entries, forwards, snapshots). If messages are lost after Send() has accepted
// them, because of a broken connection or a full queue, the sender's sink gets OnPeerLost(). The
// implementation verifies that a peer is the member that it claims to be and belongs to the same
// cluster, before it passes anything to the sink.
//
// Threads: Send() is called on the node role. The sink's methods may be called on any thread and
// only post tasks.
#pragma once

#include "base/ids.h"
#include "server/node/messages/peer_message.h"

namespace keel::node {

// A member has one link to each peer for each kind of traffic.
enum class Traffic : uint8_t { kUrgent, kBulk };

[[nodiscard]] inline Traffic TrafficOf(const PeerMessage& message) {
  // These messages are small, and a lease may expire while they wait.
  if (std::holds_alternative<LeaseRequest>(message) ||
      std::holds_alternative<LeaseReply>(message)) {
    return Traffic::kUrgent;
  }
  const auto* core = std::get_if<CoreMessage>(&message);
  return core != nullptr && raft::IsUrgent(core->message) ? Traffic::kUrgent : Traffic::kBulk;
}

[[nodiscard]] inline bool IsOnlyForMembers(const PeerMessage& message) {
  return std::holds_alternative<Forward>(message) ||
         std::holds_alternative<MemberChangeRequest>(message) ||
         std::holds_alternative<LeaseRequest>(message) ||
         std::holds_alternative<ValueRequest>(message) ||
         std::holds_alternative<ChainHashes>(message);
}

class TransportSink {
 public:
  TransportSink() = default;
  TransportSink(const TransportSink&) = delete;
  TransportSink& operator=(const TransportSink&) = delete;
  virtual ~TransportSink() = default;

  virtual void OnPeerMessage(NodeId from, PeerMessage message) = 0;
  struct Loss {
    NodeId peer;
    // The peer's port refused a new connection, so its process is not running.
    bool refused = false;
  };
  virtual void OnPeerLost(const Loss& loss) = 0;
};

class Transport {
 public:
  Transport() = default;
  Transport(const Transport&) = delete;
  Transport& operator=(const Transport&) = delete;
  virtual ~Transport() = default;

  virtual void Send(NodeId to, Traffic traffic, PeerMessage message) = 0;
};

}  // namespace keel::node
