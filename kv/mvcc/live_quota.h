// A quota for the bytes of all live keys and values, as a part of the replicated state.
//
// Only early versions of Keel set it; now each member watches its own size (server/quota.h), and
// the leader removes this quota. It remains so that their logs and archives give the same outcomes.
// If a put is refused near the quota, all growth stops until deletes have freed enough space. The
// object belongs to the apply role.
#pragma once

#include <cstdint>

#include "kv/engine/engine.h"
#include "kv/mvcc/command.h"
#include "kv/mvcc/layout.h"
#include "kv/mvcc/state.h"

namespace keel::kv {

class LiveQuota {
 public:
  explicit LiveQuota(const StoreState* state) : state_(state) {}

  void Apply(const LiveQuotaOp& op);
  // Must be called after each change of a key.
  void OnChange();
  // Returns whether there is room for `growth_bytes` more. A refusal may stop all growth.
  [[nodiscard]] bool HasRoomFor(uint64_t growth_bytes);
  [[nodiscard]] bool is_set() const { return is_set_; }
  [[nodiscard]] bool is_full() const { return is_full_; }

  Status Load(Engine* engine, const Layout& layout);
  // Writes the record if it has changed.
  void Save(const Layout& layout, WriteBatch* batch);

 private:
  [[nodiscard]] bool IsNearlyFull() const;

  const StoreState* const state_;
  bool is_set_ = false;
  uint64_t quota_bytes_ = 0;  // 0: no limit
  bool is_full_ = false;
  bool has_changed_ = false;
};

}  // namespace keel::kv
