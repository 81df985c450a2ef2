// Sets the flags of server/config/flags.cc from the command line, the environment and files.
//
// gflags' own parser would exit at the first error, and would ignore unknown flags in a flag file,
// even those that ask for TLS.
#include <gflags/gflags.h>
#include <regex.h>

#include <algorithm>
#include <cstddef>
#include <fstream>
#include <map>
#include <numeric>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/version.h"
#include "base/document/yaml.h"
#include "base/result.h"
#include "base/text.h"
#include "server/config/config.h"
#include "server/config/flags.h"

namespace keel::server {

namespace {

using Flag = gflags::CommandLineFlagInfo;
using Notes = std::vector<std::string>;

// The first words of the descriptions, in the order of the help.
constexpr const char* kSubjects[] = {"Member",  "Cluster",  "TLS",     "Security", "Storage",
                                     "Archive", "Requests", "Tracing", "Process"};

// Flags of etcd that keeld accepts and ignores, so that an etcd configuration keeps working. Those
// for discovery and proxies have defaults, which etcd's files often spell out. They matter only
// together with a flag that keeld refuses.
constexpr const char* kIgnored = R"(
  snapshot-count snapshot-catchup-entries max-snapshots max-wals logger
  backend-bbolt-freelist-type backend-batch-interval backend-batch-limit compaction-batch-limit
  compaction-sleep-interval corrupt-check-time compact-hash-check-time downgrade-check-time
  bootstrap-defrag-threshold-megabytes raft-read-timeout raft-write-timeout log-package-levels
  log-rotation-config-json feature-gates v2-deprecation discovery-dial-timeout
  discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout
  discovery-fallback proxy-failure-wait proxy-refresh-interval proxy-dial-timeout
  proxy-write-timeout proxy-read-timeout client-cert-file client-key-file)";
constexpr const char* kIgnoredSwitches = R"(
  enable-pprof enable-v2 pre-vote initial-election-tick-advance initial-corrupt-check
  compact-hash-check-enabled enable-lease-checkpoint enable-lease-checkpoint-persist
  enable-log-rotation memory-mlock set-member-localaddr stop-grpc-service-on-defrag
  txn-mode-write-with-shared-buffer socket-reuse-port socket-reuse-address
  discovery-insecure-transport discovery-insecure-skip-tls-verify
)";

// Flags of etcd that keeld must not ignore: a regular expression for the name, and the reason or
// what to use instead.
constexpr std::pair<const char*, const char*> kRefused[] = {
    {"^unsafe_no_fsync$", "not supported, since it can lose acknowledged writes: leave it out"},
    {"^wal_dir$",
     "not supported, since the log is in --data-dir: leave it out; for a takeover, first move "
     "etcd's log to member/wal there"},
    {"^debug$", "replaced by --log-level debug"},
    {"^proxy$", "not supported, since clients connect to all members themselves: leave it out"},
    {"v2v3$", "the API before etcd 3 is not supported: leave it out"},
    {"^discovery",
     "etcd's discovery service is not supported: add hosts with `keelctl cluster join`, or name "
     "the members in --initial-cluster"}};
// The refused flags that are Boolean. keeld accepts them if they are false.
constexpr const char* kRefusedSwitches = "fsync$|^debug$|^proxy$|_auth$|auto_tls$";

// Returns the name with underscores, as gflags spells it, and without etcd's "experimental" prefix.
std::string NormalizeName(std::string name) {
  constexpr std::string_view kExperimental = "experimental_";
  std::replace(name.begin(), name.end(), '-', '_');
  return name.starts_with(kExperimental) ? name.substr(kExperimental.size()) : name;
}

// The flags of keeld, without those of gflags and glog. Ignored ones have no description.
std::vector<Flag> Flags() {
  std::vector<Flag> flags;
  gflags::GetAllFlags(&flags);
  std::erase_if(flags, [](const Flag& flag) {
    return !flag.filename.ends_with("server/config/flags.cc") &&
           !flag.filename.ends_with("server/config/restore_flags.cc") &&
           !flag.filename.ends_with("server/config/tls_flags.cc") &&
           !flag.filename.ends_with("server/config/tracing_flags.cc");
  });
  for (const auto& [names, type] :
       {std::pair(kIgnored, "string"), std::pair(kIgnoredSwitches, "bool")}) {
    std::istringstream stream(names);
    for (std::string name; stream >> name;) {
      Flag& flag = flags.emplace_back();
      flag.name = NormalizeName(name);
      flag.type = type;
      flag.is_default = true;
    }
  }
  return flags;
}

std::optional<Flag> FindFlag(const std::string& name) {
  for (const Flag& flag : Flags()) {
    if (flag.name == name) return flag;
  }
  return std::nullopt;
}

