#include "server/node/storage/own_disk.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "server/node/messages/envelope.h"

namespace keel::node {

namespace {

// Without these pauses, the leader would send the same megabytes again and again.
constexpr uint64_t kFullAppendPauseMs = 1'000;
constexpr uint64_t kFullSnapshotPauseMs = 10'000;
// The store writes small values and their keys again after the log.
constexpr uint64_t kStoredBytesPerLogByte = 3;

// A spare member that is full waits for its whole reserve. Otherwise it would creep up to its floor
// between LevelDB's compactions, and leave no room for the next one.
uint64_t RoomForEntries(const DiskReport& disk, DiskNeed need) {
  if (need == DiskNeed::kNeeded) return disk.RoomAbove(DiskFloor::kNeededMember);
  if (disk.is_full && disk.is_low) return 0;
  return disk.RoomAbove(DiskFloor::kSpareMember) / kStoredBytesPerLogByte;
}

}  // namespace

void OwnDisk::OnMeasured(const DiskReport& measured) {
  const bool was_full = report_.is_full;
  report_ = measured;
  report_.is_full = was_full;
  snapshot_bytes_ = 0;
  rewritten_.ForgetThrough(measured.applied);
}

void OwnDisk::SetNeed(DiskNeed need) {
  if (std::exchange(need_, need) != need) drops_appends_until_ms_ = 0;
}

void OwnDisk::OnLeaderChanged(bool leads) {
  SetNeed(DiskNeed::kUnknown);
  if (leads) report_.is_full = false;
}

bool OwnDisk::TakeMessage(raft::Message* message, const LogSizes& log, uint64_t now_ms) {
  auto* const append = std::get_if<raft::AppendRequest>(&message->body);
  if (append == nullptr) return true;
  if (now_ms < drops_appends_until_ms_) return false;
  if (append->entries.empty()) return true;
  uint64_t size_bytes = 0;
  for (const raft::Entry& entry : append->entries) size_bytes += raft::CostBytes(entry);
  const uint64_t room_bytes = RoomForEntries(report_, need_);
  // However little is left, the quorum must commit a new leader's first entry, and deletes.
  const bool is_vital = need_ != DiskNeed::kSpare && size_bytes <= kShortBacklogBytes;
  // Nothing may follow a repeated append, so dropping it could leave the member full for ever.
  const bool is_new = log.BytesAfter(append->entries.back().index.Prev()) == 0;
  report_.is_full =
      is_new && !is_vital && log.BytesAfter(report_.applied) + size_bytes > room_bytes;
  if (!report_.is_full && is_new) {
    CutOffRewrites(append);
    report_.is_full = append->entries.empty();
  }
  if (report_.is_full) drops_appends_until_ms_ = now_ms + kFullAppendPauseMs;
  return !report_.is_full;
}

// The leader sends the rest again. By then a measurement shows what the others have really taken.
void OwnDisk::CutOffRewrites(raft::AppendRequest* append) {
  std::vector<raft::Entry>* const entries = &append->entries;
  const uint64_t room_bytes = report_.RoomAbove(
      need_ == DiskNeed::kSpare ? DiskFloor::kSpareMember : DiskFloor::kNeededMember);
  kv::Command decoded;
  for (auto entry = entries->begin(); entry != entries->end(); ++entry) {
    if (report_.reserve_bytes == 0 || entry->kind != raft::EntryKind::kCommand) continue;
    const auto envelope = DecodeEnvelope(entry->payload.view());
    if (!envelope.has_value() || !kv::DecodeCommand(envelope->command, &decoded)) continue;
    const uint64_t size_bytes = RewrittenBytesMax(decoded);
    if (size_bytes == 0 || entry->index <= report_.applied) continue;
    rewritten_.Add(entry->index, size_bytes);
    // The leader has admitted the newest entries against this disk, and cannot commit without it.
    if (need_ != DiskNeed::kSpare && entry->index > append->commit) continue;
    // An estimate can be far too high, and must not stop the cluster. So a needed member takes such
    // entries one at a time, as long as its measurements show half of the reserve.
    const uint64_t unmeasured_bytes = rewritten_.After(report_.applied);
    if (need_ == DiskNeed::kNeeded && unmeasured_bytes == size_bytes &&
        report_.RoomAbove(DiskFloor::kSpareMember) > 0) {
      continue;
    }
    // Stored records raise the floor by their own size, because LevelDB's compactions copy them.
    const uint64_t raised_bytes = unmeasured_bytes - std::min(unmeasured_bytes, size_bytes);
    if (unmeasured_bytes + raised_bytes > room_bytes)
      return void(entries->erase(entry, entries->end()));
  }
}

bool OwnDisk::TakeSnapshotChunk(uint64_t size_bytes, uint64_t now_ms) {
  if (now_ms < refuses_snapshots_until_ms_) return false;
  snapshot_bytes_ += 2 * size_bytes;  // LevelDB writes them to its log and then to an SSTable
  if (snapshot_bytes_ <= report_.RoomAbove(DiskFloor::kLowest)) return true;
  report_.is_full = true;
  refuses_snapshots_until_ms_ = now_ms + kFullSnapshotPauseMs;
  return false;
}

}  // namespace keel::node
