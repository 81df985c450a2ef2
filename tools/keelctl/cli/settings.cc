#include "tools/keelctl/cli/settings.h"

#include <algorithm>
#include <array>

#include "base/text.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr std::array<Flag, 20> kFlags = {{
    {"endpoints", 0, FlagKind::kList, "127.0.0.1:2379",
     "client addresses of the cluster, separated by commas"},
    {"profile", 0, FlagKind::kText, "",
     "take settings from this profile of the configuration file"},
    {"write-out", 'w', FlagKind::kText, "simple",
     "set the output format (csv, fields, json, protobuf, simple, table)"},
    {"hex", 0, FlagKind::kSwitch, "false", "print byte strings as hex encoded strings"},
    {"dial-timeout", 0, FlagKind::kDuration, "2s", "timeout for opening a connection"},
    {"command-timeout", 0, FlagKind::kDuration, "5s", "timeout for short commands"},
    {"keepalive-time", 0, FlagKind::kDuration, "10s",
     "send a ping after a connection has been silent for this time"},
    {"keepalive-timeout", 0, FlagKind::kDuration, "6s",
     "close the connection if the ping is not answered within this time"},
    {"user", 0, FlagKind::kText, "", "username[:password] (prompts for a missing password)"},
    {"password", 0, FlagKind::kText, "", "the password of --user"},
    {"insecure-transport", 0, FlagKind::kSwitch, "true", "connections without TLS"},
    {"insecure-skip-tls-verify", 0, FlagKind::kSwitch, "false", "accept any certificate"},
    {"insecure-discovery", 0, FlagKind::kSwitch, "true", "accept insecure SRV records"},
    {"cacert", 0, FlagKind::kText, "", "the CA certificates for verifying the server"},
    {"cert", 0, FlagKind::kText, "", "this client's certificate"},
    {"key", 0, FlagKind::kText, "", "the key of --cert"},
    {"discovery-srv", 'd', FlagKind::kText, "", "a domain whose SRV records contain the endpoints"},
    {"discovery-srv-name", 0, FlagKind::kText, "", "the service name to look up"},
    {"debug", 0, FlagKind::kSwitch, "false", "print the value of each flag on standard error"},
    {"help", 'h', FlagKind::kSwitch, "false", "show the help of the command"},
}};

// Returns the environment variable of a flag: PREFIX_WRITE_OUT for --write-out.
std::string VariableOf(std::string_view prefix, std::string_view flag) {
  std::string name(prefix);
  name += '_';
  for (const char c : flag) {
    name += c == '-' ? '_' : c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  }
  return name;
}

// As in etcdctl, an endpoint without a scheme uses TLS if a TLS flag is set. The flag that skips
// verification does not count.
Result<std::optional<keel::TlsOptions>> TlsOf(const FlagValues& values) {
  if (!values.Text("discovery-srv").empty()) {
    return Unimplemented("--discovery-srv: SRV records are not supported; use --endpoints");
  }
  bool has_tls = !values.Switch("insecure-transport");
  for (const std::string_view name : {"cacert", "cert", "key"}) {
    const bool is_empty = values.Text(name).empty();
    if (is_empty && values.IsSet(name)) {
      return InvalidArgument("empty string is passed to --" + std::string(name) + " option");
    }
    has_tls = has_tls || !is_empty;
  }
  const bool skips = values.Switch("insecure-skip-tls-verify");
  const std::vector<std::string> endpoints = values.List("endpoints");
  has_tls = has_tls ||
            (skips && std::any_of(endpoints.begin(), endpoints.end(),
                                  [](const auto& each) { return each.starts_with("https://"); }));
  if (!has_tls) return std::optional<keel::TlsOptions>();
  return std::optional(keel::TlsOptions{.certificate_file = values.Text("cert"),
                                        .key_file = values.Text("key"),
                                        .trusted_ca_file = values.Text("cacert"),
                                        .verifies_server = !skips});
}

}  // namespace

std::span<const Flag> GlobalFlags() { return kFlags; }

