// Keeps a local store at the end of an archive that another cluster is still writing.
//
// The store begins at a base, and has every change since then until Reclaim is called. The calls
// block; one thread at a time may make them.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "backup/archive/archive_reader.h"
#include "kv/store/store.h"
#include "server/restore/restore.h"
#include "server/restore/space_reclaimer.h"

namespace keel::node {
class StateMachine;
}

namespace keel::restore {

class ArchiveFollower {
 public:
  // The follower builds its store in `scratch.data_dir`. It deletes that directory before and
  // after.
  ArchiveFollower(RestoreOptions scratch, std::unique_ptr<backup::ObjectStore> archive);
  ~ArchiveFollower();

  [[nodiscard]] Result<uint64_t> ReadClusterId();
  // Applies the next segment, and returns whether there was one. Before that, it may open the store
  // at a base that has the changes from revision `needed` on; if that is none, at the newest base.
  // Returns OUT_OF_RANGE if the archive has lost those changes.
  [[nodiscard]] Result<bool> Advance(Revision needed);

  [[nodiscard]] backup::ObjectStore* archive() const { return archive_.get(); }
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
  // Lists the archive again, unless the last listing has segments that are not applied yet.
  [[nodiscard]] Status Refresh();
  // Returns whether a newer base has the needed changes, and opens the store there.
  [[nodiscard]] Result<bool> OpenStore(Revision needed);
  void ReadTip();

  const RestoreOptions scratch_;
  const std::unique_ptr<backup::ObjectStore> archive_;
  backup::Catalogue catalogue_;
  std::optional<backup::SegmentQueue> segments_;
  uint64_t listed_ms_ = 0;  // on the monotonic clock, like the next field
  uint64_t listed_all_ms_ = 0;
  std::string read_tip_;  // its name
  uint64_t cluster_id_ = 0;
  std::unique_ptr<node::StateMachine> machine_;
  std::optional<SpaceReclaimer> reclaimer_;
  Index base_;
  Revision oldest_;
  backup::JoinPosition position_;
  uint64_t complete_at_ms_ = 0;
};

}  // namespace keel::restore
