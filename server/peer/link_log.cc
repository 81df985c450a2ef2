#include "server/peer/link_log.h"

#include "server/observe/log.h"

namespace keel::peers {

namespace {

std::string_view NameOf(node::Lane lane) { return lane == node::Lane::kUrgent ? "urgent" : "bulk"; }

}  // namespace

LogEvent LinkEvent(std::string_view name, NodeId peer, node::Lane lane) {
  return LogEvent(name).Id("peer", peer).Word("lane", NameOf(lane));
}

void LogTimeout(NodeId peer, node::Lane lane, std::string_view direction) {
  KEEL_LOG(kWarning, LinkEvent("peer_timeout", peer, lane))
      .Word("direction", direction)
      .Text("reason", "the peer is silent: check that it runs, and the network");
}

void LogRefusal(const Hello& hello, std::string_view address, const HelloReply& reply) {
  KEEL_LOG(kWarning, "peer_refused")
      .Id("peer", hello.from)
      .Word("address", address)
      .Word("lane", NameOf(hello.lane))
      .Word("refusal", ToString(reply.refusal))
      .Text("reason", reply.reason);
}

}  // namespace keel::peers
