// Helpers that build entries, configs and ids for the tests of the Raft core.
#pragma once

#include <initializer_list>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "raft/config.h"
#include "raft/types.h"

namespace keel::raft {

// Literals for strong types, such as 1_node, 5_index and 2_term.
inline namespace literals {
constexpr NodeId operator""_node(unsigned long long value) { return NodeId(value); }
constexpr Index operator""_index(unsigned long long value) { return Index(value); }
constexpr Term operator""_term(unsigned long long value) { return Term(value); }
}  // namespace literals

inline Entry MakeEntry(uint64_t index, uint64_t term, std::string bytes = "x") {
  return {.term = Term(term),
          .index = Index(index),
          .kind = EntryKind::kCommand,
          .payload = Payload::Of(std::move(bytes))};
}

inline Entry MakeConfigEntry(uint64_t index, uint64_t term, const Config& config) {
  return {.term = Term(term),
          .index = Index(index),
          .kind = EntryKind::kConfig,
          .payload = Payload::Of(config.Encode())};
}

inline Position At(uint64_t index, uint64_t term) { return {Index(index), Term(term)}; }

inline std::vector<NodeId> Ids(std::initializer_list<uint64_t> values) {
  std::vector<NodeId> ids;
  for (uint64_t value : values) ids.emplace_back(value);
  return ids;
}

inline Config Voters(std::initializer_list<uint64_t> values) {
  return Config::OfVoters(Ids(values));
}

// Adds a learner that the leader promotes once it has caught up.
inline std::vector<ConfigOp> AddVoter(NodeId id, uint32_t priority = 1) {
  return {{.kind = ConfigOpKind::kAddLearner, .id = id, .priority = priority},
          {.kind = ConfigOpKind::kPromoteWhenCaughtUp, .id = id}};
}

// Removes a voter, and adds another one in the same change.
inline std::vector<ConfigOp> ReplaceVoter(NodeId leaves, NodeId comes) {
  std::vector<ConfigOp> ops = AddVoter(comes);
  ops.push_back({.kind = ConfigOpKind::kRemove, .id = leaves});
  return ops;
}

inline const Config kThreeVoters = Voters({1, 2, 3});

inline std::shared_ptr<const Config> Shared(Config config) {
  return std::make_shared<const Config>(std::move(config));
}

}  // namespace keel::raft
