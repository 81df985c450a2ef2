// Changes one byte of LevelDB's files at a time: every byte of small files, and 500 random ones
// of large files. The engine must return correct data, open with an older consistent state, or
// report an error that names a file. It must never return wrong data.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/prng.h"
#include "tests/support/kv/engines.h"

namespace keel::kv {
namespace {

constexpr uint64_t kWritesInSSTable = 30;
constexpr uint64_t kWritesInAll = 50;

// All bytes of files up to this size are changed, and this many random bytes of larger files.
constexpr uint64_t kSmallFileBytes = uint64_t{64} << 10;
constexpr uint64_t kSamplesOfLarge = 500;

class DamageTest : public testing::Test {
 protected:
  // Writes numbered keys. Each value has at least `value_bytes`.
  void Fill(size_t value_bytes) {
    for (uint64_t number = 1; number <= kWritesInAll; ++number) {
      WriteBatch batch;
      batch.Put("last", std::to_string(number));
      batch.Put("key" + std::to_string(number),
                values_.emplace_back(MakeValue(number, value_bytes)));
      KEEL_CHECK(world_.engine().Write(batch, Index(number)).ok());
      // Reopening LevelDB moves the data from the log to an SSTable.
      if (number == kWritesInSSTable) KEEL_CHECK(world_.Reopen().ok());
    }
    world_.Close();
  }

  static std::string MakeValue(uint64_t number, size_t value_bytes) {
    std::string value = "value of " + std::to_string(number * 7919);
    // The bytes are random, so that LevelDB cannot compress them.
    Prng prng(number);
    while (value.size() < value_bytes) value.push_back(static_cast<char>(prng.Next()));
    return value;
  }

  // Returns the error that a reader of the damaged files gets. Sets *wrong if the reader gets wrong
  // data.
  Status Read(simfs::SimulatedFileSystem* disk, std::string* wrong) {
    LevelOptions options = world_.options();
    options.files = disk;
    KEEL_ASSIGN_OR_RETURN(auto engine, LevelEngine::Open(options));
    std::string value;
    KEEL_ASSIGN_OR_RETURN(const bool any, engine->Get("last", &value));
    const uint64_t last = any ? std::stoull(value) : 0;
    for (uint64_t number = 1; number <= kWritesInAll; ++number) {
      KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get("key" + std::to_string(number), &value));
      if (found != (number <= last)) {
        *wrong = "write " + std::to_string(number) + " of " + std::to_string(last) + ": found " +
                 std::to_string(found);
      }
      if (found && value != values_[number]) *wrong = "a value has changed";
    }
    const auto iterator = engine->Iterate({});
    uint64_t count = 0;
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++count;
    KEEL_RETURN_IF_ERROR(iterator->status());
    if (count != (last == 0 ? 0 : last + 1)) *wrong = "an iterator finds missing or extra keys";
    // The data in SSTables was durable, so it must not disappear like the torn end of a log.
    if (last < kWritesInSSTable)
      *wrong = "the data went back to write " + std::to_string(last) + " without an error";
    return Status::Ok();
  }

  // Changes one byte, reads everything, and checks the result.
  void TryByte(const simfs::Image& image, const std::string& path, uint64_t at) {
    simfs::SimulatedFileSystem disk(image);
    ASSERT_TRUE(disk.FlipBit(path, 8 * at + at % 8).ok());
    std::string wrong;
    const Status status = Read(&disk, &wrong);
    ASSERT_EQ(wrong, "") << path << " at byte " << at;
    ++tried_;
    if (status.ok()) return;
    ++reported_;
    ASSERT_EQ(status.code(), Code::kDataLoss) << path << " at byte " << at << ": " << status;
    ASSERT_NE(status.message().find("/kv"), std::string_view::npos) << status;
    ASSERT_NE(status.message().find("its peers send it a new copy"), std::string_view::npos)
        << status;
  }

