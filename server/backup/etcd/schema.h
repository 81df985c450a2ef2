// The buckets and keys of etcd's database. docs/design/backup_format.md describes their contents.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "kv/index/layout.h"

namespace keel::backup::etcd {

inline constexpr std::string_view kKeyBucket = "key";
inline constexpr std::string_view kMetaBucket = "meta";
inline constexpr std::string_view kLeaseBucket = "lease";
inline constexpr std::string_view kAlarmBucket = "alarm";
inline constexpr std::string_view kMembersBucket = "members";
inline constexpr std::string_view kAuthBucket = "auth";
inline constexpr std::string_view kUsersBucket = "authUsers";
inline constexpr std::string_view kRolesBucket = "authRoles";

inline constexpr std::string_view kIndexKey = "consistent_index";
inline constexpr std::string_view kTermKey = "term";
inline constexpr std::string_view kScheduledCompactionKey = "scheduledCompactRev";
inline constexpr std::string_view kFinishedCompactionKey = "finishedCompactRev";
inline constexpr std::string_view kAuthEnabledKey = "authEnabled";
inline constexpr std::string_view kAuthRevisionKey = "authRevision";

inline constexpr size_t kRevisionKeyBytes = 17;
inline constexpr char kDeletionMark = 't';

[[nodiscard]] inline std::string EncodeNumber(uint64_t number) {
  std::string bytes;
  kv::AppendBigEndian64(&bytes, number);
  return bytes;
}

[[nodiscard]] inline std::string RevisionKey(Revision revision, uint64_t sub) {
  return EncodeNumber(revision.value()) + '_' + EncodeNumber(sub);
}

}  // namespace keel::backup::etcd
