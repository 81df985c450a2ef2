// A standby is a cluster that receives the changes of another one, its source, with the source's
// revisions. It serves reads and watches, refuses the writes of clients, and lets no lease expire.
// A promotion makes it an ordinary cluster. docs/guides/migration.md describes how it is used.
//
// The first update turns a new store into a standby. Each update names the revision that it
// continues, so a repeated one is refused. Each version must continue the key's previous one, so
// the standby notices a missing change of a key at that key's next change. A refused update has no
// effect on keys, leases or users. The class belongs to the apply role.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "kv/auth/auth_state.h"
#include "kv/command/command.h"
#include "kv/store/lease_applier.h"
#include "kv/store/pending_writes.h"

namespace keel::kv {

// The fields are those of the latest SourceUpdate that had them.
struct StandbyState {
  uint64_t source_id = 0;
  bool is_loading = false;
  Revision compacted;
  Revision source_revision;
  uint64_t complete_at_ms = 0;
  bool is_from_etcd = false;
};

class Standby {
 public:
  // The store's parts outlive this object.
  struct Parts {
    Engine* engine = nullptr;
    PendingWrites* pending = nullptr;
    StoreState* store = nullptr;
    const LeaseTable* leases = nullptr;
    std::shared_ptr<const AuthState>* auth = nullptr;
  };
  explicit Standby(const Parts& parts) : parts_(parts) {}

  Status Load();
  // Returns nothing in an ordinary cluster.
  [[nodiscard]] const std::optional<StandbyState>& state() const { return state_; }
  // Returns whether the store has never had keys, and has no leases or users.
  [[nodiscard]] bool IsStoreNew() const;

  // Before Copy or Promote, the caller must write the batch's earlier changes to the engine.
  [[nodiscard]] Result<KvError> Copy(const CopyOp& op, LeaseApplier leases, bool is_full);
  [[nodiscard]] Result<KvError> Promote(const PromoteOp& op);

 private:
  [[nodiscard]] bool IsOutdated(const SourceUpdate& update) const;
  [[nodiscard]] std::string NameKey(std::string_view rest = {}) const;
  // Deletes the stored parts, and returns the first `count` of them as one.
  [[nodiscard]] Result<std::string> TakeParts(uint64_t count);
  [[nodiscard]] KvError CheckPosition(const SourceUpdate& update, bool is_full);
  [[nodiscard]] Result<bool> ContinuesHistory(const SourceUpdate& update);
  Status CopyLeases(const SourceUpdate& update, LeaseApplier* leases);
  Status CopyChanges(SourceUpdate* update, LeaseApplier* leases);
  Status SaveState(const SourceUpdate& update);

  const Parts parts_;
  std::optional<StandbyState> state_;
};

}  // namespace keel::kv
