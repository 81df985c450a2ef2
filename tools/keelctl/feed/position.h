// Says which rows a feed has delivered (docs/design/feed.md). A plain value.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace keel::ctl::feed {

// Names a row. A copy goes through the rows in this order.
struct RowKey {
  size_t table = 0;  // a place in the sorted list of the feed's tables
  std::string key_part;

  friend auto operator<=>(const RowKey&, const RowKey&) = default;
};

// Keel's newest revision at some moment.
struct Head {
  std::string cluster;
  int64_t revision = 0;
};

struct Position {
  [[nodiscard]] static Result<Position> Parse(std::string_view text);
  [[nodiscard]] std::string ToString() const;
  // If this is false, the cluster may have lost changes that were delivered. The head must have
  // been read after the position was reached.
  [[nodiscard]] bool IsInHistoryOf(const Head& head) const {
    return cluster == head.cluster && revision + (changes > 0 ? 1 : 0) <= head.revision;
  }

  std::string cluster;  // its id, in hexadecimal
  std::string tables;   // see HashTables
  int64_t revision = 0;
  size_t changes = 0;  // so many changes of the next revision were delivered too
  // During a copy, only the rows before this one were delivered.
  std::optional<RowKey> cursor;
};

using ReadHeadNow = std::function<Result<Head>()>;

[[nodiscard]] std::string HashTables(const std::vector<std::string>& tables);
// Returns the position of a copy that has no row yet.
[[nodiscard]] Position BeginCopy(const Head& head, const std::vector<std::string>& tables);

}  // namespace keel::ctl::feed
