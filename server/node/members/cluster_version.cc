#include "server/node/members/cluster_version.h"

#include "base/mutant.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"
#include "server/node/members/membership.h"

namespace keel::node {

Result<ClusterVersion> CheckVersion(std::string_view config_entry, uint32_t version_max) {
  const ClusterVersion version =
      Membership::DecodeVersion(raft::Config::Decode(config_entry).context)
          .value_or(ClusterVersion());
  if (version.number <= version_max || KEEL_MUTANT(kSkipsNewerEntries87)) return version;
  return FailedPrecondition(
      "the data has cluster version " + std::to_string(version.number) +
      ", but this program supports only those up to " + std::to_string(version_max) + ": install " +
      (version.program_version.empty() ? "a later version of Keel"
                                       : "Keel " + version.program_version + " or later") +
      " and try again; no data is lost");
}

Result<ClusterVersion> CheckVersion(kv::Engine* state, uint32_t version_max) {
  std::string config_entry;
  const std::string key = kv::layout::NameKey(kv::Family::kState, kv::kMembershipName);
  KEEL_RETURN_IF_ERROR(state->Get(key, &config_entry).status());
  return CheckVersion(config_entry, version_max);
}

}  // namespace keel::node
