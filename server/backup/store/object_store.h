// A folder of named objects: the place of an archive, or of snapshot files.
//
// The interface has only what every object storage offers. An object appears whole or not at all,
// it is durable when its write returns, and nothing can be appended to it. The implementations are
// DirectoryStore and the store for S3; server/backup/s3/address.h opens either. All calls block.
// Several threads may use a store, but each writer and file belongs to one.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"

namespace keel::backup {

// Writes an object that is too large for memory. If the writer is destroyed before Complete() has
// succeeded, it removes what it has written. A failure is final.
class ObjectWriter {
 public:
  ObjectWriter() = default;
  ObjectWriter(const ObjectWriter&) = delete;
  ObjectWriter& operator=(const ObjectWriter&) = delete;
  virtual ~ObjectWriter() = default;

  virtual Status Append(std::string_view bytes) = 0;
  virtual Status Complete() = 0;
};

struct ObjectInfo {
  std::string name;
  uint64_t size_bytes = 0;

  friend bool operator==(const ObjectInfo&, const ObjectInfo&) = default;
};

class ObjectStore {
 public:
  ObjectStore() = default;
  ObjectStore(const ObjectStore&) = delete;
  ObjectStore& operator=(const ObjectStore&) = delete;
  virtual ~ObjectStore() = default;

  // Returns the path or the URL of this folder.
  [[nodiscard]] virtual std::string address() const = 0;
  // Returns whether each call is a request that costs money, and whose reply may arrive damaged.
  [[nodiscard]] virtual bool is_remote() const = 0;
  // Returns a store for a subfolder, which need not exist, or for this folder if `name` is empty.
  // It may outlive this store.
  [[nodiscard]] virtual std::unique_ptr<ObjectStore> Folder(const std::string& name) const = 0;

  // Returns the objects whose names sort after `after`, in that order. Names that begin with a dot
  // are left out. A directory also lists its subfolders.
  virtual Result<std::vector<ObjectInfo>> ListAfter(const std::string& after) = 0;
  Result<std::vector<ObjectInfo>> List() { return ListAfter(""); }
  // Returns the names of all objects and subfolders.
  virtual Result<std::vector<std::string>> ListNames() = 0;
  // These two return NOT_FOUND if there is no such object.
  virtual Result<std::string> Get(const std::string& name) = 0;
  virtual Result<std::unique_ptr<ReadableFile>> Open(const std::string& name) = 0;

  // A writer calls this first. It creates the folder, but not its parents.
  virtual Status Prepare() = 0;
  // These two replace an existing object.
  virtual Status Put(const std::string& name, std::string_view bytes) = 0;
  virtual Result<std::unique_ptr<ObjectWriter>> Create(const std::string& name) = 0;

  // Tries to remove each object, and returns the first failure. A missing object is no failure.
  virtual Status Remove(std::span<const std::string> names) = 0;
  // Only a directory has folders that outlast their objects.
  virtual void RemoveIfEmpty() {}
  // Removes the remains of writes that never ended, if `is_abandoned` returns true for them.
  struct Unfinished {
    std::string name;
    uint64_t began_ms = 0;  // since 1970; 0: unknown
  };
  using IsAbandoned = std::function<bool(const Unfinished&)>;
  virtual Status RemoveUnfinished(const IsAbandoned& is_abandoned) = 0;
};

// Repeats a read that has found damage, because the bytes may have been damaged on their way.
template <class Read>
auto ReadAgainIfDamaged(const Read& read) {
  constexpr int kReadsMax = 4;
  for (int reads = 1;; ++reads) {
    auto result = read();
    if constexpr (std::is_same_v<decltype(result), Status>) {
      if (result.code() != Code::kDataLoss || reads == kReadsMax) return result;
    } else {
      if (result.status().code() != Code::kDataLoss || reads == kReadsMax) return result;
    }
  }
}

}  // namespace keel::backup
