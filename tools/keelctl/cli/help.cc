#include "tools/keelctl/cli/help.h"

#include <vector>

#include <algorithm>

#include "tools/keelctl/output/table.h"

namespace keel::ctl {
namespace {

std::string FlagSpelling(const Flag& flag) {
  std::string out = flag.letter != 0 ? "-" + std::string(1, flag.letter) + ", --" : "    --";
  out += flag.name;
  switch (flag.kind) {
    case FlagKind::kSwitch:
      break;
    case FlagKind::kInteger:
      return out + " N";
    case FlagKind::kDuration:
      return out + " TIME";
    case FlagKind::kList:
      return out + " LIST";
    case FlagKind::kText:
      return out + " TEXT";
  }
  return out;
}

std::string FlagList(std::span<const Flag> flags) {
  Table table{.heading = {"", ""}};
  for (const Flag& flag : flags) {
    std::string help(flag.help);
    const bool shows_default =
        !flag.fallback.empty() && flag.fallback != "false" && flag.fallback != "0";
    if (shows_default) help += " (default " + std::string(flag.fallback) + ")";
    table.rows.push_back({FlagSpelling(flag), help});
  }
  return table.DrawPlain("  ");
}

std::string CommandList(std::span<const Command> commands, std::string_view prefix) {
  Table table{.heading = {"", ""}};
  for (const Command& command : commands) {
    if (!command.name.starts_with(prefix)) continue;
    table.rows.push_back({std::string(command.name), std::string(command.summary)});
  }
  return table.DrawPlain("  ");
}

}  // namespace

std::string HelpOf(const Command& command) {
  std::string out =
      std::string(command.summary) + "\n\nUsage:\n  keelctl " + std::string(command.name);
  if (!command.usage.empty()) out += " " + std::string(command.usage);
  out += '\n';
  if (!command.details.empty()) out += "\n" + std::string(command.details);
  if (!command.flags.empty()) out += "\nOptions:\n" + FlagList(command.flags);
  return out + "\nGlobal options:\n" + FlagList(GlobalFlags());
}

std::string HelpOfEverydayCommands() {
  constexpr std::string_view kEveryday[] = {"demo",    "cluster init", "status",        "doctor",
                                            "console", "put",          "get",           "del",
                                            "watch",   "table query",  "queue list",    "history",
                                            "undo",    "apply",        "snapshot save", "restore"};
  std::vector<Command> commands;
  for (const std::string_view name : kEveryday)
    commands.push_back(*std::ranges::find(Commands(), name, &Command::name));
  return "keelctl: the command line of Keel, and of any etcd v3 cluster\n\n"
         "Usage: keelctl <command> [--endpoints HOST:PORT,...] [options]\n\n" +
         CommandList(commands, "") +
         "\n`keelctl --help --all` lists all commands and the global options.\n"
         "`keelctl <command> --help` explains a command.\n";
}

std::string HelpOfGroup(std::string_view group) {
  std::string out = group.empty() ? "keelctl: the command line of Keel, and of any etcd v3 cluster"
                                  : std::string(GroupSummary(group));
  out += "\n\nUsage:\n  keelctl " + (group.empty() ? "" : std::string(group) + " ") +
         "<command> [options]\n";
  if (group.empty()) {
    for (const Section& section : Sections()) {
      out += "\n" + std::string(section.title) + ":\n" + CommandList(section.commands, "");
    }
    out += "\n" + std::string(kDurationDetails) + std::string(kMomentDetails);
  } else {
    out += "\nCommands:\n" + CommandList(Commands(), std::string(group) + " ");
  }
  out += "\nGlobal options:\n" + FlagList(GlobalFlags());
  return out +
         "\n`keelctl <command> --help` explains a command. KEELCTL_ENDPOINTS (or "
         "ETCDCTL_ENDPOINTS) in the\nenvironment sets --endpoints, and likewise for every global "
         "option.\n";
}

}  // namespace keel::ctl
