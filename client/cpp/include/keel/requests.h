// Requests and results of the operations in keel/kv.h.
//
// Plain values; each field means the same as in etcd's API. Counters and TTLs are Keel's additions
// (docs/reference/counters.md), which fail with UNIMPLEMENTED if the server is etcd.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "keel/types.h"

namespace keel::client {

struct GetRequest {
  enum class Order : uint8_t { kNone, kAscend, kDescend };
  enum class Target : uint8_t { kKey, kVersion, kCreate, kMod, kValue };

  KeyRange range;
  uint64_t limit = 0;  // 0: no limit
  Revision revision;   // none: use the newest revision
  Order order = Order::kNone;
  Target order_by = Target::kKey;
  bool keys_only = false;
  bool count_only = false;
  bool with_count = false;  // also count the keys beyond the limit, which costs more than a page
  // Bounds on the revisions of the returned keys, both ends included; none: no bound.
  Revision mod_revision_min;
  Revision mod_revision_max;
  Revision create_revision_min;
  Revision create_revision_max;
};
struct GetResult {
  Header header;
  std::vector<KeyValue> kvs;
  bool more = false;  // the limit has cut off further keys
  // Keys in the range, regardless of the bounds. With a limit, it needs with_count or count_only.
  uint64_t count = 0;
};

// A put has at most one of `lease`, `ttl`, `expires_at_ms` and `ignore_lease`. Without any, the key
// loses its lease or deadline.
struct PutRequest {
  std::string key;
  std::string value;
  LeaseId lease;
  // The cluster deletes the key after this time; 0 means at once.
  std::optional<std::chrono::milliseconds> ttl;
  // The cluster deletes the key at this time, in milliseconds since 1970; 0: never.
  uint64_t expires_at_ms = 0;
  bool previous = false;      // return the key and value that the put replaced
  bool ignore_value = false;  // keep the value; the key must exist
  bool ignore_lease = false;  // keep the lease or the deadline; the key must exist
  bool create_only = false;   // fail with ALREADY_EXISTS if the key exists; only Keel has this
};
struct PutResult {
  Header header;
  std::optional<KeyValue> previous;
};

// Adds to the decimal number in a key, which keeps its lease or deadline. A missing key counts as
// 0.
struct AddRequest {
  std::string key;
  int64_t delta = 1;
  // Unless the new value is within these bounds, both included, the whole transaction fails with an
  // error for which IsOutOfBounds() is true.
  std::optional<int64_t> min;
  std::optional<int64_t> max;
};
struct AddResult {
  Header header;
  int64_t value = 0;  // the new value
};

// Every 64-bit number fits into this many digits.
inline constexpr size_t kNumberDigits = 20;
// Pads a number with zeros, so that keys sort by it: "00000000000000000042".
[[nodiscard]] std::string PadNumber(uint64_t number);

// Gives a key a new deadline, and keeps its value.
struct RenewKeyRequest {
  std::string key;
  std::chrono::milliseconds ttl{0};  // counts from now, and must be positive
};

struct TtlResult {
  Header header;
  bool exists = false;
  // The time until the key's deadline, at least 0. Nothing if the key is missing or has no
  // deadline.
  std::optional<std::chrono::milliseconds> left;
  // The cluster's time, in milliseconds since 1970.
  uint64_t time_ms = 0;
};

struct DeleteRequest {
  KeyRange range;
  bool previous = false;
};
struct DeleteResult {
  Header header;
  uint64_t deleted = 0;
  std::vector<KeyValue> previous;
};

struct CompactRequest {
  Revision revision;
  bool physical = false;  // reply only after the disk space has been freed
};
struct CompactResult {
  Header header;
};

// Puts `value`, or deletes the key, if the key was last changed at revision `expected`.
struct SwapRequest {
  std::string key;
  // None: the key must not exist.
  Revision expected;
  // Nothing: the swap deletes the key.
  std::optional<std::string> value;
  // Without either of these, the key keeps its lease or deadline.
  LeaseId lease;
  std::optional<std::chrono::milliseconds> ttl;
};
struct SwapResult {
  Header header;
  bool swapped = false;
  // If not swapped: the current key and value, or nothing if the key does not exist.
  std::optional<KeyValue> current;
};

}  // namespace keel::client
