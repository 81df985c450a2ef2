#include "server/process/metrics_page.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "base/text.h"
#include "kv/read/table_report.h"
#include "server/config/flag_reconciler.h"
#include "server/metrics/call_metrics.h"
#include "server/node/storage/member_files.h"
#include "server/process/archive_metrics.h"
#include "server/process/backup_keys.h"
#include "server/process/memory_accounts.h"

namespace keel::server {

namespace {

using PageKind = metrics::Page::Kind;

// The key is meant for the day on which this host is lost, so it belongs elsewhere. etcd's files
// are out of date.
void AddMisplaced(const Config& config, metrics::Page* page) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  page->Add({"keel_recovery_key_on_host", "1 if recovery.key is still beside --ca-dir."},
            fs::exists(RecoveryKeyPathOf(config), ignored) ? 1 : 0);
  const fs::path old_etcd = fs::absolute(config.data_dir, ignored) / node::kOldEtcdName;
  const bool is_kept = fs::exists(old_etcd, ignored);
  page->Add(
      {"keel_old_etcd_files", "1 while etcd's files remain after a takeover, with their path."},
      is_kept ? 1 : 0, {{"path", is_kept ? metrics::ToLabel(old_etcd.string()) : ""}});
}

void AddCounter(metrics::Page* page, const std::string& name, const char* help, uint64_t value) {
  page->Add({name, help, PageKind::kCounter}, static_cast<double>(value));
}

// These metrics also appear under their old names, because existing dashboards use them.
void AddMvccCounter(metrics::Page* page, const std::string& name, const char* help,
                    uint64_t value) {
  AddCounter(page, "etcd_mvcc_" + name, help, value);
  AddCounter(page, "etcd_debugging_mvcc_" + name, help, value);
}

// The store counts reads in applied commands, and the services count all other reads.
struct ReadCounts {
  uint64_t ranges = 0;
  uint64_t txns = 0;
};
void AddReads(const ReadCounts& reads, metrics::Page* page) {
  AddMvccCounter(page, "range_total", "Ranges that this member has read.", reads.ranges);
  AddMvccCounter(page, "txn_total", "Transactions with more than one operation.", reads.txns);
}

// Adds the counts of the operations that went through the log.
void AddApplied(const kv::OperationCounts& done, metrics::Page* page) {
  AddMvccCounter(page, "put_total", "Puts that this member has applied.", done.puts.value());
  AddMvccCounter(page, "delete_total", "Deletions that this member has applied.",
                 done.deletes.value());
  AddCounter(page, "etcd_debugging_mvcc_total_put_size_in_bytes",
             "Bytes of the keys and values of all puts.", done.put_bytes.value());
  AddCounter(page, "etcd_debugging_lease_granted_total", "Granted leases.",
             done.leases_granted.value());
  AddCounter(page, "etcd_debugging_lease_revoked_total",
             "Leases that were revoked or have expired.", done.leases_revoked.value());
  AddCounter(page, "etcd_debugging_lease_renewed_total",
             "Renewals of leases by this member as the leader.", done.leases_renewed.value());
  AddCounter(page, "etcd_debugging_server_lease_expired_total",
             "Leases that expired while this member was the leader.", done.leases_expired.value());
  AddCounter(page, "keel_keys_expired_total",
             "Keys that this member has deleted at their deadline.", done.keys_expired.value());
}

void AddServed(const server_api::ServiceCounts& served, metrics::Page* page) {
  AddCounter(page, "etcd_debugging_mvcc_events_total", "Events sent to watchers.", served.events);
  page->Add({"etcd_debugging_mvcc_watch_stream_total", "Open watch streams."},
            static_cast<double>(served.watch_streams));
  page->Add({"etcd_mvcc_hash_duration_seconds", "Duration of Hash."}, served.hashes);
  page->Add({"etcd_mvcc_hash_rev_duration_seconds", "Duration of HashKV."}, served.revision_hashes);
  page->Add({"etcd_disk_backend_snapshot_duration_seconds",
             "Duration of the snapshots that clients have downloaded."},
            served.snapshots);
  page->Add({"keel_snapshot_served_seconds",
             "When this member last sent a complete snapshot to a client, in seconds since 1970; 0 "
             "if it has sent none since its start."},
            static_cast<double>(served.snapshot_served_ms) / 1e3);
}

void AddLanes(const server_api::Services& services, metrics::Page* page) {
  const auto by_lane = [&](const char* name, const char* help, PageKind kind, auto value) {
    for (size_t lane = 0; lane < std::size(server_api::kLaneNames); ++lane) {
      const server_api::AdmissionQueue& queue =
          services.admission(static_cast<server_api::Lane>(lane));
      page->Add({name, help, kind}, static_cast<double>((queue.*value)()),
                {{"lane", std::string(server_api::kLaneNames[lane])}});
    }
  };
  by_lane("keel_admission_running_bytes", "Size of the requests in progress.", PageKind::kGauge,
          &server_api::AdmissionQueue::running_bytes);
  by_lane("keel_admission_waiting_bytes", "Size of the requests that wait for their turn.",
          PageKind::kGauge, &server_api::AdmissionQueue::waiting_bytes);
  by_lane("keel_admission_refused_total", "Requests that were refused because of overload.",
          PageKind::kCounter, &server_api::AdmissionQueue::refused);
}

void AddConnections(const ClientPort& port, size_t thread, metrics::Page* page) {
  net::Server::Counts sum;
  for (const auto& server : port.servers) {
    const net::Server::Counts counts = server->counts();
    sum.accepted += counts.accepted;
    sum.refused += counts.refused;
    sum.open += counts.open;
    sum.memory.requests_bytes += counts.memory.requests_bytes;
    sum.memory.answers_bytes += counts.memory.answers_bytes;
    sum.memory.overhead_bytes += counts.memory.overhead_bytes;
  }
  page->Add({"keel_client_connections", "Open client connections."}, static_cast<double>(sum.open));
  page->Add({"keel_client_thread_connections", "Open connections of each client thread."},
            static_cast<double>(sum.open), {{"thread", std::to_string(thread)}});
  page->Add({"keel_client_requests_bytes",
             "Bytes of received requests that are not being processed yet."},
            static_cast<double>(sum.memory.requests_bytes));
  page->Add({"keel_client_answers_bytes", "Bytes of responses that wait to be sent."},
            static_cast<double>(sum.memory.answers_bytes));
  page->Add({"keel_client_overhead_bytes",
             "Approximate memory for open calls in bytes, without their requests and responses."},
            static_cast<double>(sum.memory.overhead_bytes));
  page->Add({"keel_client_connections_accepted_total", "Accepted client connections.",
             PageKind::kCounter},
            static_cast<double>(sum.accepted));
  page->Add({"keel_client_connections_refused_total",
             "Client connections that were closed because of the limit.", PageKind::kCounter},
            static_cast<double>(sum.refused));
}

// A failed read is reported as damage elsewhere, so here its table is only left out.
void AddTables(const node::Node& node, metrics::Page* page) {
  const auto view = node.view();
  std::vector<std::pair<std::string, kv::TableCounts>> queues;
  std::map<kv::IndexState, double> indexes;
  for (const kv::Table& table : kv::ReadTables(*view).value_or(std::vector<kv::Table>())) {
    for (const kv::TableIndex& index : table.indexes) ++indexes[index.state];
    if (!table.is_queue) continue;
    const Result<kv::TableCounts> counts = kv::CountTable(*view, table, node.TimeMs());
    if (counts.ok()) queues.emplace_back(table.name, *counts);
  }
  page->Add({"keel_table_indexes_building", "Indexes of tables that are not complete yet."},
            indexes[kv::IndexState::kBuilding]);
  page->Add({"keel_table_indexes_failed", "Indexes that could not be built."},
            indexes[kv::IndexState::kFailed]);
  const auto add = [&](const metrics::Page::Name& name, uint64_t kv::TableCounts::* count,
                       double unit) {
    for (const auto& [queue, counts] : queues)
      page->Add(name, static_cast<double>(counts.*count) * unit, {{"queue", queue}});
  };
  add({"keel_queue_ready_tasks", "Tasks that wait for a worker."}, &kv::TableCounts::ready, 1);
  add({"keel_queue_later_tasks", "Tasks that are claimed, delayed or backing off."},
      &kv::TableCounts::later, 1);
  add({"keel_queue_dead_letters", "Tasks that have failed too often."}, &kv::TableCounts::dead, 1);
  add({"keel_queue_oldest_seconds", "The longest time for which a ready task has been due."},
      &kv::TableCounts::oldest_ms, 1e-3);
}

}  // namespace

