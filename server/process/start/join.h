// Finds the id that the cluster gave to a new member.
//
// A running member describes the cluster's members. The new member is the one that has its peer
// address and has never been started. Pure function; any thread may call it.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "server/node/members/bootstrap.h"

namespace keel::server {

struct Identity {
  NodeId member;
  uint64_t cluster_id = 0;
};
struct JoiningMember {
  std::string name;
  std::vector<std::string> peer_urls;
  std::string token;
  std::string data_dir;  // for error messages
  bool has_own_ca = false;
  bool has_encryption_key = false;
};
// Returns FAILED_PRECONDITION, with what to do, if this member can never join. Returns UNAVAILABLE
// if the answering member does not know this one yet; then ask again, or ask another member.
[[nodiscard]] Result<Identity> FindSelf(const node::MemberDescription& answer,
                                        const JoiningMember& self);

}  // namespace keel::server
