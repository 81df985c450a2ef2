#include "server/metrics/metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <utility>

#include "api/keel/metrics.pb.h"
#include "api/version.h"
#include "base/numbers.h"
#include "kv/engine/engine.h"
#include "net/services/proto_call.h"
#include "server/metrics/health.h"

namespace keel::metrics {

namespace {

using Kind = Page::Kind;

double Of(uint64_t value) { return static_cast<double>(value); }

// Limits the unread replies per connection. A page is much larger than its request and needs no
// login, so anyone could otherwise use up the member's memory.
class UnreadPages {
 public:
  [[nodiscard]] bool TryAdd(const net::ServerCall& call) {
    constexpr size_t kUnreadRepliesMax = 16;
    const auto is_over = [](const net::ServerCall& each) {
      return !each.IsOpen() && !each.IsSending();
    };
    if (!calls_.contains(call.id().connection)) {
      std::erase_if(calls_,
                    [&](const auto& entry) { return std::ranges::all_of(entry.second, is_over); });
    }
    std::vector<net::ServerCall>& unread = calls_[call.id().connection];
    std::erase_if(unread, is_over);
    if (unread.size() == kUnreadRepliesMax) return false;
    unread.push_back(call);
    return true;
  }

 private:
  // The calls of each connection whose replies may still be unsent.
  std::map<net::ConnectionId, std::vector<net::ServerCall>> calls_;
};

// Returns when this process started. The kernel counts that time from the boot of the machine.
double StartedSeconds() {
  constexpr int kFieldsBefore = 19;  // between the name of the command and the start time
  std::string text;
  std::getline(std::ifstream("/proc/self/stat"), text);
  // The name is in brackets and may contain any character, also a bracket.
  std::istringstream fields(text.substr(std::min(text.rfind(')') + 1, text.size())));
  std::string skipped;
  for (int i = 0; i < kFieldsBefore; ++i) fields >> skipped;
  double ticks = 0;
  fields >> ticks;
  timespec now{};
  timespec since_boot{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  ::clock_gettime(CLOCK_BOOTTIME, &since_boot);
  const auto seconds = [](const timespec& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  };
  return seconds(now) - seconds(since_boot) + ticks / static_cast<double>(::sysconf(_SC_CLK_TCK));
}

// Adds the metrics of this process, which come from the operating system.
void AddProcess(Page* page) {
  uint64_t size_pages = 0;
  uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> size_pages >> resident_pages;
  const auto page_bytes = static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  timespec used{};
  ::clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
  std::error_code error;
  uint64_t files = 0;
  for (std::filesystem::directory_iterator at("/proc/self/fd", error), end; !error && at != end;
       at.increment(error)) {
    ++files;
  }
  page->Add({"process_resident_memory_bytes", "Resident memory in bytes."},
            Of(resident_pages * page_bytes));
  page->Add({"process_virtual_memory_bytes", "Virtual memory in bytes."},
            Of(size_pages * page_bytes));
  page->Add({"process_cpu_seconds_total", "CPU time in seconds.", Kind::kCounter},
            static_cast<double>(used.tv_sec) + static_cast<double>(used.tv_nsec) / 1e9);
  // Compute this only once: the result varies a little with each reading of the clocks, and
  // Prometheus would take another value for a restart.
  static const double started_seconds = StartedSeconds();
  page->Add({"process_start_time_seconds", "Start time of the process, in seconds since 1970."},
            started_seconds);
  page->Add({"process_open_fds", "Open files and sockets."}, Of(files));
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  page->Add({"process_max_fds", "Limit on open files and sockets."}, Of(limit.rlim_cur));
  page->Add({"os_fd_used", "Open files and sockets."}, Of(files));
  page->Add({"os_fd_limit", "Limit on open files and sockets."}, Of(limit.rlim_cur));
  rlimit address_space{};
  ::getrlimit(RLIMIT_AS, &address_space);
  page->Add({"process_virtual_memory_max_bytes", "Limit on virtual memory in bytes."},
            Of(address_space.rlim_cur));
}

void AddAlarms(const kv::Store& store, Page* page) {
  const Page::Name name{"keel_alarm", "1 while the alarm is raised, otherwise 0."};
  page->Add(name, store.IsFull() ? 1 : 0, {{"alarm", "NOSPACE"}});
  page->Add(name, store.alarms().IsRaised(kv::AlarmKind::kCorrupt) ? 1 : 0, {{"alarm", "CORRUPT"}});
}

void AddRevisions(const kv::StoreState& state, Page* page) {
  page->Add({"etcd_debugging_mvcc_current_revision", "The newest revision."},
            Of(state.revision.value()));
  page->Add({"etcd_debugging_mvcc_compact_revision",
             "The revision up to which the history is compacted."},
            Of(state.compacted.value()));
  page->Add({"etcd_debugging_auth_revision", "Number of changes to users, roles and permissions."},
            Of(state.auth_revision.value()));
}

void AddStandby(const kv::Store& store, Page* page) {
  const std::optional<kv::StandbyState>& standby = store.standby();
  page->Add({"keel_standby", "1 in a standby, otherwise 0."}, standby.has_value() ? 1 : 0);
  const kv::StandbyState state = standby.value_or(kv::StandbyState());
  page->Add({"keel_standby_complete_time_seconds",
             "The standby has all writes that its source acknowledged before this time; 0: none."},
            Of(state.complete_at_ms) / 1000);
  page->Add({"keel_standby_source_revision", "The newest known revision of the standby's source."},
            Of(state.source_revision.value()));
  page->Add({"keel_fenced", "1 if this cluster is fenced, because another one has taken over."},
            store.switchover().fence() == kv::Fence::kNone ? 0 : 1);
  page->Add(
      {"keel_leases_held", "1 while no lease expires, because a switchover is not confirmed."},
      store.switchover().holds_leases() ? 1 : 0);
}

// Adds the hash of the state, so that Prometheus can compare the members. The hash changes rarely,
// so members that are scraped one after the other usually show the hash of the same index. Only 32
// bits are reported, because a number in Prometheus cannot hold more exactly.
void AddHash(const kv::Store& store, Page* page) {
  constexpr uint64_t kEvery = 16 * kv::kChainEvery;
  static_assert(kEvery <= kv::kChainKept * kv::kChainEvery);
  const uint64_t applied = store.state().applied.value();
  uint64_t index = applied - applied % kEvery;
  const Result<uint64_t> hash = store.ChainHashAt(Index(index));
  if (!hash.ok()) index = 0;
  page->Add(
      {"keel_state_hash_index", "The log index to which keel_state_hash belongs; 0: no hash yet."},
      Of(index));
  page->Add({"keel_state_hash",
             "The low 32 bits of the hash of the state; members with the same index must have the "
             "same hash."},
            Of(hash.ok() ? *hash & UINT32_MAX : 0));
}

}  // namespace

// A page that is being collected. It is sent when all roles have answered or at the timeout.
struct Metrics::Scrape {
  std::vector<PageCallback> callbacks;
  std::optional<Page> core;
  std::optional<Page> apply;
  std::vector<Page> clients;
  size_t parts_missing = 0;
  bool answered = false;
};

void Metrics::AddTo(net::HttpTable* table, Executor* client_thread) {
  table->Add({"GET", "/metrics"},
             [this, client_thread](net::HttpCall call, const net::HttpRequest&) {
               Request(client_thread, [call](const Printed& page) {
                 call.Respond({.content_type = "text/plain; version=0.0.4; charset=utf-8",
                               .shared_body = page.text});
               });
             });
}

void Metrics::AddTo(net::MethodTable* table, Executor* client_thread) {
  const auto unread = std::make_shared<UnreadPages>();
  table->AddUnary("/keel.api.Metrics/Get", [this, client_thread, unread](net::ServerCall call,
                                                                         const net::CallContext&,
                                                                         std::string_view) {
    if (!unread->TryAdd(call)) {
      return call.Finish(
          ResourceExhausted("too many requests for metrics: read the earlier replies first"));
    }
    Request(client_thread, [call](const Printed& page) { call.Reply(page.message); });
  });
}

void Metrics::Request(Executor* client_thread, PageCallback callback) {
  client().Post([this, client_thread, callback = std::move(callback)] {
    waiting_.emplace_back([client_thread, callback](const Printed& page) {
      client_thread->Post([callback, page] { callback(page); });
    });
    if (!collecting_) Collect();
  });
}

void Metrics::Collect() {
  collecting_ = true;
  auto scrape = std::make_shared<Scrape>();
  scrape->callbacks = std::exchange(waiting_, {});
  client().PostAfter(environment_.timeout_us, [this, scrape] { Finish(scrape.get()); });
  scrape->parts_missing = 2 + environment_.clients.size();
  // `part` is null for a client thread.
  const auto hand_in = [this, scrape](std::optional<Page> Scrape::* part, Page page) {
    client().Post([this, scrape, part, page = std::move(page)]() mutable {
      if (part == nullptr) {
        scrape->clients.push_back(std::move(page));
      } else {
        scrape.get()->*part = std::move(page);
      }
      if (--scrape->parts_missing == 0) Finish(scrape.get());
    });
  };
  for (size_t thread = 0; thread < environment_.clients.size(); ++thread) {
    environment_.clients[thread]->Post([this, hand_in, thread] {
      Page page;
      environment_.add_from_each_client(thread, &page);
      hand_in(nullptr, std::move(page));
    });
  }
  environment_.core->Post([this, hand_in] {
    Page page;
    AddFromCore(&page);
    hand_in(&Scrape::core, std::move(page));
  });
  environment_.node->RunOnApply([this, hand_in](const node::StateMachine& machine) {
    Page page;
    AddFromApply(machine, &page);
    hand_in(&Scrape::apply, std::move(page));
  });
}

void Metrics::Finish(Scrape* scrape) {
  if (std::exchange(scrape->answered, true)) return;
  Page page;
  const Page::Name answers{
      "keel_role_answers",
      "0 if a role did not answer in time; its metrics are then missing from this page."};
  page.Add(answers, scrape->core.has_value() ? 1 : 0, {{"role", "core"}});
  page.Add(answers, scrape->apply.has_value() ? 1 : 0, {{"role", "apply"}});
  // Prometheus would take a sum without one of the threads for a restart.
  if (scrape->clients.size() < environment_.clients.size()) scrape->clients.clear();
  page.Add(answers, scrape->clients.empty() ? 0 : 1, {{"role", "client"}});
  for (std::optional<Page>* part : {&scrape->core, &scrape->apply}) {
    if (part->has_value()) page.Append(std::move(**part));
  }
  AddFromClient(&page);
  environment_.printer->Post([this, page = std::move(page), clients = std::move(scrape->clients),
                              callbacks = std::move(scrape->callbacks)]() mutable {
    for (Page& part : clients) page.Merge(std::move(part));
    if (environment_.add_from_printer) environment_.add_from_printer(&page);
    AddProcess(&page);
    api::GetMetricsResponse response;
    response.set_page(page.ToString());
    const Printed printed{Payload::Of(response.page()), net::SerializeMessage(response)};
    client().Post([this, printed, callbacks = std::move(callbacks)]() mutable {
      Send(printed, std::move(callbacks));
    });
  });
}

void Metrics::Send(Printed page, std::vector<PageCallback> callbacks) {
  // Each reply writes the page to a socket, so many replies at once would delay other clients.
  constexpr uint64_t kReplyIntervalUs = 1'000;
  if (!callbacks.empty()) {
    callbacks.back()(page);
    callbacks.pop_back();
  }
  if (!callbacks.empty()) {
    client().PostAfter(kReplyIntervalUs,
                       [this, page = std::move(page), callbacks = std::move(callbacks)]() mutable {
                         Send(std::move(page), std::move(callbacks));
                       });
    return;
  }
  collecting_ = !waiting_.empty();
  if (!collecting_) return;
  // Pause before collecting the next page, because each one takes milliseconds and clients may
  // request pages continuously.
  constexpr uint64_t kPauseUs = 200'000;
  client().PostAfter(kPauseUs, [this] { Collect(); });
}

void Metrics::AddFromCore(Page* page) const {
  const node::NodeStatus status = environment_.node->status();
  const raft::Raft& core = environment_.node->core();
  const node::PendingProposals& pending = environment_.node->pending();
  const raft::Member* self = status.config == nullptr ? nullptr : status.config->Find(status.id);
  page->Add({"etcd_server_has_leader", "1 if this member knows a leader, otherwise 0."},
            status.leader.IsNone() ? 0 : 1);
  page->Add({"etcd_server_is_leader", "1 if this member is the leader, otherwise 0."},
            status.role == raft::Role::kLeader ? 1 : 0);
  page->Add({"etcd_server_is_learner", "1 if this member is a learner, otherwise 0."},
            self != nullptr && self->learns ? 1 : 0);
  page->Add({"etcd_server_leader_changes_seen_total",
             "Changes of the leader that this member has seen.", Kind::kCounter},
            Of(environment_.core_counts->leader_changes));
  page->Add(
      {"keel_election_timeout_seconds",
       "The silence after which this member now suspects a leader. It adapts to the network."},
      static_cast<double>(core.detector().TimeoutMs()) / 1e3);
  page->Add({"keel_leader_priority", "This member's priority, as the cluster knows it."},
            self == nullptr ? 0 : self->priority);
  page->Add({"etcd_server_heartbeat_send_failures_total",
             "Heartbeats that this member, as the leader, sent more than two intervals after the "
             "previous one.",
             Kind::kCounter},
            Of(environment_.core_counts->late_heartbeats));
  page->Add({"etcd_server_snapshot_apply_in_progress_total",
             "1 while this member installs a snapshot from another member, otherwise 0."},
            environment_.node->is_installing() ? 1 : 0);
  page->Add(
      {"keel_snapshots_received_total",
       "Snapshots from other members that have replaced this member's state.", Kind::kCounter},
      Of(environment_.core_counts->snapshots));
  page->Add({"keel_repairs_total", "Damaged values, stores and logs that were replaced or skipped.",
             Kind::kCounter},
            Of(environment_.core_counts->repairs.load()));
  page->Add({"etcd_server_proposals_committed_total", "Index of the newest committed entry."},
            Of(status.commit.value()));
  page->Add({"etcd_server_proposals_applied_total", "Index of the newest applied entry."},
            Of(status.applied.value()));
  page->Add({"etcd_server_proposals_pending", "Running proposals of this member's clients."},
            Of(pending.size()));
  page->Add({"etcd_server_proposals_failed_total",
             "Proposals that were dropped or whose outcome is unknown.", Kind::kCounter},
            Of(pending.failed_count()));
  page->Add(
      {"etcd_server_slow_apply_total",
       "Batches of entries that took --warning-apply-duration or longer to apply.", Kind::kCounter},
      Of(environment_.node->slow_applies()));
  page->Add(
      {"etcd_server_slow_read_indexes_total",
       "Linearizable reads that waited half a second or longer for their index.", Kind::kCounter},
      Of(environment_.node->reads().slow_count()));
  page->Add({"etcd_server_read_indexes_failed_total", "Linearizable reads that got no index.",
             Kind::kCounter},
            Of(environment_.node->reads().failed_count()));
  page->Add({"keel_proposals_pending_bytes", "Bytes of the running proposals."},
            Of(pending.size_bytes()));
  page->Add({"keel_raft_term", "The current Raft term."}, Of(core.term().value()));
  page->Add({"keel_raft_last_index", "Index of the newest entry in the log."},
            Of(status.last.value()));
  page->Add({"keel_log_size_bytes", "Size of the log on disk in bytes."}, Of(status.log_bytes));
  page->Add({"keel_raft_damaged", "1 while this member's log is damaged, otherwise 0."},
            status.health == raft::Health::kWhole ? 0 : 1);
  if (status.role == raft::Role::kLeader) AddClocks(core.config(), page);
  if (environment_.add_from_core) environment_.add_from_core(page);
}

void Metrics::AddClocks(const raft::Config& config, Page* page) const {
  const uint64_t time_ms = environment_.node->TimeMs();
  for (const raft::Member& member : config.members()) {
    std::optional<uint64_t> wall_ms = environment_.node->cluster_clock().WallMsOf(member.id);
    if (member.id == environment_.node->core().id()) wall_ms = environment_.clock->WallMs();
    if (!wall_ms.has_value()) continue;
    page->Add({"keel_clock_offset_seconds",
               "How far the member's wall clock is ahead of the cluster's time, in seconds."},
              (Of(*wall_ms) - Of(time_ms)) / 1'000, {{"member", HexNumber(member.id.value())}});
  }
}

void Metrics::AddFromApply(const node::StateMachine& machine, Page* page) const {
  const kv::StoreState& state = machine.store().state();
  const double size_bytes = Of(machine.store().engine().SizeBytes());
  for (const char* name :
       {"etcd_mvcc_db_total_size_in_bytes", "etcd_debugging_mvcc_db_total_size_in_bytes"}) {
    page->Add({name, "Size of the state on disk in bytes."}, size_bytes);
  }
  page->Add({"etcd_mvcc_db_total_size_in_use_in_bytes",
             "Same value as the total size: the engine does not know how much a defragmentation "
             "would free."},
            size_bytes);
  const kv::ValueFiles* const values = machine.store().engine().values();
  page->Add({"keel_damaged_value_files", "Value files with damage that is not repaired yet."},
            Of(values == nullptr ? 0 : values->FindDamagedFiles().count));
  page->Add({"keel_live_bytes", "Size of the live keys and their newest values in bytes."},
            Of(state.live_bytes));
  page->Add({"etcd_debugging_mvcc_keys_total", "Number of live keys."}, Of(state.live_keys));
  page->Add({"keel_store_records_visited_total", "Records that were read from the store's index.",
             Page::Kind::kCounter},
            Of(kv::RecordsVisited()));
  page->Add({"keel_expiring_keys", "Number of live keys with a TTL."}, Of(state.expiring_keys));
  const auto view = machine.view();
  const kv::TimeBreak* const jump = view->time_jumps().NewestJump();
  page->Add({"keel_cluster_time_seconds", "The time that this member would stamp on a write now."},
            Of(environment_.node->TimeMs()) / 1'000);
  page->Add({"keel_clock_jump_seconds", "Size of the last jump of the cluster's time; 0 if none."},
            jump == nullptr ? 0 : static_cast<double>(jump->SizeMs()) / 1'000);
  page->Add({"keel_clock_jump_time_seconds", "The cluster's time after its last jump; 0 if none."},
            jump == nullptr ? 0 : Of(jump->after_ms) / 1'000);
  if (environment_.node->holds_state()) AddRevisions(state, page);
  page->Add({"etcd_debugging_lease_leases", "Number of active leases."},
            Of(machine.store().leases().leases().size()));
  page->Add({"keel_state_durable_index",
             "Index of the newest entry whose effect would survive a crash without the log."},
            Of(machine.durable().value()));
  AddAlarms(machine.store(), page);
  AddStandby(machine.store(), page);
  AddHash(machine.store(), page);
}

void Metrics::AddFromClient(Page* page) const {
  page->Add({"etcd_disk_wal_fsync_duration_seconds", "Duration of a sync of the log."},
            *environment_.wal_syncs);
  page->Add({"etcd_disk_backend_commit_duration_seconds", "Duration of a sync of the state."},
            *environment_.state_syncs);
  page->Add({"etcd_server_apply_duration_seconds", "Time to apply a batch of committed entries."},
            environment_.node->apply_times(),
            {{"version", "v3"}, {"op", "Batch"}, {"success", "true"}});
  page->Add({"etcd_server_version", "1, with the version of etcd's API that this member serves."},
            1, {{"server_version", std::string(kEtcdVersion)}});
  page->Add({"etcd_cluster_version", "1, with the version of etcd's API that all members serve."},
            1, {{"cluster_version", std::string(kEtcdVersion.substr(0, kEtcdVersion.rfind('.')))}});
  page->Add({"etcd_server_id", "1, with this member's id."}, 1,
            {{"server_id", HexNumber(environment_.node->status().id.value())}});
  page->Add({"etcd_debugging_mvcc_watcher_total", "Number of watchers of this member's clients."},
            Of(environment_.node->hub().watcher_count()));
  page->Add({"etcd_debugging_mvcc_slow_watcher_total",
             "Number of these watchers that have not received all their events yet."},
            Of(environment_.node->hub().behind_count()));
  page->Add({"keel_clock_seconds", "This member's wall clock, in seconds since 1970."},
            static_cast<double>(environment_.clock->WallUs()) / 1e6);
  page->Add({"keel_build_info", "1, with the version of Keel."}, 1,
            {{"version", environment_.version}});
  page->Add({"keel_cluster_version", "The cluster version, as far as this member has applied it."},
            Of(environment_.node->status().membership->version().number));
  page->Add({"keel_cluster_version_max", "The newest cluster version that this member supports."},
            Of(environment_.node->program_version().version_max));
  page->Add(
      {"keel_catching_up", "1 while this member serves no keys after a crash or as a new one."},
      environment_.node->holds_state() ? 0 : 1);
  if (environment_.add_from_client) environment_.add_from_client(page);
}

}  // namespace keel::metrics
