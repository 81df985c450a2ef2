// Finds out what the data directory of a stopped etcd has besides its database: the members of its
// cluster, and keys of the v2 API. Both are in the newest Raft snapshot and in the log after it.
//
// docs/design/takeover.md has the rules. Blocking; any thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "base/file_system.h"
#include "server/backup/etcd/database.h"

namespace keel::restore {

inline constexpr char kEtcdSnapPath[] = "/member/snap";
inline constexpr char kEtcdDatabasePath[] = "/member/snap/db";
inline constexpr char kEtcdLogPath[] = "/member/wal";

struct EtcdSurvey {
  uint64_t own_id = 0;
  std::set<uint64_t> members;  // with learners
  std::set<std::string> v2_keys;

  // Returns a text such as `3 keys of the v2 API, such as "/a"`. Requires that there are some.
  [[nodiscard]] std::string DescribeV2Keys() const;
};

[[nodiscard]] Result<EtcdSurvey> SurveyEtcd(FileSystem* files, const std::string& directory,
                                            const backup::EtcdDatabase::Facts& database);

}  // namespace keel::restore
