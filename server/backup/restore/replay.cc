#include "server/backup/restore/replay.h"

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/timestamp.h"
#include "kv/command/command.h"
#include "kv/lease/lease_table.h"
#include "server/backup/restore/space_reclaimer.h"
#include "server/node/apply/state_machine.h"
#include "server/node/messages/envelope.h"

namespace keel::restore {

namespace {

constexpr size_t kEntriesAtOnce = 256;
// Space is freed only between two batches, and the store writes a long key many times over.
constexpr size_t kReplayBatchBytes = size_t{256} << 10;

std::span<const backup::ArchivedEntry> FirstBatchOf(
    std::span<const backup::ArchivedEntry> entries) {
  const size_t count_max = std::min(entries.size(), kEntriesAtOnce);
  size_t count = 0;
  for (size_t bytes = 0; count < count_max && bytes < kReplayBatchBytes; ++count)
    bytes += entries[count].payload.size();
  return entries.first(count);
}

Result<raft::Entry> ToLogEntry(const backup::ArchivedEntry& archived, Index index) {
  if (archived.kind > static_cast<uint8_t>(raft::EntryKind::kConfig)) {
    return FailedPrecondition("entry " + std::to_string(index.value()) +
                              " has a kind that this version of Keel does not know: use the newer "
                              "version that archived it");
  }
  return raft::Entry{.term = archived.term,
                     .index = index,
                     .kind = static_cast<raft::EntryKind>(archived.kind),
                     .payload = Payload::Of(archived.payload)};
}

// Returns how many revisions a revocation creates in this state: one for each lease that has keys.
Result<uint64_t> RevisionsOf(const backup::ArchivedEntry& entry, const kv::Store& store) {
  const auto command = DecodeArchived(entry);
  const auto* revoke =
      command.has_value() ? std::get_if<kv::LeaseRevokeOp>(&command->operation) : nullptr;
  if (revoke == nullptr) return 1;
  uint64_t count = 0;
  std::vector<kv::LeaseId> ids = revoke->ids;
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  for (const kv::LeaseId id : ids) {
    KEEL_ASSIGN_OR_RETURN(const auto keys, kv::AttachedKeys(&store.engine(), id));
    count += keys.empty() ? 0 : 1;
  }
  return count;
}

class Replayer {
 public:
  explicit Replayer(ReplayOptions options) : options_(std::move(options)) {}

  Result<Replayed> Run() {
    KEEL_ASSIGN_OR_RETURN(machine_, node::StateMachine::Open({.version_max = options_.version_max},
                                                             std::move(options_.engine)));
    replayed_.time_ms = state().clock.time_ms;
    reclaimer_.emplace(machine_.get(), options_.on_progress);
    replayed_.checked = state().applied;
    checked_revision_ = state().revision;
    for (const kv::ChainHash& checkpoint : options_.checkpoints) Expect(checkpoint);
    while (!replayed_.met_target && state().applied < options_.last) {
      if (ReachedRevision()) {
        replayed_.met_target = true;
        break;
      }
      const auto entries = options_.reader->Next();
      if (entries.status().code() == Code::kDataLoss) {
        return DataLoss(std::string(entries.status().message()) +
                        "; the last moment before it is " + "revision " +
                        std::to_string(state().revision.value()) + ", " +
                        FormatTimestamp(replayed_.time_ms) + ", which can be restored");
      }
      KEEL_RETURN_IF_ERROR(entries.status());
      if (entries->empty()) break;
      KEEL_RETURN_IF_ERROR(Take(*entries));
      if (options_.on_progress) KEEL_RETURN_IF_ERROR(options_.on_progress());
    }
    if (const Revision end = state().revision;
        ReachedRevision() && end != options_.target.revision) {
      return OutOfRange("the cluster was a standby, and went from revision " +
                        std::to_string(before_.value()) + " to " + std::to_string(end.value()) +
                        " in one step: choose one of these two");
    }
    KEEL_RETURN_IF_ERROR(reclaimer_->Finish());
    KEEL_RETURN_IF_ERROR(machine_->Sync());
    replayed_.state = state();
    return replayed_;
  }

 private:
  [[nodiscard]] const kv::StoreState& state() const { return machine_->store().state(); }

  void Expect(const kv::ChainHash& checkpoint) {
    if (checkpoint.index >= state().applied && !options_.skips_hash_check)
      checkpoints_[checkpoint.index] = checkpoint.hash;
  }

