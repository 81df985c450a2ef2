// Tests the measure of the memory that long keys need in LevelDB.
#include "kv/engine/sstable_indexes.h"

#include <gtest/gtest.h>

#include <string>

#include "kv/engine/level_engine.h"
#include "tests/support/kv/values_fixture.h"

namespace keel::kv {
namespace {

TEST(SSTableIndexes, TheExcessIsThatOfTheLargestSSTablesThatCanBeOpenAtOnce) {
  SSTableIndexes indexes(/*open_sstables_max=*/2);
  Manifest manifest;
  for (const uint64_t excess_bytes : {0, 30, 10, 20}) {
    manifest.sstables[excess_bytes].size_bytes = kFullSSTableBytes;
    const std::string block(kUsualOpenSSTableBytes + excess_bytes + 5, '\0');
    indexes.OnClosed(indexes.OnOpened("/kv/" + SSTableName(excess_bytes), block));
  }
  indexes.OnManifestChanged(manifest);
  EXPECT_EQ(indexes.open_bytes(), 0u);
  EXPECT_EQ(indexes.excess_bytes(), 50u);
  EXPECT_EQ(indexes.peak_bytes(), 60u);
  manifest.sstables.erase(30);  // its file may stay for long
  indexes.OnManifestChanged(manifest);
  EXPECT_EQ(indexes.excess_bytes(), 30u);
}

TEST(SSTableIndexes, SmallSSTablesCountAsTheFullOnesThatACompactionMakesOfThem) {
  for (const uint64_t parts : {1, 4, 32}) {
    SSTableIndexes indexes(/*open_sstables_max=*/8);
    Manifest manifest;
    // Ten full SSTables, whose indexes have three times the usual size.
    for (uint64_t number = 1; number <= 10 * parts; ++number) {
      manifest.sstables[number].size_bytes = kFullSSTableBytes / parts;
      const std::string block(3 * kUsualOpenSSTableBytes / parts + 5, '\0');
      indexes.OnClosed(indexes.OnOpened("/kv/" + SSTableName(number), block));
    }
    indexes.OnManifestChanged(manifest);
    EXPECT_EQ(indexes.excess_bytes(), 8 * 2 * kUsualOpenSSTableBytes) << parts << " parts";
    EXPECT_EQ(indexes.peak_bytes(), 8 * 2 * kUsualOpenSSTableBytes) << parts << " parts";
  }
}

TEST(SSTableIndexes, AFewLongKeysAddToThePeakOnlyWhatTheirOwnCopiesNeed) {
  constexpr uint64_t kSSTables = 100;
  constexpr uint64_t kFewBytes = 1 << 20;
  SSTableIndexes indexes(/*open_sstables_max=*/kSSTables);
  Manifest manifest;
  const auto add = [&](uint64_t number, uint64_t excess_bytes) {
    manifest.sstables[number].size_bytes = kFullSSTableBytes;
    const std::string block(kUsualOpenSSTableBytes + excess_bytes + 5, '\0');
    indexes.OnClosed(indexes.OnOpened("/kv/" + SSTableName(number), block));
    indexes.OnManifestChanged(manifest);
  };
  for (uint64_t number = 1; number <= kSSTables; ++number) add(number, 100'000);
  const uint64_t before_bytes = indexes.peak_bytes();
  add(kSSTables + 1, kFewBytes);
  EXPECT_GT(indexes.peak_bytes(), before_bytes);
  EXPECT_LE(indexes.peak_bytes(), before_bytes + 4 * kFewBytes);
}

TEST(SSTableIndexes, LongKeysThatDifferEarlyAreMeasuredBeforeTheyHaveASecondVersion) {
  simfs::SimulatedFileSystem disk;
  const LevelOptions options{.files = &disk, .directory = "/kv"};
  auto engine = LevelEngine::Open(options).value();
  WriteBatch batch;
  // LevelDB can shorten a key only if another byte fits between it and the next one.
  for (char first = 2; first < 122; first += 2)
    batch.Put(std::string{'a', first} + std::string(16'000, 'k'), "");
  ASSERT_TRUE(engine->Write(batch, Index()).ok());
  ASSERT_TRUE(engine->Sync().ok());
  engine.reset();  // writes the SSTable
  EXPECT_GT(LevelEngine::Open(options).value()->LongKeyBytes(), 50u * 16'000);
}

TEST(SSTableIndexes, AStartMeasuresTheSSTablesBeforeAnyReadOpensThem) {
  for (const bool compress : {false, true}) {
    simfs::SimulatedFileSystem disk;
    const LevelOptions options{.files = &disk, .directory = "/kv", .compress = compress};
    auto engine = LevelEngine::Open(options).value();
    WriteBatch batch;
    for (int number = 0; number < 200; ++number)
      batch.Put("a" + std::string(16'000, 'k') + std::to_string(number), "");
    ASSERT_TRUE(engine->Write(batch, Index()).ok());
    std::string from;
    ASSERT_TRUE(engine->Sync().ok());
    engine.reset();  // writes the SSTable
    engine = LevelEngine::Open(options).value();
    const uint64_t measured_bytes = engine->LongKeyBytes();
    EXPECT_EQ(engine->IndexBytes(), 0u);
    EXPECT_TRUE(engine->Get("a" + std::string(16'000, 'k') + "7", &from).value());
    EXPECT_GT(measured_bytes, 100u * 16'000);
    EXPECT_LT(measured_bytes, engine->IndexBytes());
    EXPECT_GE(measured_bytes, engine->IndexBytes() - kUsualOpenSSTableBytes);
  }
}

}  // namespace
}  // namespace keel::kv
