// The faults that exist only where the real peer transport runs over a simulated TCP. They belong
// to no phase, and the matrix does not count them.
#include <string>

#include "tests/sim/node/nemesis.h"
#include "tests/support/node/sim_dns.h"
#include "tests/support/node/sim_tcp.h"

namespace keel::nodesim {

void Nemesis::StartTcpFault() {
  const MemberSlot* const slot = PickUp();
  if (slot == nullptr) return;
  node_test::SimTcp* const tcp = simulation_->cluster().tcp();
  node_test::SimDns* const dns = simulation_->cluster().dns();
  const NodeId id = slot->member->id();
  const auto log = [&](const std::string& fault) {
    simulation_->Log("fault: " + fault + ", member " + std::to_string(id.value()));
  };
  const uint64_t choice = prng_.Below(15);
  if (choice < 4) {
    log("forgotten connections");
    tcp->ForgetConnections(id);
  } else if (choice < 9) {
    log("a proxy restarts");
    tcp->SetProxyDown(id, true);
    Continue(FaultKind::kOneWay, prng_.OneIn(3) ? Duration() : prng_.Between(10'000, 300'000),
             [tcp, id] { tcp->SetProxyDown(id, false); });
  } else if (choice < 12) {
    simulation_->Log("fault: slow DNS");
    dns->SetDelayUs(prng_.Between(50'000, 2'500'000));
    Continue(FaultKind::kDelay, 2 * Duration(), [dns] { dns->SetDelayUs(0); });
  } else if (choice < 14) {
    simulation_->Log("fault: silent DNS");
    dns->SetSilent(true);
    Continue(FaultKind::kDelay, 2 * Duration(), [dns] { dns->SetSilent(false); });
  } else if (prng_.OneIn(2)) {
    // The pauses between a kernel's retransmissions grow to many seconds meanwhile.
    log("a long blackout");
    tcp->SetDark(id, true);
    Continue(FaultKind::kCut, prng_.Between(10'000'000, 70'000'000),
             [tcp, id] { tcp->SetDark(id, false); });
  }
}

// Such a member returns with its disk at another address, as a pod does.
void Nemesis::MoveMachinesWithoutPower() {
  node_test::SimTcp* const tcp = simulation_->cluster().tcp();
  for (const MemberSlot& slot : simulation_->slots()) {
    const NodeId id = slot.member->id();
    if (slot.is_retired || tcp->HasPower(id) || !prng_.OneIn(3)) continue;
    simulation_->Log("member " + std::to_string(id.value()) + " gets a new address");
    tcp->Move(id);
  }
}

// New connections work in the healed network, but the old ones may be dead for good.
void Nemesis::ForgetAtTheEnd() {
  for (const MemberSlot& slot : simulation_->slots()) {
    if (prng_.OneIn(3)) simulation_->cluster().tcp()->ForgetConnections(slot.member->id());
  }
}

}  // namespace keel::nodesim
