#include "kv/mvcc/key_cache.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "base/prng.h"
#include "kv/mvcc/sip_hash.h"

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

TEST(KeyCache, ReturnsTheLatestMetadataOrNothing) {
  Prng prng(2);
  KeyCache cache(4'096);
  std::map<std::string, KeyMetadata> truth;
  uint64_t found = 0;
  for (int i = 0; i < 20'000; ++i) {
    const std::string key(1 + prng.Below(3) * 60, static_cast<char>('a' + prng.Below(26)));
    if (prng.OneIn(5)) {
      cache.Erase(key, Revision(1));
      truth.erase(key);
    } else if (prng.OneIn(2)) {
      KeyMetadata head{.mod = Revision(prng.Next()),
                       .create = Revision(prng.Below(1'000)),
                       .version = prng.Below(300),
                       .lease = LeaseId(prng.Next()),
                       .value_bytes = prng.Below(100'000)};
      if (prng.OneIn(2))
        head.pointer = {1 + prng.Below(300), prng.Next(), static_cast<uint32_t>(head.value_bytes),
                        static_cast<uint32_t>(prng.Next())};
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
std::string NumberedKey(int number) { return "key-" + std::to_string(100'000 + number); }
constexpr KeyMetadata kHead{.mod = Revision(1'000), .create = Revision(900), .version = 2};

TEST(KeyCache, AnEnlargedCacheHasRoomForAllAndStillRefusesOldVersions) {
  KeyCache cache(16 << 20);
  cache.Erase("gone", Revision(2'000));
  cache.SetKeysInStore(100'000);
  EXPECT_FALSE(cache.fits_most_keys());
  cache.Enlarge();
  EXPECT_TRUE(cache.fits_most_keys());
  for (int i = 0; i < 100'000; ++i) cache.Put(NumberedKey(i), kHead);
  for (int i = 0; i < 100'000; ++i) ASSERT_EQ(cache.TryFind(NumberedKey(i)), kHead) << i;
  cache.Offer("gone", kHead, Revision(1'999));
  EXPECT_EQ(cache.Find("gone"), std::nullopt);
  cache.Offer("gone", kHead, Revision(2'000));
  EXPECT_EQ(cache.Find("gone"), kHead);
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

TEST(KeyCache, EvictsTheOldestKeyFirst) {
  KeyCache cache(1);
  int last = 0;
  for (; cache.Find(NumberedKey(0)).has_value() || last == 0; ++last) {
    cache.Put(NumberedKey(last), kHead);
  }
  EXPECT_GT(last, 20);
  for (int i = 1; i < last; ++i) EXPECT_TRUE(cache.Find(NumberedKey(i)).has_value()) << i;
}

TEST(KeyCache, OverwrittenKeyStaysLongerThanOthers) {
  KeyCache cache(1);
  KeyMetadata newer = kHead;
  newer.mod = newer.mod.Next();
  cache.Put(NumberedKey(0), kHead);
  cache.Put(NumberedKey(1), kHead);
  // the new entry has the same size and replaces the old one in place
  cache.Put(NumberedKey(0), newer);
  int last = 2;
  for (; cache.Find(NumberedKey(1)).has_value(); ++last) cache.Put(NumberedKey(last), kHead);
  EXPECT_EQ(cache.Find(NumberedKey(0)), newer);
  // The overwritten key survives only one round: when all other keys have been evicted, it is the
  // oldest again.
  const int held = last;
  for (; cache.Find(NumberedKey(0)).has_value(); ++last) {
    ASSERT_LT(last, 3 * held) << "the cache never evicts the overwritten key";
    cache.Put(NumberedKey(last), kHead);
  }
  EXPECT_GT(last, held + 10);
}

TEST(KeyCache, EvictsOverwrittenKeysIfThereAreNoOthers) {
  KeyCache cache(1);
  int last = 0;
  for (; cache.Find(NumberedKey(0)).has_value() || last == 0; ++last) {
    cache.Put(NumberedKey(last), kHead);
    cache.Put(NumberedKey(last), kHead);
    ASSERT_LT(last, 1'000);
  }
  EXPECT_EQ(cache.Find(NumberedKey(last - 1)), kHead);
}

TEST(KeyCache, StoresKeysOfAnyLength) {
  KeyCache cache(1);
  const KeyMetadata large{.mod = Revision(~uint64_t{0}),
                          .create = Revision(~uint64_t{0}),
                          .version = ~uint64_t{0},
                          .lease = LeaseId(~uint64_t{0}),
                          .value_bytes = ~size_t{0}};
  for (size_t bytes = 1; bytes <= 300; ++bytes) {
    const std::string key(bytes, 'k');
    cache.Put(key, kHead);
    EXPECT_EQ(cache.Find(key), kHead) << bytes;
    cache.Put(key, kHead);
    EXPECT_EQ(cache.Find(key), kHead) << bytes;
    cache.Put(key, large);
    EXPECT_EQ(cache.Find(key), large) << bytes;
  }
}

TEST(KeyCache, NeedsAboutThirtyBytesPerKeyWithASmallValue) {
  constexpr size_t kKeys = 10'000;
  KeyCache cache(kKeys * 30);
  const auto key = [](size_t i) { return "key-" + std::to_string(1'000'000'000'000 + i); };
  for (size_t i = 0; i < kKeys; ++i) {
    cache.Put(key(i), {.mod = Revision(1'000'000 + i),
                       .create = Revision(i + 1),
                       .version = 2,
                       .value_bytes = 256});
  }
  size_t held = 0;
  for (size_t i = 0; i < kKeys; ++i) held += cache.Find(key(i)).has_value() ? 1 : 0;
  EXPECT_GT(held, kKeys * 9 / 10);
}

}  // namespace
}  // namespace keel::kv
