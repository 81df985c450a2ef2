// Requests and results of the operations in keel/kv.h.
//
// A request is a step of a Txn (keel/txn.h), and has the arguments of the method with its name.
// Plain values; each field means the same as in etcd's API. Counters and TTLs are Keel's additions
// (docs/reference/counters.md), which fail with UNIMPLEMENTED if the server is etcd.
#pragma once

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "keel/types.h"

namespace keel {

struct GetOptions {
  enum class Order : uint8_t { kNone, kAscend, kDescend };
  enum class Target : uint8_t { kKey, kVersion, kCreate, kMod, kValue };

  uint64_t limit = 0;      // 0: no limit
  Revision revision = {};  // none: use the newest revision
  Order order = Order::kNone;
  Target order_by = Target::kKey;
  bool keys_only = false;
  bool count_only = false;
  bool with_count = false;  // also count the keys beyond the limit, which costs more than a page
  // Bounds on the revisions of the returned keys, both ends included; none: no bound.
  Revision mod_revision_min = {};
  Revision mod_revision_max = {};
  Revision create_revision_min = {};
  Revision create_revision_max = {};
};
struct GetRequest : GetOptions {
  // NOLINTNEXTLINE(google-explicit-constructor): a range is enough for a read.
  GetRequest(KeyRange keys, GetOptions options = {})
      : GetOptions(options), range(std::move(keys)) {}

  KeyRange range;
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
struct PutOptions {
  LeaseId lease = {};
  // The cluster deletes the key after this time; 0 means at once.
  std::optional<std::chrono::milliseconds> ttl = {};
  // The cluster deletes the key at this time, in milliseconds since 1970; 0: never.
  uint64_t expires_at_ms = 0;
  bool previous = false;      // return the key and value that the put replaced
  bool ignore_value = false;  // keep the value; the key must exist
  bool ignore_lease = false;  // keep the lease or the deadline; the key must exist
  bool create_only = false;   // fail with ALREADY_EXISTS if the key exists; only Keel has this
};
struct PutRequest : PutOptions {
  PutRequest(std::string name, std::string bytes, PutOptions options = {})
      : PutOptions(options), key(std::move(name)), value(std::move(bytes)) {}
  // A literal 0 would become a null pointer to text. Write "0".
  PutRequest(std::string name, std::nullptr_t, PutOptions options = {}) = delete;

  std::string key;
  std::string value;
};
struct PutResult {
  Header header;
  std::optional<KeyValue> previous;
};

// Unless the new value of a counter is within these bounds, both included, the whole transaction
// fails with an error for which IsOutOfBounds() is true.
struct Bounds {
  std::optional<int64_t> min = {};
  std::optional<int64_t> max = {};
};
// The amount that is added to a counter.
struct Delta {
  template <std::convertible_to<int64_t> Given>
  Delta(Given amount)
      : value(static_cast<int64_t>(amount)) {  // NOLINT(google-explicit-constructor)
    static_assert(!std::floating_point<Given> && !std::same_as<Given, unsigned>,
                  "a counter adds a signed integer: convert to int64_t before you negate, because "
                  "the negative of an unsigned is about 4 billion");
  }

  int64_t value;
};
struct AddRequest : Bounds {
  AddRequest(std::string name, Delta change, Bounds bounds = {})
      : Bounds(bounds), key(std::move(name)), delta(change.value) {}

  std::string key;
  int64_t delta;
};
struct AddResult {
  Header header;
  int64_t value = 0;  // the new value
};

// Every 64-bit number fits into this many digits.
inline constexpr size_t kNumberDigits = 20;
// Pads a number with zeros, so that keys sort by it: "00000000000000000042".
[[nodiscard]] std::string PadNumber(uint64_t number);

struct TtlResult {
  Header header;
  bool exists = false;
  // The time until the key's deadline, at least 0. Nothing if the key is missing or has no
  // deadline.
  std::optional<std::chrono::milliseconds> left;
  // The cluster's time, in milliseconds since 1970.
  uint64_t time_ms = 0;
};

struct DeleteOptions {
  bool previous = false;  // return the deleted keys and values
};
struct DeleteRequest : DeleteOptions {
  // NOLINTNEXTLINE(google-explicit-constructor): a range is enough for a delete.
  DeleteRequest(KeyRange keys, DeleteOptions options = {})
      : DeleteOptions(options), range(std::move(keys)) {}

  KeyRange range;
};
struct DeleteResult {
  Header header;
  uint64_t deleted = 0;
  std::vector<KeyValue> previous;
};

struct CompactRequest {
  Revision revision = {};
  bool physical = false;  // reply only after the disk space has been freed
};
struct CompactResult {
  Header header;
};

// Without either of these, a swap keeps the key's lease or deadline.
struct SwapOptions {
  LeaseId lease = {};
  std::optional<std::chrono::milliseconds> ttl = {};
};
struct SwapResult {
  Header header;
  bool swapped = false;
  // If not swapped: the current key and value, or nothing if the key does not exist.
  std::optional<KeyValue> current;
};

}  // namespace keel
