#include "kv/index/key_cache.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "base/prng.h"
#include "kv/index/sip_hash.h"

namespace keel::kv {
namespace {

// The results are those of `openssl mac -macopt c-rounds:1 -macopt d-rounds:3 SIPHASH`.
TEST(SipHash, AgreesWithOpenSsl) {
  const auto hash_of_first = [](char size) {
    std::string bytes;
    for (char byte = 0; byte < size; ++byte) bytes += byte;
    return SipHash(bytes, {0x0706050403020100, 0x0f0e0d0c0b0a0908});
  };
  EXPECT_EQ(hash_of_first(0), (Bits128{0xbea58827b2bc7ee7, 0x013030dd6adb62fd}));
  EXPECT_EQ(hash_of_first(7), (Bits128{0xc3e0aaf223b98410, 0x77ab4808c82e2fa6}));
  EXPECT_EQ(hash_of_first(8), (Bits128{0xb4dae3d5e1fe12aa, 0x99c7f935ab164f72}));
  EXPECT_EQ(hash_of_first(31), (Bits128{0x8b853c5b1c96ea42, 0x1090a7df50e5c317}));
}

Bits128 NumberedKey(uint64_t number) { return SipHash("key-" + std::to_string(number), {}); }

TEST(KeyCache, ReturnsTheLatestMetadataOrNothing) {
  Prng prng(2);
  KeyCache cache(4'096);
  std::map<Bits128, KeyMetadata> truth;
  uint64_t found = 0;
  for (uint64_t i = 0; i < 20'000; ++i) {
    const Bits128 key = NumberedKey(prng.Below(78));
    if (prng.OneIn(5)) {
      cache.Erase(key, Revision(1));
      truth.erase(key);
    } else if (prng.OneIn(2)) {
      KeyMetadata head{.mod = Revision(prng.Next()),
                       .create = Revision(prng.Below(1'000)),
                       .version = prng.Below(300),
                       .lease = LeaseId(prng.Next()),
                       .value_bytes = prng.Below(100'000)};
      if (prng.OneIn(2)) {
        head.pointer = {1 + prng.Below(300), prng.Next(), static_cast<uint32_t>(head.value_bytes),
                        static_cast<uint32_t>(prng.Next())};
      }
      if (prng.OneIn(2)) head.expires_at_ms = prng.Next();
      cache.Put(key, head);
      truth[key] = head;
    }
    const auto head = cache.Find(key);
    if (!head.has_value()) continue;
    ++found;
    ASSERT_TRUE(truth.contains(key));
    ASSERT_EQ(*head, truth[key]);
  }
  EXPECT_GT(found, 1'000u);
}

// These tests use a cache with a single bucket, so that all keys compete for it.
constexpr KeyMetadata kHead{.mod = Revision(1'000), .create = Revision(900), .version = 2};

TEST(KeyCache, AnEnlargedCacheHasRoomForAllAndStillRefusesOldVersions) {
  KeyCache cache(16 << 20);
  const Bits128 gone = SipHash("gone", {});
  cache.Erase(gone, Revision(2'000));
  cache.SetKeysInStore(100'000);
  EXPECT_FALSE(cache.fits_most_keys());
  cache.Enlarge();
  EXPECT_TRUE(cache.fits_most_keys());
  for (uint64_t i = 0; i < 100'000; ++i) cache.Put(NumberedKey(i), kHead);
  for (uint64_t i = 0; i < 100'000; ++i) ASSERT_EQ(cache.TryFind(NumberedKey(i)), kHead) << i;
  cache.Offer(gone, kHead, Revision(1'999));
  EXPECT_EQ(cache.Find(gone), std::nullopt);
  cache.Offer(gone, kHead, Revision(2'000));
  EXPECT_EQ(cache.Find(gone), kHead);
}

TEST(KeyCache, LargeStoreGetsALargeCacheWithoutMisses) {
  KeyCache cache(16 << 20);
  cache.SetKeysInStore(1'000'000);
  EXPECT_FALSE(cache.wants_enlarging());
  cache.SetKeysInStore(2'000'000);
  EXPECT_TRUE(cache.wants_enlarging());
  cache.Enlarge();
  EXPECT_FALSE(cache.wants_enlarging()) << "the cache has reached its limit";
  EXPECT_FALSE(cache.fits_most_keys());
}

TEST(KeyCache, AShrunkCacheRefusesOldVersionsAndWaitsBeforeItGrows) {
  KeyCache cache(16 << 20);
  cache.SetKeysInStore(2'000'000);
  cache.Enlarge();
  EXPECT_EQ(cache.enlarged_bytes(), 16u << 20);
  cache.Erase(NumberedKey(1), Revision(2'000));
  cache.Shrink();
  EXPECT_EQ(cache.enlarged_bytes(), 0u);
  cache.Offer(NumberedKey(1), kHead, Revision(1'999));
  EXPECT_EQ(cache.Find(NumberedKey(1)), std::nullopt);
  EXPECT_FALSE(cache.wants_enlarging());
  cache.AllowGrowth();
  EXPECT_TRUE(cache.wants_enlarging());
}

TEST(KeyCache, EvictsTheOldestKeyFirst) {
  KeyCache cache(1);
  uint64_t last = 0;
  for (; cache.Find(NumberedKey(0)).has_value() || last == 0; ++last) {
    cache.Put(NumberedKey(last), kHead);
  }
  EXPECT_GT(last, 20u);
  for (uint64_t i = 1; i < last; ++i) EXPECT_TRUE(cache.Find(NumberedKey(i)).has_value()) << i;
}

TEST(KeyCache, OverwrittenKeyStaysLongerThanOthers) {
  KeyCache cache(1);
  KeyMetadata newer = kHead;
  newer.mod = newer.mod.Next();
  cache.Put(NumberedKey(0), kHead);
  cache.Put(NumberedKey(1), kHead);
  // the new entry has the same size and replaces the old one in place
  cache.Put(NumberedKey(0), newer);
  uint64_t last = 2;
  for (; cache.Find(NumberedKey(1)).has_value(); ++last) cache.Put(NumberedKey(last), kHead);
  EXPECT_EQ(cache.Find(NumberedKey(0)), newer);
  // The overwritten key survives only one round: when all other keys have been evicted, it is the
  // oldest again.
  const uint64_t held = last;
  for (; cache.Find(NumberedKey(0)).has_value(); ++last) {
    ASSERT_LT(last, 3 * held) << "the cache never evicts the overwritten key";
    cache.Put(NumberedKey(last), kHead);
  }
  EXPECT_GT(last, held + 10);
}

TEST(KeyCache, EvictsOverwrittenKeysIfThereAreNoOthers) {
  KeyCache cache(1);
  uint64_t last = 0;
  for (; cache.Find(NumberedKey(0)).has_value() || last == 0; ++last) {
    cache.Put(NumberedKey(last), kHead);
    cache.Put(NumberedKey(last), kHead);
    ASSERT_LT(last, 1'000u);
  }
  EXPECT_EQ(cache.Find(NumberedKey(last - 1)), kHead);
}

TEST(KeyCache, StoresTheLargestNumbers) {
  KeyCache cache(1);
  const KeyMetadata large{.mod = Revision(~uint64_t{0}),
                          .create = Revision(~uint64_t{0}),
                          .version = ~uint64_t{0},
                          .lease = LeaseId(~uint64_t{0}),
                          .value_bytes = ~size_t{0}};
  for (uint64_t i = 0; i < 300; ++i) {
    cache.Put(NumberedKey(i), kHead);
    EXPECT_EQ(cache.Find(NumberedKey(i)), kHead) << i;
    cache.Put(NumberedKey(i), large);
    EXPECT_EQ(cache.Find(NumberedKey(i)), large) << i;
  }
}

TEST(KeyCache, NeedsAboutThirtyBytesPerKeyWithASmallValue) {
  constexpr size_t kKeys = 10'000;
  KeyCache cache(kKeys * 30);
  for (size_t i = 0; i < kKeys; ++i) {
    cache.Put(NumberedKey(i), {.mod = Revision(1'000'000 + i),
                               .create = Revision(i + 1),
                               .version = 2,
                               .value_bytes = 256});
  }
  size_t held = 0;
  for (size_t i = 0; i < kKeys; ++i) held += cache.Find(NumberedKey(i)).has_value() ? 1 : 0;
  EXPECT_GT(held, kKeys * 9 / 10);
}

}  // namespace
}  // namespace keel::kv