MetricsPage::MetricsPage(const Config& config, const Sources& sources)
    : config_(config), sources_(sources), metrics_(MetricsEnvironment()) {}

metrics::Metrics::Environment MetricsPage::MetricsEnvironment() const {
  std::vector<Executor*> clients;
  for (const ClientPort& port : sources_.clients->ports()) clients.push_back(port.loop);
  return {
      .node = sources_.node,
      .clock = sources_.clock,
      .core = sources_.threads->core.executor(),
      .clients = std::move(clients),
      .printer = sources_.threads->metrics.executor(),
      .core_counts = sources_.core_counts,
      .wal_syncs = &sources_.directory->wal_syncs(),
      .state_syncs = &sources_.directory->state_syncs(),
      .add_from_core =
          [this](metrics::Page* page) {
            AddIdentity(page);
            AddPeers(page);
            AddMemoryAccounts(sources_.clients->memory(), *sources_.node, page);
          },
      .add_from_client = [this](metrics::Page* page) { AddShared(page); },
      .add_from_each_client = [this](size_t thread, metrics::Page* page) { AddPort(thread, page); },
      .add_from_printer = [node = sources_.node](metrics::Page* page) { AddTables(*node, page); },
      .version = config_.program_version.name};
}

// keelctl needs these for a restore and to print commands, also while nobody can log in.
void MetricsPage::AddIdentity(metrics::Page* page) const {
  page->Add({"keel_member_info", "1, with the identity and the data directory of this member."}, 1,
            {{"name", config_.name},
             {"id", HexNumber(sources_.node->id().value())},
             {"cluster_id", HexNumber(sources_.node->cluster_id())},
             {"data_dir", sources_.directory->AbsolutePath()}});
  page->Add({"keel_raft_last_term", "Term of the newest entry in the log."},
            static_cast<double>(sources_.node->core().log().last().term.value()));
  const node::NodeStatus status = sources_.node->status();
  for (const raft::Member& member : sources_.node->core().config().members()) {
    const node::MemberInfo* known = status.membership->Find(member.id);
    const node::MemberInfo info = known != nullptr ? *known : node::MemberInfo();
    page->Add({"keel_member_votes", "For each member of the cluster: 1 if it votes, otherwise 0."},
              member.IsVoter() ? 1 : 0,
              {{"id", HexNumber(member.id.value())},
               {"name", info.name},
               {"url", info.client_urls.empty() ? "" : info.client_urls.front()}});
  }
  page->Add({"keel_raft_base_index", "The log has only the entries after this index."},
            static_cast<double>(status.log_base.value()));
  page->Add({"keel_awaits_second_voter",
             "1 while a restored cluster refuses writes, because only one member has its data."},
            status.membership->AwaitsSecondVoter(sources_.node->core().config()) ? 1 : 0);
  page->Add({"keel_raft_state_lost", "1 while this member's log does not continue its state."},
            status.is_state_lost ? 1 : 0);
}

