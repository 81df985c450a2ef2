// The directory of a member's store. It allows a new store to replace the old one atomically.
//
// <root>/ACTIVE has the name of the active subdirectory, store-<n>. A snapshot is installed into a
// new subdirectory. That subdirectory becomes active when ACTIVE is replaced by a rename and synced
// with its directory; after an earlier crash the old store is still complete. Other subdirectories
// are leftovers and are deleted. All calls block; there is one caller.
#pragma once

#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"

namespace keel::kv {

class StoreDirectory {
 public:
  // Finds the active store in the directory `root` and deletes leftovers. If there was
  // never a store, it chooses a name for one.
  [[nodiscard]] static Result<StoreDirectory> Open(FileSystem* files, std::string root);
  // The same, but if ACTIVE is damaged, it deletes nothing and sets damage(). No store is active
  // then, but a new one can be installed.
  [[nodiscard]] static Result<StoreDirectory> OpenEvenIfDamaged(FileSystem* files,
                                                                std::string root);
  [[nodiscard]] const Status& damage() const { return damage_; }
  // Returns the directories of all stores, active or not.
  [[nodiscard]] Result<std::vector<std::string>> ListStores() const;
  // Returns a directory for a store that never becomes active.
  [[nodiscard]] std::string stand_in() const { return root_ + "/store-empty"; }

  [[nodiscard]] std::string active() const { return Path(number_); }
  // Returns the directory in which the next store is built.
  [[nodiscard]] std::string incoming() const { return Path(number_ + 1); }

  // Deletes the remains of an unfinished installation.
  Status ClearIncoming();
  // Durably makes the incoming store the active one. Its files must already be durable.
  Status Activate();
  // Deletes a store that is not active, if it exists.
  Status Remove(const std::string& store);

 private:
  StoreDirectory(FileSystem* files, std::string root) : files_(files), root_(std::move(root)) {}

  [[nodiscard]] std::string Path(uint64_t number) const {
    return root_ + "/store-" + std::to_string(number);
  }
  Status WriteActive(uint64_t number);

  FileSystem* files_;
  std::string root_;
  uint64_t number_ = 1;
  Status damage_;
};

}  // namespace keel::kv
