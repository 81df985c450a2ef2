// Tests of the crash safety that the engine adds to LevelDB; see docs/design/kv_layout.md, "What
// survives a crash".
#include "kv/engine/level_engine.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/prng.h"
#include "kv/engine/level_log.h"
#include "tests/support/kv/engines.h"

namespace keel::kv {
namespace {

class LevelEngineTest : public testing::Test {
 protected:
  // Writes a numbered key. After a crash the first k writes must be there and no others, for some
  // k.
  Status Write(uint64_t number) {
    WriteBatch batch;
    batch.Put("last", std::to_string(number));
    batch.Put("key" + std::to_string(number), std::string(500, 'v'));
    return world_.engine().Write(batch, Index(number));
  }
  uint64_t Last() {
    std::string value;
    const auto found = world_.engine().Get("last", &value);
    EXPECT_TRUE(found.ok()) << found.status();
    return found.ok() && *found ? std::stoull(value) : 0;
  }
  void ExpectPrefix(uint64_t at_least) {
    const uint64_t last = Last();
    EXPECT_GE(last, at_least);
    std::string value;
    for (uint64_t i = 1; i <= last; ++i) {
      const auto found = world_.engine().Get("key" + std::to_string(i), &value);
      ASSERT_TRUE(found.ok()) << found.status();
      EXPECT_TRUE(*found) << "write " << i << " of " << last << " is missing";
    }
  }
  std::vector<std::string> Files(const std::string& ending) {
    std::vector<std::string> found;
    auto names = world_.disk().List("/kv");
    for (const std::string& name : names.value()) {
      if (name.ends_with(ending)) found.push_back("/kv/" + name);
    }
    return found;
  }

