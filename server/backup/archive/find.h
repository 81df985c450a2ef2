// Finds and opens an archive. Each cluster archives into the folder ADDRESS/<cluster id>, so a
// restored cluster never writes into the archive from which it came.
//
// A search never guesses: unless the manifests show that one history has replaced all others, it
// fails with a list to choose from. It writes nothing. The calls block; any thread may make them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/backup/archive/manifest.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

// One history of one cluster, ready to be read.
struct Archive {
  std::shared_ptr<ObjectStore> folder;  // the cluster's
  Keys keys;
  // The newest manifest. Its last run includes the segments that were stored after it.
  Manifest manifest;
  std::vector<ObjectId> after_manifest = {};
  // Says why the end of the catalogue is not the newest state of the cluster, although it seems so.
  // Empty if nothing says that.
  std::string why_outdated = {};
  bool has_left = false;  // the reason is that the cluster has moved or ended its archive
  std::vector<std::string> warnings = {};

  [[nodiscard]] const Catalogue& catalogue() const { return manifest.catalogue; }
  // Returns the log time up to which the archive has all writes. Requires a base.
  [[nodiscard]] uint64_t WholeUntilMs() const;
};

[[nodiscard]] std::unique_ptr<ObjectStore> FolderOfCluster(const ObjectStore& place,
                                                           uint64_t cluster_id);

// The end of a history.
struct Head {
  std::shared_ptr<ObjectStore> folder;
  std::shared_ptr<const Histories> histories;  // of that folder
  const Manifest* manifest = nullptr;          // points into `histories`

  [[nodiscard]] const Catalogue& catalogue() const { return manifest->catalogue; }
};
// Returns the heads of all clusters at the address, or of the one whose folder it is, the oldest
// first. If `cluster` is not empty, it reads only the folder with that name.
[[nodiscard]] Result<std::vector<Head>> ListHeads(ObjectStore* place, const Keys& keys,
                                                  const std::string& cluster = "");
// Returns the heads that have a base, that no other cluster has rejected, and that none of the
// remaining ones has replaced.
[[nodiscard]] std::vector<Head> CurrentHeads(const std::vector<Head>& heads);

// Lets a restored or forced cluster replace the heads of its family. Returns their highest
// revision.
Revision ReplaceFamily(const std::vector<Head>& heads, Catalogue* successor);

struct ArchiveChoice {
  Keys keys;
  std::string cluster = {};   // the name of its folder; may be empty, like the next field
  std::string timeline = {};  // the newest one of a fork
};
// Returns NOT_FOUND if there is no archive, INVALID_ARGUMENT if the choice leaves several, and
// FAILED_PRECONDITION for a wrong key.
[[nodiscard]] Result<Head> ChooseHead(const std::vector<Head>& heads, const ObjectStore& place,
                                      const ArchiveChoice& choice);
[[nodiscard]] Result<Archive> OpenHead(const Head& head, const Keys& keys);
// Does all three steps.
[[nodiscard]] Result<Archive> OpenArchive(ObjectStore* place, const ArchiveChoice& choice);

// Deletes the manifests that only this head includes, so that a restore no longer finds it. Returns
// the folders that no other history needs then. It refuses to drop the only history.
[[nodiscard]] Result<std::vector<std::string>> DropFork(const Head& head);

}  // namespace keel::backup