std::string WithDashes(std::string name) {
  std::replace(name.begin(), name.end(), '_', '-');
  return "--" + name;
}

std::string WithoutSubject(const std::string& description) {
  return description.substr(description.find(' ') + 1);
}

// The number of characters to insert, remove or replace (Levenshtein).
size_t EditDistance(std::string_view from, std::string_view to) {
  std::vector<size_t> row(to.size() + 1);
  std::iota(row.begin(), row.end(), 0);
  for (const char c : from) {
    size_t diagonal = row[0]++;
    for (size_t i = 0; i < to.size(); ++i) {
      const size_t replaced = diagonal + (c == to[i] ? 0 : 1);
      diagonal = row[i + 1];
      row[i + 1] = std::min({row[i] + 1, diagonal + 1, replaced});
    }
  }
  return row.back();
}

// Uses the C library's regular expressions, because std::regex takes ten seconds to compile.
bool MatchesPattern(const std::string& text, const char* pattern) {
  regex_t compiled;
  KEEL_CHECK(::regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB) == 0) << pattern;
  const bool matches = ::regexec(&compiled, text.c_str(), 0, nullptr, 0) == 0;
  ::regfree(&compiled);
  return matches;
}

// Handles a flag that keeld does not define. Returns INVALID_ARGUMENT for a flag in kRefused, or OK
// if that flag is switched off, and NOT_FOUND for any other flag.
Status RefuseFlag(const std::string& name, const std::string& value) {
  for (const auto& [pattern, reason] : kRefused) {
    if (!MatchesPattern(name, pattern)) continue;
    const bool is_off = MatchesPattern(name, kRefusedSwitches) &&
                        MatchesPattern(value, "^(false|False|FALSE|f|F|0|off)$");
    return is_off ? Status() : InvalidArgument(reason);
  }
  if (name.find(' ') != std::string::npos)
    return NotFound("unknown flag: write --NAME=VALUE, without a space");
  std::string hint = "keeld --help lists all flags";
  size_t distance_max = std::clamp<size_t>(name.size() / 3, 2, 3);
  for (const Flag& flag : Flags()) {
    const size_t distance = EditDistance(name, flag.name);
    if (distance > distance_max || flag.description.empty()) continue;
    hint = "did you mean " + WithDashes(flag.name) + "?";
    distance_max = distance - 1;
  }
  return NotFound("unknown flag: " + hint);
}

// `origin` is the flag as the user named it.
Status SetFlag(const std::string& name, std::string value, const std::string& origin, Notes* notes,
               gflags::FlagSettingMode mode = gflags::SET_FLAGS_VALUE) {
  const std::optional<Flag> flag = FindFlag(name);
  if (!flag.has_value()) return RefuseFlag(name, value).WithContext(origin);
  if (flag->description.empty()) {
    notes->push_back(origin + " has no effect in keeld");
    return {};
  }
  if (flag->type == "bool" && (value == "on" || value == "off")) {
    value = value == "on" ? "true" : "false";
  }
  if (!gflags::SetCommandLineOptionWithMode(flag->name.c_str(), value.c_str(), mode).empty()) {
    return {};
  }
  const std::string wanted = flag->type == "bool" ? "true or false"
                             : flag->default_value.empty()
                                 ? "a value as --help describes it"
                                 : "a value such as " + flag->default_value;
  return InvalidArgument(origin + ": invalid value \"" + value + "\": want " + wanted + ". " +
                         WithoutSubject(flag->description));
}

Result<std::string> ReadTextFile(const std::string& path) {
  std::ifstream file(path);
  std::string text;
  std::getline(file, text, '\0');
  if (!file.is_open() || file.bad()) return InvalidArgument("cannot read " + path);
  if (!file.eof()) return InvalidArgument(path + " contains a NUL byte: want a text file in UTF-8");
  return text;
}

std::vector<std::string> ArgumentsInFlagFile(const std::string& text) {
  std::vector<std::string> arguments;
  for (const std::string& line : Split(text, '\n')) {
    const std::string_view argument = Trim(line);
    if (!argument.empty() && !argument.starts_with('#')) arguments.emplace_back(argument);
  }
  return arguments;
}