  EngineWorld world_{EngineKind::kLevel};
  std::vector<std::string> values_{""};  // by number
  uint64_t tried_ = 0;
  uint64_t reported_ = 0;
};

TEST_F(DamageTest, ChangedByteNeverCausesWrongData) {
  Fill(0);
  const simfs::Image image = world_.disk().ImageNow();
  for (const auto& [path, bytes] : image.files) {
    ASSERT_LE(bytes->size(), kSmallFileBytes) << path;
    for (uint64_t at = 0; at < bytes->size(); ++at) {
      ASSERT_NO_FATAL_FAILURE(TryByte(image, path, at));
    }
  }
  EXPECT_GT(tried_, 1'000u);
  EXPECT_GT(reported_, tried_ / 8);
}

TEST_F(DamageTest, ARefusedStartCutsNothingAndAnAcceptedOneKeepsWhatItCuts) {
  Fill(0);
  const simfs::Image image = world_.disk().ImageNow();
  int refused = 0;
  int accepted = 0;
  for (const auto& [path, bytes] : image.files) {
    if (!path.ends_with(".log") && path.find("MANIFEST") == std::string::npos) continue;
    simfs::SimulatedFileSystem disk(image);
    ASSERT_TRUE(disk.FlipBit(path, 8 * (bytes->size() - 3)).ok());
    const std::string damaged = ReadWholeFile(&disk, path).value();
    const Result<LevelRepair> repair = PrepareLevelDirectory(&disk, DirectoryOf(path));
    std::string kept = ReadWholeFile(&disk, path).value();
    for (const auto& [other, tail] : disk.ImageNow().files) {
      if (other.find("/cut-") != std::string::npos) kept += *tail;
    }
    EXPECT_EQ(kept, damaged) << path;
    ++(repair.ok() ? accepted : refused);
    if (!repair.ok()) {
      EXPECT_EQ(disk.SizeBytes(path).value(), damaged.size());
    }
  }
  EXPECT_GT(refused, 0);
  EXPECT_GT(accepted, 0);
}

// The process ends with an unsynced log, and the machine crashes during the next start.
TEST_F(DamageTest, ACrashDuringAStartIsNoDamage) {
  Fill(0);
  simfs::SimulatedFileSystem& disk = world_.disk();
  std::vector<simfs::Image> images;
  disk.SetHook([&](const simfs::Operation& operation) {
    if (!ChangesDisk(operation.kind)) return simfs::Fault();
    for (const simfs::Loss& loss : disk.Losses({})) images.push_back(disk.ImageAfter(loss));
    return simfs::Fault();
  });
  const Status reopened = world_.Reopen();
  disk.SetHook(nullptr);
  ASSERT_TRUE(reopened.ok()) << reopened;
  ASSERT_FALSE(images.empty());
  for (const simfs::Image& image : images) {
    simfs::SimulatedFileSystem crashed(image);
    std::string wrong;
    const Status status = Read(&crashed, &wrong);
    ASSERT_TRUE(status.ok()) << status;
    ASSERT_EQ(wrong, "");
  }
}

TEST_F(DamageTest, ChangedByteOfALargeFileNeverCausesWrongData) {
  Fill(6'000);
  const simfs::Image image = world_.disk().ImageNow();
  std::vector<std::string> large;
  for (const auto& [path, bytes] : image.files) {
    if (bytes->size() > kSmallFileBytes) large.push_back(path);
  }
  const auto is_sstable = [](const std::string& path) { return path.ends_with(".ldb"); };
  ASSERT_TRUE(std::any_of(large.begin(), large.end(), is_sstable))
      << "the test has written no large SSTable";
  Prng prng(1);
  for (uint64_t sample = 0; sample < kSamplesOfLarge; ++sample) {
    const std::string& path = large[sample % large.size()];
    ASSERT_NO_FATAL_FAILURE(TryByte(image, path, prng.Below(image.files.at(path)->size())));
  }
  EXPECT_GT(reported_, tried_ / 2);
}

}  // namespace
}  // namespace keel::kv
