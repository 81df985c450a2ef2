// Keeps a local store at the end of an archive that another cluster is still writing.
//
// The store begins at a base, and has every change since then until Reclaim is called. The calls
// block; one thread at a time may make them.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "kv/store/store.h"
#include "server/backup/archive/archive_reader.h"
#include "server/backup/restore/restore.h"
#include "server/backup/restore/space_reclaimer.h"
#include "server/storage/encryption/encrypted_files.h"

namespace keel::node {
class StateMachine;
}

namespace keel::restore {

class ArchiveFollower {
 public:
  // The follower builds its store in `scratch.data_dir`. It deletes that directory before and
  // after, and encrypts it with a key that exists only in memory.
  ArchiveFollower(RestoreOptions scratch, backup::Archive archive);
  ~ArchiveFollower();

  // Applies the next segment, and returns whether there was one. Before that, it may open the store
  // at a base that has the changes from revision `needed` on; if that is none, at the newest base.
  // Returns OUT_OF_RANGE if the archive has lost those changes.
  [[nodiscard]] Result<bool> Advance(Revision needed);

  [[nodiscard]] const backup::Archive& archive() const { return archive_; }
  [[nodiscard]] bool is_open() const { return machine_ != nullptr; }
  // These require an Advance that has succeeded.
  [[nodiscard]] const kv::Store& store() const;
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const;
  // Returns the oldest revision whose versions are all in the store, whatever the view says.
  [[nodiscard]] Revision oldest() const { return oldest_; }
  // Returns the time before which all writes of the cluster are in the store.
  [[nodiscard]] uint64_t complete_at_ms() const { return complete_at_ms_; }
  // Frees the versions before that revision which the cluster has compacted too.
  Status Reclaim(Revision oldest_needed);
  // Closes the store, so that the next Advance opens it again.
  void Close();

 private:
  // Opens the archive again, to see what has been added.
  [[nodiscard]] Status Refresh();
  // Returns whether a newer base has the needed changes, and opens the store there.
  [[nodiscard]] Result<bool> OpenStore(Revision needed);

  encryption::EncryptedFiles files_;
  RestoreOptions scratch_;
  backup::Archive archive_;
  uint64_t refreshed_ms_ = scratch_.clock->MonotonicMs();
  std::optional<backup::ArchiveReader> reader_;
  std::unique_ptr<node::StateMachine> machine_;
  std::optional<SpaceReclaimer> reclaimer_;
  Index base_;
  Revision oldest_;
  uint64_t complete_at_ms_ = 0;
};

}  // namespace keel::restore
