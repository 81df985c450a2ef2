// The rules for counters, and for the placeholders that put their values into keys and values.
//
// A placeholder is replaced by as many digits as it has bytes, so a transaction keeps its size.
// It contains no digits, so a replacement never forms another placeholder. Therefore the part of
// a key before its first placeholder is known before the transaction is applied. These are pure
// functions and plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "kv/command/command.h"
#include "kv/command/outcome.h"

namespace keel::kv {

inline constexpr size_t kCounterBytesMax = 20;
// Every member searches a transaction once for each placeholder.
inline constexpr size_t kPlaceholdersMax = 8;
inline constexpr size_t kPlaceholderBytesMax = 32;

// Returns nothing if the value is not a decimal 64-bit number.
[[nodiscard]] std::optional<int64_t> ParseCounter(std::string_view value);

struct BoundedAdd {
  int64_t value = 0;  // before the addition
  int64_t delta = 0;
  int64_t min = 0;
  int64_t max = 0;
};
// Returns the details of kOutOfBounds, such as "value 3, delta -5, min 0". The sum must fit into 64
// bits. Sessions store this text, so all members must write the same one.
[[nodiscard]] std::string DescribeCrossedBound(const BoundedAdd& add);

// The placeholders of a transaction.
class Placeholders {
 public:
  Placeholders() = default;
  // Collects them from both branches and all nested transactions.
  explicit Placeholders(const TxnOp& txn);
  // Ignores an empty one. It keeps one more than a valid transaction can have.
  void Add(std::string_view placeholder);

  [[nodiscard]] bool empty() const { return all_.empty(); }
  [[nodiscard]] const std::vector<std::string>& all() const { return all_; }
  [[nodiscard]] bool OccurIn(std::string_view text) const { return FindFirst(text) < text.size(); }
  [[nodiscard]] bool OccurIn(const KeyRange& keys) const {
    return OccurIn(keys.begin) || OccurIn(keys.end);
  }
  // Returns a range that contains `keys`, whichever numbers replace the placeholders.
  [[nodiscard]] KeyRange Cover(const KeyRange& keys) const;

 private:
  // Returns the size of the text if it has no placeholder.
  [[nodiscard]] size_t FindFirst(std::string_view text) const;

  std::vector<std::string> all_;
};

// Returns whether the placeholders are well-formed, and occur only after their Add.
[[nodiscard]] bool HasValidPlaceholders(const TxnOp& txn, const Placeholders& placeholders);

// Returns ranges that contain all keys whose changes depend on a counter or a row.
[[nodiscard]] std::vector<KeyRange> FindComputedWrites(const TxnOp& txn);

// Returns whether the value can be written in the place of the placeholder.
[[nodiscard]] bool FitsPlaceholder(const AddResult& number);
// These two replace the placeholders of numbers that fit.
void FillIn(std::span<const AddResult> numbers, KeyRange* keys);
void FillIn(std::span<const AddResult> numbers, RequestOp* op);

}  // namespace keel::kv
