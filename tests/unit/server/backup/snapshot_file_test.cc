#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/checksum.h"
#include "base/coding.h"
#include "base/magic.h"
#include "base/prng.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

using testing::HasSubstr;

const std::string kSnapshotKey(kKeyBytes, 'K');

class SnapshotFileTest : public testing::Test {
 protected:
  SnapshotFileTest() { FillStore(&world_); }

  [[nodiscard]] std::vector<std::string> Chunks() { return ChunksOf(world_.store().view()); }
  std::string Saved(const std::string& key = {}) {
    const Status saved = SaveChunks(&files_, Chunks(), key);
    EXPECT_TRUE(saved.ok()) << saved;
    return ReadBytes(&files_, kSnapshotPath);
  }
  // Adds enough random values to fill several blocks, even when compressed.
  void AddLargeValues() {
    for (int i = 0; i < 300; ++i) {
      std::string value(20'000, '\0');
      for (char& byte : value) byte = static_cast<char>(prng_.Next());
      world_.Put("large" + std::to_string(i), value);
    }
  }
  // Flips a bit in every byte, and truncates the file at every length. Each change must be found.
  void ExpectEveryChangeFound(const std::string& whole, const std::string& key) {
    for (size_t at = 0; at < whole.size(); ++at) {
      std::string changed = whole;
      changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
      WriteBytes(&files_, kSnapshotPath, changed);
      ASSERT_EQ(VerifyFile(&files_, key).status().code(), Code::kDataLoss)
          << "byte " << at << " of " << whole.size();
    }
    for (size_t size = 0; size < whole.size(); ++size) {
      WriteBytes(&files_, kSnapshotPath, std::string_view(whole).substr(0, size));
      ASSERT_EQ(VerifyFile(&files_, key).status().code(), Code::kDataLoss)
          << "cut to " << size << " of " << whole.size();
    }
    WriteBytes(&files_, kSnapshotPath, whole + "x");
    EXPECT_FALSE(VerifyFile(&files_, key).ok());
    WriteBytes(&files_, kSnapshotPath, whole);
    EXPECT_TRUE(VerifyFile(&files_, key).ok());
  }

  kv::StoreWorld world_;
  simfs::SimulatedFileSystem files_;
  Prng prng_{5};
};

TEST_F(SnapshotFileTest, SavedChunksBecomeAValidFile) {
  for (const std::string& key : {std::string(), kSnapshotKey}) {
    Saved(key);
    const auto found = VerifyFile(&files_, key);
    ASSERT_TRUE(found.ok()) << found.status();
    EXPECT_EQ(found->state, world_.store().state());
    EXPECT_EQ(found->leases, 1u);
    const auto source = SnapshotFileReader::Open(
        {.files = &files_, .path = kSnapshotPath, .keys = Keys::OfKeyFile(key)});
    ASSERT_TRUE(source.ok());
    const FileSummary& summary = (*source)->summary();
    EXPECT_EQ(summary.cluster_id, 11u);
    EXPECT_EQ(summary.member_id, 12u);
    EXPECT_EQ(summary.saved_ms, 13u);
    EXPECT_EQ(summary.versions, found->versions);
    EXPECT_EQ(summary.is_encrypted, !key.empty());
  }
}

TEST_F(SnapshotFileTest, FindsEveryFlippedBitAndEveryTruncation) {
  ExpectEveryChangeFound(Saved(), {});
}

TEST_F(SnapshotFileTest, FindsEveryFlippedBitAndEveryTruncationInAnEncryptedFile) {
  ExpectEveryChangeFound(Saved(kSnapshotKey), kSnapshotKey);
}

TEST_F(SnapshotFileTest, AnEncryptedFileHidesItsContentsAndRequiresItsKey) {
  const std::string bytes = Saved(kSnapshotKey);
  EXPECT_THAT(bytes, testing::Not(HasSubstr("value ")));
  EXPECT_THAT(std::string(VerifyFile(&files_).status().message()), HasSubstr("--key-file"));
  const auto other = VerifyFile(&files_, std::string(kKeyBytes, 'L'));
  EXPECT_EQ(other.status().code(), Code::kFailedPrecondition);
  EXPECT_THAT(std::string(other.status().message()), HasSubstr("another key"));
}

TEST_F(SnapshotFileTest, RefusesAnUnknownFormatAndNamesIt) {
  std::string bytes = Saved();
  EncodeFixed32(bytes.data() + magic::kSnapshotFile.size(), kFileFormat + 1);
  EncodeFixed64(bytes.data() + kFileHeaderBytes - 8,
                Checksum(std::string_view(bytes).substr(0, kFileHeaderBytes - 8)));
  WriteBytes(&files_, kSnapshotPath, bytes);
  const auto found = VerifyFile(&files_);
  EXPECT_EQ(found.status().code(), Code::kFailedPrecondition);
  EXPECT_THAT(std::string(found.status().message()), HasSubstr("format 5"));
}

TEST_F(SnapshotFileTest, DamagedMissingRepeatedOrExtraChunksLeaveNoFile) {
  const std::vector<std::string> chunks = ChunksOf(world_.store().view());
  ASSERT_GT(chunks.size(), 5u);
  const auto expect_refused = [&](const std::vector<std::string>& changed) {
    ASSERT_EQ(SaveChunks(&files_, changed).code(), Code::kDataLoss);
    ASSERT_TRUE(files_.List("/").value().empty());
  };
  for (size_t i = 0; i < chunks.size(); ++i) {
    for (size_t at = 0; at < chunks[i].size(); ++at) {
      std::vector<std::string> changed = chunks;
      changed[i][at] = static_cast<char>(changed[i][at] ^ (1 << (at % 8)));
      expect_refused(changed);
    }
    std::vector<std::string> changed = chunks;
    changed.erase(changed.begin() + static_cast<ptrdiff_t>(i));
    expect_refused(changed);
    changed = chunks;
    changed.insert(changed.begin() + static_cast<ptrdiff_t>(i), chunks[i]);
    expect_refused(changed);
    changed = chunks;
    changed[i].pop_back();
    expect_refused(changed);
  }
  expect_refused({chunks.begin(), chunks.end() - 1});
}

// The checksums are correct, but no snapshot has such an end.
TEST_F(SnapshotFileTest, AnEndWithAWrongRecordCountLeavesNoFile) {
  std::vector<std::string> chunks = ChunksOf(world_.store().view());
  uint64_t chain = 0;
  kv::ChunkBody body;
  for (size_t i = 0; i + 1 < chunks.size(); ++i) {
    ASSERT_TRUE(kv::OpenChunk(chunks[i], &chain, &body).ok());
  }
  chunks.back() = kv::SealChunk(kv::EncodeEndBody(1), &chain);
  EXPECT_EQ(SaveChunks(&files_, chunks).code(), Code::kDataLoss);
  EXPECT_TRUE(files_.List("/").value().empty());
}

// Simulates a power failure before each operation, with every possible loss of unsynced data.
TEST_F(SnapshotFileTest, AfterACrashTheFileIsCompleteOrMissing) {
  size_t images = 0;
  const auto check = [&](bool must_be_there) {
    for (const simfs::Loss& loss : files_.Losses({})) {
      simfs::SimulatedFileSystem after(files_.ImageAfter(loss));
      const bool is_there = after.Exists(kSnapshotPath).value();
      ASSERT_TRUE(is_there || !must_be_there);
      if (is_there) {
        const auto found = VerifyFile(&after);
        ASSERT_TRUE(found.ok()) << found.status();
      }
      ++images;
    }
  };
  files_.SetHook([&](const simfs::Operation& operation) {
    if (simfs::ChangesDisk(operation.kind)) check(false);
    return simfs::Fault();
  });
  ASSERT_TRUE(SaveChunks(&files_, Chunks()).ok());
  files_.SetHook({});
  check(true);
  EXPECT_GT(images, 10u);
}

TEST_F(SnapshotFileTest, AcceptsKeyFilesOf32BytesOr64HexDigits) {
  WriteBytes(&files_, "/raw", kSnapshotKey);
  EXPECT_EQ(ReadKeyFile(&files_, "/raw").value(), kSnapshotKey);
  std::string digits;
  for (size_t i = 0; i < kKeyBytes; ++i) digits += "4B";
  WriteBytes(&files_, "/digits", digits + "\n");
  EXPECT_EQ(ReadKeyFile(&files_, "/digits").value(), kSnapshotKey);
  for (const std::string& wrong : {std::string(), kSnapshotKey + "x", digits + "00",
                                   digits.substr(2), "g" + digits.substr(1)}) {
    WriteBytes(&files_, "/wrong", wrong);
    EXPECT_EQ(ReadKeyFile(&files_, "/wrong").status().code(), Code::kInvalidArgument) << wrong;
  }
}

TEST_F(SnapshotFileTest, AWriterThreadProducesTheSameFile) {
  AddLargeValues();
  const std::string whole = Saved();
  ASSERT_TRUE(SaveChunks(&files_, Chunks(), {}, true).ok());
  EXPECT_EQ(ReadBytes(&files_, kSnapshotPath), whole);
}

TEST_F(SnapshotFileTest, AFailedWriterThreadLeavesNoFile) {
  AddLargeValues();
  const std::vector<std::string> chunks = Chunks();
  for (const uint64_t failing : {1, 2, 4, 6}) {
    uint64_t writes = 0;
    files_.SetHook([&](const simfs::Operation& operation) {
      if (operation.kind != simfs::OperationKind::kWrite || ++writes < failing) {
        return simfs::Fault();
      }
      return simfs::Fault{.kind = simfs::Fault::Kind::kError,
                          .status = ResourceExhausted("the disk is full")};
    });
    EXPECT_EQ(SaveChunks(&files_, chunks, {}, true).code(), Code::kResourceExhausted) << failing;
    files_.SetHook({});
    EXPECT_TRUE(files_.List("/").value().empty()) << failing;
  }
}

TEST_F(SnapshotFileTest, ReadsFilesOfSeveralBlocks) {
  AddLargeValues();
  const std::string whole = Saved(kSnapshotKey);
  ASSERT_TRUE(VerifyFile(&files_, kSnapshotKey).ok());
  for (int sample = 0; sample < 10; ++sample) {
    std::string changed = whole;
    const size_t at = prng_.Below(whole.size());
    changed[at] = static_cast<char>(changed[at] ^ (1 << prng_.Below(8)));
    WriteBytes(&files_, kSnapshotPath, changed);
    ASSERT_FALSE(VerifyFile(&files_, kSnapshotKey).ok()) << at;
  }
}

// An attacker who can write to the backup folder but has no key could replace the file.
TEST_F(SnapshotFileTest, WithAKeyAnUnencryptedFileIsRefused) {
  Saved();
  const auto found = VerifyFile(&files_, kSnapshotKey);
  EXPECT_EQ(found.status().code(), Code::kFailedPrecondition) << found.status();
  EXPECT_THAT(std::string(found.status().message()), HasSubstr("leave out --key-file"));
  EXPECT_TRUE(VerifyFile(&files_).ok());
}

TEST_F(SnapshotFileTest, ASecondSaveToTheSamePathIsRefused) {
  const std::vector<std::string> chunks = ChunksOf(world_.store().view());
  auto first = CreateSnapshot(&files_, kSnapshotPath);
  ASSERT_TRUE(first.ok()) << first.status();
  for (const std::string& chunk : chunks) {
    ASSERT_TRUE((*first)->AddChunk(chunk).ok());
    const auto second = CreateSnapshot(&files_, kSnapshotPath);
    ASSERT_EQ(second.status().code(), Code::kUnavailable);
    EXPECT_THAT(std::string(second.status().message()), HasSubstr("another path"));
  }
  ASSERT_TRUE((*first)->Complete().ok());
  EXPECT_TRUE(VerifyFile(&files_).ok());
  EXPECT_TRUE(CreateSnapshot(&files_, kSnapshotPath).ok()) << "the first writer has finished";
}

// Another program may ignore the lock, or the disk may return wrong data.
TEST_F(SnapshotFileTest, AFileThatWasChangedDuringTheSaveReplacesNothing) {
  const std::string older = Saved();
  world_.Put("k1", "newer");
  const std::vector<std::string> chunks = ChunksOf(world_.store().view());
  auto writer = CreateSnapshot(&files_, kSnapshotPath);
  ASSERT_TRUE(writer.ok()) << writer.status();
  for (const std::string& chunk : chunks) {
    ASSERT_TRUE((*writer)->AddChunk(chunk).ok());
  }
  const std::string part = std::string(kSnapshotPath) + ".part";
  WriteBytes(&files_, part, std::string(ReadBytes(&files_, part).size(), 'x'));
  EXPECT_EQ((*writer)->Complete().code(), Code::kDataLoss);
  EXPECT_EQ(ReadBytes(&files_, kSnapshotPath), older);
}

}  // namespace
}  // namespace keel::backup
