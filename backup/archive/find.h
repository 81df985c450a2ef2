// Finds an archive in a store. --archive=PLACE keeps the archive of each cluster in PLACE/<cluster
// id>, so that a restored cluster never writes into the archive from which it was restored.
//
// The searches block. Any thread may call them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/store/object_store.h"
#include "base/ids.h"
#include "base/result.h"

namespace keel::backup {

[[nodiscard]] std::unique_ptr<ObjectStore> ArchiveOfCluster(const ObjectStore& place,
                                                            uint64_t cluster_id);

// Returns `place` itself if it contains archive objects, or else the archive in its subfolder.
// Without a `cluster`, several archives are INVALID_ARGUMENT, unless --restore-from has replaced
// all clusters but one.
struct ArchiveChoice {
  std::string cluster;  // its id in the format of HexNumber
  // A restore sets this to its own founders. It then does not choose a cluster with other
  // founders, which may be a drill whose source has died just after its start.
  std::optional<uint64_t> founders;
};
[[nodiscard]] Result<std::unique_ptr<ObjectStore>> FindArchive(ObjectStore* place,
                                                               const ArchiveChoice& choice = {});

// A cluster that --restore-from has made from a given one, directly or through others.
struct Descendant {
  std::string id;
  Revision restored;  // the revision of the given cluster from which it comes
  Revision newest;    // its own newest revision, as far as its archive tells
  uint64_t founders = 0;
  bool has_base = false;
  bool has_changed = false;  // since its restore
};
struct EarlierRestores {
  std::vector<Descendant> descendants;  // the one with the highest revision comes first
  // The highest revision at which any restored cluster has begun, even one that is no descendant.
  Revision first_revision_max;
};
[[nodiscard]] Result<EarlierRestores> FindEarlierRestores(ObjectStore* place, uint64_t cluster_id);

}  // namespace keel::backup
