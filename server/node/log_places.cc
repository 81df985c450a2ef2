#include "server/node/log_places.h"

#include <utility>

namespace keel::node {

void LogPlaces::Add(std::span<const wal::EntryView> entries, const wal::Appended& appended) {
  const auto path = std::make_shared<const std::string>(appended.path);
  const std::lock_guard lock(mutex_);
  for (size_t i = 0; i < entries.size(); ++i) {
    while (!known_.empty() && known_.back().position.index >= entries[i].index) known_.pop_back();
    if (known_.size() == kPlacesMax) known_.pop_front();
    known_.push_back({{entries[i].index, entries[i].term}, {path, appended.payload_offsets[i]}});
  }
}

std::vector<LogPlaces::Place> LogPlaces::Take(std::span<const raft::Entry> entries) {
  std::vector<Place> places(entries.size());
  const std::lock_guard lock(mutex_);
  for (size_t i = 0; i < entries.size(); ++i) {
    const raft::Position wanted{entries[i].index, entries[i].term};
    for (; !known_.empty() && known_.front().position.index <= wanted.index; known_.pop_front()) {
      if (known_.front().position == wanted) places[i] = std::move(known_.front().place);
    }
  }
  return places;
}

}  // namespace keel::node
