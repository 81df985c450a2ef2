// The leases of the replicated state: their ids, TTLs and last checkpoints. The engine stores which
// keys are attached to a lease (layout.h).
//
// The table has no clock: a leader's LeaseClock proposes to revoke expired leases. The whole table
// is in memory; it grows with the number of leases, not of keys. It belongs to the apply role.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "kv/engine/engine.h"
#include "kv/index/layout.h"

namespace keel::kv {

struct Lease {
  uint64_t ttl_s = 0;
  uint64_t remaining_s = 0;  // from the last checkpoint; 0: the whole TTL
  uint64_t owner = 0;        // a hash of the user's name; 0 for root, and if auth was off

  friend bool operator==(const Lease&, const Lease&) = default;
};

class LeaseTable {
 public:
  [[nodiscard]] const std::map<LeaseId, Lease>& leases() const { return leases_; }
  [[nodiscard]] bool Contains(LeaseId id) const { return leases_.contains(id); }
  // Returns the number of leases of a user. Leases without an owner are not counted.
  [[nodiscard]] size_t CountOf(uint64_t owner) const;

  void Set(LeaseId id, const Lease& lease, WriteBatch* batch);
  void Remove(LeaseId id, WriteBatch* batch);

  Status Load(EngineIterator* iterator);

  void CheckInvariants() const;

 private:
  void Count(const Lease& lease, int change);

  std::map<LeaseId, Lease> leases_;
  std::map<uint64_t, size_t> counts_by_owner_;
};

// Returns the keys attached to a lease, in order.
[[nodiscard]] Result<std::vector<std::string>> AttachedKeys(Engine* engine, LeaseId id);

}  // namespace keel::kv
