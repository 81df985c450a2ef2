#include "kv/index/value_cache.h"

#include <gtest/gtest.h>

#include <string>

#include "base/prng.h"

namespace keel::kv {
namespace {

// Reads through the cache as a get does, and checks each value that the cache returns.
class ValueCacheTest : public testing::Test {
 protected:
  static constexpr size_t kRingBytes = 1 << 20;

  // Returns whether the cache had the value.
  bool Read(const ValueCache::Id& id, size_t size_bytes) {
    Prng bytes(id.key_hash[0] ^ id.key_hash[1] ^ id.mod.value());
    std::string stored(size_bytes, '\0');
    for (size_t at = 0; at < size_bytes; at += 7) stored[at] = static_cast<char>(bytes.Next());
    if (std::string cached; cache_.Find(id, &cached)) {
      EXPECT_TRUE(cached == stored) << "the cache has returned another value";
      return true;
    }
    cache_.Offer(id, stored);
    return false;
  }
  static ValueCache::Id IdOf(uint64_t key, uint64_t mod = 5) {
    return {SipHash(std::to_string(key), {}), Revision(mod)};
  }

  Prng prng_{3};
  ValueCache cache_{kRingBytes};
};

TEST_F(ValueCacheTest, TheIndexOfAHugeRingGrowsWithTheStore) {
  constexpr uint64_t kKeys = 600'000;  // more than the first index has slots
  ValueCache cache(size_t{512} << 20);
  cache.SetStoreBytes(uint64_t{1} << 30);
  for (uint64_t read = 0; read < 2 * kKeys; ++read) cache.Offer(IdOf(read / 2), "v");
  std::string value;
  uint64_t found = 0;
  for (uint64_t key = 0; key < 1'000; ++key) found += cache.Find(IdOf(key), &value);
  EXPECT_GT(found, 950u);
}

TEST_F(ValueCacheTest, FillsAgainWithTheRightValuesAfterItIsCleared) {
  for (int round = 0; round < 5; ++round) {
    int hits = 0;
    for (int i = 0; i < 1'000; ++i) hits += Read(IdOf(prng_.Below(100)), 100);
    EXPECT_GT(hits, 700);
    EXPECT_GT(cache_.size_bytes(), 10'000u);
    cache_.Clear();
    EXPECT_EQ(cache_.size_bytes(), 0u);
  }
}

TEST_F(ValueCacheTest, AVersionEntersAtItsSecondRead) {
  for (const uint64_t mod : {5, 6}) {
    EXPECT_FALSE(Read(IdOf(1, mod), 100));
    EXPECT_FALSE(Read(IdOf(1, mod), 100));
    EXPECT_TRUE(Read(IdOf(1, mod), 100));
  }
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(Read(IdOf(2), 70'000)) << "the value is too large";
}

TEST_F(ValueCacheTest, NeverReturnsAnotherValueWhileTheRingIsOverwritten) {
  int hits = 0;
  for (int i = 0; i < 40'000; ++i) {
    const uint64_t key = prng_.Below(1 + prng_.Below(2'000));
    const uint64_t mod = prng_.OneIn(10) ? 6 : 5;
    ValueCache::Id id = IdOf(key, mod);
    id.key_hash[1] &= ~uint64_t{0xfffc};  // many keys share a slot of the index
    hits += Read(id, 1 + (key * 7919 + mod) % 5'000);
  }
  EXPECT_GT(hits, 5'000);
  EXPECT_LT(hits, 30'000);
}

TEST_F(ValueCacheTest, FrequentKeysStayBesideManyRareOnes) {
  constexpr uint64_t kFrequentKeys = 700;
  int misses = 0;
  for (int i = 0; i < 100'000; ++i) {
    const bool is_hit = Read(IdOf(prng_.Below(kFrequentKeys)), 1'000);
    misses += !is_hit && i >= 10'000;
    if (prng_.OneIn(4)) Read(IdOf(kFrequentKeys + prng_.Below(50'000)), 1'000);
  }
  EXPECT_LT(misses, 900) << "more than 1% have missed";
}

TEST(ValueCache, ASmallStoreUsesASmallPartOfTheRing) {
  for (const uint64_t live_bytes : {4'000, 4'000'000}) {
    ValueCache cache(16 << 20);
    cache.SetStoreBytes(live_bytes);
    std::string value(4'000, 'v');
    const auto add = [&](const ValueCache::Id& id) {
      for (int read = 0; read < 2; ++read) cache.Offer(id, value);
    };
    const ValueCache::Id first{SipHash("first", {}), Revision(1)};
    add(first);
    for (uint64_t mod = 2; mod < 1'000; ++mod) add({SipHash("busy", {}), Revision(mod)});
    EXPECT_EQ(cache.Find(first, &value), live_bytes > 4'000);
  }
}

}  // namespace
}  // namespace keel::kv
