#include "tools/keelctl/commands/cluster/member_name.h"

#include <vector>

#include "base/text.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

bool HasNameOrId(const etcdserverpb::Member& member, const std::string& text) {
  const Result<uint64_t> id = ParseUint(text, 16);
  return !text.empty() && (member.name() == text || (id.ok() && *id == member.id()));
}

Result<uint64_t> FindMemberId(const etcdserverpb::MemberListResponse& list,
                              const std::string& text) {
  std::vector<uint64_t> found;
  std::vector<std::string> all;
  for (const etcdserverpb::Member& member : list.members()) {
    if (HasNameOrId(member, text)) found.push_back(member.id());
    all.push_back((member.name().empty() ? "one that has not started" : member.name()) + " (" +
                  Hex(member.id()) + ")");
  }
  if (found.size() == 1) return found.front();
  if (found.size() > 1) {
    return InvalidArgument("several members have the name " + Quote(text) +
                           ", so use an ID: " + Join(all, ", "));
  }
  if (const Result<uint64_t> id = ParseUint(text, 16); id.ok()) return *id;
  return InvalidArgument("there is no member " + Quote(text) + "; the cluster has " +
                         Join(all, ", "));
}

}  // namespace keel::ctl
