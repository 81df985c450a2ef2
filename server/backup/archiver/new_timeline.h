// Makes the first catalogue of a leadership from the last one that the cluster has committed.
//
// It reads the archive only if its address has changed: the new place may hold what the cluster has
// archived there earlier, or a copy of its archive. The call blocks; any thread may make it.
#pragma once

#include <cstdint>
#include <string>

#include "server/backup/archive/catalogue.h"
#include "server/backup/archive/retention.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"

namespace keel::server {

// So many runs after the newest base make another base due.
inline constexpr size_t kRunsPerBase = 128;

struct NewTimeline {
  uint64_t id = 0;
  uint64_t cluster_id = 0;
  std::string address;
  backup::ObjectStore* place = nullptr;   // at the address; null if that is empty
  backup::ObjectStore* folder = nullptr;  // the cluster's in there
  backup::Keys keys;
  backup::Retention retention;
  std::string rehearsals = {};  // their record
  Index log_base;               // the leader's log has the entries after this one
};

// The result ends with an empty run of the new timeline if the log continues the archive. Otherwise
// the timeline must begin with a base.
[[nodiscard]] Result<backup::Catalogue> BeginTimeline(const NewTimeline& timeline,
                                                      const kv::ArchiveRecord& committed);

}  // namespace keel::server