  Status CheckHash() {
    const auto checkpoint = checkpoints_.extract(state().applied);
    if (!checkpoint) return {};
    if (checkpoint.mapped() != state().chain_hash) {
      return DataLoss(
          "after entry " + std::to_string(state().applied.value()) +
          ", the restored state has another hash than the leader's had; the two were last equal at "
          "revision " +
          std::to_string(checked_revision_.value()) +
          ". Restore that revision or a later base, or use keelctl restore --skip-hash-check");
    }
    replayed_.checked = state().applied;
    checked_revision_ = state().revision;
    return {};
  }

  [[nodiscard]] bool ReachedRevision() const {
    return options_.target.kind == Target::Kind::kRevision &&
           state().revision >= options_.target.revision;
  }

  Status Take(std::span<const backup::ArchivedEntry> entries) {
    for (const backup::ArchivedEntry& entry : entries) {
      if (const auto checkpoint = CheckpointIn(entry)) Expect(*checkpoint);
    }
    KEEL_RETURN_IF_ERROR(CheckHash());
    entries = entries.first(std::min<uint64_t>(entries.size(), options_.last - state().applied));
    while (!entries.empty()) {
      if (ReachedRevision()) break;
      auto next = FirstBatchOf(entries);
      if (!checkpoints_.empty()) {
        next = next.first(
            std::min<size_t>(next.size(), checkpoints_.begin()->first - state().applied));
      }
      size_t count = CountWithin(next, options_.target, state());
      if (count == 0 && options_.target.kind == Target::Kind::kRevision) {
        // A revocation may create more revisions than allowed by the target. This depends on the
        // state.
        KEEL_ASSIGN_OR_RETURN(const uint64_t revisions,
                              RevisionsOf(next.front(), machine_->store()));
        const Revision after = state().revision + revisions;
        count = after <= options_.target.revision ? 1 : 0;
      }
      if (count == 0) break;
      KEEL_RETURN_IF_ERROR(Apply(next.first(count)));
      KEEL_RETURN_IF_ERROR(CheckHash());
      KEEL_RETURN_IF_ERROR(reclaimer_->Reclaim(state().compacted));
      entries = entries.subspan(count);
    }
    replayed_.met_target = !entries.empty();
    return {};
  }

  Status Apply(std::span<const backup::ArchivedEntry> entries) {
    before_ = state().revision;
    replayed_.time_ms = entries.back().time_ms;
    replayed_.entries += entries.size();
    return ApplyArchived(entries, machine_.get());
  }

  ReplayOptions options_;
  std::unique_ptr<node::StateMachine> machine_;
  std::optional<SpaceReclaimer> reclaimer_;
  Replayed replayed_;
  std::map<Index, uint64_t> checkpoints_;  // those that the state has not passed yet
  Revision checked_revision_;
  Revision before_;  // the revision before the last entries
};

}  // namespace

std::optional<kv::Command> DecodeArchived(const backup::ArchivedEntry& entry) {
  if (static_cast<raft::EntryKind>(entry.kind) != raft::EntryKind::kCommand) return std::nullopt;
  const auto envelope = node::DecodeEnvelope(entry.payload);
  return envelope.has_value() ? kv::DecodeCommand(envelope->command) : std::nullopt;
}

std::optional<kv::ChainHash> CheckpointIn(const backup::ArchivedEntry& entry) {
  const auto command = DecodeArchived(entry);
  const auto* record =
      command.has_value() ? std::get_if<kv::ArchiveRecord>(&command->operation) : nullptr;
  return record == nullptr ? std::nullopt : backup::DecodeCheckpoint(*record);
}

Status ApplyArchived(std::span<const backup::ArchivedEntry> entries, node::StateMachine* machine) {
  std::vector<raft::Entry> batch;
  Index index = machine->store().state().applied;
  for (const backup::ArchivedEntry& archived : entries) {
    index = index.Next();
    KEEL_ASSIGN_OR_RETURN(raft::Entry entry, ToLogEntry(archived, index));
    batch.push_back(std::move(entry));
  }
  KEEL_RETURN_IF_ERROR(machine->Apply(batch).status());
  // The time that the leader has archived must equal the time that applying the entry gives.
  if (machine->store().state().clock.time_ms == entries.back().time_ms) return {};
  return DataLoss("entry " + std::to_string(index.value()) +
                  " has another time in the archive than in its log entry");
}

Result<Replayed> Replay(ReplayOptions options) { return Replayer(std::move(options)).Run(); }

}  // namespace keel::restore
