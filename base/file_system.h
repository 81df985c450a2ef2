// The interface to the disk: Keel reads and writes all its files through a FileSystem.
//
// Production uses POSIX; simulation uses a disk that loses unsynced bytes, tears writes, stalls,
// fills up and corrupts data; LevelDB's environment uses the same interface. All calls block, so
// the WAL role, the apply role or the thread pool makes them, never the node or I/O role. All
// errors are Statuses with the path in the message: NOT_FOUND, ALREADY_EXISTS, PERMISSION_DENIED,
// RESOURCE_EXHAUSTED (disk full, quota, too many open files), DATA_LOSS (the device failed).
//
// Ownership. The FileSystem outlives its files. The caller that opens a file owns it. The
// destructor closes the file without a sync and reports no error, so a writer that needs the result
// calls Close.
//
// Threads. A FileSystem and a ReadableFile may be used from many threads at once. An AppendableFile
// and a WritableFile have one writer at a time, but Sync may run on another thread beside it.
//
// Durability: what survives a crash of the machine.
// - Bytes survive if their write had returned before a Sync began that then returned OK. Other
//   bytes may survive wholly, in part, out of order, or not at all.
// - The same Sync makes a file's size, its preallocation and its truncation durable.
// - A name (created, renamed, removed) is durable after a later SyncDirectory of its directory. The
//   two are independent: a synced file whose name was not synced may be gone, and a renamed file
//   that was not synced may be empty. So to replace a file: write it under another name, Sync it,
//   Rename it, and call SyncDirectory.
// - Rename is atomic: after a crash the name refers to the whole old file or the whole new one.
// - A failed Sync or SyncDirectory is final. The state of the data is unknown, and a retry that
//   succeeds proves nothing, because the system may have dropped the failed pages. The caller gives
//   the file up, and the node stops.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/status.h"

namespace keel {

// Reads at any position. Files are never mapped into memory, so that a failing disk causes a Status
// and not a signal.
class ReadableFile {
 public:
  ReadableFile() = default;
  ReadableFile(const ReadableFile&) = delete;
  ReadableFile& operator=(const ReadableFile&) = delete;
  virtual ~ReadableFile() = default;

  // Fills `buffer` with the bytes from `offset` on and returns how many it read. It reads less than
  // the buffer holds only at the end of the file, and nothing past it.
  virtual Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const = 0;
  // Like ReadAt, but it may fail with UNAVAILABLE instead of waiting for the disk.
  virtual Result<size_t> ReadCachedAt(uint64_t offset, std::span<char> buffer) const {
    return ReadAt(offset, buffer);
  }
  // Advises the system to begin reading these bytes into its cache, and does not wait for them.
  virtual void Prefetch(uint64_t /*offset*/, size_t /*size_bytes*/) const {}
  virtual Result<uint64_t> SizeBytes() const = 0;
  // Returns an offset from which on the file has only zeros, such as space that was allocated and
  // never written. It may be later than the first such offset.
  virtual Result<uint64_t> FindEndOfData() const { return SizeBytes(); }
};

// A file that only grows at its end, for logs whose length is that of their content (LevelDB's).
class AppendableFile {
 public:
  AppendableFile() = default;
  AppendableFile(const AppendableFile&) = delete;
  AppendableFile& operator=(const AppendableFile&) = delete;
  virtual ~AppendableFile() = default;

