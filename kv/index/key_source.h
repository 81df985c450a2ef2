// The keys that a range or a compare reads.
//
// Reads of clients get them from a ReadView. Commands get them from TxnKeys, which adds the changes
// that are not in the engine yet. So both use the same RangeReader and CompareReader. One thread at
// a time uses a cursor, and its source must outlive it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "kv/command/types.h"
#include "kv/index/layout.h"

namespace keel::kv {

// These prices in the budget of a command are part of the log's format (docs/design/growth.md).
// Each key that it copies counts as this much more than its size.
inline constexpr uint64_t kKeyCostBytes = 100;
// A search takes as long as passing many keys, even if it finds none.
inline constexpr uint64_t kSearchCostBytes = 2'000;
// Returns the cost of a key that a cursor only passes.
[[nodiscard]] inline uint64_t PassCostBytes(std::string_view key) { return 32 + key.size() / 8; }

// Iterates in order over the keys of a range that exist at one revision.
class KeyCursor {
 public:
  static constexpr uint64_t kKeysPerPause = 256;

  KeyCursor() = default;
  KeyCursor(const KeyCursor&) = delete;
  KeyCursor& operator=(const KeyCursor&) = delete;
  virtual ~KeyCursor() = default;

  // Moves to the next key. Returns false at the end or after a failure, which status() returns.
  [[nodiscard]] virtual bool Next() = 0;
  [[nodiscard]] virtual Status status() const = 0;
  // Reads the further keys without adding them to the engine's cache. Requires a key.
  virtual void StopFillingCache() {}
  // Lets Next also return after some hundred keys that do not exist, so that the caller can do
  // other work. is_paused() is then true, and the cursor has no key.
  void AllowPauses() { may_pause_ = true; }
  [[nodiscard]] bool is_paused() const { return is_paused_; }

  [[nodiscard]] std::string_view key() const { return key_; }
  [[nodiscard]] Revision mod() const { return mod_; }
  [[nodiscard]] const DataRecord& record() const { return record_; }
  // Reads the value. The result is valid until the next call of any function that is not const.
  [[nodiscard]] virtual Result<std::string_view> value() = 0;
  [[nodiscard]] Result<KeyValue> ToKeyValue(bool with_value);

 protected:
  std::string_view key_;
  Revision mod_;
  DataRecord record_;
  bool may_pause_ = false;
  bool is_paused_ = false;
};

struct CountedKeys {
  uint64_t count = 0;
  std::vector<KeyRange> rest;  // the parts of the range that the caller must count, in order
  uint64_t cost_bytes = 0;     // of `count`, in the budget of a command

  [[nodiscard]] bool IsInRest(std::string_view key) const {
    const auto after = std::ranges::upper_bound(rest, key, std::less<>(), &KeyRange::begin);
    return after != rest.begin() && std::prev(after)->Contains(key);
  }
};

class KeySource {
 public:
  virtual ~KeySource() = default;

  // The revision that a read sees if it names none.
  [[nodiscard]] virtual Revision revision() const = 0;
  // Returns the error that a read at revision `at` would have. The functions below require that
  // there is none.
  [[nodiscard]] virtual KvError CheckRevision(Revision at) const = 0;

  // Returns the version of `key` that a reader at `at` sees, or nothing if there is none.
  [[nodiscard]] virtual Result<std::optional<KeyValue>> Get(
      std::string_view key, Revision at, bool with_value = true,
      ReadEffort effort = ReadEffort::kWait) const = 0;
  [[nodiscard]] virtual std::unique_ptr<KeyCursor> Walk(const KeyRange& keys, Revision at,
                                                        Direction direction,
                                                        bool fill_cache) const = 0;
  // Returns the value of a version that a cursor has shown.
  [[nodiscard]] virtual Result<std::string> ValueAt(std::string_view key, Revision mod) const = 0;
  // Counts those keys of the range that can be counted without reading them.
  [[nodiscard]] virtual Result<CountedKeys> Count(const KeyRange& keys, Revision at) const = 0;
};

}  // namespace keel::kv