  EngineWorld world_{EngineKind::kLevel};
};

TEST_F(LevelEngineTest, CrashKeepsAPrefixWithAllDurableWrites) {
  uint64_t images = 0;
  for (uint64_t number = 1; number <= 400; ++number) {
    ASSERT_TRUE(Write(number).ok());
    if (number % 23 != 0) continue;
    const uint64_t durable = world_.engine().durable().value();
    for (const auto& loss : world_.disk().Losses({.seeds = 1, .cuts_max = 3})) {
      simfs::SimulatedFileSystem after(world_.disk().ImageAfter(loss));
      LevelOptions options = world_.options();
      options.files = &after;
      auto opened = LevelEngine::Open(options);
      ASSERT_TRUE(opened.ok()) << opened.status();
      std::string value;
      const auto found = (*opened)->Get("last", &value);
      ASSERT_TRUE(found.ok()) << found.status();
      const uint64_t last = *found ? std::stoull(value) : 0;
      EXPECT_GE(last, durable);
      EXPECT_LE(last, number);
      for (uint64_t i = 1; i <= last; ++i) {
        const auto there = (*opened)->Get("key" + std::to_string(i), &value);
        ASSERT_TRUE(there.ok() && *there) << "write " << i << " of " << last << " is missing";
      }
      ++images;
    }
  }
  EXPECT_GT(world_.engine().durable(), Index(0))
      << "the engine must sync the log in the background";
  EXPECT_GT(images, 50u);
}

TEST_F(LevelEngineTest, SizeIncludesDataThatIsOnlyInTheLog) {
  ASSERT_TRUE(Write(1).ok());
  const uint64_t one = world_.engine().SizeBytes();
  EXPECT_GT(one, 0u);
  // The data is synced, but still only in the log and not in an SSTable.
  ASSERT_TRUE(world_.engine().Sync().ok());
  EXPECT_EQ(world_.engine().SizeBytes(), one);
  for (uint64_t number = 2; number <= 400; ++number) ASSERT_TRUE(Write(number).ok());
  uint64_t logs_bytes = 0;
  for (const std::string& log : Files(".log")) {
    logs_bytes += world_.disk().SizeBytes(log).value();
  }
  uint64_t sstables_bytes = 0;
  for (const std::string& sstable : Files(".ldb")) {
    sstables_bytes += world_.disk().SizeBytes(sstable).value();
  }
  EXPECT_GT(sstables_bytes, 0u) << "the test must write enough data to create SSTables";
  EXPECT_GE(world_.engine().SizeBytes(), logs_bytes);
  EXPECT_LE(world_.engine().SizeBytes(),
            logs_bytes + sstables_bytes + world_.engine().sstables()->manifest_bytes());
}

TEST_F(LevelEngineTest, TornEndOfALogIsRemovedAndReported) {
  for (uint64_t number = 1; number <= 20; ++number) ASSERT_TRUE(Write(number).ok());
  world_.Close();
  const std::string log = Files(".log").back();
  const uint64_t size_bytes = world_.disk().SizeBytes(log).value();
  {
    auto file = std::move(world_.disk().OpenWritable(log, OpenMode::kExisting)).value();
    const std::string_view zeros("\0\0\0\0\0\0\0\0\0\0\0\0", 12);
    ASSERT_TRUE(file->WriteAt(size_bytes, std::span(&zeros, 1)).ok());
  }
  std::vector<TornTail> torn;
  LevelOptions options = world_.options();
  options.on_torn = [&](const TornTail& tail) { torn.push_back(tail); };
  ASSERT_TRUE(LevelEngine::Open(options).ok());
  ASSERT_EQ(torn.size(), 1u);
  EXPECT_EQ(torn[0].offset, size_bytes);
  EXPECT_EQ(torn[0].cut_bytes, 12u);
  ASSERT_TRUE(world_.Reopen().ok());
  ExpectPrefix(20);
}

TEST_F(LevelEngineTest, MissingCurrentFileIsReportedAsDamage) {
  ASSERT_TRUE(Write(1).ok());
  world_.Close();
  ASSERT_TRUE(world_.disk().Remove("/kv/CURRENT").ok());
  const Status opened = world_.Reopen();
  EXPECT_EQ(opened.code(), Code::kDataLoss) << opened;
  EXPECT_NE(opened.message().find("CURRENT"), std::string_view::npos);
}

TEST_F(LevelEngineTest, FlippedBitInAnSSTableIsReportedWithItsFile) {
  for (uint64_t number = 1; number <= 400; ++number) ASSERT_TRUE(Write(number).ok());
  ASSERT_FALSE(Files(".ldb").empty());
  world_.Close();
  for (const std::string& sstable : Files(".ldb")) {
    ASSERT_TRUE(world_.disk().FlipBit(sstable, 8 * 1000).ok());
  }
  Status seen = world_.Reopen();
  std::string value;
  for (uint64_t i = 1; i <= 400 && seen.ok(); ++i) {
    const auto found = world_.engine().Get("key" + std::to_string(i), &value);
    if (!found.ok()) seen = found.status();
    if (found.ok() && *found) {
      EXPECT_EQ(value, std::string(500, 'v'));
    }
  }
  EXPECT_EQ(seen.code(), Code::kDataLoss) << seen;
  EXPECT_NE(seen.message().find(".ldb"), std::string_view::npos) << seen;
  EXPECT_NE(seen.message().find("offset"), std::string_view::npos) << seen;
}

// LevelDB's iterator skips a damaged block and stays valid. A caller would take its keys for
// missing.
TEST_F(LevelEngineTest, IteratorStopsAtADamagedBlock) {
  for (uint64_t number = 1; number <= 100; ++number) ASSERT_TRUE(Write(number).ok());
  ASSERT_TRUE(world_.Reopen().ok());
  ASSERT_EQ(Files(".ldb").size(), 1u);
  ASSERT_TRUE(world_.disk().FlipBit(Files(".ldb").front(), 8 * 20).ok());
  const auto iterator = world_.engine().Iterate({});
  iterator->Seek("key1");
  EXPECT_FALSE(iterator->Valid());
  EXPECT_EQ(iterator->status().code(), Code::kDataLoss);
}

TEST_F(LevelEngineTest, IteratorStopsWhenItStepsIntoADamagedBlock) {
  for (uint64_t number = 100; number < 200; ++number) ASSERT_TRUE(Write(number).ok());
  ASSERT_TRUE(world_.Reopen().ok());
  const std::string sstable = Files(".ldb").at(0);
  ASSERT_TRUE(
      world_.disk().FlipBit(sstable, 8 * (world_.disk().SizeBytes(sstable).value() / 2)).ok());
  // This batch waits in memory. Its keys come after the damage, so they must not be shown either.
  WriteBatch batch;
  for (int i = 0; i < 20; ++i) batch.Put("later" + std::to_string(i), "v");
  ASSERT_TRUE(world_.engine().Write(batch, Index()).ok());
  const auto iterator = world_.engine().Iterate({});
  uint64_t number = 100;
  for (iterator->Seek("key"); iterator->Valid(); iterator->Next()) {
    ASSERT_EQ(iterator->key(), "key" + std::to_string(number++));
  }
  EXPECT_GT(number, 100u);
  EXPECT_EQ(iterator->status().code(), Code::kDataLoss);
}

// Each batch gives a run of keys the same new value. Large batches wait in memory, and small ones
// mostly do not, while another thread passes the waiting ones to LevelDB.
TEST(LevelThreads, ReadersSeeWholeBatchesInOrderWhileTheyMoveToLevelDb) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .sync_every_bytes = 1024}).value();
  constexpr uint64_t kBatches = 20'000;
  std::atomic<uint64_t> written = 0;
  std::thread writer([&] {
    for (uint64_t number = 1; number <= kBatches; ++number) {
      WriteBatch batch;
      for (uint64_t i = 0; i < (number % 50 == 0 ? 30 : 2); ++i) {
        batch.Put("k" + std::to_string(100 + i), std::to_string(number));
      }
      EXPECT_TRUE(engine->Write(batch, Index(number)).ok());
      written = number;
    }
  });
  for (uint64_t before = 0; before < kBatches && !HasFailure(); before = written) {
    const auto iterator = engine->Iterate({});
    std::vector<uint64_t> seen;
    for (iterator->Seek("k"); iterator->Valid(); iterator->Next()) {
      seen.push_back(std::stoull(std::string(iterator->value())));
    }
    const uint64_t newest = seen.empty() ? 0 : seen.front();
    std::vector<uint64_t> expected(newest >= 50 ? 30 : newest > 0 ? 2 : 0, newest / 50 * 50);
    if (newest > 0) expected[0] = expected[1] = newest;
    EXPECT_GE(newest, before);
    EXPECT_EQ(seen, expected);
  }
  writer.join();
}

