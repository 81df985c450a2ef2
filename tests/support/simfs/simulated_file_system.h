// A simulated file system in memory that fails like a real disk, in a repeatable way.
//
// It keeps exactly the guarantees of base/file_system.h. A crash may lose unsynced data in all ways
// that tests/support/simfs/loss.h lists, and may lose names separately from bytes. All random
// choices depend on given seeds.
//
// A test can set a hook, which is called before each operation. The hook may observe the operation
// (the crash enumeration takes its images there), delay it, or return a Fault. No lock is held
// during the call, so the hook may read from this file system, but it must not write to it.
//
// A crash invalidates all open files and locks: later calls on them fail with UNAVAILABLE. The file
// system is thread-safe; for the files see base/file_system.h.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "base/status.h"
#include "tests/support/simfs/image.h"
#include "tests/support/simfs/loss.h"

namespace keel::simfs {

enum class OperationKind : uint8_t {
  kOpen,  // opens an existing file; a new file is a kCreate
  kCreate,
  kRead,
  kWrite,  // both WriteAt and Append
  kPreallocate,
  kTruncate,  // also when kCreateOrEmpty empties a file
  kSync,
  kRename,
  kRemove,
  kCreateDirectory,
  kRemoveDirectory,
  kSyncDirectory,
  kList,
};

[[nodiscard]] const char* OperationName(OperationKind kind);
// Returns false for reading, listing and opening. A crash before such an operation has the same
// result as one before the next change.
[[nodiscard]] bool ChangesDisk(OperationKind kind);

struct Operation {
  OperationKind kind = OperationKind::kRead;
  std::string path;
  uint64_t offset = 0;
  uint64_t size_bytes = 0;  // size of the read or write, or the requested file size
};

struct Fault {
  enum class Kind : uint8_t {
    kNone,
    // fails with `status`; the changes that a failed sync should have covered never become durable
    kError,
    kPartial,    // writes only the first `argument` bytes and then fails with `status`
    kLost,       // a write or a sync reports success, but does nothing
    kMisplaced,  // reads or writes at offset `argument` instead
    kFlipped,    // flips bit `argument` of the bytes that are read or written
  };
  Kind kind = Kind::kNone;
  uint64_t argument = 0;
  Status status;
};

using OperationHook = std::function<Fault(const Operation&)>;

// The moment at which a disk had the least free space.
struct Scarcity {
  uint64_t available_bytes = UINT64_MAX;  // 0 also if a write did not fit
  std::string path = {};                  // of the file that grew then, if any
};

class SimulatedFileSystem final : public FileSystem {
 public:
  // Creates a file system that contains only the root directory.
  SimulatedFileSystem();
  // Creates a file system with the contents of an image, all of them durable.
  explicit SimulatedFileSystem(const Image& image);
  ~SimulatedFileSystem() override;

  // An empty hook removes the current one.
  void SetHook(OperationHook hook);
  // Observes prefetches, as reads. They cannot fail or wait, so the other hook does not see them.
  void SetPrefetchHook(std::function<void(const Operation&)> hook);
  // Limits the total size of all files. Operations that would exceed the limit fail with
  // RESOURCE_EXHAUSTED. 0 means no limit.
  void SetCapacity(uint64_t capacity_bytes);
  // Gives a part of the capacity to the files of other programs. From the first call on, space is
  // counted as a journaling file system does: a removed file frees its space when it is closed, and
  // all names become durable before that space is used again.
  void SetOtherBytes(uint64_t size_bytes);
  // Covers the time since the last call. Requires a capacity.
  [[nodiscard]] Scarcity TakeScarcity();

  [[nodiscard]] uint64_t UsedBytes() const;

  // ---- crashes ----
  // Returns the disk contents that a restart would find after a crash at this moment.
  [[nodiscard]] Image ImageAfter(const Loss& loss) const;
  [[nodiscard]] Image ImageNow() const;
  // Returns all different ways of losing data at this moment: `seeds` for each mode with random
  // choices, and `cuts_max` cuts at most, at the newest changes.
  struct LossOptions {
    uint64_t seeds = 2;
    uint64_t cuts_max = 8;
  };
  [[nodiscard]] std::vector<Loss> Losses(const LossOptions& options) const;
  // Simulates a crash: the disk continues with the remaining data, and all open files and locks
  // become invalid.
  void Crash(const Loss& loss);

  // Replaces the contents by an older image, all of it durable. Requires that no file is open.
  void Restore(const Image& image);
  // Simulates bit rot: flips one bit of the current and the durable contents. `bit` counts from the
  // start of the file.
  Status FlipBit(const std::string& path, uint64_t bit);

  // ---- FileSystem ----
  Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                     AccessPattern pattern) override;
  Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                         OpenMode mode) override;
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     OpenMode mode) override;
  Result<std::vector<std::string>> List(const std::string& directory) override;
  Result<bool> Exists(const std::string& path) override;
  Result<uint64_t> SizeBytes(const std::string& path) override;
  Status CreateDirectory(const std::string& directory) override;
  Status RemoveDirectory(const std::string& directory) override;
  Status Remove(const std::string& path) override;
  Status Rename(const RenameOptions& options) override;
  Status Link(const RenameOptions& options) override;
  Result<bool> IsLinked(const std::string& path) override;
  Status SyncDirectory(const std::string& directory) override;
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override;
  Result<DiskSpace> Space(const std::string& path) override;

 private:
  struct State;

  // Open files share this state, because they may still be in use after a crash.
  std::shared_ptr<State> state_;

  friend class SimulatedFile;
};

}  // namespace keel::simfs
