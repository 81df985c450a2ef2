// Data of the development builds before the first published version is refused with advice. It must
// not be taken for damage, and then be repaired, cut or replaced.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "base/checksum.h"
#include "base/coding.h"
#include "base/magic.h"
#include "kv/engine/level_engine.h"
#include "kv/engine/level_log.h"
#include "kv/snapshot/snapshot_format.h"
#include "server/backup/archive/manifest.h"
#include "server/backup/archive/segment.h"
#include "server/backup/sealed_bytes.h"
#include "server/backup/snapshot_reader.h"
#include "server/node/storage/log_reader.h"
#include "server/node/storage/member_files.h"
#include "server/peer/framing.h"
#include "server/storage/encryption/data_directory.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"
#include "wal/format.h"
#include "wal/recovery.h"
#include "wal/vote_file.h"

namespace keel::backup {
namespace {

class PrereleaseTest : public testing::Test {
 protected:
  PrereleaseTest() { EXPECT_TRUE(files_.CreateDirectory("/d").ok()); }

  static std::string OldFile(std::string_view begin) {
    return std::string(begin) + std::string(20'000, 'x');
  }
  void Write(const std::string& path, std::string_view bytes) {
    WriteBytes(&files_, path, bytes);
    written_ = files_.ImageNow().Hash();
  }
  void ExpectRefused(const Status& status, const std::string& subject) {
    EXPECT_EQ(status.code(), Code::kFailedPrecondition) << status;
    EXPECT_THAT(std::string(status.message()),
                testing::AllOf(testing::HasSubstr(subject),
                               testing::HasSubstr("before Keel's first published version"),
                               testing::HasSubstr("keelctl snapshot restore")));
    if (written_ == 0) return;
    EXPECT_EQ(files_.ImageNow().Hash(), written_) << "a file has changed";
  }

  simfs::SimulatedFileSystem files_;
  uint64_t written_ = 0;
};

TEST_F(PrereleaseTest, ADataDirectoryIsRefusedBeforeItIsLocked) {
  Write("/d/member", OldFile("keel member\n"));
  for (const char* version : {"keel 1\n", "keel 2\n", "keel 3\n", "keel.dir 1\n", "keel.dir 2\n"}) {
    Write("/d/VERSION", version);
    ExpectRefused(node::MemberFiles::Open(&files_, {.directory = "/d"}).status(), "/d");
  }
}

TEST_F(PrereleaseTest, AVoteFileIsRefused) {
  Write("/d/vote", OldFile("KEELVOTE"));
  ExpectRefused(wal::VoteFile::Open(&files_, {.path = "/d/vote"}).status(), "/d/vote");
}

TEST_F(PrereleaseTest, ALogIsRefusedEvenIfItIsEncrypted) {
  const std::string path = "/d/" + wal::SegmentName(1);
  for (const char* begin : {"KEEL-WAL", "KEEL-ENC"}) {
    Write(path, OldFile(begin));
    node::LogReader reader;
    ExpectRefused(wal::Recover(&files_, {.directory = "/d"}, &reader).status(), path);
  }
}

TEST_F(PrereleaseTest, AStoreIsRefusedAndItsLogIsNotCut) {
  const kv::Manifest manifest{.comparator = "leveldb.BytewiseComparator", .log_number = 3};
  Write("/d/LOCK", "");
  Write("/d/CURRENT", "MANIFEST-000002\n");
  Write("/d/MANIFEST-000002", kv::FrameLevelRecord(manifest.Encode(), 0));
  Write("/d/000003.log", "records that this build cannot read");
  ExpectRefused(
      kv::LevelEngine::Open({.files = &files_, .directory = "/d", .deterministic = true}).status(),
      "/d");
}

TEST_F(PrereleaseTest, TheKeysOfAnEncryptedDirectoryAreRefused) {
  Write("/d/keys", OldFile("KEELKEYS"));
  const std::string key(kKeyBytes, 'k');
  ExpectRefused(encryption::CheckKeys(&files_, {.data_directory = "/d", .key = key}), "/d/keys");
}

TEST_F(PrereleaseTest, ASnapshotIsRefusedAsAFileAndAsChunks) {
  Write(kSnapshotPath, OldFile("KEELSNAP"));
  ExpectRefused(VerifyFile(&files_).status(), kSnapshotPath);
  uint64_t chain = 0;
  ExpectRefused(SaveChunks(&files_, {kv::SealChunk("\x01\x01\x05\x01\x05", &chain)}), "snapshot");
}

TEST_F(PrereleaseTest, TheFilesOfAnArchiveAreRefused) {
  ExpectRefused(OpenSegment({.name = "s", .bytes = OldFile("KEELARCH")}).status(), "archive");
  std::string manifest(magic::kArchiveManifest);
  AppendFixed32(&manifest, 1);
  AppendChecksum(&manifest);
  ExpectRefused(DecodeManifest(manifest, {}).status(), "it has a format");
}

TEST_F(PrereleaseTest, APeerIsRefusedAtItsFirstFrame) {
  const std::string body = "hello";
  const auto kind = static_cast<uint8_t>(peers::FrameKind::kHello);
  std::string bytes;
  AppendFixed32(&bytes, static_cast<uint32_t>(body.size()));
  bytes.push_back(static_cast<char>(kind));
  AppendFixed32(&bytes, Checksum32(body, body.size() << 8 | kind));
  peers::FrameReader reader(1'000);
  reader.Append(bytes + body);
  peers::FrameReader::Frame frame;
  EXPECT_EQ(reader.Next(&frame), peers::FrameReader::Outcome::kBroken);
  EXPECT_THAT(std::string(reader.reason().message()),
              testing::HasSubstr("first published version"));
}

}  // namespace
}  // namespace keel::backup