TEST_F(LevelEngineTest, EngineStopsWritingAfterAFailedSync) {
  ASSERT_TRUE(Write(1).ok());
  world_.disk().SetHook([](const simfs::Operation& operation) {
    simfs::Fault fault;
    if (operation.kind == simfs::OperationKind::kSync) {
      fault.kind = simfs::Fault::Kind::kError;
      fault.status = DataLoss("the device failed");
    }
    return fault;
  });
  EXPECT_FALSE(world_.engine().Sync().ok());
  world_.disk().SetHook(nullptr);
  EXPECT_EQ(Write(2), DataLoss("the device failed"));
  EXPECT_FALSE(world_.engine().Sync().ok());
  EXPECT_EQ(world_.engine().durable(), Index(0));
}

TEST_F(LevelEngineTest, EngineRecoversFromAFullDiskWhenReopened) {
  ASSERT_TRUE(Write(1).ok());
  world_.disk().SetCapacity(6000);
  uint64_t number = 2;
  Status written;
  while (number < 100 && (written = Write(number)).ok()) ++number;
  EXPECT_EQ(written.code(), Code::kResourceExhausted) << written;
  EXPECT_EQ(Write(number).code(), Code::kResourceExhausted);
  world_.disk().SetCapacity(0);
  ASSERT_TRUE(world_.Reopen().ok());
  ExpectPrefix(number - 1);
}

// Lets each read during the opening of LevelDB fail in turn.
TEST_F(LevelEngineTest, OpenReportsTheFileOfAFailedRead) {
  for (uint64_t number = 1; number <= 60; ++number) {
    ASSERT_TRUE(Write(number).ok());
    if (number != 30) continue;
    ASSERT_TRUE(world_.Reopen().ok());
  }
  world_.Close();
  const simfs::Image image = world_.disk().ImageNow();
  uint64_t fails_at = 0;
  uint64_t refused = 0;
  for (bool struck = true; struck; ++fails_at) {
    struck = false;
    uint64_t reads = 0;
    simfs::SimulatedFileSystem disk(image);
    disk.SetHook([&](const simfs::Operation& operation) {
      if (operation.kind != simfs::OperationKind::kRead || reads++ != fails_at) {
        return simfs::Fault{};
      }
      struck = true;
      return simfs::Fault{.kind = simfs::Fault::Kind::kError, .status = Unavailable("EIO")};
    });
    LevelOptions options = world_.options();
    options.files = &disk;
    const auto engine = LevelEngine::Open(options);
    disk.SetHook(nullptr);
    if (engine.ok()) {
      // No read failed, or only a background read that opening does not need. All data must be
      // there.
      for (uint64_t number = 1; number <= 60; ++number) {
        std::string value;
        const auto found = (*engine)->Get("key" + std::to_string(number), &value);
        ASSERT_TRUE(found.ok() && *found) << "write " << number << ", read " << fails_at;
      }
      continue;
    }
    ++refused;
    const std::string message(engine.status().message());
    EXPECT_NE(message.find("/kv/"), std::string::npos) << message;
    EXPECT_NE(message.find("replace this member"), std::string::npos) << message;
  }
  EXPECT_GE(refused, 5u);
}