Result<Profiles> ParseProfiles(std::string_view text) {
  Profiles profiles;
  std::string section;
  size_t number = 0;
  for (const std::string& line : Split(text, '\n')) {
    ++number;
    const std::string_view bare = Trim(line);
    if (bare.empty() || bare.front() == '#' || bare.front() == ';') continue;
    if (bare.front() == '[' && bare.back() == ']') {
      section = Trim(bare.substr(1, bare.size() - 2));
      profiles[section];
      continue;
    }
    const size_t equals = bare.find('=');
    if (equals == std::string_view::npos || section.empty()) {
      return InvalidArgument("line " + std::to_string(number) +
                             ": expected [PROFILE], or NAME = VALUE below a profile");
    }
    profiles[section][std::string(Trim(bare.substr(0, equals)))] = Trim(bare.substr(equals + 1));
  }
  return profiles;
}

std::string ProfilePath(const Environment& environment) {
  const auto value = [&environment](std::string_view name) {
    const auto found = environment.find(name);
    return found == environment.end() ? std::string() : found->second;
  };
  if (std::string path = value("KEELCTL_CONFIG"); !path.empty()) return path;
  if (const std::string base = value("XDG_CONFIG_HOME"); !base.empty()) {
    return base + "/keel/keelctl.conf";
  }
  const std::string home = value("HOME");
  return home.empty() ? "" : home + "/.config/keel/keelctl.conf";
}

Status FillFromEnvironment(const Environment& environment, FlagValues* values) {
  for (const std::string_view prefix : {"KEELCTL", "ETCDCTL"}) {
    for (const Flag& flag : kFlags) {
      const auto found = environment.find(VariableOf(prefix, flag.name));
      if (found == environment.end() || found->second.empty() || values->IsSet(flag.name)) continue;
      if (const Status status = values->Set(flag.name, found->second); !status.ok()) {
        return InvalidArgument(found->first + ": " + std::string(status.message()));
      }
    }
  }
  return {};
}

Status FillFromProfile(const Profiles& profiles, FlagValues* values) {
  const std::string& wanted = values->Text("profile");
  const auto found = profiles.find(wanted.empty() ? "default" : wanted);
  if (found == profiles.end()) {
    if (wanted.empty()) return {};
    std::vector<std::string> names;
    for (const auto& [name, settings] : profiles) names.push_back(name);
    return InvalidArgument(
        "there is no profile " + Quote(wanted) +
        " in the configuration file; it has: " + (names.empty() ? "none" : Join(names, ", ")));
  }
  for (const auto& [name, value] : found->second) {
    const auto known =
        std::any_of(kFlags.begin(), kFlags.end(),
                    [&called = name](const Flag& flag) { return flag.name == called; });
    if (!known) {
      return InvalidArgument("profile " + found->first + ": unknown flag " + Quote(name));
    }
    if (!values->IsSet(name)) KEEL_RETURN_IF_ERROR(values->Set(name, value));
  }
  return {};
}

Result<Settings> SettingsOf(const FlagValues& values) {
  Settings settings;
  KEEL_ASSIGN_OR_RETURN(settings.calls.tls, TlsOf(values));
  const auto format = FormatNamed(values.Text("write-out"));
  if (!format) {
    return Unimplemented("unsupported output format " + Quote(values.Text("write-out")) +
                         ": choose simple, json, table, fields, protobuf or csv");
  }
  settings.style = {.format = *format, .hex = values.Switch("hex")};
  settings.debug = values.Switch("debug");
  CallsOptions& calls = settings.calls;
  calls.endpoints = values.List("endpoints");
  calls.command_timeout_us = std::max<uint64_t>(values.DurationUs("command-timeout"), 1);
  calls.dial_timeout_us = std::max<uint64_t>(values.DurationUs("dial-timeout"), 1);
  // Servers close connections that send pings more often.
  calls.keepalive_us = std::max<uint64_t>(values.DurationUs("keepalive-time"), 10'000'000);
  calls.keepalive_timeout_us =
      std::max<uint64_t>(values.DurationUs("keepalive-timeout"), 1'000'000);
  calls.user = values.Text("user");
  calls.password = values.Text("password");
  if (const size_t colon = calls.user.find(':');
      calls.password.empty() && colon != std::string::npos) {
    calls.password = calls.user.substr(colon + 1);
    calls.user.resize(colon);
  }
  return settings;
}

}  // namespace keel::ctl
