#include "kv/watch/shared_revision.h"

#include <string_view>
#include <utility>

namespace keel::kv {

namespace {

// Small revisions share a block of this size. Any one of them keeps the whole block in memory.
constexpr size_t kBlockBytes = size_t{24} << 10;

// Copies whole revisions into one block, and appends them to `revisions`.
void CopyToBlock(std::span<const EventView> events, std::vector<SharedRevision>* revisions) {
  struct Block {
    std::vector<EventView> events;
    std::unique_ptr<char[]> bytes;
  };
  const auto block = std::make_shared<Block>();
  block->events.assign(events.begin(), events.end());
  block->bytes = std::make_unique_for_overwrite<char[]>(CostBytes(events) - events.size_bytes());
  char* at = block->bytes.get();
  for (EventView& event : block->events) {
    for (std::string_view* bytes : {&event.kv.key, &event.kv.value}) {
      *bytes = {at, bytes->copy(at, bytes->size())};
      at += bytes->size();
    }
  }
  for (events = block->events; !events.empty();) {
    revisions->push_back({block, TakeRevision(&events)});
  }
}

}  // namespace

size_t CostBytes(std::span<const EventView> events) {
  size_t bytes = 0;
  for (const EventView& event : events)
    bytes += sizeof(event) + event.kv.key.size() + event.kv.value.size();
  return bytes;
}

std::vector<SharedRevision> CopyRevisions(std::span<const EventView> events) {
  std::vector<SharedRevision> revisions;
  revisions.reserve(events.back().kv.mod.Next() - events.front().kv.mod);
  const EventView* first = events.data();
  size_t block_bytes = 0;
  while (!events.empty()) {
    const std::span<const EventView> revision = TakeRevision(&events);
    const size_t bytes = CostBytes(revision);
    if (block_bytes > 0 && block_bytes + bytes > kBlockBytes) {
      CopyToBlock({std::exchange(first, revision.data()), revision.data()}, &revisions);
      block_bytes = 0;
    }
    block_bytes += bytes;
  }
  CopyToBlock({first, events.data()}, &revisions);
  return revisions;
}

}  // namespace keel::kv
