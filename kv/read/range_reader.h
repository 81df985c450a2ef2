// Reads the result of a range request in small steps, so that the caller can pause
// after each. Limits, bounds, sort order and count are those of etcd's executeRange.
//
// The reader walks the index, and reads a value only when the caller asks for it or the request
// sorts by value. In either order of keys it keeps nothing in memory; in any other order it
// keeps as many keys as the limit allows. It borrows the source and the request. One thread at a
// time may use it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "kv/index/key_source.h"
#include "kv/read/read_view.h"

namespace keel::kv {

class RangeReader {
 public:
  // `bytes_max` limits the keys and values that are kept for sorting; 0 means no limit.
  RangeReader(const KeySource& source, const RangeRequest& request, uint64_t bytes_max);
  RangeReader(const RangeReader&) = delete;
  RangeReader& operator=(const RangeReader&) = delete;

  enum class Step : uint8_t {
    kKey,      // entry() is the next key of the result
    kWorking,  // the reader has skipped, sorted or counted a key
    kEnd,      // the result is complete, unless status() or error() reports a failure
  };
  [[nodiscard]] Step Next();

  // A key of the result. It is valid until the next step.
  struct Entry {
    std::string_view key;
    Revision create;
    Revision mod;
    uint64_t version = 0;
    LeaseId lease;
    uint64_t value_bytes = 0;  // 0 if the request is for keys only
    uint64_t expires_at_ms = 0;
  };
  [[nodiscard]] const Entry& entry() const { return entry_; }
  // Reads the value of entry(). It has value_bytes bytes, and is valid until the next step.
  [[nodiscard]] Result<std::string_view> ReadValue();

  // After Rewind, the result continues with the key that was entry() at the time of Mark.
  void Mark();
  void Rewind();

  // A failure of the disk.
  [[nodiscard]] const Status& status() const { return status_; }
  // The reason for which the request is refused.
  [[nodiscard]] KvError error() const { return error_; }
  // These two are known from the first kEnd on.
  [[nodiscard]] uint64_t count() const { return count_.value_or(0); }
  [[nodiscard]] bool more() const { return more_; }
  // Returns the cost of the keys that the reader has passed, and of those that it has sorted.
  [[nodiscard]] uint64_t cost_bytes() const { return cost_bytes_; }
  // Returns the memory of the keys that are kept for sorting.
  [[nodiscard]] size_t held_bytes() const { return kept_bytes_ + kept_.size() * sizeof(Kept); }

 private:
  enum class Phase : uint8_t { kInKeyOrder, kSelecting, kSorting, kSorted, kCounting, kEnded };
  struct Kept {
    KeyValue kv;  // has a value only if the request sorts by value
    uint64_t value_bytes = 0;
  };

  [[nodiscard]] Step NextInKeyOrder();
  [[nodiscard]] Step Select();
  [[nodiscard]] Step NextSorted();
  void Walk(const KeyRange& keys, Direction direction, bool fill_cache);
  // Moves to the next key of the range, or pauses. At its end, the number of keys is known.
  [[nodiscard]] bool Advance();
  [[nodiscard]] bool IsVisible() const;
  [[nodiscard]] bool Precedes(const Kept& a, const Kept& b) const;
  [[nodiscard]] Step End();
  [[nodiscard]] Step CountNext();

  const KeySource& source_;
  const RangeRequest& request_;
  const uint64_t bytes_max_;
  const Revision at_;
  const bool is_sorted_;  // the order is not that of the keys
  const Direction direction_;
  const bool has_bounds_;
  Phase phase_ = Phase::kEnded;
  KeyRange rest_;  // the keys from the mark on
  CountedKeys counted_;
  std::unique_ptr<KeyCursor> iterator_;
  Entry entry_;
  uint64_t seen_ = 0;   // keys of the range so far
  uint64_t given_ = 0;  // keys of the result so far
  uint64_t given_before_mark_ = 0;
  uint64_t cost_bytes_ = 0;

  // The first heap_size_ elements are a heap whose top comes last in the result. The elements after
  // them are sorted.
  std::vector<Kept> kept_;
  size_t heap_size_ = 0;
  uint64_t kept_bytes_ = 0;
  Kept candidate_;     // kept to reuse its memory
  std::string value_;  // of a sorted entry

  Status status_;
  KvError error_ = KvError::kNone;
  std::optional<uint64_t> count_;
  bool more_ = false;
};

// Builds a RangeResult in steps. It borrows the source and the request.
class RangeCollector {
 public:
  struct Limits {
    // A result whose keys and values exceed this is refused; 0 means no limit.
    uint64_t bytes_max = 0;
    // Beyond this size, keys are only measured, and are missing from the result.
    uint64_t kept_bytes_max = UINT64_MAX;
  };
  RangeCollector(const KeySource& source, const RangeRequest& request, const Limits& limits)
      : source_(source),
        request_(request),
        limits_(limits),
        reader_(source, request, limits.bytes_max) {}

  // Handles one key, and returns the number of bytes that it has added. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return done_; }
  // Requires done(). A refused request has its error in the result.
  [[nodiscard]] RangeResult TakeResult() { return std::move(result_); }
  // Returns the size of the keys and values so far.
  [[nodiscard]] uint64_t result_bytes() const { return result_bytes_; }
  // The cost does not depend on `kept_bytes_max`.
  [[nodiscard]] uint64_t cost_bytes() const {
    return reader_.cost_bytes() + result_bytes_ + result_keys_ * kKeyCostBytes;
  }
  [[nodiscard]] size_t held_bytes() const {
    return reader_.held_bytes() + result_bytes_ + result_.kvs.size() * sizeof(KeyValue);
  }

 private:
  [[nodiscard]] Result<size_t> ReadSingleKey();
  // Adds a key and its value to the size of the result. Returns whether they must be kept.
  [[nodiscard]] bool Measure(size_t bytes);
  void Refuse(KvError error);

  const KeySource& source_;
  const RangeRequest& request_;
  const Limits limits_;
  RangeReader reader_;
  RangeResult result_;
  uint64_t result_bytes_ = 0;
  uint64_t result_keys_ = 0;
  bool done_ = false;
};

}  // namespace keel::kv
