// The configs whose entries are in the log. The last one is in force, whether committed or not.
//
// When a config entry is truncated, its config is dropped; compaction drops configs older than the
// base. Elections and commits use the same config. etcd had a bug because one of them used the
// applied config and the other the appended one (etcd 7625).
#pragma once

#include <deque>
#include <memory>

#include "raft/config.h"
#include "raft/types.h"

namespace keel::raft {

class ConfigHistory {
 public:
  ConfigHistory();
  // `base` is in force at `index`, where the log begins.
  ConfigHistory(Index index, std::shared_ptr<const Config> base);

  // Returns the config in force.
  [[nodiscard]] const Config& current() const { return *configs_.back().config; }
  [[nodiscard]] const std::shared_ptr<const Config>& current_ptr() const {
    return configs_.back().config;
  }
  [[nodiscard]] Index current_index() const { return configs_.back().index; }

  // Returns the config that was in force at `index`, which must not be before the base.
  [[nodiscard]] const std::shared_ptr<const Config>& At(Index index) const;

  void Append(Index index, std::shared_ptr<const Config> config);
  // Returns whether the config in force changed.
  bool TruncateFrom(Index from);
  void CompactTo(Index index);

  // `base` is the position after which the log begins.
  void CheckInvariants(const Position& base) const;

 private:
  friend class Inspector;

  struct Step {
    Index index;
    std::shared_ptr<const Config> config;
  };
  std::deque<Step> configs_;  // never empty; the first one is the base
};

}  // namespace keel::raft
