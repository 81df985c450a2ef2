// Interface to the storage of a member's state: the active engine, and the engine that receives a
// snapshot.
//
// All calls block. Only one role calls them at a time: first the one that opens the node, then the
// transfer role. An engine must outlive its views, and EngineStorage its engines.
// LevelEngineStorage (level_engine_storage.h) is the implementation for production. The simulation
// uses engines in memory, which lose in a crash what a disk would lose.
#pragma once

#include <memory>

#include "api/errors/errors.h"
#include "base/result.h"
#include "base/status.h"
#include "kv/engine/engine.h"

namespace keel::node {

// A node ends with this after it has made an empty state the active one. Open it again.
[[nodiscard]] inline Status StoreWasDropped() {
  return WithKind(Aborted("the store was dropped to make room for a snapshot"), ErrorKind::kOther,
                  "StoreDropped");
}
[[nodiscard]] inline bool WasStoreDropped(const Status& ending) {
  return DetailsOf(ending).reason == DetailsOf(StoreWasDropped()).reason;
}

// A node ends with this after it has decided to rebuild its store. Open it again.
[[nodiscard]] inline Status StoreNeedsArchive() {
  return WithKind(Aborted("no peer has repaired the store, so the archive must rebuild it"),
                  ErrorKind::kOther, "StoreNeedsArchive");
}
[[nodiscard]] inline bool DoesStoreNeedArchive(const Status& ending) {
  return DetailsOf(ending).reason == DetailsOf(StoreNeedsArchive()).reason;
}

class EngineStorage {
 public:
  EngineStorage() = default;
  EngineStorage(const EngineStorage&) = delete;
  EngineStorage& operator=(const EngineStorage&) = delete;
  virtual ~EngineStorage() = default;

  // Opens the engine of the active state. At the member's first start it is empty.
  virtual Result<std::unique_ptr<kv::Engine>> OpenActive() = 0;
  // Opens an empty engine that reports `damage`. It stands in for an active state that cannot be
  // opened, which stays on the disk until a snapshot has replaced it.
  virtual Result<std::unique_ptr<kv::Engine>> OpenStandIn(const Status& damage) { return damage; }
  // Opens an empty engine for an incoming snapshot and deletes the rest of an earlier one.
  virtual Result<std::unique_ptr<kv::Engine>> OpenIncoming() = 0;
  // Deletes an incoming snapshot that is no longer needed. Its engine must be closed.
  virtual Status RemoveIncoming() { return {}; }
  // Makes the incoming engine's state the active one, durably. That state must already be durable.
  virtual Status ActivateIncoming() = 0;
  // Deletes the replaced states whose engines are closed. Returns whether none is left.
  virtual Result<bool> RemoveReplaced() { return true; }
};

}  // namespace keel::node
