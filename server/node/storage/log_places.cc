#include "server/node/storage/log_places.h"

namespace keel::node {

void LogPlaces::Add(std::span<const wal::EntryView> entries, const wal::Appended& appended) {
  const MutexLock lock(&mutex_);
  if (paths_.empty() || paths_.back() != appended.path) paths_.push_back(appended.path);
  for (size_t i = 0; i < entries.size(); ++i) {
    while (!known_.empty() && known_.back().position.index >= entries[i].index) known_.PopBack();
    if (known_.size() == kPlacesMax) known_.PopFront();
    known_.PushBack(
        {{entries[i].index, entries[i].term}, appended.payload_offsets[i], &paths_.back()});
  }
}

std::vector<kv::LogPlace> LogPlaces::Take(std::span<const raft::Entry> entries) {
  std::vector<kv::LogPlace> places(entries.size());
  const MutexLock lock(&mutex_);
  while (!known_.empty() && &paths_.front() != known_.front().path) paths_.pop_front();
  for (size_t i = 0; i < entries.size(); ++i) {
    const raft::Position wanted{entries[i].index, entries[i].term};
    while (!known_.empty() && known_.front().position.index <= wanted.index) {
      const Known known = known_.PopFront();
      if (known.position == wanted) places[i] = {*known.path, known.offset};
    }
  }
  return places;
}

}  // namespace keel::node
