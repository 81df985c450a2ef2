#include "kv/command/types.h"

namespace keel::kv {

KeyRange PrefixRange(std::string_view prefix) {
  KeyRange range{.begin = std::string(prefix), .end = std::string(prefix)};
  while (!range.end.empty() && static_cast<unsigned char>(range.end.back()) == 0xff) {
    range.end.pop_back();
  }
  if (range.end.empty()) {
    range.end.assign(1, '\0');
    if (range.begin.empty()) range.begin.assign(1, '\0');
    return range;
  }
  range.end.back() = static_cast<char>(static_cast<unsigned char>(range.end.back()) + 1);
  return range;
}

KeyValue CopyOf(const KeyValueView& kv) {
  return {std::string(kv.key), std::string(kv.value), kv.create, kv.mod, kv.version, kv.lease,
          kv.expires_at_ms};
}

Event CopyOf(const EventView& event) { return {event.kind, CopyOf(event.kv), event.previous}; }

std::span<const EventView> TakeRevision(std::span<const EventView>* events) {
  const std::span<const EventView> all = *events;
  size_t count = 0;
  while (count < all.size() && all[count].kv.mod == all.front().kv.mod) ++count;
  *events = all.subspan(count);
  return all.first(count);
}

void EventSummary::Add(std::span<const EventView> events) {
  for (const EventView& event : events) {
    const bool continues_range =
        event.kind == EventKind::kDelete && event.kv.mod == last && event.kv.key >= keys.back().end;
    if (!continues_range) keys.push_back({.begin = std::string(event.kv.key)});
    keys.back().end.assign(event.kv.key).push_back('\0');
    if (count++ == 0) first = event.kv.mod;
    last = event.kv.mod;
  }
}

}  // namespace keel::kv
