// The commands for members: start and crash, disks, state machines and snapshots.
#include <utility>

#include "base/numbers.h"
#include "tests/sim/scenarios/commands.h"

namespace keel::raft {

namespace {

void Join(ScenarioContext& stage, Words& words) {
  while (!words.AtEnd() && words.ok()) {
    const NodeId id = words.TakeNode();
    if (stage.cluster().Has(id)) return words.Fail("the cluster already has this member");
    stage.cluster().Add(id);
    stage.cluster().Start(id);
  }
}

void Crash(ScenarioContext& stage, Words& words) {
  while (!words.AtEnd()) {
    const Node* node = stage.TakeUpNode(words);
    if (node == nullptr) return;
    stage.cluster().Crash(node->id());
  }
}

// `restart 1 2 [damaged from I | wiped | state-lost]`
void Restart(ScenarioContext& stage, Words& words) {
  const std::vector<NodeId> ids = words.TakeNodes();
  DiskCondition fate = DiskCondition::kIntact;
  Index from;
  if (words.TakeIf("damaged")) {
    fate = DiskCondition::kDamaged;
    if (!words.TakeIf("from"))
      return words.Fail("the first lost entry is missing, as in `restart 1 damaged from 3`");
    from = words.TakeIndex();
  } else if (words.TakeIf("wiped")) {
    fate = DiskCondition::kWiped;
  } else if (words.TakeIf("state-lost")) {
    fate = DiskCondition::kStateLost;
  }
  for (NodeId id : ids) {
    if (!words.ok()) return;
    if (!stage.cluster().Has(id)) return words.Fail("the cluster has no such member");
    stage.cluster().Restart(id, fate, from);
  }
}

template <bool Node::* kFlag, bool kValue>
void SetFlag(ScenarioContext& stage, Words& words) {
  while (!words.AtEnd()) {
    Node* node = stage.TakeNode(words);
    if (node == nullptr) return;
    node->*kFlag = kValue;
  }
}

size_t TakeCount(Words& words) { return words.AtEnd() ? 1 : words.TakeNumber("a count"); }

void PersistNext(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  const size_t count = TakeCount(words);
  for (size_t i = 0; i < count && words.ok(); ++i) {
    if (!node->disk().HasWaiting()) return words.Fail("the member's disk has no waiting write");
    stage.cluster().CompletePersist(node->id());
  }
}

void ApplyNext(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  const size_t count = TakeCount(words);
  for (size_t i = 0; i < count && words.ok(); ++i) {
    if (node->to_apply().empty()) return words.Fail("the member has no entry to apply");
    stage.cluster().ApplyNext(node->id());
  }
}

void CompactLog(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  const Index index = words.TakeIndex();
  if (words.ok()) stage.cluster().Compact(node->id(), index);
}

void DamageState(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  if (node != nullptr) stage.cluster().Step(node->id(), StateDamaged{});
}

void MakeSnapshot(ScenarioContext& stage, Words& words) {
  Node* node = stage.TakeUpNode(words);
  if (node != nullptr && !node->ServeSnapshotRequest()) {
    words.Fail("the member has no request for a snapshot that it can serve");
  }
}

void FailSnapshot(ScenarioContext& stage, Words& words) {
  Node* node = stage.TakeUpNode(words);
  if (node != nullptr && !node->ServeSnapshotRequest(/*fails=*/true)) {
    words.Fail("the member has no request for a snapshot that it can serve");
  }
}

void FetchEntries(ScenarioContext& stage, Words& words) {
  Node* node = stage.TakeUpNode(words);
  if (node != nullptr && !node->ServeEntriesRequest()) {
    words.Fail("the member has no request for entries");
  }
}

void Show(ScenarioContext& stage, Words& words) {
  if (words.AtEnd()) {
    for (const auto& [id, node] : stage.cluster().nodes()) {
      stage.cluster().AddTraceLine(Describe(node));
    }
  }
  while (!words.AtEnd()) {
    const Node* node = stage.TakeNode(words);
    if (node == nullptr) return;
    stage.cluster().AddTraceLine(Describe(*node));
  }
}

constexpr Command kMemberCommands[] = {
    {"join", "4", "starts a new member with an empty directory", true, Join},
    {"crash", "1 2", "stops members; incomplete writes are lost", true, Crash},
    {"restart", "1 [damaged from I | wiped | state-lost]", "restarts members", true, Restart},
    {"damage-state", "1", "lets it find damage in its state", true, DamageState},
    {"stall-disk", "1", "holds back the writes of its disk", true,
     SetFlag<&Node::disk_stalled, true>},
    {"resume-disk", "1", "lets its disk complete writes again", true,
     SetFlag<&Node::disk_stalled, false>},
    {"persist", "1 [N]", "completes the oldest N writes of its disk", true, PersistNext},
    {"pause-apply", "1", "pauses its state machine", true, SetFlag<&Node::apply_paused, true>},
    {"resume-apply", "1", "resumes its state machine", true, SetFlag<&Node::apply_paused, false>},
    {"apply", "1 [N]", "applies the next N entries", true, ApplyNext},
    {"compact", "1 I", "drops its log up to index I", true, CompactLog},
    {"hold-snapshots", "1", "makes snapshots only with `snapshot`", true,
     SetFlag<&Node::snapshots_by_hand, true>},
    {"snapshot", "1", "makes the requested snapshot", true, MakeSnapshot},
    {"snapshot-fails", "1", "lets the requested snapshot fail", true, FailSnapshot},
    {"hold-fetches", "1", "reads old entries from disk only with `fetch`", true,
     SetFlag<&Node::fetches_by_hand, true>},
    {"release-fetches", "1", "reads old entries automatically again", true,
     SetFlag<&Node::fetches_by_hand, false>},
    {"fetch", "1", "reads the requested entries from disk", true, FetchEntries},
    {"show", "[1 2]", "prints the state of members", true, Show},
};

}  // namespace

std::span<const Command> MemberCommands() { return kMemberCommands; }

std::string Describe(const Node& node) {
  const std::string who = HexNumber(node.id().value());
  if (!node.IsUp()) return who + " is down";
  const Raft& core = node.core();
  const auto text = [](const Position& position) {
    return std::to_string(position.index.value()) + ":" + std::to_string(position.term.value());
  };
  std::string line = who + " is " + std::string(ToString(core.role())) + " in term " +
                     std::to_string(core.term().value()) + ", log " + text(core.log().base()) +
                     " to " + text(core.log().last()) + ", durable " +
                     std::to_string(core.durability().index().value()) + ", commit " +
                     std::to_string(core.commit().value()) + ", applied " +
                     std::to_string(core.applied().value());
  if (core.health() == Health::kDamaged) line += ", damaged";
  if (core.health() == Health::kEmpty) line += ", empty";
  if (core.state_lost()) line += ", state lost";
  return line;
}

}  // namespace keel::raft
