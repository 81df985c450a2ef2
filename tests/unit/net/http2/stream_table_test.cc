#include "net/http2/stream_table.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <vector>

#include "base/prng.h"

namespace keel::net {
namespace {

TEST(StreamTable, FindsOnlyStreamsThatWereAddedAndNotRemoved) {
  StreamTable<int> table;
  EXPECT_EQ(table.Find(StreamId(1)), nullptr);
  for (const int stream : {3, 5, 11}) *table.Add(StreamId(stream)) = stream;
  for (const int stream : {1, 4, 7, 9, 10, 13}) EXPECT_EQ(table.Find(StreamId(stream)), nullptr);
  EXPECT_EQ(*table.Remove(StreamId(5)), 5);
  EXPECT_EQ(table.Remove(StreamId(5)), nullptr);
  EXPECT_EQ(table.Find(StreamId(5)), nullptr);
  EXPECT_EQ(table.Streams(), (std::vector{StreamId(3), StreamId(11)}));
}

TEST(StreamTable, AgreesWithAMapAndNeverMovesAValue) {
  Prng prng(1);
  StreamTable<int> table;
  std::map<uint64_t, int*> expected;
  uint64_t newest = 1;
  for (int step = 0; step < 20'000; ++step) {
    // The table grows and becomes empty in turns.
    const bool grows = step / 2'000 % 2 == 0;
    if (prng.Below(10) < (grows ? 7U : 2U)) {
      newest += prng.OneIn(20) ? 2 + 2 * prng.Below(50) : 2;
      expected[newest] = table.Add(StreamId(newest));
    } else if (const auto old = expected.lower_bound(prng.Below(newest + 1));
               old != expected.end()) {
      ASSERT_EQ(table.Remove(StreamId(old->first)).get(), old->second);
      expected.erase(old);
    }
    const uint64_t stream = newest + 2 - prng.Below(newest < 500 ? newest : 500);
    ASSERT_EQ(table.Find(StreamId(stream)), expected.contains(stream) ? expected[stream] : nullptr);
    ASSERT_EQ(table.size(), expected.size());
  }
}

}  // namespace
}  // namespace keel::net
