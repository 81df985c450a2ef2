// Tests the order of times in an index.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/table/table.h"

namespace keel::kv {
namespace {

std::string SortableBytesOf(const std::string& text) {
  std::string bytes;
  EXPECT_TRUE(AppendSortable('"' + text + '"', &bytes));
  return bytes;
}

TEST(SortableTime, TimesSortByTheirInstants) {
  // The times of each group are one instant.
  const std::vector<std::vector<std::string>> ascending = {
      {"0000-01-01T00:00:00+00:01"},
      {"0001-01-01T00:00:00Z"},
      {"2024-02-29", "2024-02-29T00", "2024-02-29T02:00:00.000+02:00", "2024-02-28T19:00:00-0500"},
      {"2024-03-01T01:00:00+02:00", "2024-02-29t23:00:00z", "2024-02-29 23:00:00+00",
       "2024-02-29T23:00", "2024-03-01T01:00+02:00", "2024-02-29T18:00-05:00"},
      {"2024-02-29T23:59:60Z"},
      {"2024-03-01"},
      {"2024-03-01T00:00:00.0000000001Z"},
      {"2024-03-01T00:00:00.05Z"},
      {"2024-03-01T00:00:00.5Z", "2024-03-01T05:30:00.50+05:30"},
      {"2024-02-29T19:00:01-05:00"},
      {"2024-03-01T00:00:10Z", "2024-03-01T00:00:10.0Z"},
      {"2024-12-31T23:30:00Z", "2025-01-01T05:00:00+05:30"},
      {"9999-12-31T23:59:59.999999Z"}};
  std::string before;
  for (const std::vector<std::string>& group : ascending) {
    const std::string bytes = SortableBytesOf(group.front());
    EXPECT_LT(before, bytes) << group.front();
    for (const std::string& time : group) EXPECT_EQ(SortableBytesOf(time), bytes) << time;
    before = bytes;
  }
}

TEST(SortableTime, OtherStringsKeepTheirBytes) {
  for (const std::string text :
       {"", "2024-02-03", "2024-02-03-001", "2024-02-03T", "2024-02-03 12:00:00",
        "2024-02-03T12-01", "2024-02-03 10:00-11:00", "2024-02-03T10:00-1100",
        "2024-02-03T07:08:09-0001", "2024-02-03T07:08:09-01", "2024-02-30T00:00:00Z",
        "2024-02-03T24:00:00Z", "2024-02-03T00:60:00Z", "2024-02-03T:00:00Z",
        "2024-02-03T00:00:00.Z", "2024-02-03T00:00:00+24:00",
        "2024-02-03T00:00:00+02:", "2024-02-03T00:00:00Z#7"}) {
    EXPECT_EQ(SortableBytesOf(text), 's' + text + '\0');
  }
}

}  // namespace
}  // namespace keel::kv
