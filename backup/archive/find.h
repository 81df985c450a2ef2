// Finds an archive in a store. --archive=PLACE keeps the archive of each cluster in PLACE/<cluster
// id>, so that a restored cluster never writes into the archive from which it was restored.
//
// FindArchive blocks. Any thread may call it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "backup/store/object_store.h"
#include "base/result.h"

namespace keel::backup {

[[nodiscard]] std::unique_ptr<ObjectStore> ArchiveOfCluster(const ObjectStore& place,
                                                            uint64_t cluster_id);

// Returns `place` itself if it contains archive objects, or else the archive in its subfolder.
// `cluster` selects one of several by its id in the format of HexNumber. Without it the result is
// INVALID_ARGUMENT, unless --restore-from has replaced all clusters but one.
[[nodiscard]] Result<std::unique_ptr<ObjectStore>> FindArchive(ObjectStore* place,
                                                               const std::string& cluster = "");

}  // namespace keel::backup
