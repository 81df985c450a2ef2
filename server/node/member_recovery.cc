#include "server/node/member_recovery.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/mutant.h"
#include "server/node/storage/log_reader.h"

namespace keel::node {

namespace {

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

// One run of RecoverMember.
class MemberRecovery {
 public:
  MemberRecovery(const RecoverySources& sources, RecoveredMember* member)
      : sources_(sources),
        options_(member->options),
        files_(member->files.get()),
        member_(member) {}

  [[nodiscard]] Status Run();

 private:
  [[nodiscard]] Status ReadLogFiles(const wal::Position& state);
  [[nodiscard]] Status OpenState();
  [[nodiscard]] bool HasOtherVoter() const;
  [[nodiscard]] bool IsLogWholeAfter(const wal::Position& state) const;
  [[nodiscard]] bool MustRebuildStore(const Status& opened) const;
  [[nodiscard]] Status RebuildStore();
  [[nodiscard]] Status OpenMachine(Result<std::unique_ptr<kv::Engine>> engine);
  [[nodiscard]] Status CheckLog();
  [[nodiscard]] Status BeginLog(std::optional<wal::Position> reset_to);
  [[nodiscard]] Status RestoreCore();
  [[nodiscard]] Status RestoreVoided();
  [[nodiscard]] Status DecideToForce();
  [[nodiscard]] Status ForceNewCluster(const ConfigAndMembers& at_base);
  [[nodiscard]] Status CheckForceNewCluster(const raft::InitialState& restored) const;
  [[nodiscard]] Status CheckClusterIsLost(const ConfigAndMembers& cluster);
  [[nodiscard]] Membership NewestMembership(const ConfigAndMembers& at_base) const;
  [[nodiscard]] Membership OnlySelf(const ConfigAndMembers& at_base) const;

