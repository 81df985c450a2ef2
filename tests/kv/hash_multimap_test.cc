#include "kv/watch/hash_multimap.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "base/prng.h"

namespace keel::kv {
namespace {

using Members = std::vector<HashMultimap::WatcherSlot>;

Members Find(const HashMultimap& table, const std::string& key) {
  Members members;
  table.Find(key, table.HashOf(key), &members);
  std::sort(members.begin(), members.end());
  return members;
}

TEST(HashMultimap, DistinguishesLongKeysThatDifferAtTheEnd) {
  HashMultimap table;
  const std::string stem(100, 'k');
  EXPECT_TRUE(table.Add(stem + "a", 1));
  EXPECT_TRUE(table.Add(stem + "b", 2));
  EXPECT_TRUE(table.Add("", 3));
  EXPECT_EQ(Find(table, stem + "a"), Members{1});
  EXPECT_EQ(Find(table, stem + "b"), Members{2});
  EXPECT_EQ(Find(table, ""), Members{3});
  EXPECT_EQ(Find(table, stem), Members());
}

TEST(HashMultimap, RemoveFailsForMissingEntries) {
  HashMultimap table;
  EXPECT_TRUE(table.Add("a", 1));
  EXPECT_FALSE(table.Add("a", 2));
  bool emptied = true;
  EXPECT_FALSE(table.Remove("b", 1, &emptied));
  EXPECT_FALSE(table.Remove("a", 3, &emptied));
  EXPECT_FALSE(emptied);
  EXPECT_TRUE(table.Remove("a", 1, &emptied));
  EXPECT_FALSE(emptied);
  EXPECT_EQ(Find(table, "a"), Members{2});
  EXPECT_TRUE(table.Remove("a", 2, &emptied));
  EXPECT_TRUE(emptied);
  EXPECT_TRUE(table.empty());
}

// The keys have lengths around the inline size of a table slot. Adding and removing them at random
// frees slots in the middle of probe sequences many times.
TEST(HashMultimap, AgreesWithAMapAfterRandomChanges) {
  Prng prng(11);
  HashMultimap table;
  std::map<std::string, Members> expected;
  for (HashMultimap::WatcherSlot member = 0; member < 20'000; ++member) {
    std::string key = std::to_string(prng.Below(400));
    key.resize(prng.Below(2) == 0 ? 4 : 28 + std::hash<std::string>()(key) % 8, 'x');
    Members& stored = expected[key];
    if (prng.Below(2) == 0) {
      EXPECT_EQ(table.Add(key, member), stored.empty());
      stored.push_back(member);
    } else if (!stored.empty()) {
      bool emptied = false;
      EXPECT_TRUE(table.Remove(key, stored.front(), &emptied));
      stored.erase(stored.begin());
      EXPECT_EQ(emptied, stored.empty());
    }
    ASSERT_EQ(Find(table, key), stored);
  }
  for (const auto& [key, stored] : expected) EXPECT_EQ(Find(table, key), stored);
}

}  // namespace
}  // namespace keel::kv
