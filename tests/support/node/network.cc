#include "tests/support/node/network.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "server/node/messages/wire.h"

namespace keel::node_test {

void Network::SetSink(NodeId id, node::TransportSink* sink) {
  encoded_entries_.erase(id);
  if (sink != nullptr) {
    sinks_[id] = sink;
    return;
  }
  sinks_.erase(id);
  for (const auto& [other, listening] : sinks_) {
    ++epochs_[Link(id, other)];
    if (!IsCut(id, other)) ReportLost(other, id, /*refused=*/true);
  }
}

void Network::Cut(NodeId a, NodeId b) {
  cut_.insert(Link(a, b));
  ++epochs_[Link(a, b)];
  ReportLost(a, b, false);
  ReportLost(b, a, false);
}

void Network::Reconnect(NodeId a, NodeId b) { cut_.erase(Link(a, b)); }

void Network::ReconnectAll() {
  cut_.clear();
  cut_one_way_.clear();
  cut_bulk_.clear();
}

void Network::CutOneWay(NodeId from, NodeId to) {
  cut_one_way_.insert({from, to});
  ReportLost(from, to, false);
}

void Network::Reset(NodeId a, NodeId b) {
  ++epochs_[Link(a, b)];
  ReportLost(a, b, false);
  ReportLost(b, a, false);
}

void Network::ReportLost(NodeId who, NodeId peer, bool refused) {
  wire_.PostAfter(world_->prng().Between(latency_.least_us, latency_.most_us),
                  [this, who, peer, refused] {
                    const auto sink = sinks_.find(who);
                    if (sink == sinks_.end()) return;
                    sink->second->OnPeerLost({.peer = peer, .refused = refused});
                  });
}

void Network::Tap(const node::PeerMessage& message) const {
  const auto* core = std::get_if<node::CoreMessage>(&message);
  if (tap_ && core != nullptr) tap_(core->message);
}

void Network::Send(NodeId from, NodeId to, node::Traffic lane, node::PeerMessage message) {
  Tap(message);
  if (IsCutOneWay(from, to)) return ReportLost(from, to, false);
  if (!sinks_.contains(to)) return ReportLost(from, to, true);
  if (lane == node::Traffic::kBulk && cut_bulk_.contains({from, to})) return;
  Prng& prng = world_->prng();
  uint64_t due_us = world_->now_us() + prng.Between(latency_.least_us, latency_.most_us);
  if (link_faults_.delay_us_max > 0) due_us += prng.Below(link_faults_.delay_us_max);
  if (link_faults_.lost_per_mille > 0 && prng.Chance(link_faults_.lost_per_mille, 1000)) return;
  // Encode each message, so that every run also tests the format.
  std::string bytes;
  for (const Payload& piece : node::EncodeFrame(message, &encoded_entries_[from]))
    bytes.append(piece.view());
  if (const auto held = held_.find({{from, to}, lane}); held != held_.end()) {
    held->second.messages.emplace_back(epochs_[Link(from, to)], std::move(bytes));
    return;
  }
  if (link_faults_.doubled_per_mille > 0 && prng.Chance(link_faults_.doubled_per_mille, 1000)) {
    Post(from, to, due_us + prng.Below(4 * latency_.most_us), bytes);
  }
  if (link_faults_.overtaking_per_mille > 0 &&
      prng.Chance(link_faults_.overtaking_per_mille, 1000)) {
    return Post(from, to, due_us + prng.Below(8 * latency_.most_us), std::move(bytes));
  }
  uint64_t& last_us = last_due_us_[{{from, to}, lane}];
  last_us = std::max(last_us, due_us);
  Post(from, to, last_us, std::move(bytes));
}

void Network::Release(NodeId from, NodeId to, node::Traffic lane) {
  HeldMessages& held = held_.at({{from, to}, lane});
  if (--held.holds > 0) return;
  uint64_t& last_us = last_due_us_[{{from, to}, lane}];
  last_us = std::max(last_us, world_->now_us());
  for (auto& [epoch, bytes] : held.messages) {
    if (epoch == epochs_[Link(from, to)]) Post(from, to, last_us, std::move(bytes));
  }
  held_.erase({{from, to}, lane});
}

void Network::Post(NodeId from, NodeId to, uint64_t due_us, std::string bytes) {
  const uint64_t epoch = epochs_[Link(from, to)];
  wire_.PostAfter(due_us - world_->now_us(), [this, from, to, epoch, bytes = std::move(bytes)] {
    Deliver(from, to, epoch, bytes);
  });
}

void Network::Deliver(NodeId from, NodeId to, uint64_t epoch, const std::string& bytes) {
  const auto sink = sinks_.find(to);
  if (sink == sinks_.end() || epoch != epochs_[Link(from, to)]) return;
  ++delivered_;
  std::optional<node::PeerMessage> message = node::DecodeFrame(Payload::Of(bytes));
  KEEL_CHECK(message.has_value()) << "a message that EncodeFrame wrote cannot be decoded";
  sink->second->OnPeerMessage(from, std::move(*message));
}

}  // namespace keel::node_test
