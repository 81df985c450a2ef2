#include "server/backup/restore/space_reclaimer.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "server/node/apply/state_machine.h"

namespace keel::restore {

namespace {

// A collection syncs the disk several times, so a log with many compactions must share them.
constexpr uint64_t kReclaimEveryBytes = uint64_t{4} << 20;
constexpr size_t kReclaimStepRecords = 4'096;

}  // namespace

SpaceReclaimer::SpaceReclaimer(node::StateMachine* machine, std::function<Status()> on_progress)
    : machine_(machine),
      on_progress_(std::move(on_progress)),
      purged_bytes_(RecordBytes()),
      purged_(std::max(machine->store().state().compacted, Revision(1))) {}

uint64_t SpaceReclaimer::RecordBytes() const {
  const kv::ValueFiles* const values = machine_->store().engine().values();
  return machine_->SizeBytes() - (values == nullptr ? 0 : values->SizeBytes());
}

// Leaves out the records that the engine has dropped.
uint64_t SpaceReclaimer::WrittenBytes() const {
  const kv::ValueFiles* const values = machine_->store().engine().values();
  return RecordBytes() + (values == nullptr ? 0 : values->added_bytes());
}

Status SpaceReclaimer::Reclaim(Revision oldest_needed) {
  return WrittenBytes() < written_bytes_ + kReclaimEveryBytes ? Status() : Free(oldest_needed);
}

Status SpaceReclaimer::Finish() {
  return written_bytes_ == 0 ? Status() : Free(machine_->store().state().compacted);
}

Status SpaceReclaimer::Free(Revision oldest_needed) {
  for (bool is_done = false; !is_done;) {
    KEEL_ASSIGN_OR_RETURN(is_done, machine_->Compact(oldest_needed, kReclaimStepRecords));
    KEEL_RETURN_IF_ERROR(ReportProgress());
  }
  if (machine_->store().engine().values() != nullptr) KEEL_RETURN_IF_ERROR(CollectValues());
  // A purge rewrites all records. Waiting until they have doubled keeps the total work linear.
  if (oldest_needed > purged_ && RecordBytes() >= 2 * purged_bytes_) {
    KEEL_RETURN_IF_ERROR(PurgeRecords());
    purged_ = oldest_needed;
    purged_bytes_ = RecordBytes();
  }
  written_bytes_ = WrittenBytes();
  return {};
}

// LevelDB drops deleted records by itself, but too slowly for a writer that never pauses.
Status SpaceReclaimer::PurgeRecords() {
  // A view keeps the deleted records unless their deletions had reached LevelDB before it.
  KEEL_RETURN_IF_ERROR(machine_->Sync());
  machine_->RenewView();
  std::string from;
  do {
    const Status purged = machine_->Defragment(&from);
    // The rest of the replay may need less room than a purge. If not, its next write fails.
    if (purged.code() == Code::kResourceExhausted) break;
    KEEL_RETURN_IF_ERROR(purged);
    KEEL_RETURN_IF_ERROR(ReportProgress());
  } while (!from.empty());
  return {};
}

Status SpaceReclaimer::CollectValues() {
  using Effort = kv::ValueCollector::Effort;
  const std::shared_ptr<kv::Store> store = machine_->ShareStore();
  kv::ValueCollector& collector = store->collector();
  kv::ValueFiles& values = *store->engine().values();
  // Ordinary rounds leave garbage, for which the cluster's disk may have had no room either.
  const uint64_t available_bytes = values.AvailableBytes();
  available_bytes_ = std::max(available_bytes_, available_bytes);
  const bool is_filling_up = available_bytes < available_bytes_ / 2;
  if (!is_filling_up && !collector.IsDue()) return {};
  store->CloseValueFiles();
  do {
    KEEL_RETURN_IF_ERROR(collector.Begin(is_filling_up ? Effort::kThorough : Effort::kOrdinary));
    while (collector.is_running()) {
      KEEL_RETURN_IF_ERROR(collector.Step(kReclaimStepRecords));
      KEEL_RETURN_IF_ERROR(ReportProgress());
    }
    store->RenewView();
    while (values.CanDelete()) KEEL_RETURN_IF_ERROR(values.DeleteRetired());
  } while (collector.wants_another_round());
  if (is_filling_up) available_bytes_ = values.AvailableBytes();
  return {};
}

}  // namespace keel::restore
