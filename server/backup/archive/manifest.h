// A manifest is an object with a copy of the catalogue, so that a restore needs only the archive.
//
// A leader writes one only after the cluster has committed that catalogue. So the manifests of one
// history include each other, and two that do not are proof of a fork: somebody has started a copy
// of the cluster's disks. No clock takes part in that. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kv/index/log_time.h"
#include "server/backup/archive/catalogue.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

// The log's time and its jumps up to an entry. A later jump can make an earlier time ambiguous, so
// a restore needs the newest of these.
struct TimeRecord {
  Index index;
  Revision revision;
  kv::LogClock clock;
  kv::TimeJumps jumps;
};

struct Manifest {
  Catalogue catalogue;
  Rehearsals rehearsals = {};
  // Up to this log time, nothing was written after the catalogue's last run; 0: unknown.
  uint64_t whole_until_ms = 0;
  TimeRecord times = {};  // at the end of the last run, or later
  // The members at that time, as in a config entry. A restore asks them whether they still run.
  std::string config = {};
  std::string wrapped_keys = {};  // only DecodeManifest() sets it
};

// A manifest is not encrypted. The key masks its hashes, with which an attacker could test guesses
// of the data. Without that key, only those come out wrong. It also wraps the derived keys among
// `keys`, so none of them may be newer than the catalogue's.
[[nodiscard]] std::string EncodeManifest(const Manifest& manifest, const Keys& keys);
// Returns FAILED_PRECONDITION for another format, and DATA_LOSS for damage.
[[nodiscard]] Result<Manifest> DecodeManifest(std::string_view bytes, const Keys& keys);
// Returns the keys for the objects of the manifest's archive. So its newest key opens all of them,
// even those from before a change of the recovery key. Fails like CheckKey().
[[nodiscard]] Result<Keys> UnlockArchive(const Manifest& manifest, Keys keys);

struct ManifestId {
  Timeline record;
  // The object lies at an address that the cluster left with this record. It promises nothing.
  bool has_left = false;

  [[nodiscard]] std::string Name() const;
  [[nodiscard]] static std::optional<ManifestId> Parse(std::string_view name);
};

// The contents of one cluster's folder.
struct Histories {
  std::vector<ManifestId> manifests;  // the highest serial number comes first
  std::vector<uint64_t> folders;
  // The manifests that no other one includes, and those whose timeline has archived more than its
  // successor knew. Several mean a fork.
  std::vector<Manifest> heads;
  // The manifests that could not be read, and that no head includes.
  struct Unreadable {
    ManifestId id;
    Status why;
  };
  std::vector<Unreadable> unreadable;
};
// Lists the folder, and usually reads one manifest, or more after a change of the leader. `own` is
// a manifest that the caller has written, and that a late listing may lack. The call blocks.
[[nodiscard]] Result<Histories> ReadHistories(ObjectStore* folder, const Keys& keys,
                                              const Manifest* own = nullptr);
[[nodiscard]] Result<Manifest> ReadManifest(ObjectStore* folder, const ManifestId& id,
                                            const Keys& keys);

}  // namespace keel::backup
