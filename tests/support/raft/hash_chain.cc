#include "tests/support/raft/hash_chain.h"

#include "base/check.h"
#include "base/checksum.h"

namespace keel::raft {

HashChain::Link HashChain::Extend(const Link& before, const Entry& entry) {
  // The odd factors keep the fields of an entry from cancelling one another out.
  const uint64_t seed = (before.chain ^ (entry.term.value() * 0x9e3779b97f4a7c15u)) +
                        entry.index.value() * 0xc2b2ae3d27d4eb4fu +
                        static_cast<uint64_t>(entry.kind);
  return {entry.term, Checksum(entry.payload.view(), seed)};
}

void HashChain::Reset(Index base, const Link& at_base) {
  base_ = base;
  links_.assign(1, at_base);
}

void HashChain::TruncateFrom(Index from) {
  KEEL_CHECK(from > base_) << "cannot truncate the base of a hash chain";
  if (from <= last()) links_.resize(from - base_);
}

const HashChain::Link& HashChain::Append(const Entry& entry) {
  KEEL_CHECK(entry.index == last().Next()) << "the next entry must follow the last one";
  links_.push_back(Extend(links_.back(), entry));
  return links_.back();
}

void HashChain::RaiseBase(Index index) {
  KEEL_CHECK(Holds(index)) << "the new base must be an index of the chain";
  links_.erase(links_.begin(), links_.begin() + static_cast<std::ptrdiff_t>(index - base_));
  base_ = index;
}

}  // namespace keel::raft
