#include "server/peer/link_log.h"

#include "server/log/log.h"

namespace keel::peers {

namespace {

std::string_view NameOf(node::Traffic traffic) {
  return traffic == node::Traffic::kUrgent ? "urgent" : "bulk";
}

}  // namespace

LogEvent LinkEvent(std::string_view name, NodeId peer, node::Traffic traffic) {
  return LogEvent(name).Id("peer", peer).Word("traffic", NameOf(traffic));
}

void LogTimeout(NodeId peer, node::Traffic traffic, std::string_view direction) {
  KEEL_LOG(kWarning, LinkEvent("peer_timeout", peer, traffic))
      .Word("direction", direction)
      .Text("reason", "the peer is silent: check that it runs, and the network");
}

void LogRefusal(const Hello& hello, std::string_view address, const HelloReply& reply) {
  KEEL_LOG(kWarning, "peer_refused")
      .Id("peer", hello.from)
      .Word("address", address)
      .Word("traffic", NameOf(hello.traffic))
      .Word("refusal", ToString(reply.refusal))
      .Text("reason", reply.reason);
}

std::vector<net::Address> AddressesOf(NodeId peer, const std::vector<std::string>& urls) {
  std::vector<net::Address> addresses;
  for (const std::string& url : urls) {
    const Result<net::Address> address = net::ParseUrl(url);
    if (address.ok()) {
      addresses.push_back(*address);
      continue;
    }
    KEEL_LOG(kError, "peer_url_invalid").Id("peer", peer).Text("error", address.status().message());
  }
  return addresses;
}

}  // namespace keel::peers
