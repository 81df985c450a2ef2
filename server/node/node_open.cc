// Opens a node: restores the log, the state and the core from the data directory.
#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/mutant.h"
#include "server/node/log_reader.h"
#include "server/node/node.h"

namespace keel::node {

namespace {

// A leader that hears from no majority for two election timeouts resigns, so while it leads, it
// knows the clocks of a majority.
constexpr uint64_t kClockElectionTimeouts = 3;

// For this long after it has lost the leadership, a leader that is being stopped still refuses
// proposals of followers that do not know the new leader yet.
constexpr uint64_t kLingerHeartbeats = 2;

uint64_t Mix(uint64_t seed, NodeId member, raft::BootId boot) {
  const uint64_t numbers[] = {member.value(), boot.value()};
  return Checksum({reinterpret_cast<const char*>(numbers), sizeof(numbers)}, seed);
}

NodeOptions WithIdentity(NodeOptions options, const MemberFiles& files) {
  options.raft.id = files.record().member;
  options.raft.boot = raft::BootId(files.vote().boot);
  options.raft.seed = Mix(options.seed, options.raft.id, options.raft.boot);
  return options;
}

wal::LogOptions LogOptionsOf(const NodeOptions& options, const MemberFiles& files) {
  return {.directory = files.wal_directory(),
          .member = options.raft.id,
          .segment_bytes = options.segment_bytes};
}

}  // namespace

// The state that was recovered from disk, before it is moved to the writer and the core.
struct Node::Opened {
  std::unique_ptr<wal::VoteFile> vote;
  std::unique_ptr<wal::Log> log;
  wal::Recovered recovered;
  std::unique_ptr<LogReader> reader;
};

Result<std::unique_ptr<Node>> Node::Open(NodeOptions options, Environment environment,
                                         std::unique_ptr<MemberFiles> files) {
  const MemberPhase phase = files->record().phase;
  KEEL_CHECK(phase == MemberPhase::kMember || phase == MemberPhase::kForced)
      << "Node::Open() needs a member whose bootstrap is finished";
  options = WithIdentity(std::move(options), *files);
  if (const std::string wrong = options.raft.Validate(); !wrong.empty()) {
    return InvalidArgument(wrong);
  }
  KEEL_RETURN_IF_ERROR(CheckVersion(files->record().config, options.release.version_max).status());
  std::unique_ptr<Node> node(
      new Node(std::move(options), std::move(environment), std::move(files)));
  Opened opened;
  opened.vote = node->files_->TakeVoteFile();
  // The state may be opening in the background, so the log comes first.
  KEEL_RETURN_IF_ERROR(node->ReadLogFiles(&opened, {}));
  KEEL_RETURN_IF_ERROR(node->OpenState());
  KEEL_RETURN_IF_ERROR(node->CheckLog(&opened));
  KEEL_RETURN_IF_ERROR(node->OpenCore(std::move(opened)));
  // Even after a clean stop, a repair or an operator may have removed a part of the state.
  KEEL_ASSIGN_OR_RETURN(const std::optional<Index> shown, node->files_->TakeStopMark());
  node->has_kept_state_ =
      (shown.has_value() && *shown <= node->view()->applied()) || KEEL_MUTANT(kServesOldState89);
  return node;
}

Node::Node(NodeOptions options, Environment environment, std::unique_ptr<MemberFiles> files)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      files_(std::move(files)),
      cluster_id_(files_->record().cluster_id),
      boot_(options_.raft.boot),
      apply_(ApplyOptions()),
      compaction_({.roles = environment_.roles,
                   .on_failed = [this](const Status& status) { OnFailed(status); }}),
      maintenance_({.roles = environment_.roles,
                    .on_failed = [this](const Status& status) { OnFailed(status); }}),
      pending_({.self = options_.raft.id,
                .boot = boot_,
                .proposals_bytes_max = options_.proposals_bytes_max,
                .proposals_max = options_.proposals_max,
                .leader_timeout_ms = options_.leader_timeout_ms,
                .settle_ms = options_.settle_ms,
                .proposal_timeout_ms = options_.proposal_timeout_ms}),
      reads_({.self = options_.raft.id,
              .boot = boot_,
              .reads_max = options_.raft.reads_pending_max,
              .timeout_ms = options_.leader_timeout_ms}),
      sender_(SenderOptions()),
      receiver_(ReceiverOptions()),
      sizes_({}),
      leases_(LeaseOptions()),
      lease_requests_(
          {.boot = boot_,
           .timeout_ms = options_.leader_timeout_ms,
           .send = [this](NodeId leader,
                          const LeaseRequest& request) { SendLeaseRequest(leader, request); }}),
      cluster_clock_(
          {.self = options_.raft.id,
           .silence_ms_max = kClockElectionTimeouts * options_.raft.election_timeout_ms}),
      corruption_checker_(options_.raft.id),
      shutdown_({.timeout_ms = options_.stop_timeout_ms,
                 .linger_ms = kLingerHeartbeats * options_.raft.heartbeat_ms}) {}

Status Node::ReadLogFiles(Opened* opened, const wal::Position& state) {
  opened->reader = std::make_unique<LogReader>();
  KEEL_ASSIGN_OR_RETURN(opened->recovered,
                        wal::Recover(environment_.files, LogOptionsOf(options_, *files_),
                                     opened->reader.get(), state));
  return {};
}

Status Node::CheckLog(Opened* opened) {
  if (opened->recovered.report.damage.has_value()) {
    // Damage to entries that the state has applied is no loss.
    const kv::StoreState& state = apply_.machine().store().state();
    KEEL_RETURN_IF_ERROR(ReadLogFiles(opened, {state.applied, state.applied_term}));
  }
  const wal::RecoveryReport& report = opened->recovered.report;
  if (environment_.on_log_read) environment_.on_log_read(report);
  if (report.relies_on_state) KEEL_RETURN_IF_ERROR(apply_.machine().Sync());
  // The vote file says that a log existed. If it is gone, the member has lost everything that it
  // had acknowledged.
  const bool is_lost = opened->vote->record().has_log && !report.found;
  if (report.damage.has_value() || is_lost) {
    // Save this before the log is cut; otherwise a crash in between would make the damage look like
    // an unfinished write.
    KEEL_RETURN_IF_ERROR(opened->vote->SetDamaged(true));
  }
  return {};
}

// If the state is ahead of the log, the log is reset before this node sends any message. This node
// acknowledges entries and votes based on its log, so the next start must find the same log, even
// if the state is lost by then.
Status Node::BeginLog(Opened* opened, std::optional<wal::Position> reset_to) {
  KEEL_ASSIGN_OR_RETURN(opened->log,
                        wal::Log::Begin(environment_.files, LogOptionsOf(options_, *files_),
                                        {.recovered = opened->recovered,
                                         .salt = Mix(~options_.seed, options_.raft.id, boot_),
                                         .reset_to = reset_to}));
  if (opened->vote->record().has_log) return {};
  return opened->vote->SetHasLog(true);
}

Status Node::OpenState() {
  KEEL_ASSIGN_OR_RETURN(auto engine, environment_.states->OpenActive());
  return apply_.Open({.self = options_.raft.id,
                      .boot = boot_,
                      .version_max = options_.release.version_max,
                      .watch_ring_bytes_max = options_.watch_ring_bytes_max,
                      .key_cache_bytes_max = options_.key_cache_bytes_max,
                      .key_cache_secret = options_.key_cache_secret,
                      .sessions = options_.sessions,
                      .on_first_watcher = [this] { OnFirstWatcher(); }},
                     std::move(engine));
}

Status Node::OpenCore(Opened opened) {
  const StateMachine& machine = apply_.machine();
  const kv::StoreState& state = machine.store().state();
  const wal::Position applied{state.applied, state.applied_term};
  const wal::RecoveryReport& report = opened.recovered.report;
  std::optional<wal::Position> reset_to;
  std::string config = files_->record().config;
  if (opened.recovered.Fit(applied) == wal::StateFit::kLogBehind) {
    // The state comes from a snapshot, or damage has destroyed the end of the log.
    reset_to = applied;
    opened.reader->OnCleared(applied);
  }
  if (reset_to.has_value() || report.relies_on_state) {
    if (!machine.membership().empty()) config = machine.membership();
    // The log is about to lose its config entries, so save the config in the member record first.
    if (config != files_->record().config) {
      MemberRecord record = files_->record();
      record.base = {applied.index, applied.term};
      record.config = config;
      KEEL_RETURN_IF_ERROR(files_->Save(record));
    }
  }
  const ConfigAndMembers members = DecodeConfigEntry(config);
  if (!config.empty() && members.config == nullptr) {
    return DataLoss("the cluster config in " + options_.directory +
                    "/member is damaged: replace this member (keelctl member replace)");
  }
  KEEL_RETURN_IF_ERROR(BeginLog(&opened, reset_to));
  KEEL_RETURN_IF_ERROR(ForceNewCluster(&opened, members));
  raft::InitialState restored = opened.reader->Finish(members.config);
  const wal::VoteRecord& vote = opened.vote->record();
  restored.vote = {.term = vote.term, .candidate = vote.vote};
  restored.applied = state.applied;
  restored.damaged = vote.is_damaged;
  KEEL_RETURN_IF_ERROR(OpenVoided(opened, restored));
  sizes_ = LogSizes({.base = restored.log().base().index,
                     .last = restored.log().last().index,
                     .size_bytes = report.bytes});
  config_saved_ = files_->record().config;
  compacted_ = restored.log().base().index;
  core_ = std::make_unique<raft::Raft>(options_.raft, std::move(restored), environment_.trace_sink);
  writer_ = std::make_unique<WalWriter>(
      WriterOptions(),
      WalWriter::Files{.log = std::move(opened.log), .vote = std::move(opened.vote)});
  members_ = std::make_unique<MembershipManager>(MembershipOptions());
  // The state has the newer names and addresses, but it may have none yet.
  members_->Update(files_->record().config, core_->applied());
  members_->Update(machine.membership(), core_->applied());
  for (const auto& [index, entry] : opened.reader->configs()) members_->OnAppended({&entry, 1});
  PublishStatus();
  return {};
}

Status Node::OpenVoided(const Opened& opened, const raft::InitialState& restored) {
  ApplyProgress progress;
  if (environment_.apply_marker != nullptr) progress = environment_.apply_marker->found();
  progress.applied = std::max(progress.applied, restored.applied);
  voided_ = VoidedEntries(files_->record().voided, progress);
  const std::optional<raft::Position>& entry = options_.void_entry;
  if (!entry.has_value()) return {};
  return voided_.Request(*entry, restored.log(), opened.reader->configs().contains(entry->index));
}

// The member's record is saved first, atomically: a crash before that changes nothing, and after it
// the next start continues here. The new cluster id makes the old members refuse this one;
// otherwise their leader could overwrite its log.
//
// The entry that makes this member the only voter is appended to the whole log. Entries that it
// does not know to be committed may have been acknowledged to a client, so they are kept.
Status Node::ForceNewCluster(Opened* opened, const ConfigAndMembers& at_base) {
  MemberRecord record = files_->record();
  const bool has_begun = record.phase == MemberPhase::kForced;
  const wal::VoteRecord& vote = opened->vote->record();
  const bool has_run = vote.term > Term();
  if (!has_begun && !(options_.force_new_cluster && has_run)) return {};
  const NodeId self = options_.raft.id;
  const raft::InitialState restored = opened->reader->Finish(at_base.config);
  const raft::Config& config = restored.configs().current();
  const bool is_alone = config.members().size() == 1 && config.IsVoter(self) && !config.IsJoint();
  if (!has_begun) {
    KEEL_RETURN_IF_ERROR(CheckForceNewCluster(*opened, restored));
    if (is_alone) return {};
    record.phase = MemberPhase::kForced;
    record.cluster_id = std::max<uint64_t>(1, Mix(~record.cluster_id, self, boot_));
    KEEL_RETURN_IF_ERROR(files_->Save(record));
  }
  if (!is_alone) {
    const std::string payload =
        config.WithOnlyVoter(self).Encode(OnlySelf(opened->reader->configs(), at_base).Encode());
    const wal::EntryView entry{.term = vote.term,
                               .index = restored.log().last().index.Next(),
                               .kind = static_cast<uint8_t>(raft::EntryKind::kConfig),
                               .payload = payload};
    KEEL_RETURN_IF_ERROR(opened->log->Append({&entry, 1}));
    opened->log->DetachThread();
    KEEL_RETURN_IF_ERROR(opened->reader->OnEntry(entry));
  }
  record.phase = MemberPhase::kMember;
  cluster_id_ = record.cluster_id;
  return files_->Save(record);
}

Status Node::CheckForceNewCluster(const Opened& opened, const raft::InitialState& restored) const {
  const std::string refusal = "--force-new-cluster: ";
  const std::string instead =
      ": start the new cluster from another member's directory, or from a backup (keelctl snapshot "
      "restore)";
  if (restored.configs().current().Find(options_.raft.id) == nullptr) {
    return FailedPrecondition(refusal + "this member was removed, or never took part" + instead);
  }
  if (opened.vote->record().is_damaged) {
    return FailedPrecondition(
        refusal + "this member's log is damaged and may lack entries that it has " +
        "acknowledged" + instead +
        ". To go on without these entries, save the rest with keelctl snapshot save "
        "--accept-damage, and restore it (docs/recovery.md, A damaged log)");
  }
  if (apply_.machine().store().state().applied < restored.log().base().index) {
    return FailedPrecondition(refusal + "this member's state is lost or incomplete" + instead);
  }
  return {};
}

// Returns the newest membership in the log without the other members.
Membership Node::OnlySelf(const std::map<Index, raft::Entry>& configs,
                          const ConfigAndMembers& at_base) const {
  const NodeId self = options_.raft.id;
  Membership membership = at_base.membership.value_or(Membership());
  for (const auto& [index, entry] : configs) {
    ConfigAndMembers decoded = DecodeConfigEntry(entry.payload.view());
    if (decoded.membership.has_value()) membership = *std::move(decoded.membership);
  }
  const MemberInfo* info = membership.Find(self);
  return Membership({info == nullptr ? MemberInfo{.id = self} : *info}, membership.version());
}

WalWriter::Options Node::WriterOptions() {
  return {.roles = environment_.roles,
          .places = &places_,
          .seal_after_us = options_.seal_after_us,
          .full_disk_retry_us = options_.full_disk_retry_us,
          .on_done = [this](raft::PersistId id) { OnPersisted(id); },
          .on_failed = [this](const Status& status) { OnFailed(status); },
          .on_size = [this](uint64_t size_bytes) { log_bytes_ = size_bytes; }};
}

MembershipManager::Options Node::MembershipOptions() {
  return {.boot = boot_,
          .release = options_.release,
          .rules = options_.reconfig,
          .core = core_.get(),
          .transport = environment_.transport,
          .propose = [this](raft::ChangeConfig change) { Feed(std::move(change)); },
          .on_members = environment_.on_members};
}

ApplyLoop::Options Node::ApplyOptions() {
  return {.roles = environment_.roles,
          .clock = environment_.clock,
          .places = &places_,
          .marker = environment_.apply_marker.get(),
          .batch_bytes_max = options_.apply_batch_bytes_max,
          .on_applied = [this](AppliedBatch batch) { OnApplied(std::move(batch)); },
          .on_failed = [this](const Status& status) { OnFailed(status); }};
}

}  // namespace keel::node
