// The configuration of one keeld: the values of its flags, checked.
//
// Made once at the start by ParseFlags (server/config/flags.h), constant afterwards; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "kv/index/settings.h"
#include "net/io/tcp.h"
#include "net/rpc/http.h"
#include "net/tls/options.h"
#include "raft/types.h"
#include "server/api/audit/audit.h"
#include "server/api/audit/audit_file.h"
#include "server/api/audit/otlp.h"
#include "server/api/limits/admission.h"
#include "server/api/limits/rate_limits.h"
#include "server/auth/jwt.h"
#include "server/backup/restore/target.h"
#include "server/config/machine.h"
#include "server/log/log_line.h"
#include "server/node/members/membership.h"
#include "server/peer/certificate_rules.h"
#include "server/storage/auto_compaction.h"
#include "server/storage/encryption/master_key.h"

namespace keel::server {

// The largest possible --max-request-bytes: an entry of the log holds one request, and a message
// between members at least one entry (peers::DialSession's message_bytes_max).
inline constexpr uint64_t kRequestBytesMax = uint64_t{16} << 20;

struct Config {
  node::ProgramVersion program_version;
  std::string text_to_print;  // if not empty: print this, the help or the version, and exit

  // ---- this member ----
  std::string name;
  std::string data_dir;
  std::vector<std::string> listen_client_urls;
  std::vector<std::string> listen_client_http_urls;  // empty: HTTP is served with gRPC
  std::vector<std::string> listen_metrics_urls;      // in addition to the clients'
  std::vector<std::string> advertise_client_urls;
  std::vector<std::string> listen_peer_urls;
  std::vector<std::string> initial_advertise_peer_urls;
  bool insecure = false;
  bool takes_over = false;  // may convert a data directory of etcd

  // ---- the cluster ----
  bool joins = false;  // --initial-cluster-state existing
  // The name of a variable that gives root a password in Bitnami's image; empty: none is set.
  std::string root_password_variable;
  std::string token;
  struct Repairs {
    bool force_new_cluster = false;
    std::optional<raft::Position> void_entry;
    std::map<std::string, std::string> moved_hosts = {};  // by the name of the member
  };
  Repairs repairs;
  uint64_t heartbeat_ms = 0;
  uint64_t election_ms = 0;
  uint64_t election_ms_min = 0;
  uint32_t leader_priority = 1;
  bool strict_reconfig = false;
  uint64_t learners_max = 0;

  // ---- TLS ----
  net::tls::Options client_tls;  // a self-signed certificate, or none, if it names no file
  bool client_auto_tls = false;
  net::tls::Options peer_tls;
  net::tls::Options peer_dial_tls;  // if this names no file, the member dials with peer_tls
  bool peer_auto_tls = false;
  peers::TlsOptions peer_rules;      // without the contexts
  bool peer_trusts_clients = false;  // a client's certificate may open the peer port
  int64_t self_signed_years = 1;
  [[nodiscard]] bool has_own_ca() const { return !peer_rules.own.hash.empty(); }  // --ca-dir

  // ---- security ----
  std::shared_ptr<const auth::Jwt> jwt;  // null: simple tokens
  uint64_t token_ttl_ms = 0;
  uint64_t bcrypt_cost = 0;  // 0: yescrypt
  bool has_gateway = false;
  bool has_console = false;
  net::HttpAccess web_access;
  AuditFile::Options audit_file;  // without a path there is no audit log
  std::vector<server_api::AuditRule> audit_rules;

  // The given flags that have the name of a setting of the cluster, spelled as settings. Where the
  // cluster has a value, that replaces both the flag and its field below.
  std::map<kv::Setting, std::string> setting_flags;

  // ---- storage ----
  CompactionMode compaction_mode = CompactionMode::kPeriodic;
  uint64_t compaction_retention_ms = 0;         // kPeriodic; 0: never compacted
  uint64_t compaction_retention_revisions = 0;  // kRevision; 0: never compacted
  uint64_t quota_bytes = 0;                     // 0: no limit but the disk
  uint64_t log_kept_bytes = 0;                  // for members and an archive that are behind
  uint64_t scrub_bytes_per_s = 0;               // 0: no scrubbing
  encryption::KeySource encryption_key;
  encryption::KeySource encryption_previous_key;
  [[nodiscard]] bool has_encryption_key() const {
    return !encryption_key.file.empty() || !encryption_key.command.empty();
  }

  // ---- the archive ----
  std::string archive;  // a directory or an address of S3; may be empty
  std::string archive_key_file;
  std::string restore_from;  // empty: a new cluster starts without data
  restore::Target restore_target;
  struct RestoreChoices {
    uint64_t skipped_ids = 0;
    bool drops_encryption = false;
  };
  RestoreChoices restore_choices;

  // ---- requests ----
  uint64_t request_bytes_max = 0;
  uint64_t key_bytes_max = 0;
  uint64_t txn_ops_max = 0;
  uint64_t txn_read_bytes_max = 0;
  uint64_t streams_max = 0;
  server_api::AdmissionOptions admission;
  std::vector<server_api::RateLimit> rate_limits;
  uint64_t slow_request_ms = 0;  // 0: no request is logged
  uint64_t slow_apply_ms = 0;
  uint64_t watch_progress_interval_ms = 0;
  struct Keepalive {
    uint64_t min_time_ms = 0;
    uint64_t interval_ms = 0;
    uint64_t timeout_ms = 0;
  };
  Keepalive keepalive;

  // ---- this process ----
  uint64_t client_threads = 0;      // 0: depends on the cores
  uint64_t memory_limit_bytes = 0;  // 0: the memory of the container or machine
  bool batch_scheduling = false;
  std::string log_level;
  LogFormat log_format = LogFormat::kConsole;
  std::vector<std::string> log_outputs;
  bool extensive_metrics = false;
  std::optional<TracingConfig> tracing;  // none: tracing is off

  // The socket on which systemd waits to hear that this member is ready; empty: there is none.
  std::string notify_socket;

  // keeld replaces these by the limits of the machine on which it runs.
  MachineLimits limits = ShareMachine({});

  // ---- derived from the above by CompleteConfig ----
  std::vector<net::Address> client_addresses;
  std::vector<net::Address> http_addresses;
  std::vector<net::Address> metrics_addresses;
  std::vector<net::Address> peer_addresses;
  std::vector<node::MemberInfo> initial_members;  // without ids
  // Whether --initial-cluster is valid. It does not matter once this member belongs to a cluster.
  Status initial_cluster_status;

  // Flags that have no effect, and the like: logged once at the start.
  std::vector<std::string> notes;
};

// Parses the URLs, adds those that are left out, and takes the members from `initial_cluster`.
// Returns INVALID_ARGUMENT, with the flag's name, if a URL is invalid or may
// not be used.
[[nodiscard]] Status CompleteConfig(std::string_view initial_cluster, Config* config);

// Returns whether members on other machines can reach this one.
[[nodiscard]] bool HasPublicPeerPort(const Config& config);

// Returns the names of the protections that ports beyond loopback lack, for `keelctl doctor`.
[[nodiscard]] std::vector<std::string> ListOpenDoors(const Config& config, bool has_logins);

// Returns the addresses to listen on. An address that is listed with and without TLS serves both.
[[nodiscard]] std::vector<net::Address> MergeTls(const std::vector<net::Address>& addresses);

}  // namespace keel::server
