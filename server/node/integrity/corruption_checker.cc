#include "server/node/integrity/corruption_checker.h"

#include <algorithm>

namespace keel::node {

CorruptionChecker::CorruptionResult CorruptionChecker::Note(NodeId member,
                                                            const kv::ChainHash& chain,
                                                            const raft::Config& config) {
  // Ignore hashes of nodes that are not members, so that they cannot fill the table.
  if (config.Find(member) == nullptr) return CorruptionResult::kNone;
  if (rounds_.size() >= kRoundsMax && !rounds_.contains(chain.index)) {
    if (chain.index < rounds_.begin()->first) return CorruptionResult::kNone;
    rounds_.erase(rounds_.begin());
  }
  Round& round = rounds_[chain.index];
  round.emplace(member, chain.hash);
  return CompareRound(round, config);
}

void CorruptionChecker::ForgetOwn() {
  for (auto& [index, round] : rounds_) round.erase(self_);
}

CorruptionChecker::CorruptionResult CorruptionChecker::CompareRound(
    const Round& round, const raft::Config& config) const {
  std::map<uint64_t, size_t> votes;
  size_t voters_heard = 0;
  for (const auto& [member, hash] : round) {
    if (!config.IsVoter(member)) continue;
    ++votes[hash];
    ++voters_heard;
  }
  if (votes.empty()) return CorruptionResult::kNone;
  const auto first = std::max_element(
      votes.begin(), votes.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  const size_t voters = config.VoterCount();
  if (first->second * 2 > voters) {
    const auto own = round.find(self_);
    const bool differs = own != round.end() && own->second != first->first;
    return differs ? CorruptionResult::kDiverged : CorruptionResult::kNone;
  }
  return voters_heard == voters ? CorruptionResult::kNoMajority : CorruptionResult::kNone;
}

}  // namespace keel::node
