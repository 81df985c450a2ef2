// The cluster version: the number that says which commands, messages and formats members may use.
//
// The version is part of the membership, so it is replicated, and changes in the same order as the
// members do. It starts at the newest version that all founding members support, and only an
// operator raises it. A member that does not support it stops. docs/guides/upgrades.md has the
// rules for new commands and formats. Plain values and pure functions; any thread may use them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace keel::kv {
class Engine;
}

namespace keel::node {

// The oldest and the newest cluster version in which this program can work.
inline constexpr uint32_t kClusterVersionMin = 1;
inline constexpr uint32_t kClusterVersionMax = 1;

// The version of Keel that a member runs, and the newest cluster version that it supports. Only
// tests choose another version_max.
struct ProgramVersion {
  std::string name;  // such as "0.1.0"
  uint32_t version_max = kClusterVersionMax;
};

struct ClusterVersion {
  uint32_t number = kClusterVersionMin;
  // A Keel version that supports this one, so that older ones can name it. May be empty.
  std::string program_version;

  friend bool operator==(const ClusterVersion&, const ClusterVersion&) = default;
};

// Returns the version in the payload of a config entry, or the default if it has none. Returns
// FAILED_PRECONDITION, with the Keel version that is needed, for one above `version_max`.
[[nodiscard]] Result<ClusterVersion> CheckVersion(std::string_view config_entry,
                                                  uint32_t version_max);
// The same for a state. It reads one record, because the others may have unknown formats.
[[nodiscard]] Result<ClusterVersion> CheckVersion(kv::Engine* state, uint32_t version_max);

}  // namespace keel::node