TEST(LevelLog, TruncatedLogGivesAPrefixOfItsRecords) {
  EngineWorld world(EngineKind::kLevel);
  for (int i = 0; i < 40; ++i) {
    WriteBatch batch;
    batch.Put("k", std::string(static_cast<size_t>(i) * 37, 'x'));
    ASSERT_TRUE(world.engine().Write(batch, Index()).ok());
  }
  world.Close();
  std::string log;
  const auto names = world.disk().List("/kv");
  for (const std::string& name : *names) {
    if (name.ends_with(".log")) log = ReadWholeFile(&world.disk(), "/kv/" + name).value();
  }
  const LevelLogScan whole = ScanLevelLog(log);
  ASSERT_EQ(whole.good_bytes, log.size());
  ASSERT_EQ(whole.records.size(), 40u);
  for (size_t cut = 0; cut < log.size(); ++cut) {
    const LevelLogScan part = ScanLevelLog(std::string_view(log).substr(0, cut));
    ASSERT_LE(part.good_bytes, cut);
    ASSERT_LE(part.records.size(), whole.records.size());
    for (size_t i = 0; i < part.records.size(); ++i) ASSERT_EQ(part.records[i], whole.records[i]);
  }
}

// The batches end at all distances from the ends of blocks.
TEST(LevelLog, LargeBatchesAreReadAgainAndDamageIsFound) {
  simfs::SimulatedFileSystem disk;
  const LevelOptions options{.files = &disk,
                             .directory = "/kv",
                             .deterministic = true,
                             .on_torn = [](const TornTail& torn) { ADD_FAILURE() << torn.path; }};
  auto engine = LevelEngine::Open(options).value();
  Prng prng(4);
  std::vector<std::string> values;
  for (size_t i = 0; i < 60; ++i) {
    // With its key and headers, a value of 32,741 bytes fills a block.
    std::string& value = values.emplace_back(i < 40 ? 32'741 - i % 10 : prng.Below(90'000), 'x');
    for (size_t at = 0; at < value.size(); at += 40) {
      value[at] = static_cast<char>(prng.Next());
    }
    WriteBatch batch;
    batch.Put("k" + std::to_string(10 + i), value);
    ASSERT_TRUE(engine->Write(batch, Index()).ok());
  }
  engine.reset();
  std::string log;
  for (const auto& [path, bytes] : disk.ImageNow().files) {
    if (path.ends_with(".log")) log = *bytes;
  }
  const LevelLogScan whole = ScanLevelLog(log);
  for (int i = 0; i < 100; ++i) {
    std::string damaged = log;
    damaged[prng.Below(log.size())] ^= static_cast<char>(1 << prng.Below(8));
    const LevelLogScan part = ScanLevelLog(damaged);
    ASSERT_EQ(part.records.size() < whole.records.size(), !part.error_text.empty());
    ASSERT_TRUE(std::equal(part.records.begin(), part.records.end(), whole.records.begin()));
  }
  engine = LevelEngine::Open(options).value();
  for (size_t i = 0; i < values.size(); ++i) {
    std::string value;
    ASSERT_TRUE(engine->Get("k" + std::to_string(10 + i), &value).value());
    ASSERT_TRUE(value == values[i]) << i;
  }
}

// The engine deletes a key behind each end of a part, to make LevelDB rewrite the part's SSTables.
TEST(LevelDefragmentation, KeepsTheKeysRightBehindTheEndsOfItsParts) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .defragment_bytes = 1}).value();
  std::vector<std::string> keys;
  for (const std::string begin : {"", "key"}) {
    for (size_t zeros = 1; zeros <= 3; ++zeros) keys.push_back(begin + std::string(zeros, '\0'));
  }
  WriteBatch puts;
  for (const std::string& key : keys) puts.Put(key, "value");
  ASSERT_TRUE(engine->Write(puts, Index(1)).ok());
  std::string from;
  do {
    ASSERT_TRUE(engine->Defragment(&from).ok());
  } while (!from.empty());
  for (const std::string& key : keys) {
    std::string value;
    EXPECT_TRUE(engine->Get(key, &value).value()) << key.size();
  }
}

