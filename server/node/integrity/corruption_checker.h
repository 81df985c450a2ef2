// Compares the members' data by their chain hashes, and finds members whose data differs.
//
// Every member sends all others the hash of its data at each multiple of kv::kChainEvery, and each
// member compares the hashes itself. A member whose hash differs from that of a majority of the
// voters has applied something else and must not answer any request. If all voters have sent their
// hash and no hash has a majority, it is unknown which data is right. The checker keeps the hashes
// of the newest kRoundsMax indexes, and for each index the first hash that a member sent. It
// belongs to the node role.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "base/ids.h"
#include "kv/index/state.h"
#include "raft/config.h"

namespace keel::node {

class CorruptionChecker {
 public:
  static constexpr size_t kRoundsMax = 64;

  explicit CorruptionChecker(NodeId self) : self_(self) {}

  enum class CorruptionResult : uint8_t {
    kNone,       // no difference found, or too few hashes to decide
    kDiverged,   // this member's data differs from the majority's
    kNoMajority  // all voters have sent a hash, and none has a majority
  };
  // Records the hash of a member, which may be this one, and returns the result for that index.
  [[nodiscard]] CorruptionResult Note(NodeId member, const kv::ChainHash& chain,
                                      const raft::Config& config);
  // Must be called after a snapshot from another member was installed: the hashes that this member
  // computed before no longer describe its data.
  void ForgetOwn();

 private:
  using Round = std::map<NodeId, uint64_t>;

  [[nodiscard]] CorruptionResult CompareRound(const Round& round, const raft::Config& config) const;

  const NodeId self_;
  std::map<Index, Round> rounds_;
};

}  // namespace keel::node
