// Copies of events that any number of watchers can share, on any thread.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "kv/command/types.h"

namespace keel::kv {

// All events of one revision. Copies share the memory.
struct SharedRevision {
  std::shared_ptr<const void> owner;
  std::span<const EventView> events;  // not empty

  [[nodiscard]] Revision number() const { return events.front().kv.mod; }
};

// Returns the memory that a copy of the events takes.
[[nodiscard]] size_t CostBytes(std::span<const EventView> events);
// Requires whole revisions, and at least one.
[[nodiscard]] std::vector<SharedRevision> CopyRevisions(std::span<const EventView> events);

}  // namespace keel::kv
