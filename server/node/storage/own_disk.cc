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

uint64_t RewrittenBytesOf(const raft::Entry& entry, kv::Command* decoded) {
  if (entry.kind != raft::EntryKind::kCommand) return 0;
  const auto envelope = DecodeEnvelope(entry.payload.view());
  if (!envelope.has_value() || !kv::DecodeCommand(envelope->command, decoded)) return 0;
  return RewrittenBytesMax(*decoded);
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
  if (need == DiskNeed::kMayDropStore) need = DiskNeed::kSpare;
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
  // Nothing may follow a repeated append, so dropping it could leave the member full for ever.
  const bool is_repeated = log.BytesAfter(append->entries.back().index.Prev()) != 0;
  if (!is_repeated) append->entries.resize(FitsInLog(*append, log) ? TakeRewrites(*append) : 0);
  report_.is_full = append->entries.empty();
  if (report_.is_full) drops_appends_until_ms_ = now_ms + kFullAppendPauseMs;
  return !report_.is_full;
}

bool OwnDisk::FitsInLog(const raft::AppendRequest& append, const LogSizes& log) const {
  uint64_t size_bytes = 0;
  for (const raft::Entry& entry : append.entries) size_bytes += raft::CostBytes(entry);
  // However little is left, the quorum must commit a new leader's first entry, and deletes.
  if (need_ != DiskNeed::kSpare && size_bytes <= kShortBacklogBytes) return true;
  size_bytes += log.BytesAfter(report_.applied);
  if (need_ == DiskNeed::kNeeded) return size_bytes <= report_.RoomAbove(DiskFloor::kNeededMember);
  // A full member waits for its whole reserve, or it would leave LevelDB's compactions no room.
  if (report_.is_full && report_.is_low) return false;
  return kStoredBytesPerLogByte * size_bytes <= report_.RoomAbove(DiskFloor::kSpareMember);
}

// The leader sends the rest again. By then a measurement shows what the others have really taken.
size_t OwnDisk::TakeRewrites(const raft::AppendRequest& append) {
  kv::Command decoded;
  const auto fits = [&](const raft::Entry& entry) {
    if (report_.reserve_bytes == 0 || entry.index <= report_.applied) return true;
    const uint64_t size_bytes = RewrittenBytesOf(entry, &decoded);
    if (size_bytes == 0) return true;
    rewritten_.Add(entry.index, size_bytes);
    const uint64_t earlier_bytes = rewritten_.After(report_.applied) - size_bytes;
    // Stored records count twice, because they also raise the reserve.
    const uint64_t needed_bytes = 2 * earlier_bytes + size_bytes;
    const uint64_t spare_bytes = report_.RoomAbove(DiskFloor::kSpareMember);
    if (need_ == DiskNeed::kSpare) return needed_bytes <= spare_bytes;
    // The leader has admitted the newest entries against this disk, and cannot commit without it.
    if (entry.index > append.commit) return true;
    // An estimate can be far too high, so a needed member may try such entries one at a time.
    if (need_ == DiskNeed::kNeeded && earlier_bytes == 0 && spare_bytes > 0) return true;
    return needed_bytes <= report_.RoomAbove(DiskFloor::kNeededMember);
  };
  return std::ranges::find_if_not(append.entries, fits) - append.entries.begin();
}

bool OwnDisk::TakeSnapshotChunk(uint64_t size_bytes, bool can_wait, uint64_t now_ms) {
  if (now_ms < refuses_snapshots_until_ms_) return false;
  snapshot_bytes_ += 2 * size_bytes;  // LevelDB writes them to its log and then to an SSTable
  // A low disk would stop the writes of a quorum that needs this member.
  const bool keeps_reserve = can_wait && need_ != DiskNeed::kSpare;
  const DiskFloor floor = keeps_reserve ? DiskFloor::kWholeReserve : DiskFloor::kLowest;
  const bool fits = snapshot_bytes_ <= report_.RoomAbove(floor);
  if (!keeps_reserve) report_.is_full = !fits;
  if (!fits) refuses_snapshots_until_ms_ = now_ms + kFullSnapshotPauseMs;
  return fits;
}

}  // namespace keel::node
