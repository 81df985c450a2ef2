// Finds a member by its name or its ID, which every command accepts alike.
#pragma once

#include <cstdint>
#include <string>

#include "api/etcdserverpb/cluster.pb.h"
#include "base/result.h"

namespace keel::ctl {

// Returns whether `text` is the member's name, or its ID in hexadecimal.
[[nodiscard]] bool HasNameOrId(const etcdserverpb::Member& member, const std::string& text);

// Returns INVALID_ARGUMENT if `text` fits several members, or if it fits none and cannot be an ID.
// An unknown ID is returned as it is, so that the cluster refuses it in etcd's words.
[[nodiscard]] Result<uint64_t> FindMemberId(const etcdserverpb::MemberListResponse& list,
                                            const std::string& text);

}  // namespace keel::ctl
