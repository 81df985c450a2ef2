// Compares an archive with what its leader has promised, and deletes the garbage.
//
// Listings may be late, so nothing follows from them alone. An object counts as lost only if a read
// confirms that. An object is deleted only if a manifest says that nobody will need it again. While
// the archive has a fork, the leader deletes only in its own timeline, because the other history
// may need the rest. The call blocks; any thread may make it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/backup/archive/manifest.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

struct CheckRequest {
  ObjectStore* place = nullptr;  // at the address of the archive
  Keys keys;
  Manifest newest;  // that the leader has written
  // The newest record that the leader knows to be committed. A history that includes it is no fork,
  // but that of a successor: a leader may not know yet that it is deposed.
  Timeline committed = {};
  // The catalogue of an earlier manifest of the same timeline. Its garbage is deleted, so readers
  // have had some time to finish. Nothing: the check deletes nothing.
  std::optional<Catalogue> settled = {};
  bool removes_unfinished = false;  // this takes a request for each timeline
};

struct CheckFindings {
  std::vector<ObjectId> lost;   // at most one for each run
  std::vector<uint64_t> forks;  // the newest timelines of the other histories
  bool has_rivals = false;      // a restore from the address would not choose this cluster
  uint64_t listed_objects = 0;
  Status cleaned;
};

[[nodiscard]] Result<CheckFindings> CheckArchive(const CheckRequest& request);
// Does only the first part of that, and writes nothing. `folder` is the cluster's.
[[nodiscard]] Result<std::vector<ObjectId>> FindLostObjects(ObjectStore* folder,
                                                            const Manifest& manifest);

// Sets and clears the marks `is_lost`.
void MarkLost(const std::vector<ObjectId>& lost, Catalogue* catalogue);

}  // namespace keel::backup