void MetricsPage::AddPeers(metrics::Page* page) const {
  const std::vector<peers::PeerCounts> all = sources_.peers->transport()->counts();
  const std::string self = HexNumber(sources_.node->id().value());
  const auto add_pair = [&](const metrics::Page::Name& name, auto value_of) {
    for (const peers::PeerCounts& counts : all) {
      page->Add(name, static_cast<double>(value_of(counts)),
                {{"Local", self}, {"Remote", HexNumber(counts.peer.value())}});
    }
  };
  const auto add = [&](const metrics::Page::Name& name, std::string_view label, auto value_of) {
    for (const peers::PeerCounts& counts : all) {
      page->Add(name, static_cast<double>(value_of(counts)),
                {{label, HexNumber(counts.peer.value())}});
    }
  };
  add_pair({"etcd_network_known_peers", "1 for each peer."}, [](const auto&) { return 1; });
  add_pair({"etcd_network_active_peers",
            "1 while all four connections with the peer are open, otherwise 0."},
           [](const auto& counts) { return counts.is_open ? 1 : 0; });
  add({"etcd_network_peer_sent_bytes_total", "Bytes sent to the peer.", PageKind::kCounter}, "To",
      [](const auto& counts) { return counts.sent_bytes; });
  add({"etcd_network_peer_received_bytes_total", "Bytes received from the peer.",
       PageKind::kCounter},
      "From", [](const auto& counts) { return counts.received_bytes; });
  add({"etcd_network_peer_sent_failures_total", "Times that messages to the peer were lost.",
       PageKind::kCounter},
      "To", [](const auto& counts) { return counts.losses; });
  for (const peers::PeerCounts& counts : all) {
    page->Add(
        {"etcd_network_peer_round_trip_time_seconds", "Round-trip time of pings to the peer."},
        *counts.round_trips, {{"To", HexNumber(counts.peer.value())}});
  }
  add({"keel_peer_round_trip_seconds",
       "The last measured round-trip time to the peer; 0 without a connection."},
      "To", [](const auto& counts) { return static_cast<double>(counts.round_trip_us) / 1e6; });
  add({"keel_peer_has_tls", "1 if the connections to the peer are encrypted."}, "To",
      [](const auto& counts) { return counts.has_tls ? 1 : 0; });
  add({"keel_peer_queued_bytes", "Bytes that wait to be sent to the peer."}, "To",
      [](const auto& counts) { return counts.queued_bytes; });
  page->Add({"keel_peer_refused_total", "Refused incoming connections from other members.",
             PageKind::kCounter},
            static_cast<double>(sources_.peers->transport()->refused_count()));
  for (const auto& [url, called_us] : sources_.peers->transport()->old_calls_us()) {
    page->Add({"keel_old_member_call_age_seconds",
               "Time since the last call of a member of a cluster that this one has replaced."},
              static_cast<double>(sources_.clock->MonotonicUs() - called_us) / kUsPerSecond,
              {{"url", url}});
  }
  AddSuccessors(page);
  AddSnapshots(page);
}