TEST(LevelDefragmentation, FreesRecordsThatAReaderKeptDuringTheLastRun) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .compress = false}).value();
  WriteBatch puts;
  WriteBatch deletes;
  for (int i = 0; i < 1'000; ++i) {
    puts.Put(std::to_string(i), std::string(1'000, 'v'));
    deletes.Delete(std::to_string(i));
  }
  ASSERT_TRUE(engine->Write(puts, Index(1)).ok());
  ASSERT_TRUE(engine->Sync().ok());
  EngineSnapshotPtr reader = engine->Snapshot();
  ASSERT_TRUE(engine->Write(deletes, Index(2)).ok());
  std::string from;
  ASSERT_TRUE(engine->Defragment(&from).ok());
  EXPECT_GT(engine->SizeBytes(), 1'000'000U);
  reader.reset();
  ASSERT_TRUE(engine->Defragment(&from).ok());
  EXPECT_LT(engine->SizeBytes(), 10'000U);
}

TEST(LevelDefragmentation, FreesRecordsThatAreOnlyInTheWriteBuffer) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .compress = false}).value();
  WriteBatch batch;
  batch.Put("key", std::string(100'000, 'v'));
  batch.Delete("key");
  ASSERT_TRUE(engine->Write(batch, Index(1)).ok());
  std::string from;
  ASSERT_TRUE(engine->Defragment(&from).ok());
  EXPECT_LT(engine->SizeBytes(), 10'000U);
}

// The first two SSTables go to the last level. The third stays above, and overlaps only the second.
TEST(LevelDefragmentation, FreesRecordsInAnSSTableThatNoOtherOverlaps) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .compress = false}).value();
  for (const std::string prefix : {"a", "b", "b"}) {
    WriteBatch batch;
    for (const std::string& key : {prefix + "1", prefix + "2"}) {
      batch.Put(key, std::string(3 << 20, 'v'));
      batch.Delete(key);
    }
    ASSERT_TRUE(engine->Write(batch, Index(1)).ok());
    ASSERT_TRUE(engine->FlushWriteBuffer().ok());
  }
  std::string from;
  ASSERT_TRUE(engine->Defragment(&from).ok());
  EXPECT_LT(engine->SizeBytes(), 10'000U);
}

TEST(LevelDefragmentation, IsRefusedIfItWouldFillTheDisk) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .compress = false}).value();
  WriteBatch puts;
  for (int i = 0; i < 1'000; ++i) puts.Put(std::to_string(i), std::string(1'000, 'v'));
  ASSERT_TRUE(engine->Write(puts, Index(1)).ok());
  ASSERT_TRUE(engine->Sync().ok());
  disk.SetCapacity(disk.UsedBytes() + 500'000);
  std::string from;
  EXPECT_EQ(engine->Defragment(&from).code(), Code::kResourceExhausted);
  WriteBatch deletes;
  deletes.Delete("1");
  EXPECT_TRUE(engine->Write(deletes, Index(2)).ok());
}

TEST(LevelDefragmentation, IsRefusedIfTheWaitingBatchesWouldFillTheDisk) {
  simfs::SimulatedFileSystem disk;
  const auto engine = LevelEngine::Open({.files = &disk, .directory = "/kv"}).value();
  WriteBatch puts;
  for (int i = 0; i < 1'000; ++i) puts.Put(std::to_string(i), std::string(1'000, 'v'));
  ASSERT_TRUE(engine->Write(puts, Index(1)).ok());
  disk.SetCapacity(disk.UsedBytes() + 500'000);
  std::string from;
  EXPECT_EQ(engine->Defragment(&from).code(), Code::kResourceExhausted);
  disk.SetCapacity(10'000'000);
  EXPECT_TRUE(engine->Sync().ok());
}

TEST(LevelDefragmentation, CompactsTheDataInSteps) {
  simfs::SimulatedFileSystem disk;
  auto engine = LevelEngine::Open(
      {.files = &disk, .directory = "/kv", .deterministic = true, .defragment_bytes = 2000});
  ASSERT_TRUE(engine.ok()) << engine.status();
  WriteBatch batch;
  for (char name = 'a'; name <= 'f'; ++name) batch.Put(std::string(1, name), std::string(999, 'v'));
  ASSERT_TRUE((*engine)->Write(batch, Index(1)).ok());
  std::vector<std::string> ends;
  std::string from;
  do {
    ASSERT_TRUE((*engine)->Defragment(&from).ok());
    ends.push_back(from);
  } while (!from.empty());
  EXPECT_EQ(ends, (std::vector<std::string>{"c", "e", ""}));
}

}  // namespace
}  // namespace keel::kv
