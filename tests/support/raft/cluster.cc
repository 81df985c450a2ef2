#include "tests/support/raft/cluster.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "tests/support/raft/builders.h"

namespace keel::raft {

namespace {

// A cluster that takes more steps than this never settles; no test needs nearly as many.
constexpr int kSettleStepsMax = 200'000;

}  // namespace

Cluster::Cluster(const Options& options, uint64_t seed) : options_(options), seed_(seed) {}
Cluster::~Cluster() = default;

// ---- members ----

void Cluster::Bootstrap(const std::vector<NodeId>& voters) {
  KEEL_CHECK(nodes_.empty()) << "Bootstrap was called on a cluster that already has members";
  const auto config = std::make_shared<const Config>(Config::OfVoters(voters));
  for (NodeId id : voters) Add(id, Disk({}, {.last = {}, .config = config}, {}));
  for (NodeId id : voters) Start(id);
}

Node& Cluster::Add(NodeId id, Disk disk) {
  KEEL_CHECK(!Has(id)) << "the cluster already has node " << HexNumber(id.value());
  Node& node = nodes_.try_emplace(id, this, id, std::move(disk)).first->second;
  const std::deque<Entry>& entries = node.disk().entries();
  Persist first{.vote = node.disk().vote(), .entries = {entries.begin(), entries.end()}};
  if (!node.disk().base().last.index.IsNone()) first.snapshot = node.disk().base();
  checks_.rules().OnDurable(id, first);
  return node;
}

void Cluster::Start(NodeId id) {
  Node& down = node(id);
  if (!down.disk().Defect().empty()) return checks_.OfDisk(down);
  Options options = options_;
  const uint64_t boot = ++boots_[id];
  options.id = id;
  options.boot = BootId(boot);
  options.seed = seed_ * 1'000'003 + id.value() * 1'009 + boot;
  down.StartCore(options, down.state.covers, this);
  checks_.AfterStart(down);
  Tick(id);
}

void Cluster::Crash(NodeId id) {
  Node& up = node(id);
  if (!up.IsUp()) return;
  for (ReadRecord& read : reads_) {
    if (read.requested_at == id && read.fate == ReadRecord::Fate::kWaiting) {
      read.fate = ReadRecord::Fate::kRefused;
    }
  }
  up.Crash();
  wire_.DropAllTo(id);
}

void Cluster::Restart(NodeId id, DiskCondition fate, Index from) {
  Crash(id);
  Node& down = node(id);
  switch (fate) {
    case DiskCondition::kIntact:
      break;
    case DiskCondition::kDamaged:
    case DiskCondition::kLied:
      down.LoseEntriesFrom(std::max(from, down.disk().base().last.index.Next()),
                           /*is_marked=*/fate == DiskCondition::kDamaged);
      break;
    case DiskCondition::kWiped:
      down.WipeDisk();
      down.state = State();
      break;
    case DiskCondition::kStateLost:
      down.state = State();
      break;
  }
  Start(id);
}

Node& Cluster::node(NodeId id) {
  const auto found = nodes_.find(id);
  KEEL_CHECK(found != nodes_.end()) << "the cluster has no node " << HexNumber(id.value());
  return found->second;
}

const Raft& Cluster::core(NodeId id) {
  const Node& up = node(id);
  KEEL_CHECK(up.IsUp()) << HexNumber(id.value()) << " is down";
  return up.core();
}

NodeId Cluster::leader() const {
  const Node* best = nullptr;
  for (const auto& [id, node] : nodes_) {
    if (!node.IsUp() || node.core().role() != Role::kLeader) continue;
    if (best == nullptr || node.core().term() > best->core().term()) best = &node;
  }
  return best == nullptr ? NodeId() : best->id();
}

// ---- time ----

void Cluster::Tick(NodeId id) { Step(id, raft::Tick{}); }

void Cluster::Advance(DurationMs duration_ms) {
  const Instant end = now_ + duration_ms;
  Settle();
  while (true) {
    Node* next = nullptr;
    Instant due = end;
    for (auto& [id, node] : nodes_) {
      if (!node.IsUp() || node.wake_at() > due) continue;
      if (node.wake_at() == due && next != nullptr) continue;
      next = &node;
      due = node.wake_at();
    }
    if (next == nullptr) break;
    // If the wake-up time has passed, the clock must still advance, or this loop would never end.
    now_ = std::max(now_, due);
    if (next->wake_at() <= next->ticked_at && next->ticked_at == now_) now_ = now_.Next();
    if (now_ > end) break;
    Tick(next->id());
    Settle();
  }
  now_ = std::max(now_, end);
}

// A follower that got no ticks would take the silence for its own pause, and keep its leader.
void Cluster::SuspectLeaders() {
  while (true) {
    const Node* next = nullptr;
    for (const auto& [id, one] : nodes_) {
      const bool follows = one.IsUp() && !core(id).leader().IsNone() && core(id).leader() != id;
      if (follows && (next == nullptr || one.wake_at() < next->wake_at())) next = &one;
    }
    if (next == nullptr) return;
    now_ = std::max(now_, next->wake_at());
    Tick(next->id());
  }
}

void Cluster::Campaign(NodeId id) {
  SuspectLeaders();
  // A member that may not campaign resets its election timer each time, so this loop gives up.
  for (int timeouts = 0; timeouts < 100; ++timeouts) {
    now_ = std::max(now_, node(id).wake_at());
    Tick(id);
    if (core(id).role() != Role::kFollower) return;
  }
}

void Cluster::Elect(NodeId id) {
  // In its first campaign the member may only learn of a later term, so it may need another.
  for (int campaigns = 0; campaigns < 3 && core(id).role() != Role::kLeader; ++campaigns) {
    Campaign(id);
    Settle();
  }
}

// ---- flow ----

void Cluster::Settle() {
  for (int step = 0; step < kSettleStepsMax; ++step) {
    bool worked = false;
    for (auto& [id, node] : nodes_) worked |= WorkOnce(node);
    if (worked) continue;
    std::optional<Message> message = wire_.TakeNextOpen();
    if (!message.has_value()) return;
    Inject(*message);
  }
  checks_.Report("the cluster still has work after the maximum number of steps");
}

// Does one piece of the driver's work for this node. Returns false if there is no work.
bool Cluster::WorkOnce(Node& node) {
  if (!node.IsUp()) return false;
  if (!node.disk_stalled && node.disk().HasWaiting()) {
    CompletePersist(node.id());
    return true;
  }
  if (!node.apply_paused && !node.to_apply().empty()) {
    ApplyNext(node.id());
    return true;
  }
  if (!node.fetches_by_hand && node.ServeEntriesRequest()) return true;
  return !node.snapshots_by_hand && node.ServeSnapshotRequest();
}

std::string Cluster::Deliver(Link link, bool newest) {
  const std::optional<Message> message = wire_.TakeFrom(link, newest);
  if (!message.has_value()) return "";
  Inject(*message);
  return ToString(*message);
}

void Cluster::Inject(const Message& message) {
  const auto to = nodes_.find(message.to);
  if (to != nodes_.end() && to->second.IsUp()) Step(message.to, message);
}

void Cluster::Cut(const std::vector<NodeId>& one, const std::vector<NodeId>& other) {
  for (NodeId a : one) {
    for (NodeId b : other) {
      wire_.Cut({a, b});
      wire_.Cut({b, a});
    }
  }
}

void Cluster::Isolate(NodeId id) {
  for (const auto& [other, node] : nodes_) {
    if (other != id) Cut({id}, {other});
  }
}

void Cluster::CompletePersist(NodeId id) {
  node(id).CompleteWrite();
  checks_.OfDisk(node(id));
}

void Cluster::ApplyNext(NodeId id) { node(id).ApplyCommitted(1); }

void Cluster::Step(NodeId id, Event event) {
  Node& stepped = node(id);
  if (!stepped.IsUp()) return;
  stepped.ticked_at = now_;
  stepped.AddInput(now_, std::move(event));
  const Output& out = stepped.StepCore();
  Report(stepped, out);
  stepped.HandleOutput();
  KeepResults(stepped, out);
  checks_.AfterStep(stepped, nodes_);
  checks_.CollectFindings();
}

void Cluster::KeepResults(Node& node, const Output& out) {
  const auto keep = [](const auto& from, auto* to) {
    to->insert(to->end(), from.begin(), from.end());
  };
  keep(out.proposals, &node.proposals);
  keep(out.config_changes, &node.config_changes);
  keep(out.transfers, &node.transfers);
  keep(out.notices, &node.notices);
  for (const ReadRefused& refused : out.reads_refused) {
    for (ReadRecord& read : reads_) {
      if (read.id != refused.id) continue;
      read.fate = ReadRecord::Fate::kRefused;
      read.refusal = refused.reason;
    }
  }
}

// ---- clients ----

void Cluster::Propose(NodeId at, const std::vector<std::string>& commands) {
  raft::Propose propose{.batch = 1};
  for (const std::string& command : commands) propose.payloads.push_back(Payload::Of(command));
  Step(at, std::move(propose));
}

size_t Cluster::Read(NodeId at) {
  Node& requester = node(at);
  const ReadId id{at, requester.disk().boot(), ++requester.read_sequence};
  reads_.push_back({.requested_at = at, .id = id, .must_see = checks_.applied()});
  Step(at, ReadRequest{{id}});
  return reads_.size();
}

void Cluster::Change(NodeId at, std::vector<ConfigOp> ops) {
  Step(at, ChangeConfig{.change = 1, .ops = std::move(ops)});
}

void Cluster::Transfer(NodeId at, NodeId to) { Step(at, TransferLeadership{to}); }

void Cluster::Compact(NodeId id, Index index) {
  Node& compacted = node(id);
  compacted.CompactLog(std::min({index, compacted.state.applied(), compacted.disk().last()}));
}

void Cluster::LosePeer(NodeId at, NodeId peer, bool refused) {
  Step(at, PeerLost{.peer = peer, .refused = refused});
}

// ---- what happened ----

void Cluster::WriteLine(NodeId who, std::string_view line) {
  trace_lines_.push_back(HexNumber(who.value()) + " " + std::string(line));
}

// Adds trace lines for results that the core itself does not trace.
void Cluster::Report(const Node& node, const Output& out) {
  const auto number = [](auto value) { return std::to_string(value.value()); };
  for (const ProposalResult& result : out.proposals) {
    if (result.accepted == 0) continue;
    const Index last = result.first + (result.accepted - 1);
    WriteLine(node.id(), result.accepted == 1
                             ? "accepts entry " + number(last)
                             : "accepts entries " + number(result.first) + " to " + number(last));
  }
  for (const ReadReady& ready : out.reads_ready) {
    WriteLine(node.id(), "can answer a read after it has applied entry " + number(ready.index));
  }
  for (const ReadRefused& refused : out.reads_refused) {
    WriteLine(node.id(), "refuses a read: " + std::string(ToString(refused.reason)));
  }
  for (const EntriesWanted& wanted : out.entries_wanted) {
    const std::string purpose =
        wanted.peer.IsNone() ? "to apply them" : "for " + HexNumber(wanted.peer.value());
    WriteLine(node.id(),
              "reads entries " + number(wanted.first) + " and later from disk " + purpose);
  }
  for (const Notice& notice : out.notices) {
    if (notice.kind == NoticeKind::kPeerWiped) {
      WriteLine(node.id(), "reports that " + HexNumber(notice.peer.value()) +
                               " was wiped and must be replaced");
    }
  }
}

std::unique_ptr<Cluster> ClusterWithLeader(const Options& options) {
  auto cluster = std::make_unique<Cluster>(options);
  cluster->Bootstrap(Ids({1, 2, 3}));
  cluster->Elect(1_node);
  return cluster;
}

}  // namespace keel::raft
