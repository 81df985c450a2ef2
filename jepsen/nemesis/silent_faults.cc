// Faults that cause no error: connections, addresses and name servers just stop answering. They
// need the packet switch. A forgotten connection and an old address stay dead after the fault, so
// the nodes must notice that themselves.
#include "jepsen/nemesis/fault.h"
#include "jepsen/nemesis/liveness.h"

namespace keel::jepsen {
namespace {

NamespaceNetwork* WiresOf(FaultContext* arena) { return arena->network()->wires(); }

size_t ChooseNode(FaultContext* arena, Prng* prng) {
  const size_t any = prng->Below(arena->cluster()->size());
  return prng->OneIn(2) ? arena->Leader().value_or(any) : any;
}

class ForgottenConnections final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    PacketSwitch* const packet_switch = WiresOf(arena)->packet_switch();
    dropped_before_ = packet_switch->CountForgottenPackets();
    const size_t victim = ChooseNode(arena, prng);
    const bool hits_all = prng->OneIn(2);
    what_ = hits_all ? "all" : arena->cluster()->NameOf(victim);
    for (size_t node = 0; node < arena->cluster()->size(); node++) {
      if (hits_all || node == victim) packet_switch->ForgetConnections(node);
    }
    return Effect::kConfirmed;
  }

  Status ConfirmAtEnd(FaultContext* arena) override {
    if (WiresOf(arena)->packet_switch()->CountForgottenPackets() > dropped_before_) return {};
    return Internal("the firewall did not drop any packet");
  }

  Status Stop(FaultContext* /*arena*/) override { return {}; }

 private:
  uint64_t dropped_before_ = 0;
};

// A host loses power, and its node returns with the same data and name at another address.
class NewAddress final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    victim_ = ChooseNode(arena, prng);
    what_ = arena->cluster()->NameOf(victim_);
    // The firewall drops the packets with which the kernel closes the connections of the process.
    WiresOf(arena)->DropPeerAddress(victim_);
    WiresOf(arena)->packet_switch()->ForgetConnections(victim_);
    KEEL_RETURN_IF_ERROR(arena->cluster()->KillNodes({victim_}));
    return Effect::kConfirmed;
  }

  Status Stop(FaultContext* arena) override {
    KEEL_RETURN_IF_ERROR(WiresOf(arena)->AssignPeerAddress(victim_));
    return arena->cluster()->StartNode(victim_);
  }

 private:
  size_t victim_ = 0;
};

// The cluster must recover while the name servers are still in trouble.
class DnsFault : public Fault {
 public:
  Status ConfirmAtEnd(FaultContext* arena) override {
    KEEL_RETURN_IF_ERROR(AwaitLiveness(arena));
    if (WiresOf(arena)->name_servers()->query_count() > queries_before_) return {};
    return Internal("no node has sent a query to the name servers");
  }

  Status Stop(FaultContext* arena) override {
    WiresOf(arena)->name_servers()->SetTrouble({});
    return {};
  }

 protected:
  void Begin(FaultContext* arena, NameServers::Trouble trouble) {
    queries_before_ = WiresOf(arena)->name_servers()->query_count();
    WiresOf(arena)->name_servers()->SetTrouble(trouble);
  }

 private:
  uint64_t queries_before_ = 0;
};

// A node restarts, so it knows no address and must wait for the slow replies.
class SlowDns final : public DnsFault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    const size_t victim = ChooseNode(arena, prng);
    // The resolver of the C library waits 5 s for each server.
    const std::chrono::milliseconds delay(prng->Between(2'500, 4'000));
    const bool is_first_down = prng->OneIn(2);
    Begin(arena, is_first_down ? NameServers::Trouble{.silent_count = 1}
                               : NameServers::Trouble{.delay = delay});
    what_ = (is_first_down ? "the first server is down"
                           : "replies take " + std::to_string(delay.count()) + " ms") +
            ", and " + arena->cluster()->NameOf(victim) + " restarts";
    KEEL_RETURN_IF_ERROR(arena->cluster()->KillNodes({victim}));
    KEEL_RETURN_IF_ERROR(arena->cluster()->StartNode(victim));
    return Effect::kConfirmed;
  }
};

// A node loses its connections, so all nodes must dial the addresses that they remember.
class SilentDns final : public DnsFault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    const size_t victim = ChooseNode(arena, prng);
    Begin(arena, {.silent_count = WiresOf(arena)->name_servers()->size()});
    what_ = "the connections of " + arena->cluster()->NameOf(victim) + " are forgotten";
    WiresOf(arena)->packet_switch()->ForgetConnections(victim);
    return Effect::kConfirmed;
  }
};

}  // namespace

std::unique_ptr<Fault> MakeForgottenConnections() {
  return std::make_unique<ForgottenConnections>();
}
std::unique_ptr<Fault> MakeNewAddress() { return std::make_unique<NewAddress>(); }
std::unique_ptr<Fault> MakeSlowDns() { return std::make_unique<SlowDns>(); }
std::unique_ptr<Fault> MakeSilentDns() { return std::make_unique<SilentDns>(); }

}  // namespace keel::jepsen
