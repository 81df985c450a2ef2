// Tests of the scrubber, of the MANIFEST, and of what makes the collector run.
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "kv/snapshot/store_directory.h"
#include "kv/store/scrubber.h"
#include "tests/support/kv/values_fixture.h"

namespace keel::kv {
namespace {

class ScrubTest : public ValuesTest {
 protected:
  // Returns the sums of the steps up to the end of the pass.
  Result<Scrubber::Progress> FinishPass() {
    Scrubber::Progress sum;
    while (!sum.has_ended_pass) {
      KEEL_ASSIGN_OR_RETURN(const Scrubber::Progress step, scrubber_.Step(engine_.get()));
      sum.verified_bytes += step.verified_bytes;
      sum.damaged_values += step.damaged_values;
      sum.has_repaired_manifest |= step.has_repaired_manifest;
      sum.has_ended_pass = step.has_ended_pass;
    }
    return sum;
  }
  void Restart() {
    ASSERT_TRUE(scrubber_.Save(engine_.get()).ok());
    scrubber_ = {};
    Open();
  }
  std::string FindFile(std::string_view part) {
    for (const auto& [path, bytes] : disk_.ImageNow().files) {
      if (path.find(part) != std::string::npos) return path;
    }
    return {};
  }

  Scrubber scrubber_;
};

TEST_F(ScrubTest, APassFindsEveryDamagedValueAndTheStoreIsDamagedUntilTheRepair) {
  Load(300);
  EXPECT_GE(FinishPass()->verified_bytes, 300 * kValueBytes);
  EXPECT_TRUE(FindKnownDamage(engine_.get()).ok());
  for (const uint64_t file : {1, 3}) ASSERT_TRUE(disk_.FlipBit(values().PathOf(file), 4'000).ok());
  EXPECT_EQ(FinishPass()->damaged_values, 2u);
  EXPECT_EQ(FindKnownDamage(engine_.get()).code(), Code::kDataLoss);
  EXPECT_EQ(RepairDamaged(), 2u);
  Collect(ValueCollector::Effort::kOrdinary);
  EXPECT_TRUE(FindKnownDamage(engine_.get()).ok());
  ExpectSameKeys();
}

TEST_F(ScrubTest, APassEndsAlthoughTheMemberRestartsAfterEveryStep) {
  Load(300);
  int steps = 1;
  for (; !scrubber_.Step(engine_.get())->has_ended_pass; ++steps) {
    ASSERT_LT(steps, 50);
    Put(9'000 + steps);
    Restart();
  }
  EXPECT_GT(steps, 5);
  Restart();
  EXPECT_GE(FinishPass()->verified_bytes, 300 * kValueBytes) << "the next pass is a whole one";
}

TEST_F(ScrubTest, APassEndsAlthoughKeysAreAddedFasterThanItReads) {
  Put(1);
  for (int step = 0; !scrubber_.Step(engine_.get())->has_ended_pass; ++step) {
    ASSERT_LT(step, 8);
    for (int i = 0; i < 20; ++i) Put(10'000 + 20 * step + i, 50 * kValueBytes);
  }
}

TEST_F(ScrubTest, AStartFindsUnrepairedDamageAtItsFirstStep) {
  Load(300);
  Open();
  ASSERT_TRUE(disk_.FlipBit(values().PathOf(2), 4'000).ok());
  EXPECT_EQ(FinishPass()->damaged_values, 1u);
  Restart();
  EXPECT_EQ(scrubber_.Step(engine_.get())->damaged_values, 1u);
}

TEST_F(ScrubTest, ADamagedSSTableIsFoundBehindTheCachesAndAgainAfterARestart) {
  Load(2'000);
  Open();
  ASSERT_TRUE(store_->view()->Range({.keys = PrefixRange("")}).ok()) << "this fills the cache";
  const std::string sstable = FindFile(".ldb");
  ASSERT_TRUE(disk_.FlipBit(sstable, 8 * 9'000).ok());
  ExpectSameKeys();
  EXPECT_TRUE(FinishPass().status().message().starts_with(sstable + " near offset "));
  EXPECT_NE(FindKnownDamage(engine_.get()).message().find("send it a new copy"), std::string::npos);
  Restart();
  EXPECT_EQ(scrubber_.Step(engine_.get()).status().code(), Code::kDataLoss);
  Put(999);  // the keys in the other blocks can still be written
}

TEST_F(ScrubTest, EveryFlippedByteOfAnSSTableIsFoundOrHarmless) {
  Load(10);
  Open();
  const std::string sstable = FindFile(".ldb");
  const simfs::Image image = disk_.ImageNow();
  const uint64_t size_bytes = image.files.at(sstable)->size();
  uint64_t found = 0;
  for (uint64_t at = 0; at < size_bytes; ++at) {
    store_.reset();
    engine_.reset();
    disk_.Restore(image);
    Open();
    scrubber_ = {};
    ASSERT_TRUE(disk_.FlipBit(sstable, 8 * at + at % 8).ok());
    if (!FinishPass().ok()) {
      ASSERT_FALSE(FindKnownDamage(engine_.get()).ok()) << at;
      ++found;
      continue;
    }
    Open();
    ASSERT_NO_FATAL_FAILURE(ExpectSameKeys()) << at;
  }
  EXPECT_GT(found, size_bytes / 2);
}

TEST_F(ScrubTest, AnSSTableThatWasDeletedIsDamage) {
  Load(10);
  Open();
  ASSERT_TRUE(disk_.Remove(FindFile(".ldb")).ok());
  EXPECT_EQ(FinishPass().status().code(), Code::kDataLoss);
}

TEST_F(ScrubTest, TheValuesOfADeletedFileThatIsStillOpenAreRescued) {
  Load(200);
  Open();
  ExpectSameKeys();
  ASSERT_TRUE(disk_.Remove(values().PathOf(1)).ok());
  EXPECT_GT(FinishPass()->damaged_values, 50u);
  Collect(ValueCollector::Effort::kOrdinary);
  EXPECT_TRUE(FindKnownDamage(engine_.get()).ok());
  Open();
  ExpectSameKeys();
}

TEST_F(ScrubTest, ADamagedManifestIsWrittenAnew) {
  Load(10);
  Open();
  ASSERT_TRUE(disk_.FlipBit(FindFile("MANIFEST-"), 100).ok());
  EXPECT_TRUE(FinishPass()->has_repaired_manifest);
  EXPECT_FALSE(FinishPass()->has_repaired_manifest);
  Open();
  ExpectSameKeys();
}

TEST_F(ScrubTest, ARequestForACopyIsRepeatedWithoutAnotherRead) {
  Load(200);
  ASSERT_TRUE(disk_.FlipBit(values().PathOf(1), 4'000).ok());
  EXPECT_EQ(FinishPass()->damaged_values, 1u);
  Collect(ValueCollector::Effort::kOrdinary);
  EXPECT_EQ(values().TakeDamaged().size(), 1u) << "no peer answers this request";
  int calls = 0;
  while (!store_->collector().IsDue()) ASSERT_LT(++calls, 1'000);
  EXPECT_GT(calls, 10);
  Collect(ValueCollector::Effort::kOrdinary);
  EXPECT_EQ(RepairDamaged(), 1u);
}

TEST_F(ScrubTest, AFewLargeValuesBesideManySmallKeysMakeTheCollectorDue) {
  for (uint64_t key = 0; key < 10'000; ++key) Put(key, 8);
  for (uint64_t key = 0; key < 300; ++key) Put(99'000 + key, 16 * kValueBytes);
  Compact();
  Collect(ValueCollector::Effort::kThorough);
  for (uint64_t key = 0; key < 300; ++key) Put(key, 8);
  Compact();
  EXPECT_FALSE(store_->collector().IsDue());
  Apply(DeleteRangeOp{{"k99000", "k99300"}});
  Compact();
  EXPECT_TRUE(store_->collector().IsDue());
}

TEST(StoreDirectory, AFlippedBitInActiveDeletesNoStore) {
  simfs::SimulatedFileSystem disk;
  const std::string store = StoreDirectory::Open(&disk, "/kv")->active();
  ASSERT_TRUE(disk.CreateDirectory(store).ok());
  for (uint64_t bit = 0; bit < 8 * disk.SizeBytes("/kv/ACTIVE").value(); ++bit) {
    ASSERT_TRUE(disk.FlipBit("/kv/ACTIVE", bit).ok());
    EXPECT_EQ(StoreDirectory::Open(&disk, "/kv").status().code(), Code::kDataLoss) << bit;
    ASSERT_TRUE(disk.Exists(store).value()) << bit;
    ASSERT_TRUE(disk.FlipBit("/kv/ACTIVE", bit).ok());
  }
}

// Each write overwrites one of a few long keys, and makes an SSTable.
class ManifestTest : public testing::Test {
 protected:
  static constexpr size_t kKeyBytes = 70'000;

  static Result<std::unique_ptr<LevelEngine>> Open(FileSystem* files) {
    return LevelEngine::Open({.files = files,
                              .directory = "/kv",
                              .deterministic = true,
                              .write_buffer_bytes = 64 << 10,
                              .manifest_slack_bytes = 0});
  }
  static std::string KeyOf(int number) {
    return std::to_string(number % 3) + std::string(kKeyBytes, 'k');
  }
  void Write(int number) {
    WriteBatch batch;
    batch.Put(KeyOf(number), std::to_string(number));
    ASSERT_TRUE(engine_->Write(batch, Index()).ok());
    ASSERT_TRUE(engine_->Sync().ok());
    synced_ = number;
  }
  void ExpectSyncedWrite(Engine* engine) const {
    std::string value;
    EXPECT_TRUE(engine->Get(KeyOf(synced_), &value).value());
    EXPECT_EQ(value, std::to_string(synced_));
  }

  simfs::SimulatedFileSystem disk_;
  std::unique_ptr<LevelEngine> engine_ = Open(&disk_).value();
  int synced_ = 0;
};

TEST_F(ManifestTest, LongKeysDoNotMakeItGrowAndItCountsForTheQuota) {
  for (int number = 0; number < 200; ++number) {
    Write(number);
    ASSERT_LT(disk_.UsedBytes(), 60 * kKeyBytes) << number;
    ASSERT_GE(engine_->SizeBytes(), engine_->sstables()->manifest_bytes());
  }
  engine_.reset();
  ExpectSyncedWrite(Open(&disk_).value().get());
}

TEST_F(ManifestTest, ACrashWhileItIsReplacedLosesNothing) {
  Write(0);
  int operations_left = 0;
  int images = 0;
  disk_.SetHook([&](const simfs::Operation& operation) {
    if (operation.path.ends_with(kManifestDraftName)) operations_left = 6;
    if (!simfs::ChangesDisk(operation.kind) || operations_left-- <= 0) return simfs::Fault();
    for (const simfs::Loss& loss : disk_.Losses({.seeds = 1, .cuts_max = 2})) {
      simfs::SimulatedFileSystem after(disk_.ImageAfter(loss));
      const auto engine = Open(&after);
      EXPECT_TRUE(engine.ok()) << engine.status();
      if (engine.ok()) ExpectSyncedWrite(engine->get());
      ++images;
    }
    return simfs::Fault();
  });
  for (int number = 1; number < 100 && images < 60; ++number) Write(number);
  disk_.SetHook(nullptr);
  EXPECT_GE(images, 60);
}

TEST_F(ManifestTest, ItKeepsGrowingIfTheDiskHasNoRoomForASecondOne) {
  int refused = 0;
  disk_.SetHook([&](const simfs::Operation& operation) {
    const bool fails = operation.kind == simfs::OperationKind::kCreate &&
                       operation.path.ends_with(kManifestDraftName);
    refused += fails ? 1 : 0;
    return fails ? simfs::Fault{simfs::Fault::Kind::kError, 0, ResourceExhausted("ENOSPC")}
                 : simfs::Fault();
  });
  for (int number = 0; number < 30; ++number) Write(number);
  disk_.SetHook(nullptr);
  EXPECT_GT(refused, 0);
  engine_.reset();
  ExpectSyncedWrite(Open(&disk_).value().get());
}

}  // namespace
}  // namespace keel::kv
