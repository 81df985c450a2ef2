// Tests the measure of the memory that long keys need in LevelDB.
#include "kv/engine/table_indexes.h"

#include <gtest/gtest.h>

#include <string>

#include "kv/engine/level_engine.h"
#include "tests/support/kv/values_fixture.h"

namespace keel::kv {
namespace {

TEST(TableIndexes, TheExcessIsThatOfTheLargestTablesThatCanBeOpenAtOnce) {
  TableIndexes indexes(/*open_tables_max=*/2);
  Manifest manifest;
  for (const uint64_t excess_bytes : {0, 30, 10, 20}) {
    manifest.tables[excess_bytes].size_bytes = kFullTableBytes;
    const std::string block(kUsualOpenTableBytes + excess_bytes + 5, '\0');
    indexes.OnClosed(indexes.OnOpened("/kv/" + TableName(excess_bytes), block));
  }
  indexes.OnManifestChanged(manifest);
  EXPECT_EQ(indexes.open_bytes(), 0u);
  EXPECT_EQ(indexes.excess_bytes(), 50u);
  EXPECT_EQ(indexes.peak_bytes(), 60u);
  manifest.tables.erase(30);  // its file may stay for long
  indexes.OnManifestChanged(manifest);
  EXPECT_EQ(indexes.excess_bytes(), 30u);
}

TEST(TableIndexes, SmallTablesCountAsTheFullOnesThatACompactionMakesOfThem) {
  for (const uint64_t parts : {1, 4, 32}) {
    TableIndexes indexes(/*open_tables_max=*/8);
    Manifest manifest;
    // Ten full tables, whose indexes have three times the usual size.
    for (uint64_t number = 1; number <= 10 * parts; ++number) {
      manifest.tables[number].size_bytes = kFullTableBytes / parts;
      const std::string block(3 * kUsualOpenTableBytes / parts + 5, '\0');
      indexes.OnClosed(indexes.OnOpened("/kv/" + TableName(number), block));
    }
    indexes.OnManifestChanged(manifest);
    EXPECT_EQ(indexes.excess_bytes(), 8 * 2 * kUsualOpenTableBytes) << parts << " parts";
    EXPECT_EQ(indexes.peak_bytes(), 8 * 2 * kUsualOpenTableBytes) << parts << " parts";
  }
}

TEST(TableIndexes, AFewLongKeysAddToThePeakOnlyWhatTheirOwnCopiesNeed) {
  constexpr uint64_t kTables = 100;
  constexpr uint64_t kFewBytes = 1 << 20;
  TableIndexes indexes(/*open_tables_max=*/kTables);
  Manifest manifest;
  const auto add = [&](uint64_t number, uint64_t excess_bytes) {
    manifest.tables[number].size_bytes = kFullTableBytes;
    const std::string block(kUsualOpenTableBytes + excess_bytes + 5, '\0');
    indexes.OnClosed(indexes.OnOpened("/kv/" + TableName(number), block));
    indexes.OnManifestChanged(manifest);
  };
  for (uint64_t number = 1; number <= kTables; ++number) add(number, 100'000);
  const uint64_t before_bytes = indexes.peak_bytes();
  add(kTables + 1, kFewBytes);
  EXPECT_GT(indexes.peak_bytes(), before_bytes);
  EXPECT_LE(indexes.peak_bytes(), before_bytes + 4 * kFewBytes);
}

TEST(TableIndexes, LongKeysThatDifferEarlyAreMeasuredBeforeTheyHaveASecondVersion) {
  simfs::SimulatedFileSystem disk;
  const LevelOptions options{.files = &disk, .directory = "/kv"};
  auto engine = LevelEngine::Open(options).value();
  WriteBatch batch;
  // LevelDB can shorten a key only if another byte fits between it and the next one.
  for (char first = 2; first < 122; first += 2)
    batch.Put(std::string{'a', first} + std::string(16'000, 'k'), "");
  ASSERT_TRUE(engine->Write(batch, Index()).ok());
  ASSERT_TRUE(engine->Sync().ok());
  engine.reset();  // writes the table
  EXPECT_GT(LevelEngine::Open(options).value()->LongKeyBytes(), 50u * 16'000);
}

TEST(TableIndexes, AStartMeasuresTheTablesBeforeAnyReadOpensThem) {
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
    engine.reset();  // writes the table
    engine = LevelEngine::Open(options).value();
    const uint64_t measured_bytes = engine->LongKeyBytes();
    EXPECT_EQ(engine->IndexBytes(), 0u);
    EXPECT_TRUE(engine->Get("a" + std::string(16'000, 'k') + "7", &from).value());
    EXPECT_GT(measured_bytes, 100u * 16'000);
    EXPECT_LT(measured_bytes, engine->IndexBytes());
    EXPECT_GE(measured_bytes, engine->IndexBytes() - kUsualOpenTableBytes);
  }
}

}  // namespace
}  // namespace keel::kv