std::string HelpText() {
  std::string text = R"(keeld: one member of a Keel cluster, which serves clients of etcd v3.

Usage: keeld [FLAGS]

  keeld                                          one member alone, on loopback
  keeld --name a --data-dir /var/lib/keel/a \
        --listen-peer-urls http://127.0.0.1:2380 --listen-client-urls http://127.0.0.1:2379 \
        --initial-cluster a=http://127.0.0.1:2380,b=http://127.0.0.1:22380,c=...
                                                 one of three; start the others alike
  keeld --flagfile /etc/keel/keeld.flags         flags from a file, one a line
  keeld --config-file /etc/etcd/etcd.conf.yml    all flags from etcd's configuration file
  keeld --check FLAGS                            test whether a start with FLAGS would work
  keeld --version                                the versions of Keel and of etcd's API

The environment can set every flag: KEEL_DATA_DIR or ETCD_DATA_DIR stands for --data-dir.
A duration is written as 90s, 1h30m or 250ms.
)";
  for (const std::string subject : kSubjects) {
    text += '\n' + subject + ":\n";
    for (const Flag& flag : Flags()) {
      if (!flag.description.starts_with(subject + ':')) continue;
      text += "  " + WithDashes(flag.name);
      if (!flag.default_value.empty()) text += " (default: " + flag.default_value + ")";
      text += "\n      " + WithoutSubject(flag.description) + '\n';
    }
  }
  return text + "\nFlags of etcd that are accepted and have no effect:" + kIgnored +
         kIgnoredSwitches;
}

// Scripts for etcd look for the words "etcd Version:".
std::string VersionText() {
  return std::string("keeld ") + KEEL_VERSION + "\netcd Version: " + std::string(kEtcdVersion) +
         '\n';
}

// Replaces a flag file by the arguments in it. Stops at --help and --version, and sets
// `text_to_print`.
Status ReadArguments(std::vector<std::string> arguments, std::string* text_to_print, Notes* notes) {
  int flag_files_left = 100;  // ends the loop if a flag file includes itself
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string argument = arguments[i];
    const size_t name_at = argument.find_first_not_of('-');
    if (name_at != 1 && name_at != 2) {
      return InvalidArgument("unexpected argument \"" + argument +
                             "\": flags are written --name=value");
    }
    const size_t equals = std::min(argument.find('='), argument.size());
    const std::string origin = argument.substr(0, equals);
    const std::string name = NormalizeName(argument.substr(name_at, equals - name_at));
    if (name == "help" || name == "h") *text_to_print = HelpText();
    if (name == "version") *text_to_print = VersionText();
    if (!text_to_print->empty()) return {};
    const bool is_flag_file = name == "flagfile";
    const std::optional<Flag> flag = FindFlag(name);
    std::string value = "true";
    if (equals < argument.size()) {
      value = argument.substr(equals + 1);
    } else if (is_flag_file || (flag.has_value() && flag->type != "bool")) {
      if (++i == arguments.size()) return InvalidArgument(origin + " needs a value");
      value = arguments[i];
    }
    if (!is_flag_file) {
      KEEL_RETURN_IF_ERROR(SetFlag(name, value, origin, notes));
      continue;
    }
    if (--flag_files_left == 0)
      return InvalidArgument(value + " includes itself").WithContext(origin);
    const Result<std::string> text = ReadTextFile(value);
    if (!text.ok()) return text.status().WithContext(origin);
    const std::vector<std::string> inserted = ArgumentsInFlagFile(*text);
    arguments.insert(arguments.begin() + static_cast<ptrdiff_t>(i) + 1, inserted.begin(),
                     inserted.end());
  }
  return {};
}

// The flag that a variable stands for; empty: none.
std::string NameOfVariable(const std::string& variable) {
  if (!variable.starts_with("KEEL_") && !variable.starts_with("ETCD_")) return {};
  if (variable == "KEEL_SANDBOX_PORT") return {};  // the sandbox passes its environment on
  return NormalizeName(LowerCase(variable.substr(5)));
}

Status ReadEnvironment(const Environment& environment, Notes* notes) {
  // Go through the variables in reverse, because KEEL_NAME takes precedence over ETCD_NAME.
  for (auto entry = environment.rbegin(); entry != environment.rend(); ++entry) {
    const auto& [variable, value] = *entry;
    const std::string name = NameOfVariable(variable);
    if (name.empty() || value.empty()) continue;
    const Status set = SetFlag(name, value, variable, notes, gflags::SET_FLAG_IF_DEFAULT);
    if (set.code() != Code::kNotFound) {
      KEEL_RETURN_IF_ERROR(set);
    } else {
      notes->emplace_back(set.message());  // the variable may be meant for another program
    }
  }
  return {};
}

std::string TextOf(const document::Value& scalar) {
  return scalar.kind == document::Value::Kind::kNull ? "" : scalar.text;
}

