#include "jepsen/network/firewall.h"

#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>

#include <cstring>

namespace keel::jepsen {

bool Firewall::Admit(Links::Way way, std::string_view packet) {
  iphdr ip{};
  tcphdr tcp{};
  if (packet.size() < sizeof(ip)) return true;
  std::memcpy(&ip, packet.data(), sizeof(ip));
  const size_t tcp_at = size_t{ip.ihl} * sizeof(uint32_t);
  if (ip.protocol != IPPROTO_TCP || packet.size() < tcp_at + sizeof(tcp)) return true;
  std::memcpy(&tcp, packet.data() + tcp_at, sizeof(tcp));
  const Connection forth(way, tcp.th_sport, tcp.th_dport);
  const Connection back(Links::Way{.from = way.to, .to = way.from}, tcp.th_dport, tcp.th_sport);
  if ((tcp.th_flags & (TH_SYN | TH_ACK)) == TH_SYN) known_.insert(forth);
  if (known_.contains(forth) || known_.contains(back)) return true;
  dropped_count_++;
  return false;
}

void Firewall::Forget(size_t node) {
  std::erase_if(known_, [node](const Connection& connection) {
    const Links::Way& way = std::get<Links::Way>(connection);
    return way.from == node || way.to == node;
  });
}

}  // namespace keel::jepsen
