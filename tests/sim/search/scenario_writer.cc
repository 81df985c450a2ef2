#include "tests/sim/search/scenario_writer.h"

#include <algorithm>
#include <set>

#include "base/check.h"
#include "base/text.h"

namespace keel::raft::search {

namespace {

// Leaves out the deliveries whose replies the run never uses.
std::vector<const Action*> NeededActions(const std::vector<Performed>& run) {
  std::vector<const Action*> needed;
  std::set<const Action*> awaited;
  for (auto step = run.rbegin(); step != run.rend(); ++step) {
    bool is_needed = step->is_needed || needed.empty();
    for (const Action* delivery : step->enables) is_needed |= awaited.erase(delivery) != 0;
    if (!is_needed) continue;
    needed.push_back(step->action);
    awaited.insert(step->action);
  }
  std::ranges::reverse(needed);
  return needed;
}

std::string BytesOf(const Message& message) {
  std::string bytes;
  Encode(message, &bytes);
  return bytes;
}

}  // namespace

ScenarioWriter::ScenarioWriter(const Configuration& configuration) {
  commands_ = "#\n# `keel-search " + configuration.name + "` searches this configuration:\n#\n";
  for (const std::string& line : Split(configuration.text, '\n')) {
    if (!line.empty() && !line.starts_with('#')) commands_ += "#   " + line + "\n";
  }
  for (const std::string& command : configuration.setup) Add("quietly " + command);
  Add("hold");
  Add("stall-disk 1 2 3");
}

std::string ScenarioWriter::Write(std::string_view title, const std::vector<Performed>& run) {
  commands_ += "\n# The search began here.\n";
  const std::vector<const Action*> actions = NeededActions(run);
  for (size_t i = 0; i < actions.size(); ++i) {
    const std::string command = CommandOf(*actions[i]);
    // The last action may fail a CHECK, so it is only written.
    if (i + 1 == actions.size()) {
      commands_ += command + "\nsettle\n";
      break;
    }
    Add(command);
    const Node& node = cluster().node(actions[i]->member);
    const size_t work =
        node.to_apply().size() + node.entries_wanted.size() + node.snapshots_wanted.size();
    if (work > 0) Add("settle");
  }
  return "# " + std::string(title) + "\n" + commands_;
}

void ScenarioWriter::Add(std::string_view command) {
  const std::string failure = Perform(context_, command);
  KEEL_CHECK(failure.empty()) << command << ": " << failure;
  commands_ += std::string(command) + "\n";
}

std::string ScenarioWriter::CommandOf(const Action& action) {
  if (!action.command.empty()) return action.command;
  const auto& message = std::get<Message>(std::get<Event>(action.effect));
  const std::vector<Message>& sent = cluster().wire().SentOn({message.from, message.to});
  const auto found = std::ranges::find(sent, BytesOf(message), BytesOf);
  KEEL_CHECK(found != sent.end()) << "the test cluster has not sent " << ToString(message)
                                  << ": its driver differs from Machine, after\n"
                                  << commands_;
  return "replay " + std::to_string(message.from.value()) + ">" +
         std::to_string(message.to.value()) + " " + std::to_string(found - sent.begin() + 1);
}

}  // namespace keel::raft::search
