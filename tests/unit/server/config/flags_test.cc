#include "server/config/flags.h"

#include <gflags/gflags.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

namespace keel::server {
namespace {

// Leaves the flags as they were.
Result<Config> Parse(const std::vector<std::string>& arguments,
                     const Environment& environment = {}) {
  const gflags::FlagSaver saver;
  return ParseFlags(arguments, environment);
}

// Returns the message with which ParseFlags rejects these flags.
std::string ErrorOf(const std::vector<std::string>& arguments) {
  const Result<Config> config = Parse(arguments);
  return std::string((config.ok() ? config->initial_cluster_status : config.status()).message());
}

TEST(Flags, DefaultsDescribeASingleMemberOnLoopback) {
  const Result<Config> parsed = Parse({});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  const Config& config = *parsed;
  EXPECT_EQ(config.data_dir, "default.keel");
  ASSERT_EQ(config.initial_members.size(), 1u);
  EXPECT_EQ(config.initial_members[0].name, "default");
  EXPECT_EQ(config.initial_members[0].peer_urls, config.listen_peer_urls);
  EXPECT_EQ(config.client_addresses.at(0).ToString(), "127.0.0.1:2379");
  EXPECT_EQ(config.compaction_mode, CompactionMode::kAuto);
}

TEST(Flags, SupportsEveryFlagNotationOfEtcd) {
  for (const std::vector<std::string>& arguments : std::vector<std::vector<std::string>>{
           {"--name=x"}, {"--name", "x"}, {"-name=x"}, {"-name", "x"}}) {
    const Result<Config> parsed = Parse(arguments);
    ASSERT_TRUE(parsed.ok()) << parsed.status();
    EXPECT_EQ(parsed->name, "x");
  }
  EXPECT_EQ(Parse({"--data_dir=/d"})->data_dir, "/d");
  EXPECT_EQ(Parse({"--name=x", "--name=y"})->name, "y") << "the last value counts";
  EXPECT_TRUE(Parse({"--insecure"})->insecure);
  EXPECT_FALSE(Parse({"--insecure=false"})->insecure);
}

TEST(Flags, CommandLineOverridesEnvironmentAndKeelVariablesOverrideEtcdOnes) {
  const Environment environment = {
      {"KEEL_NAME", "k"}, {"ETCD_NAME", "e"}, {"ETCD_ELECTION_TIMEOUT", "3000"}, {"HOME", "/"}};
  EXPECT_EQ(Parse({}, environment)->name, "k");
  EXPECT_EQ(Parse({"--name=c"}, environment)->name, "c");
  EXPECT_EQ(Parse({}, environment)->election_ms, 3000u);
  const Result<Config> wrong = Parse({}, {{"ETCD_ELECTION_TIMEOUT", "soon"}});
  ASSERT_FALSE(wrong.ok());
  EXPECT_NE(wrong.status().message().find("ETCD_ELECTION_TIMEOUT"), std::string::npos);
}

TEST(Flags, FlagFileIsReadWhereItIsNamed) {
  const std::string path = testing::TempDir() + "keeld_flags_" + std::to_string(::getpid());
  std::ofstream(path) << "# a comment\n\n--name=filed\n  --election-timeout=2000  \n";
  EXPECT_EQ(Parse({"--flagfile", path})->name, "filed");
  EXPECT_EQ(Parse({"--flagfile=" + path, "--name=later"})->name, "later");
  EXPECT_EQ(Parse({"--flagfile", path})->election_ms, 2000u);
  std::ofstream(path) << "--cert-file=x\n";
  EXPECT_NE(ErrorOf({"--flagfile", path}).find("--key-file"), std::string::npos);
  std::ofstream(path) << "--flagfile=" << path << '\n';
  EXPECT_NE(ErrorOf({"--flagfile", path}).find("includes itself"), std::string::npos);
  std::ofstream(path) << "--name=a\n" << '\0' << "--client-cert-auth\n";
  EXPECT_NE(ErrorOf({"--flagfile", path}).find("NUL byte"), std::string::npos);
  EXPECT_NE(ErrorOf({"--config-file", path}).find("NUL byte"), std::string::npos);
  std::remove(path.c_str());
  EXPECT_NE(ErrorOf({"--flagfile", path}).find("cannot read"), std::string::npos);
}

// Deletes the file at the end of the test.
class ConfigFile {
 public:
  explicit ConfigFile(const std::string& text) { std::ofstream(path_) << text; }
  ~ConfigFile() { std::remove(path_.c_str()); }
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  static inline int count_ = 0;
  const std::string path_ = testing::TempDir() + "keeld_file_" + std::to_string(::getpid()) + "_" +
                            std::to_string(count_++);
};

TEST(Flags, TheConfigurationFileReplacesAllOtherFlags) {
  const ConfigFile file(
      "# of a member\n"
      "name: 'a'\n"
      "data-dir:\n"
      "election-timeout: 2000\n"
      "initial-cluster: \"a=http://localhost:2380\"\n"
      "grpc-keepalive-timeout: 5000000000\n"
      "watch-progress-notify-interval: 7s\n"
      "log-outputs: [stderr]\n"
      "listen-client-urls: http://127.0.0.1:1,http://127.0.0.1:2\n"
      "proxy: 'off'\n"
      "discovery:\n"
      "discovery-fallback: proxy\n"
      "cipher-suites: [\n  TLS_A,\n  TLS_B\n]\n"
      "client-transport-security:\n"
      "  cert-file:\n"
      "  client-cert-auth: false\n"
      "peer-transport-security:\n"
      "  auto-tls: false\n");
  const Result<Config> parsed =
      Parse({"--config-file", file.path(), "--name=b", "--max-txn-ops=5"},
            {{"ETCD_DATA_DIR", "/d"}, {"ETCD_CONFIG_FILE", "/none"}, {"HOME", "/"}});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  const Config& config = *parsed;
  EXPECT_EQ(config.name, "a");
  EXPECT_EQ(config.data_dir, "a.keel");
  EXPECT_EQ(config.election_ms, 2'000u);
  EXPECT_EQ(config.txn_ops_max, 128u);
  EXPECT_EQ(config.keepalive.timeout_ms, 5'000u) << "a number is a time in nanoseconds";
  EXPECT_EQ(config.watch_progress_interval_ms, 7'000u);
  EXPECT_EQ(config.client_addresses.size(), 2u);
  ASSERT_FALSE(config.notes.empty());
  EXPECT_NE(config.notes[0].find("ignored: --max-txn-ops --name ETCD_DATA_DIR"), std::string::npos)
      << config.notes[0];
  const Result<Config> by_variable = Parse({}, {{"ETCD_CONFIG_FILE", file.path()}});
  ASSERT_TRUE(by_variable.ok()) << by_variable.status();
  EXPECT_EQ(by_variable->name, "a");
}

TEST(Flags, InsecureAlsoHoldsBesideAConfigurationFile) {
  const std::string text =
      "listen-client-urls: http://0.0.0.0:2379\nlisten-peer-urls: http://0.0.0.0:2380\n";
  const ConfigFile file(text);
  const std::string flag = "--config-file=" + file.path();
  EXPECT_NE(ErrorOf({flag}).find("--insecure or the variable KEEL_INSECURE=true"),
            std::string::npos);
  for (const auto& parsed :
       {Parse({flag}, {{"KEEL_INSECURE", "true"}}), Parse({flag, "--insecure"})}) {
    ASSERT_TRUE(parsed.ok()) << parsed.status();
    EXPECT_EQ(parsed->initial_cluster_status, Status());
    ASSERT_EQ(parsed->notes.size(), 2u);
    for (const std::string& note : parsed->notes)
      EXPECT_NE(note.find("others cannot reach http://0.0.0.0"), std::string::npos) << note;
  }
  const ConfigFile strict(text + "insecure: false\n");
  EXPECT_FALSE(Parse({"--config-file", strict.path()}, {{"KEEL_INSECURE", "true"}}).ok());
}

TEST(Flags, ErrorsInTheConfigurationFileNameTheLine) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"name: a\n\nelection-timeuot: 5\n",
       ", line 3: election-timeuot: unknown flag: did you mean"},
      {"name: a\nelection-timeout: soon\n", ", line 2: election-timeout: invalid value \"soon\""},
      {"name: a\nlog-level: {a: b}\n", ", line 2: log-level: want a value or a list"},
      {"name: a\n  data-dir: b\n", ", line 2, column "},
      {"client-transport-security:\n  cert-file: x\n", "--cert-file and --key-file go together"},
      {"peer-transport-security:\n  client-cert-auth: true\n", "needs --peer-trusted-ca-file"},
      {"config-file: x\n", ", line 1: config-file: a file cannot"},
      {"name: a\nname: b\n", "occurs twice"},
      {"- name\n", "want one flag per line"},
      {"listen-client-urls: http://0.0.0.0:1\n",
       "which replaces all other flags but --insecure and --take-over: --listen-client-urls"},
  };
  for (const auto& [text, words] : cases) {
    const ConfigFile file(text);
    const std::string said = ErrorOf({"--config-file=" + file.path()});
    EXPECT_NE(said.find(words), std::string::npos) << text << said;
  }
}

TEST(Flags, EtcdFlagsWithoutEffectAreNotedAndIgnored) {
  const Result<Config> parsed = Parse({"--snapshot-count=5", "--enable-pprof", "--logger", "zap"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  EXPECT_EQ(parsed->notes.size(), 3u);
}

// The flags with which kubeadm starts a member.
TEST(Flags, AcceptsTheFlagsOfKubeadm) {
  const Result<Config> parsed = Parse(
      {"--advertise-client-urls=https://10.0.0.1:2379", "--cert-file=/pki/server.crt",
       "--client-cert-auth=true", "--data-dir=/var/lib/etcd",
       "--experimental-initial-corrupt-check=true", "--feature-gates=InitialCorruptCheck=true",
       "--experimental-watch-progress-notify-interval=5s",
       "--initial-advertise-peer-urls=https://10.0.0.1:2380",
       "--initial-cluster=default=https://10.0.0.1:2380", "--key-file=/pki/server.key",
       "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379",
       "--listen-metrics-urls=http://0.0.0.0:2381", "--listen-peer-urls=https://10.0.0.1:2380",
       "--peer-cert-file=/pki/peer.crt", "--peer-client-cert-auth=true",
       "--peer-key-file=/pki/peer.key", "--peer-trusted-ca-file=/pki/ca.crt",
       "--snapshot-count=10000", "--trusted-ca-file=/pki/ca.crt"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  ASSERT_TRUE(parsed->initial_cluster_status.ok()) << parsed->initial_cluster_status;
  EXPECT_EQ(parsed->watch_progress_interval_ms, 5'000u);
  ASSERT_EQ(parsed->metrics_addresses.size(), 1u);
  EXPECT_EQ(parsed->metrics_addresses[0].port, 2381);
  EXPECT_EQ(parsed->client_addresses.at(1).tls, net::Address::Tls::kOn);
  EXPECT_TRUE(parsed->client_tls.requires_certificate);
  EXPECT_EQ(parsed->peer_tls.key_file, "/pki/peer.key");
  EXPECT_EQ(parsed->notes.size(), 3u);
}

TEST(Flags, LimitsMaxRequestBytesToTheLargestLogEntry) {
  const Result<Config> fits = Parse({"--max-request-bytes=16777216"});
  ASSERT_TRUE(fits.ok()) << fits.status();
  EXPECT_EQ(fits->request_bytes_max, 16'777'216u);
  EXPECT_TRUE(fits->notes.empty());
  const Result<Config> limited = Parse({"--max-request-bytes=33554432"});
  ASSERT_TRUE(limited.ok()) << limited.status();
  EXPECT_EQ(limited->request_bytes_max, 16'777'216u);
  ASSERT_EQ(limited->notes.size(), 1u);
  EXPECT_NE(limited->notes[0].find("up to 16777216 bytes"), std::string::npos);
}

TEST(Flags, EveryErrorSaysWhatToDo) {
  const std::vector<std::pair<std::vector<std::string>, std::string>> cases = {
      {{"--nmae=x"}, "unknown flag: did you mean --name?"},
      {{"--election-timeuot=1"}, "did you mean --election-timeout?"},
      {{"--cors=example.com"}, "https://HOST"},
      {{"--cert-file=x"}, "--cert-file and --key-file go together"},
      {{"--tls-min-version=TLS1.1"}, "want a value such as TLS1.2"},
      {{"--self-signed-cert-validity=0"}, "from 1 to 100"},
      {{"name"}, "flags are written --name=value"},
      {{"--name"}, "needs a value"},
      {{"--name="}, "invalid value \"\""},
      {{"--election-timeout=400"}, "5 times --heartbeat-interval"},
      {{"--election-timeout=60000"}, "at most 50000"},
      {{"--heartbeat-interval=0"}, "at least 1"},
      {{"--listen-client-urls=0.0.0.0:2379"}, "http://HOST:PORT"},
      {{"--listen-client-urls=http://0.0.0.0:2379"}, "--insecure"},
      {{"--listen-peer-urls=http://10.0.0.1:2380"}, "--insecure"},
      {{"--client-crl-file=crl.pem"}, "needs --trusted-ca-file"},
      {{"--client-cert-allowed-hostname=a"}, "needs --trusted-ca-file"},
      {{"--peer-cert-allowed-cn=a"}, "needs --peer-trusted-ca-file"},
      {{"--initial-cluster=a"}, "NAME=URL"},
      {{"--initial-cluster=a=http://127.0.0.1:1"}, "does not name this member"},
      {{"--initial-cluster=default=http://127.0.0.1:1"}, "must be the same"},
      {{"--initial-cluster-state=old"}, "new, or existing"},
      {{"--initial-cluster-state=existing"}, "needs --initial-cluster"},
      {{"--auto-compaction-mode=never"}, "periodic or revision"},
      {{"--auto-compaction-retention=soon"}, "30m or 1h30m"},
      {{"--max-request-bytes=0"}, "from 1 to 16777216"},
      {{"--max-txn-ops=0"}, "at least 1"},
      {{"--grpc-keepalive-timeout=20"}, "invalid value \"20\": want a value such as 20s"},
      {{"--log-level=loud"}, "debug, info, warn or error"},
      {{"--quota-backend-bytes=-x"}, "in bytes"},
      {{"--config-file=/none/x"}, "cannot read /none/x"},
      {{"--config-file=/"}, "cannot read /"},
      {{"--flagfile=/"}, "cannot read /"},
      {{"--log-format=xml"}, "or json"},
      {{"--log-outputs="}, "stderr, stdout or files"},
      {{"--metrics=all"}, "basic, or extensive"},
      {{"--unsafe-no-fsync"}, "lose acknowledged writes"},
      {{"--wal-dir=off"}, "--data-dir"},
      {{"--listen-metrics-urls=x"}, "http://HOST:PORT"},
      {{"--listen-metrics-urls=https://127.0.0.1:2381"}, "set --cert-file and --key-file"},
      {{"--listen-peer-urls=https://127.0.0.1:2381"}, "set --peer-cert-file and --peer-key-file"},
      {{"--proxy=on"}, "clients connect to all members"},
      {{"--experimental-enable-v2v3=/v2"}, "not supported"},
      {{"--distributed-tracing-address=ftp://collector"}, "want http://HOST:PORT"},
      {{"--auth-token=jwt"}, "unknown sign-method"},
      {{"--auth-token=basic"}, "choose simple, or jwt"},
      {{"--bcrypt-cost=3"}, "4 to 31"},
      {{"--client-cert-auth"}, "needs --trusted-ca-file"},
      {{"--debug"}, "--log-level debug"},
      {{"--listen-client-urls=unixs://x:1"}, "needs a certificate"},
      {{"--listen-client-urls=unix://"}, "unix:///PATH"},
      {{"--listen-client-http-urls=http://0.0.0.0:1"}, "--insecure"},
      {{"--listen-peer-urls=http://127.0.0.1:99999"}, "invalid port 99999"},
      {{"--experimental-max-learner=2"}, "did you mean --max-learners?"},
      {{"--naem=x"}, "did you mean --name?"},
  };
  for (const auto& [arguments, words] : cases) {
    const std::string said = ErrorOf(arguments);
    EXPECT_NE(said.find(words), std::string::npos) << arguments[0] << ": " << said;
  }
}

TEST(Flags, RefusesEtcdsDiscoveryAndNamesWhatReplacesIt) {
  const auto expect_refused = [](const Result<Config>& config, const std::string& origin) {
    const std::string said(config.status().message());
    for (const char* words : {origin.c_str(), "keelctl cluster join", "--initial-cluster"})
      EXPECT_NE(said.find(words), std::string::npos) << origin << ": " << said;
  };
  for (const std::string name :
       {"discovery", "discovery-endpoints", "discovery-token", "discovery-cacert", "discovery-cert",
        "discovery-key", "discovery-user", "discovery-password", "discovery-srv"}) {
    expect_refused(Parse({"--" + name + "=x"}), "--" + name);
    expect_refused(Parse({"--" + name, "x"}), "--" + name);
    const ConfigFile file(name + ": x\n");
    expect_refused(Parse({"--config-file", file.path()}), "line 1: " + name);
  }
  expect_refused(Parse({}, {{"ETCD_DISCOVERY_TOKEN", "x"}}), "ETCD_DISCOVERY_TOKEN");
  const ConfigFile section("discovery-config:\n  discovery-token: x\n");
  expect_refused(Parse({"--config-file", section.path()}), "discovery-config");
}

TEST(Flags, AcceptsEtcdsDefaultsForDiscovery) {
  const ConfigFile file(
      "discovery:\n"
      "discovery-fallback: 'proxy'\n"
      "discovery-proxy:\n"
      "discovery-srv:\n"
      "discovery-token: ''\n"
      "discovery-endpoints: []\n"
      "discovery-dial-timeout: 2s\n"
      "discovery-insecure-transport: true\n"
      "discovery-insecure-skip-tls-verify: false\n");
  EXPECT_EQ(Parse({"--config-file", file.path()}).status(), Status());
  EXPECT_EQ(Parse({}, {{"ETCD_DISCOVERY", ""}, {"ETCD_DISCOVERY_FALLBACK", "proxy"}}).status(),
            Status());
}

TEST(Flags, ChecksMembershipChangesByDefault) {
  const Config config = *Parse({});
  EXPECT_TRUE(config.strict_reconfig);
  EXPECT_EQ(config.learners_max, 1u);
  EXPECT_EQ(config.slow_request_ms, 300u);
  EXPECT_EQ(config.slow_apply_ms, 100u);
  const Result<Config> configured =
      Parse({"--strict-reconfig-check=false", "--max-learners=3",
             "--warning-unary-request-duration=0", "--warning-apply-duration=1s"});
  ASSERT_TRUE(configured.ok()) << configured.status();
  EXPECT_FALSE(configured->strict_reconfig);
  EXPECT_EQ(configured->learners_max, 3u);
  EXPECT_EQ(configured->slow_request_ms, 0u);
  EXPECT_EQ(configured->slow_apply_ms, 1'000u);
  EXPECT_TRUE(configured->notes.empty());
}

TEST(Flags, SuggestsOnlySimilarFlags) {
  EXPECT_EQ(ErrorOf({"--experimental-something-else-entirely=x"}).find("did you mean"),
            std::string::npos);
  EXPECT_NE(ErrorOf({"--initial-cluster-tokn=x"}).find("did you mean --initial-cluster-token?"),
            std::string::npos);
}

TEST(Flags, AnAddressWithBothSchemesServesBoth) {
  const Result<Config> parsed =
      Parse({"--auto-tls",
             "--listen-client-urls=http://127.0.0.1:1,https://127.0.0.1:1,https://[::1]:1"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  const std::vector<net::Address> merged = MergeTls(parsed->client_addresses);
  ASSERT_EQ(merged.size(), 2u);
  EXPECT_EQ(merged[0].tls, net::Address::Tls::kOptional);
  EXPECT_EQ(merged[1].tls, net::Address::Tls::kOn);
}

TEST(Flags, NotesCertificatesThatNothingUses) {
  const Result<Config> parsed = Parse({"--cert-file=a", "--key-file=b"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  ASSERT_EQ(parsed->notes.size(), 1u);
  EXPECT_NE(parsed->notes[0].find("no https:// URL"), std::string::npos);
}

TEST(Flags, WarnsIfBothPortsTrustOneCaWithoutAllowedNames) {
  const auto pem = [](const std::string& body) {
    return "-----BEGIN CERTIFICATE-----\n" + body + "\n-----END CERTIFICATE-----\n";
  };
  const ConfigFile clients(pem("AAAA") + pem("BBBBCCCC"));
  const ConfigFile separate(pem("DDDD"));
  const ConfigFile overlapping(pem("DDDD") + "a comment\n" + pem("BBBB\r\nCCCC"));
  const auto warns = [&clients](const ConfigFile& peers, const std::string& flag = "--name=a") {
    const Result<Config> parsed =
        Parse({"--listen-client-urls=https://127.0.0.1:1", "--cert-file=a", "--key-file=b",
               "--trusted-ca-file=" + clients.path(), "--listen-peer-urls=https://127.0.0.1:2",
               "--peer-cert-file=c", "--peer-key-file=d", "--peer-trusted-ca-file=" + peers.path(),
               flag});
    EXPECT_TRUE(parsed.ok()) << parsed.status();
    return parsed.ok() && std::ranges::any_of(parsed->notes, [](const std::string& note) {
             return note.find("contain the same CA") != std::string::npos;
           });
  };
  EXPECT_TRUE(warns(clients));
  EXPECT_TRUE(warns(overlapping));
  EXPECT_FALSE(warns(separate));
  EXPECT_FALSE(warns(clients, "--peer-cert-allowed-cn=member"));
  EXPECT_FALSE(warns(clients, "--peer-cert-allowed-hostname=a.example"));
}

TEST(Flags, NotesUnknownEnvironmentVariables) {
  const Result<Config> parsed = Parse({}, {{"ETCD_NAEM", "x"}, {"KEEL_ROOT", "/"}, {"ETCDX", "y"}});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  ASSERT_EQ(parsed->notes.size(), 2u);
  EXPECT_NE(parsed->notes[1].find("ETCD_NAEM"), std::string::npos);
  EXPECT_EQ(Parse({}, {{"ETCD_NAME", ""}})->name, "default");
  EXPECT_EQ(Parse({}, {{"KEEL_NAME", ""}, {"ETCD_NAME", "e"}})->name, "e");
}

TEST(Flags, ParsesValuesLikeEtcd) {
  EXPECT_EQ(Parse({"--quota-backend-bytes=-1"})->quota_bytes, 0u);
  EXPECT_EQ(Parse({"--log-level=panic"})->log_level, "error");
  for (const char* yes : {"true", "True", "TRUE", "t", "T", "1", "on"}) {
    EXPECT_TRUE(Parse({std::string("--insecure=") + yes})->insecure) << yes;
  }
  for (const char* no : {"false", "False", "FALSE", "f", "F", "0", "off"}) {
    EXPECT_FALSE(Parse({std::string("--insecure=") + no})->insecure) << no;
  }
  const auto interval_ms = [](const std::string& flag) {
    constexpr kv::Setting kId = kv::Setting::kArchiveInterval;
    return kv::SettingValue::Parse(kId, Parse({flag})->setting_flags.at(kId))
        .value_or(kv::SettingValue())
        .number;
  };
  EXPECT_EQ(interval_ms("--archive-interval=0.5h"), 1'800'000u);
  EXPECT_EQ(interval_ms("--archive-interval=20us"), 1u);
}

TEST(Flags, AcceptsExperimentalFlagNames) {
  EXPECT_EQ(Parse({"--experimental-watch-progress-notify-interval=5s"})->watch_progress_interval_ms,
            5'000u);
  EXPECT_EQ(Parse({"--experimental-max-learners=3"})->learners_max, 3u);
  EXPECT_EQ(Parse({}, {{"ETCD_EXPERIMENTAL_MAX_LEARNERS", "4"}})->learners_max, 4u);
  EXPECT_EQ(Parse({"--compaction-batch-limit=10"})->notes.size(), 1u);
}

TEST(Flags, UnixSocketCountsAsLoopback) {
  const Result<Config> parsed = Parse({"--listen-client-urls=unix:///run/a,http://127.0.0.1:1"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  EXPECT_EQ(parsed->client_addresses.at(0).path, "/run/a");
  EXPECT_EQ(parsed->advertise_client_urls, parsed->listen_client_urls);
}

TEST(Flags, LocalhostCountsAsLoopback) {
  const Result<Config> parsed = Parse({"--initial-cluster=default=http://localhost:2380/"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  EXPECT_TRUE(parsed->initial_cluster_status.ok()) << parsed->initial_cluster_status;
}

TEST(Flags, RetentionIsADurationOrANumber) {
  const auto periodic = [](const char* value) {
    return Parse({std::string("--auto-compaction-retention=") + value})->compaction_retention_ms;
  };
  EXPECT_EQ(periodic("30m"), 1'800'000u);
  EXPECT_EQ(periodic("1h30m"), 5'400'000u);
  EXPECT_EQ(periodic("2"), 7'200'000u);
  EXPECT_EQ(periodic("0"), 0u);
  EXPECT_EQ(periodic("500ms"), 500u);
  const Result<Config> counted =
      Parse({"--auto-compaction-mode=revision", "--auto-compaction-retention=1000"});
  EXPECT_EQ(counted->compaction_retention_revisions, 1000u);
  EXPECT_EQ(Parse({"--auto-compaction-mode=revision"})->compaction_mode, CompactionMode::kAuto);
  EXPECT_TRUE(Parse({"--auto-compaction-mode=revision", "--auto-compaction-retention=5m"}).ok());
}

TEST(Flags, InitialClusterMayNameAMemberMoreThanOnce) {
  const Result<Config> parsed = Parse({"--name=b", "--initial-advertise-peer-urls=http://h:2",
                                       "--initial-cluster=a=http://h:1,b=http://h:2,a=http://g:3"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  const std::vector<node::MemberInfo>& members = parsed->initial_members;
  ASSERT_EQ(members.size(), 2u);
  EXPECT_EQ(members[0].peer_urls, (std::vector<std::string>{"http://h:1", "http://g:3"}));
}

TEST(Flags, OnlyGivenFlagsAreComparedWithSettings) {
  constexpr kv::Setting kId = kv::Setting::kCompactionRetention;
  EXPECT_TRUE(Parse({})->setting_flags.empty());
  EXPECT_EQ(Parse({"--auto-compaction-retention=5"})->setting_flags.at(kId), "5h");
  EXPECT_EQ(Parse({"--auto-compaction-retention=5", "--auto-compaction-mode=revision"})
                ->setting_flags.at(kId),
            "5rev");
}

TEST(Flags, ARestoreHasAtMostOneTarget) {
  using Kind = restore::Target::Kind;
  const std::string from = "--restore-from=s3://b/a";
  const std::string time = "--restore-to-time=1970-01-01T00:00:05Z";
  const std::string revision = "--restore-to-revision=7";
  EXPECT_EQ(Parse({from})->restore_target.kind, Kind::kLatest);
  EXPECT_EQ(Parse({from, time})->restore_target.kind, Kind::kTime);
  EXPECT_EQ(Parse({from, time})->restore_target.time_ms, 5'000u);
  EXPECT_EQ(Parse({from, revision})->restore_target.kind, Kind::kRevision);
  EXPECT_EQ(Parse({from, revision})->restore_target.revision, Revision(7));
  EXPECT_NE(ErrorOf({from, time, revision}).find("at most one"), std::string::npos);
  EXPECT_NE(ErrorOf({time}).find("only with --restore-from"), std::string::npos);
  EXPECT_NE(ErrorOf({revision}).find("only with --restore-from"), std::string::npos);
}

TEST(Flags, AWrongAddressOfAnArchiveIsNotShownBecauseItMayHoldASecret) {
  for (const std::string flag : {"--archive", "--restore-from"}) {
    const std::string error = ErrorOf({flag + "=s3://id:hush@bucket/a"});
    EXPECT_NE(error.find(flag), std::string::npos) << error;
    EXPECT_EQ(error.find("hush"), std::string::npos) << error;
  }
}

TEST(Flags, VersionNamesThatOfKeelAndOfEtcdsApi) {
  const std::string text = Parse({"--version"})->text_to_print;
  EXPECT_NE(text.find("keeld " KEEL_VERSION "\n"), std::string::npos) << text;
  EXPECT_NE(text.find("\netcd Version: 3."), std::string::npos) << text;
}

}  // namespace
}  // namespace keel::server