  const RecoverySources& sources_;
  const NodeOptions& options_;
  MemberFiles* const files_;
  RecoveredMember* const member_;
  wal::Recovered recovered_;
  std::unique_ptr<LogReader> reader_;
  bool has_stand_in_ = false;
  bool must_force_ = false;
};

Status MemberRecovery::Run() {
  member_->log.vote = files_->TakeVoteFile();
  KEEL_RETURN_IF_ERROR(DecideToForce());
  // The state may be opening in the background, so the log comes first.
  KEEL_RETURN_IF_ERROR(ReadLogFiles({}));
  KEEL_RETURN_IF_ERROR(OpenState());
  KEEL_RETURN_IF_ERROR(CheckLog());
  KEEL_RETURN_IF_ERROR(RestoreCore());
  KEEL_RETURN_IF_ERROR(RestoreVoided());
  member_->cluster_id = files_->record().cluster_id;
  member_->log_sizes = reader_->sizes();
  member_->log_time_ms =
      reader_->last_stamped_ms().value_or(member_->machine->view()->clock().time_ms);
  member_->configs = reader_->configs();
  // Even after a clean stop, a repair or an operator may have removed a part of the state.
  KEEL_ASSIGN_OR_RETURN(const std::optional<Index> shown, files_->TakeStopMark());
  member_->has_kept_state = (shown.has_value() && *shown <= member_->machine->view()->applied()) ||
                            KEEL_MUTANT(kServesOldState89);
  return {};
}

Status MemberRecovery::ReadLogFiles(const wal::Position& state) {
  reader_ = std::make_unique<LogReader>();
  KEEL_ASSIGN_OR_RETURN(recovered_, wal::Recover(sources_.files, LogOptionsOf(options_, *files_),
                                                 reader_.get(), state));
  return {};
}

Status MemberRecovery::CheckLog() {
  if (recovered_.report.damage.has_value()) {
    // Damage to entries that the state has applied is no loss.
    const kv::StoreState& state = member_->machine->store().state();
    KEEL_RETURN_IF_ERROR(ReadLogFiles({state.applied, state.applied_term}));
  }
  const wal::RecoveryReport& report = recovered_.report;
  if (sources_.on_log_read) sources_.on_log_read(report);
  if (report.relies_on_state) KEEL_RETURN_IF_ERROR(member_->machine->Sync());
  // The vote file says that a log existed. If it is gone, the member has lost everything that it
  // had acknowledged.
  const bool is_lost = member_->log.vote->record().has_log && !report.found;
  if (report.damage.has_value() || is_lost) {
    // Save this before the log is cut; otherwise a crash in between would make the damage look like
    // an unfinished write.
    KEEL_RETURN_IF_ERROR(member_->log.vote->SetDamaged(true));
  }
  return {};
}

// If the state is ahead of the log, the log is reset before this node sends any message. This node
// acknowledges entries and votes based on its log, so the next start must find the same log, even
// if the state is lost by then.
Status MemberRecovery::BeginLog(std::optional<wal::Position> reset_to) {
  KEEL_ASSIGN_OR_RETURN(
      member_->log.log,
      wal::Log::Begin(sources_.files, LogOptionsOf(options_, *files_),
                      {.recovered = recovered_,
                       .salt = Mix(~options_.seed, options_.raft.id, options_.raft.boot),
                       .reset_to = reset_to}));
  if (member_->log.vote->record().has_log) return {};
  return member_->log.vote->SetHasLog(true);
}

// If the store is damaged and a leader may send a new one, the member starts without its state.
// If neither a leader nor the archive can help, the start fails, before anything is changed.
Status MemberRecovery::OpenState() {
  Status opened = OpenMachine(sources_.states->OpenActive());
  // Without its state, a member cannot tell whether it has applied the entry to be voided.
  const bool needs_own_store = must_force_ || files_->record().phase == MemberPhase::kForced ||
                               options_.void_entry.has_value();
  member_->can_rebuild = sources_.rebuild_store != nullptr && !needs_own_store;
  if (MustRebuildStore(opened)) {
    KEEL_RETURN_IF_ERROR(RebuildStore());
    opened = OpenMachine(sources_.states->OpenActive());
    // If the old store cannot be removed, the next start does that.
    if (opened.ok()) (void)sources_.states->RemoveReplaced();
  }
  if (opened.code() != Code::kDataLoss) return opened;
  // Only the store could tell which of the damaged entries are needed.
  if (recovered_.report.damage.has_value() || !recovered_.report.found) {
    return opened.WithContext(
        "both the log and the store are damaged, so nothing is repaired automatically. If a "
        "majority of the members is healthy, delete the store (kv/ in the data directory) and "
        "start this member again. The damage");
  }
  if (needs_own_store || !HasOtherVoter()) {
    const Status& failure = member_->rebuild_failure;
    return failure.ok() ? opened : opened.WithContext(std::string(failure.message()));
  }
  has_stand_in_ = true;
  return OpenMachine(sources_.states->OpenStandIn(opened));
}

bool MemberRecovery::HasOtherVoter() const {
  const raft::InitialState restored =
      reader_->Finish(DecodeConfigEntry(files_->record().config).config);
  return restored.configs().current().HasVoterBesides(options_.raft.id);
}

bool MemberRecovery::IsLogWholeAfter(const wal::Position& state) const {
  LogReader reader;
  const auto read = wal::Recover(sources_.files, LogOptionsOf(options_, *files_), &reader, state);
  return read.ok() && !read->report.damage.has_value();
}

// A member first waits for its peers, unless it has none, or would lose damaged entries of its log
// that a newer state makes needless. Damage to a large value hits both the store and the log.
bool MemberRecovery::MustRebuildStore(const Status& opened) const {
  const MemberRecord& record = files_->record();
  if (!member_->can_rebuild || record.archive.empty()) return false;
  if (!opened.ok() && opened.code() != Code::kDataLoss) return false;
  if (record.needs_archive) return true;
  const kv::StoreState state = opened.ok() ? member_->machine->store().state() : kv::StoreState();
  if (recovered_.report.damage.has_value() &&
      !IsLogWholeAfter({state.applied, state.applied_term})) {
    return IsLogWholeAfter(kStateWithAllEntries);
  }
  return (!opened.ok() || state.applied < recovered_.report.base.index) && !HasOtherVoter();
}

// After a failure the start goes on with the old store. After a stop, the next start tries again.
Status MemberRecovery::RebuildStore() {
  member_->machine.reset();
  MemberRecord record = files_->record();
  member_->rebuild_failure =
      sources_.rebuild_store({.record = record,
                              .files = sources_.files,
                              .log = LogOptionsOf(options_, *files_),
                              .states = sources_.states,
                              .version_max = options_.program_version.version_max});
  if (member_->rebuild_failure.code() == Code::kCancelled) return member_->rebuild_failure;
  return std::exchange(record.needs_archive, false) ? files_->Save(record) : Status();
}

Status MemberRecovery::OpenMachine(Result<std::unique_ptr<kv::Engine>> engine) {
  if (!engine.ok()) return engine.status();
  KEEL_ASSIGN_OR_RETURN(member_->machine,
                        StateMachine::Open({.self = options_.raft.id,
                                            .boot = options_.raft.boot,
                                            .version_max = options_.program_version.version_max,
                                            .watches = options_.watches,
                                            .key_cache_bytes_max = options_.key_cache_bytes_max,
                                            .key_cache_secret = options_.key_cache_secret,
                                            .sizes = options_.store_sizes,
                                            .sessions = options_.sessions},
                                           std::move(*engine)));
  return {};
}

Status MemberRecovery::RestoreCore() {
  const StateMachine& machine = *member_->machine;
  const kv::StoreState& state = machine.store().state();
  const wal::Position applied{state.applied, state.applied_term};
  const wal::RecoveryReport& report = recovered_.report;
  std::optional<wal::Position> reset_to;
  std::string config = files_->record().config;
  if (recovered_.Fit(applied) == wal::StateFit::kLogBehind) {
    // The state comes from a snapshot, or damage has destroyed the end of the log.
    reset_to = applied;
    reader_->OnCleared(applied);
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
  KEEL_RETURN_IF_ERROR(BeginLog(reset_to));
  KEEL_RETURN_IF_ERROR(ForceNewCluster(members));
  // After a crash before this line, the next start finds the member alone, and changes nothing.
  if (must_force_) KEEL_RETURN_IF_ERROR(files_->SaveForceMark({}));
  member_->core = reader_->Finish(members.config);
  const wal::VoteRecord& vote = member_->log.vote->record();
  member_->core.vote = {.term = vote.term, .candidate = vote.vote};
  member_->core.applied = state.applied;
  member_->core.state_lost = has_stand_in_;
  member_->core.damaged = vote.is_damaged;
  return {};
}

Status MemberRecovery::RestoreVoided() {
  ApplyProgress progress;
  if (sources_.apply_marker != nullptr) progress = sources_.apply_marker->found();
  progress.applied = std::max(progress.applied, member_->core.applied);
  member_->voided = VoidedEntries(files_->record().voided, progress);
  const std::optional<raft::Position>& entry = options_.void_entry;
  if (!entry.has_value()) return {};
  return member_->voided.Request(*entry, member_->core.log(),
                                 reader_->configs().contains(entry->index));
}

// Flags stay in files and charts, so only the first start with --force-new-cluster counts. For a
// member that has just joined or was restored, the flag is left from an earlier disaster.
Status MemberRecovery::DecideToForce() {
  if (!options_.force_new_cluster) return files_->RemoveForceMark();
  KEEL_ASSIGN_OR_RETURN(const bool is_used, files_->ReadForceMark());
  if (is_used) return {};
  const wal::VoteRecord& vote = member_->log.vote->record();
  must_force_ = vote.has_log && vote.term > Term();
  return must_force_ ? Status() : files_->SaveForceMark({});
}

// The member's record is saved first, atomically: a crash before that changes nothing, and after it
// the next start continues here. The new cluster id, which comes last, makes the old members refuse
// this one; otherwise their leader could overwrite its log.
//
// The entry that makes this member the only voter is appended to the whole log. Entries that it
// does not know to be committed may have been acknowledged to a client, so they are kept.
Status MemberRecovery::ForceNewCluster(const ConfigAndMembers& at_base) {
  MemberRecord record = files_->record();
  const bool has_begun = record.phase == MemberPhase::kForced;
  const wal::VoteRecord& vote = member_->log.vote->record();
  if (!has_begun && !must_force_) return {};
  const NodeId self = options_.raft.id;
  const raft::InitialState restored = reader_->Finish(at_base.config);
  const raft::Config& config = restored.configs().current();
  const bool is_alone = config.members().size() == 1 && config.IsVoter(self) && !config.IsJoint();
  if (!has_begun) {
    KEEL_RETURN_IF_ERROR(CheckForceNewCluster(restored));
    if (is_alone) return {};
    KEEL_RETURN_IF_ERROR(
        CheckClusterIsLost({std::make_shared<raft::Config>(config), NewestMembership(at_base)}));
    record.phase = MemberPhase::kForced;
    KEEL_RETURN_IF_ERROR(files_->Save(record));
  }
  if (!is_alone) {
    const std::string payload = config.WithOnlyVoter(self).Encode(OnlySelf(at_base).Encode());
    const wal::EntryView entry{.term = vote.term,
                               .index = restored.log().last().index.Next(),
                               .kind = static_cast<uint8_t>(raft::EntryKind::kConfig),
                               .payload = payload};
    KEEL_RETURN_IF_ERROR(member_->log.log->Append({&entry, 1}));
    member_->log.log->DetachThread();
    KEEL_RETURN_IF_ERROR(reader_->OnEntry(entry));
  }
  record.phase = MemberPhase::kMember;
  record.cluster_id = std::max<uint64_t>(1, Mix(~record.cluster_id, self, options_.raft.boot));
  return files_->Save(record);
}

Status MemberRecovery::CheckForceNewCluster(const raft::InitialState& restored) const {
  const std::string refusal = "--force-new-cluster: ";
  const std::string instead =
      ": start the new cluster from another member's directory, or from a backup (keelctl snapshot "
      "restore)";
  if (restored.configs().current().Find(options_.raft.id) == nullptr) {
    return FailedPrecondition(refusal + "this member was removed, or never took part" + instead);
  }
  if (member_->log.vote->record().is_damaged) {
    return FailedPrecondition(
        refusal + "this member's log is damaged and may lack entries that it has " +
        "acknowledged" + instead +
        ". To go on without these entries, save the rest with keelctl snapshot save "
        "--accept-damage, and restore it (docs/reference/recovery.md, A damaged log)");
  }
  if (member_->machine->store().state().applied < restored.log().base().index) {
    return FailedPrecondition(refusal + "this member's state is lost or incomplete" + instead);
  }
  return {};
}

// A refusal is recorded. Otherwise a service manager would repeat the start until the other members
// happen to be out of reach.
Status MemberRecovery::CheckClusterIsLost(const ConfigAndMembers& cluster) {
  if (!sources_.check_cluster_is_lost) return {};
  const Status lost = sources_.check_cluster_is_lost(cluster);
  if (lost.ok()) return {};
  KEEL_RETURN_IF_ERROR(files_->SaveForceMark(lost));
  const Result<bool> explained = files_->ReadForceMark();
  return explained.ok() ? lost : explained.status();
}

Membership MemberRecovery::NewestMembership(const ConfigAndMembers& at_base) const {
  Membership membership = at_base.membership.value_or(Membership());
  for (const auto& [index, entry] : reader_->configs()) {
    ConfigAndMembers decoded = DecodeConfigEntry(entry.payload.view());
    if (decoded.membership.has_value()) membership = *std::move(decoded.membership);
  }
  return membership;
}

Membership MemberRecovery::OnlySelf(const ConfigAndMembers& at_base) const {
  const NodeId self = options_.raft.id;
  const Membership membership = NewestMembership(at_base);
  const MemberInfo* info = membership.Find(self);
  MemberInfo voter = info == nullptr ? MemberInfo{.id = self} : *info;
  voter.is_read_replica = false;
  std::set<uint64_t> replaced = membership.replaced();
  std::set<uint64_t> ancestors = membership.ancestors();
  if (const uint64_t old_id = files_->record().cluster_id; old_id != 0) {
    replaced.insert(old_id);
    ancestors.insert(old_id);
  }
  Membership alone({voter}, membership.version());
  alone.set_replaced(std::move(replaced));
  alone.set_ancestors(std::move(ancestors));
  return alone;
}

}  // namespace

Result<RecoveredMember> RecoverMember(NodeOptions options, const RecoverySources& sources,
                                      std::unique_ptr<MemberFiles> files) {
  const MemberPhase phase = files->record().phase;
  KEEL_CHECK(phase == MemberPhase::kMember || phase == MemberPhase::kForced)
      << "only a member whose bootstrap is finished can be recovered";
  options = WithIdentity(std::move(options), *files);
  if (const std::string wrong = options.raft.Validate(); !wrong.empty()) {
    return InvalidArgument(wrong);
  }
  KEEL_RETURN_IF_ERROR(
      CheckVersion(files->record().config, options.program_version.version_max).status());
  RecoveredMember member{.options = std::move(options), .files = std::move(files)};
  KEEL_RETURN_IF_ERROR(MemberRecovery(sources, &member).Run());
  return member;
}

}  // namespace keel::node
