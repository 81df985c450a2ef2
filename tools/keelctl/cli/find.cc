#include "tools/keelctl/cli/find.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/spelling.h"

namespace keel::ctl {
namespace {

// Finds a flag of any command by name or letter, to know whether the next word is its value.
const Flag* AnyFlag(std::string_view name, char letter) {
  const auto matches = [&](const Flag& flag) {
    return letter != 0 ? flag.letter == letter : flag.name == name;
  };
  for (const Flag& flag : GlobalFlags()) {
    if (matches(flag)) return &flag;
  }
  for (const Command& command : Commands()) {
    for (const Flag& flag : command.flags) {
      if (matches(flag)) return &flag;
    }
  }
  return nullptr;
}

// Returns whether `word` is a flag that takes the next word as its value.
bool TakesNextWord(std::string_view word) {
  if (word.find('=') != std::string_view::npos) return false;
  const Flag* flag = nullptr;
  if (word.starts_with("--")) {
    flag = AnyFlag(word.substr(2), 0);
  } else if (word.size() == 2) {
    flag = AnyFlag("", word[1]);
  }
  return flag != nullptr && flag->kind != FlagKind::kSwitch;
}

// Returns the positions of the first `count` words that are not flags.
std::vector<size_t> PlainWords(std::span<const std::string> line, size_t count) {
  std::vector<size_t> positions;
  for (size_t i = 0; i < line.size() && positions.size() < count; ++i) {
    if (line[i] == "--") break;
    if (line[i].size() > 1 && line[i].front() == '-') {
      if (TakesNextWord(line[i])) ++i;
      continue;
    }
    positions.push_back(i);
  }
  return positions;
}

// Returns the names that `word` can stand for: itself if it is a name, otherwise all names that
// begin with it.
std::vector<std::string_view> Meanings(std::string_view word,
                                       const std::vector<std::string_view>& names) {
  std::vector<std::string_view> out;
  for (const std::string_view name : names) {
    if (name == word) return {name};
    const bool known = std::find(out.begin(), out.end(), name) != out.end();
    if (!word.empty() && name.starts_with(word) && !known) out.push_back(name);
  }
  return out;
}

// Returns the subcommands of `group`, or the first words of all commands if it is empty.
std::vector<std::string_view> NamesIn(std::string_view group) {
  std::vector<std::string_view> names;
  for (const Command& command : Commands()) {
    const size_t space = command.name.find(' ');
    if (group.empty()) {
      names.push_back(command.name.substr(0, space));
    } else if (space != std::string_view::npos && command.name.substr(0, space) == group) {
      names.push_back(command.name.substr(space + 1));
    }
  }
  return names;
}

const Command* CommandNamed(std::string_view name) {
  for (const Command& command : Commands()) {
    if (command.name == name) return &command;
  }
  return nullptr;
}

bool RequestsHelp(std::span<const std::string> line) {
  return std::any_of(line.begin(), line.end(),
                     [](const std::string& word) { return word == "--help" || word == "-h"; });
}

// Returns the command of `group` that the unknown word probably means, without the group's name.
std::string SuggestCommand(const std::string& group, const std::string& word) {
  constexpr std::array<std::array<std::string_view, 5>, 6> kSynonyms = {{
      {"del", "delete", "remove", "revoke", "rm"},
      {"put", "set", "write"},
      {"get", "show", "read", "cat"},
      {"list", "tree", "ls", "keys"},
      {"add", "grant", "create", "new"},
      {"snapshot save", "save", "backup"},
  }};
  const std::string prefix = group.empty() ? "" : group + " ";
  for (const auto& synonyms : kSynonyms) {
    if (word.empty() || std::ranges::find(synonyms, word) == synonyms.end()) continue;
    for (const std::string_view each : synonyms) {
      if (CommandNamed(prefix + std::string(each)) != nullptr) return std::string(each);
    }
  }
  for (const Command& command : Commands()) {
    if (group.empty() && command.name.ends_with(" " + word)) return std::string(command.name);
  }
  return FindSimilarWord(word, NamesIn(group));
}

// Users expect these commands, but another program or command does their work.
constexpr std::pair<std::string_view, std::string_view> kAlternatives[] = {
    {"make-mirror",
     "`etcdctl make-mirror` with --prefix copies plain keys, and `keelctl standby follow` also "
     "copies TTLs and "
     "tables"},
    {"check", "`etcdctl check perf` and `etcdctl check datascale` work with Keel"},
    {"edit", "change the value in the web console, which `keelctl console` opens"},
    {"shell", "use your own shell; `keelctl completion --help` shows how it completes commands"},
    {"stats", "`keelctl tree` shows the number, size and writes of keys by prefix"},
};

std::string RefuseCommand(const std::string& group, const std::string& word) {
  for (const auto& [name, advice] : kAlternatives) {
    if (group.empty() && word == name)
      return "keelctl has no command " + Quote(word) + ": " + std::string(advice);
  }
  const std::string parent = group.empty() ? "keelctl" : "keelctl " + group;
  const std::vector<std::string_view> meanings = Meanings(word, NamesIn(group));
  if (!meanings.empty()) {
    return "more than one command begins with " + Quote(word) + ": " + Join(meanings, ", ");
  }
  const std::string similar = SuggestCommand(group, word);
  return "unknown command " + Quote(word) + " for " + Quote(parent) +
         (similar.empty() ? "" : " (did you mean " + Quote(parent + " " + similar) + "?)") +
         "; try: " + parent + " --help";
}

// The value of a misspelled flag looks like a command. Returns the error for that flag, or "".
std::string RefuseFlagBefore(std::span<const std::string> line, size_t position) {
  if (position == 0 || !line[position - 1].starts_with("--")) return "";
  const std::string name = line[position - 1].substr(2);
  if (name.find('=') != std::string::npos || AnyFlag(name, 0) != nullptr) return "";
  FlagValues globals;
  globals.Declare(GlobalFlags());
  return std::string(globals.RefuseUnknown(name).message()) + "; try: keelctl --help";
}

}  // namespace

Found FindCommand(std::span<const std::string> line) {
  Found found;
  std::vector<std::string> words(line.begin(), line.end());
  auto plain = PlainWords(words, 3);
  if (!plain.empty() && words[plain[0]] == "help") {
    found.wants_help = true;
    words.erase(words.begin() + static_cast<std::ptrdiff_t>(plain[0]));
    plain = PlainWords(words, 3);
  }
  if (plain.empty() && std::erase(words, "--version") > 0) {
    return {.command = CommandNamed("version"), .rest = std::move(words)};
  }
  if (plain.empty()) {
    found.wants_all = std::ranges::count(line, "--all") > 0;
    found.wants_help = found.wants_help || found.wants_all || line.empty() || RequestsHelp(line);
    if (!found.wants_help) found.refusal = "the command is missing; try: keelctl --help";
    return found;
  }
  std::string name;
  for (size_t depth = 0; depth < 2; ++depth) {
    const std::string word = depth < plain.size() ? words[plain[depth]] : "";
    const auto meanings = Meanings(word, NamesIn(name));
    if (depth == 1 && word.empty()) {  // only a group was given
      found.group = name;
      found.wants_help = true;
      return found;
    }
    if (meanings.size() != 1) {
      found.refusal = RefuseFlagBefore(words, plain[depth]);
      if (found.refusal.empty()) found.refusal = RefuseCommand(name, word);
      found.wants_help = false;
      return found;
    }
    name += (depth == 0 ? "" : " ") + std::string(meanings.front());
    found.command = CommandNamed(name);
    if (found.command == nullptr) continue;
    // A command with arguments may also have subcommands, which cannot be abbreviated.
    if (depth == 0 && plain.size() > 1 && CommandNamed(name + " " + words[plain[1]]) != nullptr)
      continue;
    for (size_t i = depth + 1; i > 0; --i) {
      words.erase(words.begin() + static_cast<std::ptrdiff_t>(plain[i - 1]));
    }
    found.rest = std::move(words);
    return found;
  }
  return found;
}

}  // namespace keel::ctl
