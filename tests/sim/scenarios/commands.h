// The commands of scenario files, in one table per subject.
//
// Each command reads its arguments from a Words object and acts on a ScenarioContext. The tables
// are constant. One thread.
#pragma once

#include <span>
#include <string_view>

#include "tests/sim/scenarios/scenario_context.h"

namespace keel::raft {

struct Command {
  std::string_view name;
  std::string_view words;    // the arguments, for the help text
  std::string_view meaning;  // the description, for the help text
  bool needs_cluster = true;
  void (*perform)(ScenarioContext& stage, Words& words) = nullptr;
};

[[nodiscard]] std::span<const Command> SetupCommands();
[[nodiscard]] std::span<const Command> TimeAndWireCommands();
[[nodiscard]] std::span<const Command> MemberCommands();
[[nodiscard]] std::span<const Command> ClientCommands();

// Runs an `expect` command: fails if the condition does not hold now.
void Expect(ScenarioContext& stage, Words& words);
// Returns one line about the state of a member, for `show`.
[[nodiscard]] std::string Describe(const Node& node);

[[nodiscard]] Timer TakeTimer(Words& words);
// Reads a change of the members, such as "add-voter 4 and remove 3".
[[nodiscard]] std::vector<ConfigOp> TakeChange(Words& words);

}  // namespace keel::raft
