#include "net/transport/connection_limit.h"

#include <algorithm>

namespace keel::net {

namespace {

constexpr size_t kNewestConnectionsMin = 32;  // but at most half of a small limit
constexpr size_t kNewestConnectionsMax = 512;

}  // namespace

ConnectionLimit::ConnectionLimit(size_t connections_max)
    : newest_max_(std::clamp(connections_max / 8,
                             std::clamp<size_t>(connections_max / 2, 1, kNewestConnectionsMin),
                             kNewestConnectionsMax)),
      established_max_(connections_max) {}

std::optional<uint64_t> ConnectionLimit::Add(uint64_t number) {
  entries_.emplace(
      number,
      Entry{.queue = &newest_, .position = newest_.insert(newest_.end(), number), .due = &unused_});
  if (newest_.size() <= newest_max_) return std::nullopt;
  const uint64_t oldest = newest_.front();
  Entry& entry = entries_.at(oldest);
  Requeue(&entry);
  if (entries_.size() - newest_.size() <= established_max_) return std::nullopt;
  const Queue* spare = unused_.empty() ? &idle_ : &unused_;
  if (spare->empty() && entry.queue == &busy_for_user_) spare = &busy_;
  const uint64_t replaced = spare->empty() ? oldest : spare->front();
  Remove(replaced);
  return replaced;
}

void ConnectionLimit::NoteUse(uint64_t number, Use use) {
  const auto found = entries_.find(number);
  if (found == entries_.end()) return;
  found->second.due = use == Use::kIdle ? &idle_ : use == Use::kBusy ? &busy_ : &busy_for_user_;
  if (found->second.queue != &newest_) Requeue(&found->second);
}

void ConnectionLimit::Requeue(Entry* entry) {
  entry->due->splice(entry->due->end(), *entry->queue, entry->position);
  entry->queue = entry->due;
}

void ConnectionLimit::Remove(uint64_t number) {
  if (const auto node = entries_.extract(number))
    node.mapped().queue->erase(node.mapped().position);
}

}  // namespace keel::net
