#include "tests/sim/search/configuration.h"

#include <algorithm>
#include <filesystem>

#include "base/text.h"
#include "tests/sim/scenarios/commands.h"
#include "tests/sim/scenarios/runner.h"

namespace keel::raft::search {

namespace {

constexpr char kFolder[] = "tests/sim/search/configurations";
constexpr char kTable[] = "tests/sim/search/events.txt";

Restart TakeRestart(Words& words) {
  if (words.TakeIf("wiped")) return {DiskCondition::kWiped};
  if (words.TakeIf("state-lost")) return {DiskCondition::kStateLost};
  if (!words.TakeIf("damaged")) return {};
  if (!words.TakeIf("from")) words.Fail("the first lost entry is missing, as in `damaged from 3`");
  return {DiskCondition::kDamaged, words.TakeIndex()};
}

Action::Effect TakeEffect(std::string_view name, Words& words) {
  if (name == "expire") return TakeTimer(words);
  if (name == "restart") return TakeRestart(words);
  if (name == "read") return StartRead{};
  if (name == "propose") return Propose{1, {Payload::Of(words.Take("a command"))}};
  if (name == "transfer") return TransferLeadership{words.TakeNode()};
  if (name == "compact") return Compact{words.TakeIndex()};
  if (name == "change") return ChangeConfig{.change = 1, .ops = TakeChange(words)};
  if (name == "damage-state") return StateDamaged{};
  words.Fail("want expire, restart, read, propose, transfer, compact, change or damage-state");
  return {};
}

Result<Choice> ParseChoice(std::string_view text) {
  Choice choice;
  for (const std::string& alternative : Split(text, '|')) {
    const std::string command(Trim(alternative));
    Words words(command);
    const std::string name = words.Take("a command");
    const NodeId member = words.TakeNode();
    choice.push_back({member, TakeEffect(name, words), command});
    if (words.ok() && !words.AtEnd()) words.Fail("'" + words.Peek() + "' was not expected here");
    if (!words.ok()) return InvalidArgument(command + ": " + words.failure());
  }
  return choice;
}

Result<Configuration> ParseConfiguration(const std::string& name, const std::string& text) {
  const Script script = Script::Parse(text);
  if (script.Title().empty()) {
    return InvalidArgument("want a generated name, or a file that begins with `# TITLE`");
  }
  Configuration configuration{.name = name, .text = text};
  for (const ScriptLine& line : script.lines) {
    if (!line.is_command) continue;
    Words words(line.text);
    if (words.TakeIf("may")) {
      KEEL_ASSIGN_OR_RETURN(configuration.choices.emplace_back(), ParseChoice(words.TakeRest()));
    } else if (words.TakeIf("finds")) {
      while (!words.AtEnd()) configuration.finds.push_back(words.Take("a mutant"));
    } else if (words.TakeIf("quick")) {
      configuration.is_quick = true;
    } else if (words.TakeIf("read") || words.TakeIf("cut-bulk")) {
      return InvalidArgument(line.text + ": a search cannot begin with this command");
    } else {
      configuration.setup.push_back(line.text);
    }
  }
  return configuration;
}

// A first state or an event of the table.
struct Row {
  std::string name;
  std::string lines;  // its part of a configuration
  bool is_quick = false;
};

struct Table {
  std::vector<Row> starts;
  std::vector<Row> events;
};

Result<Table> ReadTable() {
  Table table;
  const Script script = Script::Parse(ReadText(kTable));
  for (const ScriptLine& line : script.lines) {
    if (!line.is_command) continue;
    Words words(line.text);
    const std::string kind = words.Take("start or event");
    Row row{.name = words.Take("a name"), .is_quick = words.TakeIf("quick")};
    if (!words.ok() || !words.AtEnd() || (kind != "start" && kind != "event")) {
      return InvalidArgument(line.text + ": want `start NAME [quick]` or `event NAME [quick]`");
    }
    for (const std::string& indented : line.trace) row.lines += indented + "\n";
    (kind == "start" ? table.starts : table.events).push_back(std::move(row));
  }
  if (table.starts.empty()) return NotFound("not found: run this in the root of the source tree");
  return table;
}

Result<Configuration> Combine(const Row& start, const Row& a, const Row& b, const Row& c) {
  const std::string name = start.name + ":" + a.name + "+" + b.name + "+" + c.name;
  const std::string text = "# " + name + "\n" + start.lines + a.lines + b.lines + c.lines;
  KEEL_ASSIGN_OR_RETURN(Configuration configuration, ParseConfiguration(name, text));
  configuration.is_quick = start.is_quick && a.is_quick && b.is_quick && c.is_quick;
  configuration.is_generated = true;
  return configuration;
}

// Returns a configuration for each first state and each three events of the table.
Result<std::vector<Configuration>> GenerateConfigurations() {
  KEEL_ASSIGN_OR_RETURN(const Table table, ReadTable());
  std::vector<Configuration> generated;
  const auto end = table.events.end();
  for (const Row& start : table.starts) {
    for (auto a = table.events.begin(); a != end; ++a) {
      for (auto b = a + 1; b != end; ++b) {
        for (auto c = b + 1; c != end; ++c) {
          KEEL_ASSIGN_OR_RETURN(generated.emplace_back(), Combine(start, *a, *b, *c));
        }
      }
    }
  }
  return generated;
}

std::vector<std::string> AllNames(const std::vector<Configuration>& generated) {
  std::vector<std::string> names;
  for (const Configuration& configuration : generated) names.push_back(configuration.name);
  for (const auto& file : std::filesystem::directory_iterator(kFolder)) {
    names.push_back(file.path());
  }
  std::sort(names.begin() + std::ssize(generated), names.end());
  return names;
}

}  // namespace

Result<std::vector<Configuration>> ReadConfigurations(const std::vector<std::string>& names) {
  const Result<std::vector<Configuration>> generated = GenerateConfigurations();
  if (!generated.ok()) return generated.status().WithContext(kTable);
  std::vector<Configuration> configurations;
  for (const std::string& name : names.empty() ? AllNames(*generated) : names) {
    const auto found = std::ranges::find(*generated, name, &Configuration::name);
    const Result<Configuration> configuration = found != generated->end()
                                                    ? Result<Configuration>(*found)
                                                    : ParseConfiguration(name, ReadText(name));
    if (!configuration.ok()) return configuration.status().WithContext(name);
    configurations.push_back(*configuration);
  }
  return configurations;
}

}  // namespace keel::raft::search
