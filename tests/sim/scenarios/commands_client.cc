// The commands that act as clients and operators.
#include <utility>

#include "tests/sim/scenarios/commands.h"

namespace keel::raft {

namespace {

void ProposeCommands(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  std::vector<std::string> commands;
  while (!words.AtEnd()) commands.push_back(words.Take("a command"));
  if (commands.empty()) words.Fail("a command to propose is missing, as in `propose 1 x`");
  if (words.ok()) stage.cluster().Propose(node->id(), commands);
}

// `fill 1 100 of 256` proposes a batch of 100 equal commands of 256 bytes.
void Fill(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  const size_t count = words.TakeNumber("a count");
  if (!words.TakeIf("of")) return words.Fail("the size is missing, as in `fill 1 10 of 256`");
  const size_t size_bytes = words.TakeNumber("a size in bytes");
  if (!words.ok()) return;
  stage.cluster().Propose(node->id(),
                          std::vector<std::string>(count, std::string(size_bytes, 'x')));
}

void ReadOnce(ScenarioContext& stage, Words& words) {
  if (const Node* node = stage.TakeUpNode(words)) (void)stage.cluster().Read(node->id());
}

void TransferTo(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  const NodeId to = words.AtEnd() ? NodeId() : words.TakeNode();
  if (words.ok()) stage.cluster().Transfer(node->id(), to);
}

void TakeOps(Words& words, std::vector<ConfigOp>* ops) {
  const std::string name = words.Take("a change");
  constexpr std::pair<std::string_view, ConfigOpKind> kNames[] = {
      {"add-voter", ConfigOpKind::kAddLearner}, {"add-learner", ConfigOpKind::kAddLearner},
      {"promote", ConfigOpKind::kPromote},      {"remove", ConfigOpKind::kRemove},
      {"priority", ConfigOpKind::kSetPriority},
  };
  ConfigOp op;
  bool is_known = false;
  for (const auto& [text, kind] : kNames) {
    if (name != text) continue;
    op.kind = kind;
    is_known = true;
  }
  if (!is_known) words.Fail("unknown change '" + name + "'");
  op.id = words.TakeNode();
  if (op.kind == ConfigOpKind::kSetPriority) {
    op.priority = static_cast<uint32_t>(words.TakeNumber("a priority"));
  }
  ops->push_back(op);
  if (name == "add-voter") {
    ops->push_back({.kind = ConfigOpKind::kPromoteWhenCaughtUp, .id = op.id});
  }
}

// `change 1 add-voter 4 and remove 3`
void ChangeMembers(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  std::vector<ConfigOp> ops = TakeChange(words);
  if (words.ok()) stage.cluster().Change(node->id(), std::move(ops));
}

constexpr Command kClientCommands[] = {
    {"propose", "1 x y", "proposes commands at member 1", true, ProposeCommands},
    {"fill", "1 N of BYTES", "proposes a batch of N commands of this size", true, Fill},
    {"read", "1", "starts a read; reads are numbered from 1", true, ReadOnce},
    {"transfer", "1 [2]", "transfers leadership to 2, or to the most suitable voter", true,
     TransferTo},
    {"change", "1 add-voter 4 [and remove 3]...",
     "add-voter, add-learner, promote, remove, priority N P", true, ChangeMembers},
    {"expect", "…", "fails if the condition does not hold; see tests/sim/scenarios/README.md", true,
     Expect},
};

}  // namespace

std::vector<ConfigOp> TakeChange(Words& words) {
  std::vector<ConfigOp> ops;
  do {
    TakeOps(words, &ops);
  } while (words.ok() && words.TakeIf("and"));
  return ops;
}

std::span<const Command> ClientCommands() { return kClientCommands; }

}  // namespace keel::raft
