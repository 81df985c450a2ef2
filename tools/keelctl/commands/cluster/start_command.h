// The command that starts a member which was just added. It works as it is printed, unless the
// cluster token cannot be read; a note then explains the placeholder. Blocks while it asks the
// cluster for its token; any thread may call it.
#pragma once

#include <cstdint>
#include <string>

#include "api/etcdserverpb/cluster.pb.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

struct NewMember {
  uint64_t id = 0;
  std::string name;
  std::string peer_url;
  const etcdserverpb::Member* replaces_at_same_address = nullptr;
};

// Returns the end of a sentence that begins with "start it ", and the command on further lines.
// `list` contains the new member. Reads the flags --data-dir and --client-url.
[[nodiscard]] std::string ExplainStart(CommandContext& context,
                                       const etcdserverpb::MemberListResponse& list,
                                       const NewMember& added);

// Fails in a cluster that `cluster init` has made, where a host needs a token to get certificates.
[[nodiscard]] Status CheckMembersAreAddedByHand(CommandContext& context);

}  // namespace keel::ctl