void MetricsPage::AddSuccessors(metrics::Page* page) const {
  if (const uint64_t id = sources_.peers->replaced_by(); id != 0) {
    page->Add({"keel_replaced_by_info",
               "1, with the cluster that has replaced this one, even before the fence is set."},
              1, {{"cluster_id", HexNumber(id)}});
  }
  const auto add = [&](const metrics::Page::Name& name, bool is_rejected) {
    for (const auto& [id, successor] : sources_.peers->successors()) {
      if (successor.is_rejected != is_rejected) continue;
      const uint64_t age_us = sources_.clock->MonotonicUs() - successor.answered_us;
      page->Add(name, static_cast<double>(age_us) / kUsPerSecond, {{"cluster_id", HexNumber(id)}});
    }
  };
  add({"keel_successor_answer_age_seconds",
       "Time since the last answer of a cluster that has replaced this one."},
      false);
  add({"keel_rejected_answer_age_seconds",
       "Time since the last answer of a cluster that keelctl switchover undo has rejected."},
      true);
}

void MetricsPage::AddSnapshots(metrics::Page* page) const {
  using Counts = node::SnapshotSender::Counts;
  std::map<NodeId, Counts> all = sources_.node->sender().counts();
  // Include peers without a snapshot, because Prometheus cannot compute a rate from a series that
  // does not exist.
  for (const peers::PeerCounts& peer : sources_.peers->transport()->counts())
    all.try_emplace(peer.peer);
  const auto add = [&](const metrics::Page::Name& name, auto value_of) {
    for (const auto& [peer, counts] : all) {
      page->Add(name, static_cast<double>(value_of(counts)), {{"To", HexNumber(peer.value())}});
    }
  };
  add({"etcd_network_snapshot_send_success", "Snapshots that the peer has received.",
       PageKind::kCounter},
      [](const Counts& counts) { return counts.arrived; });
  add({"etcd_network_snapshot_send_failures",
       "Snapshots that did not reach the peer or that it refused.", PageKind::kCounter},
      [](const Counts& counts) { return counts.failed; });
  add({"etcd_network_snapshot_send_inflights_total",
       "1 while a snapshot is being sent to the peer."},
      [](const Counts& counts) { return counts.is_under_way ? 1 : 0; });
}

