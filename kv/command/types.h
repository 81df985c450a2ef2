// The basic types of the key space: keys with their revisions, ranges, reads and changes.
//
// All types are plain values with the meaning that etcd's v3 API gives them; server/api converts
// them from and to its messages. They do not depend on how data is stored. In a read request,
// revision 0 means the current one; elsewhere it means none.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "kv/command/error.h"

namespace keel::kv {

using LeaseId = StrongId<struct LeaseIdTag>;
using SessionId = StrongId<struct SessionIdTag>;

struct KeyValue {
  std::string key;
  std::string value;
  Revision create;
  Revision mod;
  uint64_t version = 0;  // number of puts since the key was created, including that one
  LeaseId lease;
  uint64_t expires_at_ms = 0;  // the deadline, in the cluster's time; 0: none

  friend bool operator==(const KeyValue&, const KeyValue&) = default;
};

// The range [begin, end) in the order of unsigned bytes. An empty end means only the key `begin`.
// An end of one zero byte means every key from `begin` on.
struct KeyRange {
  std::string begin;
  std::string end;

  [[nodiscard]] bool IsSingle() const { return end.empty(); }
  [[nodiscard]] bool IsOpen() const { return end == std::string_view("\0", 1); }
  [[nodiscard]] bool Contains(std::string_view key) const {
    if (IsSingle()) return key == begin;
    return key >= begin && (IsOpen() || key < end);
  }

  friend bool operator==(const KeyRange&, const KeyRange&) = default;
};

// Returns the range of all keys that begin with `prefix`. An empty prefix, or one of only 0xff
// bytes, has no successor, so its range has no end.
[[nodiscard]] KeyRange PrefixRange(std::string_view prefix);

// The order in which keys are read.
enum class Direction : uint8_t { kForward, kBackward };

enum class SortOrder : uint8_t { kNone = 0, kAscend = 1, kDescend = 2 };
enum class SortTarget : uint8_t { kKey = 0, kVersion = 1, kCreate = 2, kMod = 3, kValue = 4 };

// Limits the time that a read of a single key may take. The read fails if it needs more effort.
// Only kWait reads a value above 64 KiB; the others then fail with RESOURCE_EXHAUSTED.
enum class ReadEffort : uint8_t {
  kCached,  // in a large store, the key must be in the key cache
  kSearch,  // it searches the engine, and only starts the read of a large value from the disk
  kWait,    // it also waits for that value
};

struct RangeRequest {
  KeyRange keys;
  Revision revision;
  uint64_t limit = 0;  // 0: no limit
  SortOrder sort_order = SortOrder::kNone;
  SortTarget sort_target = SortTarget::kKey;
  bool keys_only = false;
  bool count_only = false;
  bool skip_count = false;  // only the returned keys are counted, unless `count_only` is set
  // These bounds remove keys from the result, but not from its count; 0 means no bound.
  Revision min_mod;
  Revision max_mod;
  Revision min_create;
  Revision max_create;
  // The largest total size of the result's keys and values; 0 means no limit. A larger result is
  // refused and not cut short, because etcd's clients would not notice missing keys.
  uint64_t bytes_max = 0;
  ReadEffort effort = ReadEffort::kWait;

  friend bool operator==(const RangeRequest&, const RangeRequest&) = default;
};

struct RangeResult {
  KvError error = KvError::kNone;
  std::vector<KeyValue> kvs;
  uint64_t count = 0;  // all keys in the range, regardless of limit and bounds
  bool more = false;   // the limit has cut off keys

  friend bool operator==(const RangeResult&, const RangeResult&) = default;
};

enum class EventKind : uint8_t { kPut = 0, kDelete = 1 };

// The change of one key at one revision. A revision changes each key at most once.
struct Event {
  EventKind kind = EventKind::kPut;
  KeyValue kv;        // for a delete, only the key and the revision
  Revision previous;  // the replaced version's revision, if the key existed

  friend bool operator==(const Event&, const Event&) = default;
};

// All changes of one revision, in the order in which they were made.
struct RevisionEvents {
  Revision revision;
  std::vector<Event> events;
};

// These two are a KeyValue and an Event whose bytes belong to another object.
struct KeyValueView {
  std::string_view key;
  std::string_view value;
  Revision create;
  Revision mod;
  uint64_t version = 0;
  LeaseId lease;
  uint64_t expires_at_ms = 0;
};

struct EventView {
  EventKind kind = EventKind::kPut;
  KeyValueView kv;
  Revision previous;
};

// Stands for events that were too many to keep in memory.
struct EventSummary {
  Revision first;
  Revision last;
  uint64_t count = 0;
  std::vector<KeyRange> keys;  // they contain all changed keys, and perhaps others

  // The events must follow those that the summary has.
  void Add(std::span<const EventView> events);
};

[[nodiscard]] inline KeyValueView ViewOf(const KeyValue& kv) {
  return {kv.key, kv.value, kv.create, kv.mod, kv.version, kv.lease, kv.expires_at_ms};
}
[[nodiscard]] inline EventView ViewOf(const Event& event) {
  return {event.kind, ViewOf(event.kv), event.previous};
}
[[nodiscard]] KeyValue CopyOf(const KeyValueView& kv);
[[nodiscard]] Event CopyOf(const EventView& event);

// Removes the events of the first revision from `events`, and returns them.
[[nodiscard]] std::span<const EventView> TakeRevision(std::span<const EventView>* events);

}  // namespace keel::kv