// Sets the flags of one section of the file. A flag's name is `prefix` followed by the key.
Status ReadYaml(const document::Value& map, const std::string& path, const std::string& prefix,
                Notes* notes) {
  for (const auto& [flag, node, line] : map.members) {
    const std::string key = prefix + flag;
    const std::string origin = path + ", line " + std::to_string(line) + ": " + key;
    const bool is_map = node.kind == document::Value::Kind::kMap;
    if (is_map && (key == "client-transport-security" || key == "peer-transport-security")) {
      KEEL_RETURN_IF_ERROR(ReadYaml(node, path, key.starts_with("peer") ? "peer-" : "", notes));
      continue;
    }
    if (is_map && key == "discovery-config") return RefuseFlag(key, "").WithContext(origin);
    if (is_map || !std::ranges::all_of(node.items, &document::Value::is_scalar))
      return InvalidArgument(origin + ": want a value or a list of values");
    std::string value = node.is_scalar() ? TextOf(node) : "";
    for (const document::Value& item : node.items)
      value += (value.empty() ? "" : ",") + TextOf(item);
    if (value.empty()) continue;
    if (key == "config-file") return InvalidArgument(origin + ": a file cannot include another");
    const std::string name = NormalizeName(key);
    Status set = SetFlag(name, value, origin, notes);
    // As in etcd's file, a duration without a unit is in nanoseconds.
    if (!set.ok() && !SetFlag(name, value + "ns", origin, notes).ok()) return set;
  }
  return {};
}

// These flags stay unless the file sets them, so that a file of etcd needs no change.
bool SurvivesConfigFile(const std::string& name) {
  return name == "insecure" || name == "take_over";
}

// Resets the flags from the command line and the environment, and then sets those of the file,
// because etcd also ignores all other flags when it has a configuration file.
Status ReadConfigFile(const std::string& path, const Environment& environment, Notes* notes) {
  std::string ignored;
  for (const Flag& flag : Flags()) {
    if (flag.is_default || flag.name == "config_file" || SurvivesConfigFile(flag.name)) continue;
    ignored += ' ' + WithDashes(flag.name);
    gflags::SetCommandLineOption(flag.name.c_str(), flag.default_value.c_str());
  }
  Environment kept;
  for (const auto& [variable, value] : environment) {
    const std::string name = NameOfVariable(variable);
    if (SurvivesConfigFile(name)) {
      kept.emplace(variable, value);
    } else if (!value.empty() && name != "config_file" && FindFlag(name)) {
      ignored += ' ' + variable;
    }
  }
  notes->clear();
  KEEL_RETURN_IF_ERROR(ReadEnvironment(kept, notes));
  if (!ignored.empty()) {
    notes->push_back("--config-file " + path + " replaces all other flags; ignored:" + ignored);
  }
  const Result<std::string> text = ReadTextFile(path);
  if (!text.ok()) return text.status().WithContext("--config-file");
  const auto documents = document::ParseYaml(*text, {});
  if (!documents.ok())
    return InvalidArgument(path + ", " + std::string(documents.status().message()));
  if (documents->empty() || documents->front().kind == document::Value::Kind::kNull) return {};
  if (documents->front().kind == document::Value::Kind::kMap)
    return ReadYaml(documents->front(), path, "", notes);
  return InvalidArgument(path + ": want one flag per line, as \"name: default\"");
}

}  // namespace

Result<Config> ParseFlags(const std::vector<std::string>& arguments,
                          const Environment& environment) {
  Notes notes;
  std::string text_to_print;
  KEEL_RETURN_IF_ERROR(ReadArguments(arguments, &text_to_print, &notes));
  if (!text_to_print.empty()) return Config{.text_to_print = text_to_print};
  for (const char* variable : {"KEEL_CONFIG_FILE", "ETCD_CONFIG_FILE"}) {
    const auto found = environment.find(variable);
    if (found == environment.end() || found->second.empty()) continue;
    KEEL_RETURN_IF_ERROR(
        SetFlag("config_file", found->second, variable, &notes, gflags::SET_FLAG_IF_DEFAULT));
  }
  const std::string path = FindFlag("config_file")->current_value;
  if (path.empty()) {
    KEEL_RETURN_IF_ERROR(ReadEnvironment(environment, &notes));
  } else {
    KEEL_RETURN_IF_ERROR(ReadConfigFile(path, environment, &notes));
  }
  Result<Config> config = MakeConfig();
  // An error may advise to set a flag, which then has to go into the file.
  const auto add_context = [&path](const Status& status) {
    return path.empty()
               ? status
               : status.WithContext(
                     path + ", which replaces all other flags but --insecure and --take-over");
  };
  if (!config.ok()) return add_context(config.status());
  config->initial_cluster_status = add_context(config->initial_cluster_status);
  config->notes.insert(config->notes.begin(), notes.begin(), notes.end());
  for (const auto& [variable, value] : environment) {
    const std::string name = NameOfVariable(variable);
    if (!value.empty() && (name == "root_password" || name == "root_password_file"))
      config->root_password_variable = variable;
  }
  const auto socket = environment.find("NOTIFY_SOCKET");
  if (socket != environment.end()) config->notify_socket = socket->second;
  return config;
}

}  // namespace keel::server
