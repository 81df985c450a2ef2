#include "server/config/flags.h"

#include <gflags/gflags.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/numbers.h"
#include "base/text.h"
#include "server/auth/tokens.h"
#include "server/backup/s3/address.h"

namespace keel::server {

namespace {

bool IsNotEmpty(const char* /*flag*/, const std::string& value) {
  return value.find_first_not_of(',') != std::string::npos;
}
bool IsPositive(const char* /*flag*/, uint64_t value) { return value > 0; }
bool IsDuration(const char* /*flag*/, const std::string& value) {
  return ParseDurationNs(value).has_value();
}
bool IsPositiveDuration(const char* /*flag*/, const std::string& value) {
  return ParseDurationNs(value).value_or(0) > 0;
}
bool IsBcryptCost(const char* /*flag*/, uint64_t value) {
  return value == 0 || (value >= 4 && value <= 31);
}
// Returns whether `level` is one of etcd's log levels above "error". keeld treats them as "error".
bool IsAboveError(const std::string& level) {
  return level == "dpanic" || level == "panic" || level == "fatal";
}
bool IsLogLevel(const char* /*flag*/, const std::string& value) {
  return value == "debug" || value == "info" || value == "warn" || value == "error" ||
         IsAboveError(value);
}
// Parses INDEX:TERM.
std::optional<raft::Position> ParseEntry(std::string_view text) {
  const size_t colon = text.find(':');
  if (colon == std::string_view::npos) return std::nullopt;
  const uint64_t index = ParseNumber<uint64_t>(text.substr(0, colon)).value_or(0);
  const uint64_t term = ParseNumber<uint64_t>(text.substr(colon + 1)).value_or(0);
  if (index == 0 || term == 0) return std::nullopt;
  return raft::Position{Index(index), Term(term)};
}

}  // namespace

// A duration as Go writes it: 90s, 1h30m, 0.5h, 250ms.
#define DEFINE_duration(name, value, description) \
  DEFINE_string(name, value, description);        \
  DEFINE_validator(name, IsDuration)

// A string with two possible values.
#define DEFINE_choice(name, value, other, description)                          \
  DEFINE_string(name, value, description);                                      \
  DEFINE_validator(name, [](const char* /*flag*/, const std::string& current) { \
    return current == (value) || current == (other);                            \
  })

// A description begins with the subject under which the help lists the flag (kSubjects in
// flag_parser.cc). The help and the error for an invalid value add the default.

DEFINE_string(name, "default", "Member: Name of this member, unique in its cluster.");
DEFINE_validator(name, IsNotEmpty);
DEFINE_string(data_dir, "",
              "Member: Directory of the log and the data, created at the first start; by default "
              "NAME.keel.");
DEFINE_string(listen_client_urls, "http://127.0.0.1:2379",
              "Member: URLs at which to serve clients, separated by commas.");
DEFINE_validator(listen_client_urls, IsNotEmpty);
DEFINE_string(advertise_client_urls, "",
              "Member: URLs at which clients can reach this member; by default "
              "--listen-client-urls.");
DEFINE_string(listen_client_http_urls, "",
              "Member: URLs for HTTP requests of clients; --listen-client-urls then serves gRPC "
              "alone.");
DEFINE_string(listen_metrics_urls, "",
              "Member: Additional URLs that serve only /metrics and the health checks.");
DEFINE_string(listen_peer_urls, "http://127.0.0.1:2380",
              "Member: URLs at which to serve the other members.");
DEFINE_validator(listen_peer_urls, IsNotEmpty);
DEFINE_string(initial_advertise_peer_urls, "",
              "Member: URLs at which the other members can reach this one; by default "
              "--listen-peer-urls.");
DEFINE_bool(insecure, false,
            "Member: Serve other machines without TLS: everyone who reaches the ports can read and "
            "write everything.");
DEFINE_bool(take_over, false,
            "Member: If --data-dir belongs to a single, stopped etcd, convert it in place; etcd no "
            "longer starts there. Under the name etcd, the program does this by default.");

DEFINE_string(initial_cluster, "",
              "Cluster: All members with their peer URLs, as NAME=URL,NAME=URL; by default this "
              "member alone.");
DEFINE_choice(initial_cluster_state, "new", "existing",
              "Cluster: new, or existing if this member was added to a running cluster (etcdctl "
              "member add).");
DEFINE_string(initial_cluster_token, "keel-cluster",
              "Cluster: Name of the cluster; members with another token are refused.");
DEFINE_bool(force_new_cluster, false,
            "Cluster: After the loss of a majority, make this member the only one of a new "
            "cluster, with its data; it does nothing if the last start had it too.");
DEFINE_string(
    moved_members, "",
    "Cluster: New hosts of members whose addresses have changed, as NAME=HOST,NAME=HOST.");
DEFINE_string(
    void_entry, "",
    "Cluster: Log entry, as INDEX:TERM, that stops the members and that none has applied; "
    "it then fails instead (docs/reference/recovery.md).");
DEFINE_validator(void_entry, [](const char* /*flag*/, const std::string& value) {
  return value.empty() || ParseEntry(value).has_value();
});
DEFINE_uint64(heartbeat_interval, 100,
              "Cluster: Milliseconds between two heartbeats of the leader, at least 1.");
DEFINE_validator(heartbeat_interval, IsPositive);
DEFINE_uint64(election_timeout, 1'000,
              "Cluster: Most milliseconds without a heartbeat before an election begins; the same "
              "on all members.");
DEFINE_uint64(
    election_timeout_min, 0,
    "Cluster: Fewest milliseconds without a heartbeat before an election begins; 0 is 2.5 "
    "times --heartbeat-interval. The time adapts between this and --election-timeout.");
DEFINE_uint32(leader_priority, 1,
              "Cluster: The healthy member with the highest priority leads; 0 is the lowest.");
DEFINE_bool(strict_reconfig_check, true,
            "Cluster: Refuse membership changes that would leave too few members running; the "
            "leader's value counts.");
DEFINE_uint64(max_learners, 1,
              "Cluster: Largest number of learners, which are members without a vote; the leader's "
              "value counts.");

DEFINE_string(
    auth_token, "simple",
    "Security: How clients log in: simple, or jwt,sign-method=RS256,priv-key=FILE,ttl=5m.");
DEFINE_uint64(auth_token_ttl, 300,
              "Security: Seconds after its last use for which a simple token is valid.");
DEFINE_validator(auth_token_ttl, IsPositive);
DEFINE_uint64(bcrypt_cost, 10,
              "Security: Cost of bcrypt for new passwords, 4 to 31; 0 uses yescrypt, which etcd "
              "cannot verify.");
DEFINE_validator(bcrypt_cost, IsBcryptCost);
DEFINE_bool(enable_grpc_gateway, true, "Security: Serve the API as JSON over HTTP under /v3/ too.");
DEFINE_bool(enable_console, true, "Security: Serve the web console at /console.");
DEFINE_string(
    cors, "",
    "Security: Web pages that may use the API, as origins such as https://HOST; * is all.");
DEFINE_validator(cors, [](const char* /*flag*/, const std::string& list) {
  return std::ranges::all_of(SplitList(list), [](const std::string& origin) {
    return origin == "*" || origin == "null" ||
           (origin.find("://") != std::string::npos && !origin.ends_with('/'));
  });
});
DEFINE_string(host_whitelist, "*",
              "Security: Names by which HTTP clients may address this member; * is all.");
DEFINE_string(audit_log_path, "",
              "Security: File, stdout or stderr for the audit log, which records who did what; by "
              "default there is none.");
DEFINE_string(audit_log_rules, "writes,admin,denied",
              "Security: Requests to record, separated by commas: reads, writes, admin or denied, "
              "alone or as in reads:PREFIX.");
DEFINE_validator(audit_log_rules, IsNotEmpty);
DEFINE_uint64(audit_log_max_bytes, uint64_t{100} << 20,
              "Security: Size at which the audit log is rotated, at least 1.");
DEFINE_validator(audit_log_max_bytes, IsPositive);
DEFINE_uint64(audit_log_max_files, 10,
              "Security: Number of rotated audit logs to keep, at least 1.");
DEFINE_validator(audit_log_max_files, IsPositive);

DEFINE_choice(auto_compaction_mode, "periodic", "revision",
              "Storage: Unit of --auto-compaction-retention: periodic or revision.");
DEFINE_string(
    auto_compaction_retention, "auto",
    "Storage: History to keep: a duration, a number of hours or, with "
    "--auto-compaction-mode revision, a number of revisions; 0 keeps all, as etcd does "
    "by default; auto drops the older half whenever it takes 256 MiB, but never the last hour.");
DEFINE_int64(quota_backend_bytes, 0,
             "Storage: Largest size of the stored data, history included, in bytes; at this size "
             "history is shortened, and if that is not enough, writes fail with NOSPACE. 0 is no "
             "limit.");
DEFINE_uint64(log_kept_bytes, uint64_t{8} << 30,
              "Storage: Bytes of log to keep for a member that is down or an archive that is "
              "stuck. Beyond this, the member receives a snapshot, and the archive has a gap.");
DEFINE_uint64(scrub_bytes_per_second, uint64_t{1} << 20,
              "Storage: Pace at which the member reads all its stored data again and again, to "
              "find damage early. 0 switches that off.");
DEFINE_string(encryption_key_file, "",
              "Storage: File with the key that encrypts the log and the store (openssl rand -hex "
              "32); by default they are not encrypted.");
DEFINE_string(encryption_key_command, "",
              "Storage: Shell command that prints this key, instead of --encryption-key-file.");
DEFINE_string(encryption_previous_key_file, "",
              "Storage: File with the key that encrypted the data directory so far; the start "
              "replaces it by the new key.");
DEFINE_string(encryption_previous_key_command, "",
              "Storage: Shell command that prints the previous key, instead of "
              "--encryption-previous-key-file.");

DEFINE_string(archive, "",
              "Archive: Where the leader copies every write: "
              "s3://BUCKET/PREFIX, or an existing directory. Like the intervals and the retention, "
              "it is only a first value: see keelctl settings.");
DEFINE_string(archive_key_file, "",
              "Archive: File with the key that encrypts the archive (openssl rand -hex 32), the "
              "same on all members; by default the archive is not encrypted.");
DEFINE_string(archive_interval, "",
              "Archive: Time between two copies to the archive, above 0; writes of this time can "
              "be lost with the cluster. By default 1.1s for S3, and 250ms for a directory.");
DEFINE_validator(archive_interval, [](const char* flag, const std::string& value) {
  return value.empty() || IsPositiveDuration(flag, value);
});
DEFINE_duration(archive_base_interval, "24h",
                "Archive: Time between two full copies of the data in the archive; a restore "
                "replays at most the writes of this time.");
DEFINE_uint64(archive_base_log_bytes, uint64_t{256} << 20,
              "Archive: A full copy is also due when the log since the last one has so many bytes, "
              "at least 1, and more than that copy.");
DEFINE_validator(archive_base_log_bytes, IsPositive);
DEFINE_duration(archive_retention, "168h",
                "Archive: Time for which every past moment can be restored; 0 keeps everything.");
DEFINE_uint64(archive_daily_bases, 30,
              "Archive: Number of days before the retention for which one full copy is kept.");
DEFINE_duration(archive_rehearsal_interval, "24h",
                "Archive: Time between two rehearsals, in which a follower restores the archive "
                "and compares the result with its data; 0 turns them off.");
DEFINE_bool(read_only, false,
            "Archive: Refuse writes until `keelctl settings reset read-only`, so that an operator "
            "can correct the data of --restore-from first.");

DEFINE_uint64(max_request_bytes, 1'572'864,
              "Requests: Largest request in bytes, from 1 to 16777216 (16 MiB).");
DEFINE_validator(max_request_bytes, IsPositive);
DEFINE_uint64(max_key_bytes, 4096,
              "Requests: Longest key that clients may write, at least 1; only a first value: see "
              "keelctl settings.");
DEFINE_validator(max_key_bytes, IsPositive);
DEFINE_uint64(max_txn_ops, 128,
              "Requests: Largest number of operations in a transaction, at least 1.");
DEFINE_validator(max_txn_ops, IsPositive);
DEFINE_uint64(max_txn_read_bytes, 64 << 20,
              "Requests: Most bytes that a transaction may read, at least 1; only a first value: "
              "see keelctl settings.");
DEFINE_validator(max_txn_read_bytes, IsPositive);
DEFINE_uint64(max_concurrent_streams, 10'000,
              "Requests: Largest number of open calls on a connection, at least 1; more than "
              "1000000 counts as 1000000.");
DEFINE_validator(max_concurrent_streams, IsPositive);
DEFINE_uint32(max_inflight_bytes, 8 << 20,
              "Requests: Largest size of the writes in progress, and likewise of the reads, at "
              "least 1; each counts as 4096 bytes more, and further ones wait.");
DEFINE_validator(max_inflight_bytes,
                 [](const char* /*flag*/, uint32_t value) { return value > 0; });
DEFINE_string(memory_limit, "",
              "Requests: Most memory that this member uses, in bytes, MiB or GiB, at least "
              "256MiB; by default and at most the memory of its container or machine.");
DEFINE_validator(memory_limit, [](const char* /*flag*/, const std::string& text) {
  return text.empty() ||
         keel::kv::ParseSizeBytes(text) >= keel::server_api::MemoryShares::kLimitBytesMin;
});
DEFINE_duration(max_queue_time, "1s",
                "Requests: Refuse a request that has waited this long while others were served.");
DEFINE_string(rate_limits, "",
              "Requests: Limits for users and keys at this member, such as "
              "user:shop=500/s,user:*=2MiB/s,prefix:/logs/=100/s.");
DEFINE_duration(warning_unary_request_duration, "300ms",
                "Requests: Log and count calls that take this time or longer; 0 is none.");
DEFINE_duration(warning_apply_duration, "100ms",
                "Requests: Count batches that take this time or longer to apply; 0 is none.");
DEFINE_duration(watch_progress_notify_interval, "10m",
                "Requests: Time between two progress notifications of an idle watch, at least "
                "100ms; 0 is 10m.");
DEFINE_duration(grpc_keepalive_min_time, "5s",
                "Requests: Disconnect clients that ping more often than this.");
DEFINE_duration(grpc_keepalive_interval, "1m",
                "Requests: Ping clients that are idle for this time.");
DEFINE_duration(grpc_keepalive_timeout, "20s",
                "Requests: Disconnect clients that do not answer a ping in this time.");

DEFINE_uint32(client_threads, 0,
              "Process: Number of threads that serve clients, at most 64; 0 is one for every two "
              "cores that the process may use, and at most 8.");
DEFINE_validator(client_threads, [](const char* /*flag*/, uint32_t value) { return value <= 64; });
DEFINE_bool(batch_scheduling, true,
            "Process: Favor throughput over latency under high load (SCHED_BATCH).");
DEFINE_string(config_file, "",
              "Process: etcd's configuration file (YAML), which replaces all other flags but "
              "--insecure and --take-over.");
DEFINE_choice(metrics, "basic", "extensive",
              "Process: basic, or extensive to add the duration of calls and the CPU time of roles "
              "to /metrics.");
DEFINE_string(log_level, "info",
              "Process: Lowest severity that is logged: debug, info, warn or error.");
DEFINE_validator(log_level, IsLogLevel);
DEFINE_choice(log_format, "console", "json",
              "Process: console (key=value), or json with the field names of etcd's log.");
DEFINE_string(log_outputs, "stderr",
              "Process: Outputs of the log, separated by commas: stderr, stdout or files.");
DEFINE_validator(log_outputs, IsNotEmpty);

namespace {

uint64_t Milliseconds(std::string_view duration) {
  return (ParseDurationNs(duration).value_or(0) + 999'999) / 1'000'000;
}

Status InvalidValue(const std::string& flag, const std::string& value, const std::string& wanted) {
  return InvalidArgument(flag + ": invalid value \"" + value + "\": want " + wanted);
}

Status CheckElectionTimeout() {
  constexpr uint64_t kElectionTimeoutMsMax = 50'000;  // etcd's own
  if (FLAGS_election_timeout_min != 0 &&
      FLAGS_election_timeout_min / 2 < FLAGS_heartbeat_interval) {
    return InvalidValue("--election-timeout-min", std::to_string(FLAGS_election_timeout_min),
                        "0, or at least twice --heartbeat-interval");
  }
  if (FLAGS_election_timeout / 5 >= FLAGS_heartbeat_interval &&
      FLAGS_election_timeout <= kElectionTimeoutMsMax) {
    return {};
  }
  return InvalidValue("--election-timeout", std::to_string(FLAGS_election_timeout),
                      "at least 5 times --heartbeat-interval, and at most 50000");
}

Status FillRetention(Config* config) {
  const std::string& retention = FLAGS_auto_compaction_retention;
  const std::optional<uint64_t> number = ParseNumber<uint64_t>(retention);
  if (retention == "auto") {
    config->compaction_mode = CompactionMode::kAuto;
    return {};
  }
  if (config->compaction_mode == CompactionMode::kRevision) {
    // etcd takes the nanoseconds of a duration for the number of revisions, so it keeps all.
    config->compaction_retention_revisions = number.value_or(0);
    if (number.has_value() || ParseDurationNs(retention).has_value()) return {};
    return InvalidValue("--auto-compaction-retention", retention, "a number of revisions");
  }
  const std::string duration = number.has_value() ? retention + 'h' : retention;
  config->compaction_retention_ms = Milliseconds(duration);
  if (ParseDurationNs(duration).has_value()) return {};
  return InvalidValue("--auto-compaction-retention", retention,
                      "a duration such as 30m or 1h30m, or a number of hours");
}

Status FillEncryption(Config* config) {
  config->encryption_key = {.file = FLAGS_encryption_key_file,
                            .command = FLAGS_encryption_key_command};
  config->encryption_previous_key = {.file = FLAGS_encryption_previous_key_file,
                                     .command = FLAGS_encryption_previous_key_command,
                                     .flag = "--encryption-previous-key"};
  for (const auto* source : {&config->encryption_key, &config->encryption_previous_key}) {
    if (source->file.empty() || source->command.empty()) continue;
    return InvalidArgument(source->flag + "-file and " + source->flag +
                           "-command are both set: remove one of them");
  }
  return {};
}

Status FillTokens(Config* config) {
  auth::Tokens::Options options{.ttl_ms = FLAGS_auth_token_ttl * 1'000};
  KEEL_RETURN_IF_ERROR(auth::Tokens::ReadFlag(FLAGS_auth_token, &options));
  config->jwt = options.jwt;
  config->token_ttl_ms = options.ttl_ms;
  return {};
}

template <class Rule>
Status ParseRules(const std::string& list, std::vector<Rule>* rules) {
  for (const std::string& text : SplitList(list)) {
    KEEL_ASSIGN_OR_RETURN(Rule rule, Rule::Parse(text));
    rules->push_back(std::move(rule));
  }
  return {};
}

Status FillAuditAndLimits(Config* config) {
  config->admission = {.running_bytes_max = FLAGS_max_inflight_bytes,
                       .queue_ms_max = Milliseconds(FLAGS_max_queue_time)};
  config->audit_file = {.path = FLAGS_audit_log_path,
                        .size_bytes_max = FLAGS_audit_log_max_bytes,
                        .old_files_max = FLAGS_audit_log_max_files};
  KEEL_RETURN_IF_ERROR(
      ParseRules(FLAGS_audit_log_rules, &config->audit_rules).WithContext("--audit-log-rules"));
  if (FLAGS_audit_log_path.empty()) config->audit_rules.clear();
  return ParseRules(FLAGS_rate_limits, &config->rate_limits).WithContext("--rate-limits");
}

Status FillBackups(Config* config) {
  KEEL_RETURN_IF_ERROR(backup::CheckAddress(FLAGS_archive).WithContext("--archive"));
  config->archive = FLAGS_archive;
  config->archive_key_file = FLAGS_archive_key_file;
  return SetRestore(config);
}

// Lowers a --max-request-bytes that is too large instead of failing, because etcd accepts any value
// and its configurations must keep working.
void LimitRequests(Config* config) {
  if (config->request_bytes_max <= kRequestBytesMax) return;
  config->notes.push_back("--max-request-bytes " + std::to_string(config->request_bytes_max) +
                          " is above the largest possible value: requests of up to " +
                          std::to_string(kRequestBytesMax) + " bytes are accepted");
  config->request_bytes_max = kRequestBytesMax;
}

}  // namespace

Result<Config> MakeConfig() {
  Config config = {
      .name = FLAGS_name,
      .data_dir = FLAGS_data_dir,
      .listen_client_urls = SplitList(FLAGS_listen_client_urls),
      .listen_client_http_urls = SplitList(FLAGS_listen_client_http_urls),
      .listen_metrics_urls = SplitList(FLAGS_listen_metrics_urls),
      .advertise_client_urls = SplitList(FLAGS_advertise_client_urls),
      .listen_peer_urls = SplitList(FLAGS_listen_peer_urls),
      .initial_advertise_peer_urls = SplitList(FLAGS_initial_advertise_peer_urls),
      .insecure = FLAGS_insecure,
      .takes_over = FLAGS_take_over,
      .joins = FLAGS_initial_cluster_state == "existing",
      .token = FLAGS_initial_cluster_token,
      .repairs = {FLAGS_force_new_cluster, ParseEntry(FLAGS_void_entry)},
      .heartbeat_ms = FLAGS_heartbeat_interval,
      .election_ms = FLAGS_election_timeout,
      .election_ms_min = FLAGS_election_timeout_min != 0 ? FLAGS_election_timeout_min
                                                         : (FLAGS_heartbeat_interval * 5 + 1) / 2,
      .leader_priority = FLAGS_leader_priority,
      .strict_reconfig = FLAGS_strict_reconfig_check,
      .learners_max = FLAGS_max_learners,
      .bcrypt_cost = FLAGS_bcrypt_cost,
      .has_gateway = FLAGS_enable_grpc_gateway,
      .has_console = FLAGS_enable_console,
      .web_access = {.origins = SplitList(FLAGS_cors), .hosts = SplitList(FLAGS_host_whitelist)},
      .compaction_mode = FLAGS_auto_compaction_mode == "revision" ? CompactionMode::kRevision
                                                                  : CompactionMode::kPeriodic,
      .quota_bytes = static_cast<uint64_t>(std::max<int64_t>(FLAGS_quota_backend_bytes, 0)),
      .log_kept_bytes = FLAGS_log_kept_bytes,
      .scrub_bytes_per_s = FLAGS_scrub_bytes_per_second,
      .request_bytes_max = FLAGS_max_request_bytes,
      .key_bytes_max = FLAGS_max_key_bytes,
      .txn_ops_max = FLAGS_max_txn_ops,
      .txn_read_bytes_max = FLAGS_max_txn_read_bytes,
      .streams_max = std::min<uint64_t>(FLAGS_max_concurrent_streams, 1'000'000),
      .slow_request_ms = Milliseconds(FLAGS_warning_unary_request_duration),
      .slow_apply_ms = Milliseconds(FLAGS_warning_apply_duration),
      .watch_progress_interval_ms = Milliseconds(FLAGS_watch_progress_notify_interval),
      .keepalive = {.min_time_ms = Milliseconds(FLAGS_grpc_keepalive_min_time),
                    .interval_ms = Milliseconds(FLAGS_grpc_keepalive_interval),
                    .timeout_ms = Milliseconds(FLAGS_grpc_keepalive_timeout)},
      .client_threads = FLAGS_client_threads,
      .memory_limit_bytes = kv::ParseSizeBytes(FLAGS_memory_limit).value_or(0),
      .batch_scheduling = FLAGS_batch_scheduling,
      .log_level = IsAboveError(FLAGS_log_level) ? "error" : FLAGS_log_level,
      .log_format = FLAGS_log_format == "json" ? LogFormat::kJson : LogFormat::kConsole,
      .log_outputs = SplitList(FLAGS_log_outputs),
      .extensive_metrics = FLAGS_metrics == "extensive",
  };
  KEEL_ASSIGN_OR_RETURN(config.repairs.moved_hosts, node::ParseMovedMembers(FLAGS_moved_members));
  KEEL_RETURN_IF_ERROR(SetTls(&config));
  KEEL_RETURN_IF_ERROR(SetTracing(&config));
  KEEL_RETURN_IF_ERROR(CheckElectionTimeout());
  KEEL_RETURN_IF_ERROR(FillTokens(&config));
  KEEL_RETURN_IF_ERROR(FillRetention(&config));
  KEEL_RETURN_IF_ERROR(FillEncryption(&config));
  KEEL_RETURN_IF_ERROR(FillBackups(&config));
  KEEL_RETURN_IF_ERROR(FillAuditAndLimits(&config));
  LimitRequests(&config);
  KEEL_RETURN_IF_ERROR(SetSettingFlags(&config));
  KEEL_RETURN_IF_ERROR(CompleteConfig(FLAGS_initial_cluster, &config));
  return config;
}

}  // namespace keel::server
