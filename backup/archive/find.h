// Finds an archive in a store. --archive=PLACE keeps the archive of each cluster in PLACE/<cluster
// id>, so that a restored cluster never writes into the archive from which it was restored.
//
// The searches block. Any thread may call them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "backup/store/object_store.h"
#include "base/ids.h"
#include "base/result.h"

namespace keel::backup {

[[nodiscard]] std::unique_ptr<ObjectStore> ArchiveOfCluster(const ObjectStore& place,
                                                            uint64_t cluster_id);

// Returns `place` itself if it contains archive objects, or else the archive in its subfolder.
// `cluster` selects one of several by its id in the format of HexNumber. Without it the result is
// INVALID_ARGUMENT, unless --restore-from has replaced all clusters but one.
[[nodiscard]] Result<std::unique_ptr<ObjectStore>> FindArchive(ObjectStore* place,
                                                               const std::string& cluster = "");

// A cluster that --restore-from has made from a given one, directly or through others.
struct Descendant {
  std::string id;
  Revision restored;  // the revision of the given cluster from which it comes
  Revision newest;    // its own newest revision, as far as its archive tells
  bool has_base = false;
  bool has_changed = false;  // since its restore
};
[[nodiscard]] Result<std::vector<Descendant>> FindDescendants(ObjectStore* place,
                                                              uint64_t cluster_id);

}  // namespace keel::backup