void MetricsPage::AddLimits(metrics::Page* page) const {
  page->Add(
      {"keel_rate_limited_total", "Requests that were refused because of --rate-limits.",
       PageKind::kCounter},
      static_cast<double>(sources_.clients->ports().front().services->rate_limiter().refused()));
  page->Add({"keel_forced_compactions_total",
             "Compactions of the history because of the quota or a nearly full disk.",
             PageKind::kCounter},
            static_cast<double>(sources_.maintenance->forced_compactions()));
  page->Add({"keel_audit_lines_lost_total", "Lines of the audit log that could not be written.",
             PageKind::kCounter},
            sources_.audit == nullptr ? 0 : static_cast<double>(sources_.audit->lost()));
  page->Add({"keel_traces_exported_total", "Traced requests that the collector has accepted.",
             PageKind::kCounter},
            sources_.traces == nullptr ? 0 : static_cast<double>(sources_.traces->exported()));
  page->Add({"keel_traces_dropped_total", "Traced requests that did not reach the collector.",
             PageKind::kCounter},
            sources_.traces == nullptr ? 0 : static_cast<double>(sources_.traces->dropped()));
}

void MetricsPage::AddShared(metrics::Page* page) const {
  AddArchiveMetrics(config_, *sources_.archive, *sources_.node->view(), page);
  AddOverriddenFlags(config_, sources_.node->view()->settings(), page);
  AddMisplaced(config_, page);
  sources_.tls->AddTo(page);
  sources_.maintenance->AddTo(page);
  sources_.start_monitor->AddTo(page);
  page->Add({"keel_own_ca", "1 if this member has --ca-dir, as after keelctl cluster init."},
            config_.has_own_ca() ? 1 : 0);
  const auto members = sources_.node->status().membership;
  page->Add({"keel_read_replica", "1 if this member is a read replica."},
            members != nullptr && members->IsReadReplica(sources_.node->id()) ? 1 : 0);
  // A member that is catching up does not know yet whether logins are on, and serves no keys.
  const bool has_logins = !sources_.node->holds_state() || sources_.node->view()->auth().enabled();
  page->Add({"keel_open_doors_info", "1, with the protections that ports beyond loopback lack."}, 1,
            {{"doors", Join(ListOpenDoors(config_, has_logins), ",")}});
  page->Add({"etcd_disk_wal_write_bytes_total", "Bytes written to the log."},
            static_cast<double>(sources_.directory->wal_written_bytes()));
  AddApplied(sources_.node->operations(), page);
  AddLimits(page);
  if (config_.extensive_metrics) {
    for (const auto& [role, seconds] : sources_.threads->CpuSeconds()) {
      page->Add({"keel_role_cpu_seconds_total", "CPU time of each role.", PageKind::kCounter},
                seconds, {{"role", role}});
    }
  }
  page->Add({"keel_slow_requests_total",
             "Calls that took --warning-unary-request-duration or longer.", PageKind::kCounter},
            static_cast<double>(sources_.clients->ports().front().services->slow_requests()));
  sources_.clients->failures().AddTo(page);
}

void MetricsPage::AddPort(size_t thread, metrics::Page* page) const {
  const ClientPort& port = sources_.clients->ports()[thread];
  port.health->AddTo(page);
  metrics::AddCalls(port.calls, port.methods, page);
  metrics::AddRequestTimes(port.calls, port.methods, page);
  if (config_.extensive_metrics) metrics::AddHandlingTimes(port.calls, port.methods, page);
  const auto promoted = static_cast<size_t>(Code::kOk);
  const auto* const promote = port.methods.Find("/etcdserverpb.Cluster/MemberPromote");
  page->Add({"etcd_server_learner_promote_successes", "Learners that this member has promoted.",
             PageKind::kCounter},
            static_cast<double>(port.calls.Of(promote).ended.at(promoted)));
  // The applied reads go with the served ones, so that their sum is complete or missing.
  ReadCounts reads{.ranges = port.services->counts().ranges, .txns = port.services->counts().txns};
  if (thread == 0) {
    reads.ranges += sources_.node->operations().ranges.value();
    reads.txns += sources_.node->operations().txns.value();
  }
  AddReads(reads, page);
  AddServed(port.services->counts(), page);
  AddLanes(*port.services, page);
  AddConnections(port, thread, page);
}

}  // namespace keel::server