  // Passes the bytes to the kernel without buffering, so that they survive a crash of the process.
  // After a failure an unknown part of `bytes` is in the file.
  virtual Status Append(std::string_view bytes) = 0;
  // Makes all bytes durable that were appended before the call began.
  virtual Status Sync() = 0;
  // Closes the file without a sync. Afterwards only the destructor may be called.
  virtual Status Close() = 0;
};

// The unit of the kernel's page cache. A write that covers only a part of a page makes the kernel
// read the rest of it first.
inline constexpr uint64_t kFilePageBytes = 4096;

// Reads and writes at any position, for preallocated and recycled segments and for the vote file.
class WritableFile : public ReadableFile {
 public:
  // Writes the pieces one after the other from `offset` on, in one system call if possible, and
  // grows the file if they reach past its end. After a failure the content of the range is unknown.
  virtual Status WriteAt(uint64_t offset, std::span<const std::string_view> pieces) = 0;
  // Writes zeros like WriteAt, bypassing the page cache if possible, to prepare space long before
  // its use. Both numbers are multiples of kFilePageBytes.
  virtual Status WriteZeros(uint64_t offset, uint64_t size_bytes) = 0;
  // Reserves disk space for the first `size_bytes` bytes and makes the file at least that long. New
  // bytes read as zero, and existing bytes do not change. RESOURCE_EXHAUSTED leaves the size as it
  // was.
  virtual Status Preallocate(uint64_t size_bytes) = 0;
  // Cuts the file, or grows it with zeros.
  virtual Status Truncate(uint64_t size_bytes) = 0;
  // Makes durable all bytes that were written before the call began, and the metadata needed to
  // read them.
  virtual Status Sync() = 0;
  // Closes the file without a sync. Afterwards only the destructor may be called.
  virtual Status Close() = 0;
};

// A lock on a file. The destructor releases it, and the system releases it when the process dies.
class FileLock {
 public:
  FileLock() = default;
  FileLock(const FileLock&) = delete;
  FileLock& operator=(const FileLock&) = delete;
  virtual ~FileLock() = default;
};

// kMixed: mostly random reads, and sometimes the whole file in order. kUncached: the reads go to
// the device where that is possible, and neither use nor fill the kernel's cache.
enum class AccessPattern : uint8_t { kRandom, kSequential, kMixed, kUncached };

enum class OpenMode : uint8_t {
  kExisting,       // NOT_FOUND if the file is missing
  kCreateNew,      // ALREADY_EXISTS if the file exists
  kCreateOrKeep,   // creates the file or keeps its content
  kCreateOrEmpty,  // creates the file or drops its content
};

struct DiskSpace {
  // Bytes that this process may still use, without the space that is reserved for root.
  uint64_t available_bytes = 0;
  uint64_t total_bytes = 0;
};

class FileSystem {
 public:
  FileSystem() = default;
  FileSystem(const FileSystem&) = delete;
  FileSystem& operator=(const FileSystem&) = delete;
  virtual ~FileSystem() = default;

  // The pattern only advises the system how to read.
  virtual Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                             AccessPattern pattern) = 0;
  // Appends behind the existing content.
  virtual Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                                 OpenMode mode) = 0;
  virtual Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                             OpenMode mode) = 0;

  // Returns the sorted names in a directory, without "." and "..".
  virtual Result<std::vector<std::string>> List(const std::string& directory) = 0;
  virtual Result<bool> Exists(const std::string& path) = 0;
  virtual Result<uint64_t> SizeBytes(const std::string& path) = 0;

  // Creates one directory, whose parent must exist. Returns ALREADY_EXISTS if it exists.
  virtual Status CreateDirectory(const std::string& directory) = 0;
  // Removes an empty directory.
  virtual Status RemoveDirectory(const std::string& directory) = 0;
  virtual Status Remove(const std::string& path) = 0;

  struct RenameOptions {
    std::string from;
    std::string to;
  };
  // Replaces an existing file at `to`.
  virtual Status Rename(const RenameOptions& options) = 0;
  // Gives the file at `from` the second name `to` (a hard link). The file exists until its last
  // name is removed. Fails if the two paths are on different file systems.
  virtual Status Link(const RenameOptions& options) = 0;
  // Returns whether the file has another name besides `path`.
  virtual Result<bool> IsLinked(const std::string& path) = 0;

  // Makes the names in `directory` durable, as they were before the call began.
  virtual Status SyncDirectory(const std::string& directory) = 0;

  // Locks the file at `path`, and creates it if it is missing. At most one holder on the machine
  // has the lock, even within this process. Returns UNAVAILABLE at once if another holder has it.
  virtual Result<std::unique_ptr<FileLock>> Lock(const std::string& path) = 0;

  // Returns the free and total space of the file system that contains `path`.
  virtual Result<DiskSpace> Space(const std::string& path) = 0;
};

// Returns the directory that contains `path`, for SyncDirectory.
[[nodiscard]] inline std::string DirectoryOf(const std::string& path) {
  const size_t slash = path.rfind('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : path.substr(0, slash);
}

}  // namespace keel
