#include "server/restore/space_reclaimer.h"

#include <algorithm>
#include <memory>

#include "server/node/apply/state_machine.h"

namespace keel::restore {

namespace {

// A collection syncs the disk several times, so a log with many compactions must share them.
constexpr uint64_t kReclaimEveryBytes = uint64_t{4} << 20;
// About the size of a change whose value is in its record.
constexpr uint64_t kChangeBytes = 256;
constexpr size_t kReclaimStepRecords = 4'096;

}  // namespace

Status SpaceReclaimer::Reclaim(Revision oldest_needed) {
  const kv::ValueFiles* const values = machine_->store().engine().values();
  const uint64_t written_bytes =
      machine_->changes() * kChangeBytes + (values == nullptr ? 0 : values->added_bytes());
  if (written_bytes < written_bytes_ + kReclaimEveryBytes) return {};
  written_bytes_ = written_bytes;
  for (bool is_done = false; !is_done;) {
    KEEL_ASSIGN_OR_RETURN(is_done, machine_->Compact(oldest_needed, kReclaimStepRecords));
    KEEL_RETURN_IF_ERROR(ReportProgress());
  }
  return values == nullptr ? Status() : CollectValues();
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
