// Checks that hold for each flag of keeld, also for those that are added later.
#include <gflags/gflags.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/config/flags.h"

namespace keel::server {
namespace {

// Every flag, with a valid and an invalid value. Any text is valid where the latter is missing.
struct Example {
  std::string flag;
  std::string valid;
  std::optional<std::string> invalid = std::nullopt;
  std::string needs = {};  // another argument, without which the flag is refused
};
const Example kExamples[] = {
    {"name", "a", ""},
    {"data-dir", "/d"},
    {"listen-client-urls", "http://127.0.0.1:1,http://[::1]:1", "http://127.0.0.1"},
    {"advertise-client-urls", "http://10.0.0.1:1", "10.0.0.1:1"},
    {"listen-client-http-urls", "http://127.0.0.1:1", "127.0.0.1:1"},
    {"listen-metrics-urls", "http://0.0.0.0:1", "https://0.0.0.0:1"},
    {"listen-peer-urls", "http://127.0.0.1:1", ","},
    {"initial-advertise-peer-urls", "http://10.0.0.1:1", "http://10.0.0.1:0"},
    {"insecure", "true", "maybe"},
    {"take-over", "true", "maybe"},
    {"initial-cluster", "default=http://127.0.0.1:2380", "http://127.0.0.1:2380"},
    {"initial-cluster-state", "new", "old"},
    {"initial-cluster-token", "t"},
    {"force-new-cluster", "true", "2"},
    {"moved-members", "a=10.0.0.1,b=fd00::2", "a=10.0.0.1:2380"},
    {"void-entry", "12:3", "12"},
    {"heartbeat-interval", "200", "0"},
    {"election-timeout", "50000", "50001"},
    {"election-timeout-min", "200", "199"},
    {"leader-priority", "0", "-1"},
    {"strict-reconfig-check", "false", "no-such"},
    {"max-learners", "0", "-1"},
    {"auth-token", "simple", "jwt"},
    {"auth-token-ttl", "1", "0"},
    {"bcrypt-cost", "12", "3"},
    {"enable-grpc-gateway", "false", "maybe"},
    {"enable-console", "false", "maybe"},
    {"cors", "*"},
    {"host-whitelist", "localhost"},
    {"audit-log-path", "/a"},
    {"audit-log-rules", "denied,reads:/secrets/", "read"},
    {"audit-log-max-bytes", "1", "0"},
    {"audit-log-max-files", "1", "0"},
    {"max-inflight-bytes", "1", "0"},
    {"max-queue-time", "0", "1"},
    {"rate-limits", "user:*=5/s,prefix:a=b=2MiB/s", "user:ann=5"},
    {"auto-compaction-mode", "revision", "Revision"},
    {"auto-compaction-retention", "1h30m", "1.5"},
    {"quota-backend-bytes", "8589934592", "8G"},
    {"log-kept-bytes", "0", "1.5"},
    {"scrub-bytes-per-second", "0", "1.5"},
    {"encryption-key-file", "/k"},
    {"encryption-key-command", "cat /k"},
    {"encryption-previous-key-file", "/k"},
    {"encryption-previous-key-command", "cat /k"},
    {"archive", "s3://bucket/a", "gs://bucket/a"},
    {"archive-key-file", "/k"},
    {"archive-interval", "1s", "0"},
    {"archive-base-interval", "0", "1 day"},
    {"archive-retention", "0", "24"},
    {"archive-base-log-bytes", "1", "0"},
    {"archive-daily-bases", "0", "-1"},
    {"read-only", "true", "2"},
    {"archive-rehearsal-interval", "0", "24"},
    {"restore-from", "/a", "s3:/bucket"},
    {"restore-to-time", "2026-11-21T12:00:00Z", "noon", "--restore-from=/a"},
    {"restore-to-revision", "7", "-1", "--restore-from=/a"},
    {"restore-skip-ids", "0", "-1", "--restore-from=/a"},
    {"drop-encryption", "true", "2", "--restore-from=/a"},
    {"max-request-bytes", "1", "0"},
    {"max-key-bytes", "1", "0"},
    {"max-txn-ops", "1", "0"},
    {"max-txn-read-bytes", "1", "0"},
    {"memory-limit", "2GiB", "255MiB"},
    {"max-concurrent-streams", "4294967295", "0"},
    {"warning-unary-request-duration", "0", "-1s"},
    {"warning-apply-duration", "1s", "1"},
    {"watch-progress-notify-interval", "1s", "1"},
    {"grpc-keepalive-min-time", "1s", "1"},
    {"grpc-keepalive-interval", "1s", "1"},
    {"grpc-keepalive-timeout", "1s", "1"},
    {"enable-distributed-tracing", "true", "maybe"},
    {"distributed-tracing-address", "https://collector.example/otlp/v1/traces", "http://a:0"},
    {"distributed-tracing-sampling-rate", "1000000", "1000001"},
    {"distributed-tracing-service-name", "config"},
    {"distributed-tracing-instance-id", "a"},
    {"distributed-tracing-headers", "authorization=Basic YQ==,x-tenant=1", "authorization"},
    {"distributed-tracing-cacert", "/c"},
    {"distributed-tracing-cert", "/c"},
    {"distributed-tracing-key", "/k"},
    {"client-threads", "3", "65"},
    {"batch-scheduling", "false", "maybe"},
    {"config-file", "/dev/null", "/none"},
    {"metrics", "extensive", "all"},
    {"log-level", "debug", "loud"},
    {"log-format", "json", "xml"},
    {"log-outputs", "stdout,/l", ""},
};

std::string WithUnderscores(std::string name) {
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

// Returns the flags of keeld, without those that gflags and glog define.
std::vector<gflags::CommandLineFlagInfo> DefinedFlags() {
  std::vector<gflags::CommandLineFlagInfo> flags;
  gflags::GetAllFlags(&flags);
  std::erase_if(flags, [](const auto& flag) {
    return !flag.filename.ends_with("server/config/flags.cc") &&
           !flag.filename.ends_with("server/config/restore_flags.cc") &&
           !flag.filename.ends_with("server/config/tracing_flags.cc");
  });
  return flags;
}

TEST(EveryFlag, HasAnExample) {
  std::set<std::string> names;
  for (const Example& example : kExamples) names.insert(WithUnderscores(example.flag));
  for (const gflags::CommandLineFlagInfo& flag : DefinedFlags()) {
    EXPECT_EQ(names.erase(flag.name), 1u) << flag.name;
  }
  EXPECT_TRUE(names.empty()) << *names.begin() << " is no flag";
}

bool IsSwitch(const std::string& flag) {
  return gflags::GetCommandLineFlagInfoOrDie(WithUnderscores(flag).c_str()).type == "bool";
}

void ExpectValue(const Example& example, std::vector<std::string> arguments,
                 const Environment& environment = {}) {
  if (!example.needs.empty()) arguments.push_back(example.needs);
  const gflags::FlagSaver saver;
  const Result<Config> config = ParseFlags(arguments, environment);
  ASSERT_TRUE(config.ok()) << config.status();
  EXPECT_TRUE(config->initial_cluster_status.ok()) << config->initial_cluster_status;
  const std::string name = WithUnderscores(example.flag);
  EXPECT_EQ(gflags::GetCommandLineFlagInfoOrDie(name.c_str()).current_value, example.valid) << name;
}

void ExpectError(const Example& example, const std::string& argument, const std::string& words) {
  std::vector<std::string> arguments{argument};
  if (!example.needs.empty()) arguments.insert(arguments.begin(), example.needs);
  const gflags::FlagSaver saver;
  const Result<Config> config = ParseFlags(arguments, {});
  const Status status = config.ok() ? config->initial_cluster_status : config.status();
  EXPECT_EQ(status.code(), Code::kInvalidArgument) << argument;
  EXPECT_NE(status.message().find(words), std::string::npos) << argument << ": " << status;
}

TEST(EveryFlag, AcceptsAValidValueInEachNotation) {
  for (const Example& example : kExamples) {
    const std::string flag = "--" + example.flag;
    const std::string name = WithUnderscores(example.flag);
    std::string variable = "KEEL_" + name;
    for (char& c : variable) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    ExpectValue(example, {flag + '=' + example.valid});
    ExpectValue(example, {'-' + name + '=' + example.valid});
    ExpectValue(example, {}, {{variable, example.valid}});
    if (!IsSwitch(example.flag)) ExpectValue(example, {flag, example.valid});
    if (IsSwitch(example.flag) && example.valid == "true") ExpectValue(example, {flag});
  }
}

TEST(EveryFlag, RefusesAnInvalidValueByName) {
  for (const Example& example : kExamples) {
    const std::string flag = "--" + example.flag;
    if (example.invalid.has_value()) ExpectError(example, flag + '=' + *example.invalid, flag);
    if (!IsSwitch(example.flag)) ExpectError(example, flag, flag + " needs a value");
  }
}

TEST(EveryFlag, IsInTheHelpOnceWithItsDefault) {
  const gflags::FlagSaver saver;
  const std::string help = ParseFlags({"--name=a", "--help", "--no-such-flag"}, {})->text_to_print;
  for (const gflags::CommandLineFlagInfo& flag : DefinedFlags()) {
    std::string line = "\n  --" + flag.name;
    std::replace(line.begin(), line.end(), '_', '-');
    line += flag.default_value.empty() ? "\n" : " (default: " + flag.default_value + ")\n";
    EXPECT_NE(help.find(line), std::string::npos) << line << "begin its description with a subject";
    EXPECT_EQ(help.find(line), help.rfind(line)) << line;
  }
}

// gflags exits if a default is invalid, and a configuration file sets all flags to their defaults.
TEST(EveryFlag, HasAValidDefault) {
  const gflags::FlagSaver saver;
  for (const gflags::CommandLineFlagInfo& flag : DefinedFlags()) {
    EXPECT_NE(gflags::SetCommandLineOption(flag.name.c_str(), flag.default_value.c_str()), "")
        << flag.name;
  }
}

}  // namespace
}  // namespace keel::server
