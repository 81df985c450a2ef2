#include "server/storage/disk_space.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "base/status.h"
#include "kv/engine/value_files.h"
#include "kv/index/state.h"

namespace keel::server {

namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;

std::string ReservePath(const std::string& directory) { return directory + "/start_reserve"; }

// Value files come and go meanwhile, and must not count as records.
uint64_t MeasureRecords(kv::Engine* store) {
  if (store->values() == nullptr) return store->SizeBytes();
  const uint64_t values_before_bytes = store->values()->SizeBytes();
  const uint64_t all_bytes = store->SizeBytes();
  return all_bytes -
         std::min(all_bytes, std::max(values_before_bytes, store->values()->SizeBytes()));
}

// Only live keys can be deleted. The records of the newest delete stay until the next write, so a
// reserve for them could keep the alarm up for ever. A disk with plenty of room is spared the read.
uint64_t EstimateDeleteBytes(kv::Engine* store, const DiskRoom& room) {
  constexpr uint64_t kBytesPerDeletion = 64;
  const uint64_t record_bytes = MeasureRecords(store);
  if (room.available_bytes > 2 * (room.free_bytes_min + 2 * record_bytes)) return record_bytes;
  const Result<kv::StoreState> state = kv::ReadStoreState(store);
  if (!state.ok()) return record_bytes;
  return std::min(record_bytes, 2 * state->live_bytes + kBytesPerDeletion * state->live_keys);
}

}  // namespace

// The free space must be enough for deletes (see node::DiskFloor), and for a
// compaction of LevelDB, which writes new SSTables before it deletes the old ones. A compaction can
// read twelve write buffers or 25 SSTables, so both sizes are small on a small disk. A starting
// member also needs space for one log segment and one write buffer.
DiskShares ShareDisk(uint64_t total_bytes) {
  return {.segment_bytes = std::clamp(total_bytes / 64 / kMiB, uint64_t{4}, uint64_t{64}) * kMiB,
          .log_kept_bytes_max = total_bytes / 8,
          .write_buffer_bytes = std::clamp(total_bytes / 512, kMiB, 32 * kMiB),
          .sstable_bytes = std::clamp(total_bytes / 1024, kMiB, 4 * kMiB),
          .free_bytes_min =
              std::min(total_bytes / 4, std::clamp(total_bytes / 20, 256 * kMiB, 1024 * kMiB)),
          .start_reserve_bytes = std::min(total_bytes / 10, 128 * kMiB)};
}

Result<DiskRoom> FindScarcestDisk(FileSystem* files, const std::vector<std::string>& directories,
                                  kv::Engine* store) {
  std::optional<DiskRoom> scarcest;
  uint64_t store_bytes = 0;
  Status failure = InvalidArgument("no directory is given");
  for (const std::string& directory : directories) {
    const Result<DiskSpace> space = files->Space(directory);
    if (!space.ok()) {
      failure = space.status();
      continue;
    }
    DiskRoom room{.directory = directory,
                  .available_bytes = space->available_bytes,
                  .free_bytes_min = ShareDisk(space->total_bytes).free_bytes_min};
    if (store != nullptr && directory == directories.front()) {
      const uint64_t delete_bytes = 2 * EstimateDeleteBytes(store, room);
      room.free_bytes_min += delete_bytes;
      store_bytes = store->SizeBytes() + delete_bytes;
    }
    const auto is_scarcer = [&](const DiskRoom& other) {
      return room.available_bytes + other.free_bytes_min <
             other.available_bytes + room.free_bytes_min;
    };
    if (!scarcest.has_value() || is_scarcer(*scarcest)) scarcest = room;
  }
  if (!scarcest.has_value()) return failure;
  scarcest->store_bytes = store_bytes;
  return *scarcest;
}

bool RememberLowDisk(FileSystem* files, const std::string& directory, bool is_low) {
  const std::string path = directory + "/disk_was_low";
  if (const Result<bool> exists = files->Exists(path); exists.ok() && *exists) return true;
  // If the file is lost, an operator may have to clear the alarm after the next start.
  if (is_low && files->OpenAppendable(path, OpenMode::kCreateOrKeep).ok()) {
    (void)files->SyncDirectory(directory);
  }
  return is_low;
}

uint64_t MeasureCapacity(FileSystem* files, const std::string& directory) {
  const Result<DiskRoom> room = FindScarcestDisk(files, {directory});
  if (!room.ok()) return 0;
  const auto list = [&](const std::string& path) {
    return files->List(path).value_or(std::vector<std::string>());
  };
  uint64_t size_bytes = room->available_bytes;
  for (const std::string& store : list(directory + "/kv")) {
    const std::string path = directory + "/kv/" + store;
    for (const std::string& name : list(path))
      size_bytes += files->SizeBytes(path + "/" + name).value_or(0);
  }
  return size_bytes - std::min(size_bytes, room->free_bytes_min);
}

Result<bool> CreateStartReserve(FileSystem* files, const std::string& directory) {
  const std::string path = ReservePath(directory);
  KEEL_ASSIGN_OR_RETURN(const bool exists, files->Exists(path));
  if (exists) return true;
  KEEL_ASSIGN_OR_RETURN(const DiskSpace space, files->Space(directory));
  const DiskShares shares = ShareDisk(space.total_bytes);
  if (space.available_bytes < shares.free_bytes_min + 2 * shares.start_reserve_bytes) return false;
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenWritable(path, OpenMode::kCreateNew));
  const Status status = file->Preallocate(shares.start_reserve_bytes);
  if (status.ok()) return true;
  (void)files->Remove(path);
  return status;
}

Result<bool> UseStartReserve(FileSystem* files, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const DiskSpace space, files->Space(directory));
  if (space.available_bytes >= ShareDisk(space.total_bytes).free_bytes_min) return false;
  const Status removed = files->Remove(ReservePath(directory));
  if (removed.code() == Code::kNotFound) return false;
  if (!removed.ok()) return removed;
  return true;
}

Status ExplainFullDisk(const Status& status, FileSystem* files, const std::string& directory) {
  if (status.code() != Code::kResourceExhausted) return status;
  const Result<DiskRoom> room = FindScarcestDisk(files, {directory, directory + "/wal"});
  // Other errors have the same code, such as too many open files.
  if (!room.ok() || !room->IsLow()) return status;
  return Status(status.code(), std::string(status.message()) + "; the disk of " + room->directory +
                                   " is full, only " + std::to_string(room->available_bytes) +
                                   " bytes are free: delete files that are not Keel's, or enlarge "
                                   "the disk, then start this member again");
}

}  // namespace keel::server
