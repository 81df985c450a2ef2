// Requests and results of the operations in keel/kv.h.
//
// Plain values; each field means the same as in etcd's API.
#pragma once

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
  // Bounds on the revisions of the returned keys, both ends included; none: no bound.
  Revision mod_revision_min;
  Revision mod_revision_max;
  Revision create_revision_min;
  Revision create_revision_max;
};
struct GetResult {
  Header header;
  std::vector<KeyValue> kvs;
  bool more = false;   // the limit has cut off further keys
  uint64_t count = 0;  // keys in the range, regardless of the limit and the bounds
};

struct PutRequest {
  std::string key;
  std::string value;
  LeaseId lease;
  bool previous = false;      // return the key and value that the put replaced
  bool ignore_value = false;  // keep the value; the key must exist
  bool ignore_lease = false;  // keep the lease; the key must exist
};
struct PutResult {
  Header header;
  std::optional<KeyValue> previous;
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
  LeaseId lease;
};
struct SwapResult {
  Header header;
  bool swapped = false;
  // If not swapped: the current key and value, or nothing if the key does not exist.
  std::optional<KeyValue> current;
};

}  // namespace keel::client
