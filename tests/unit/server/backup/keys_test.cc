#include "server/backup/keys.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/bytes.h"
#include "server/backup/archive/manifest.h"
#include "server/backup/archive/segment.h"
#include "server/backup/restore/member_keys.h"
#include "server/storage/encryption/data_directory.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

const std::string kFirstRecoveryKey(kKeyBytes, '1');
const std::string kSecondRecoveryKey(kKeyBytes, '2');

Keys KeysWriting(const Key& key) {
  Keys keys;
  keys.Use(key);
  return keys;
}

Code OpenSegmentOf(const Keys& writer, const Keys& reader) {
  const std::string bytes = SealSegment({.entries = {{.payload = "order"}}}, writer)->bytes;
  return OpenSegment({.name = "segment", .bytes = bytes, .keys = reader}).status().code();
}

// The first value is that of test case 3 in RFC 5869.
TEST(BackupKeys, TheDerivationIsHkdfAndAWrappedKeyIsChecked) {
  EXPECT_EQ(Hex(Hkdf(std::string(22, '\x0b'), "")),
            "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d");
  for (const std::string& plain : {std::string("1"), std::string(41, 'k')}) {
    std::string wrapped = WrapKeys(kFirstRecoveryKey, plain);
    EXPECT_EQ(UnwrapKeys(kFirstRecoveryKey, wrapped), plain);
    EXPECT_EQ(UnwrapKeys(kSecondRecoveryKey, wrapped), std::nullopt);
    wrapped.back() ^= 1;
    for (size_t size = 0; size <= wrapped.size(); ++size)
      EXPECT_EQ(UnwrapKeys(kFirstRecoveryKey, wrapped.substr(0, size)), std::nullopt);
  }
}

TEST(BackupKeys, TheRecoveryKeyOpensEveryIdAndAHostOnlyItsOwn) {
  const Keys stolen = KeysWriting(DeriveNewKey(kFirstRecoveryKey).value());
  const Keys next = KeysWriting(DeriveNewKey(kFirstRecoveryKey).value());
  for (const Keys& writer : {stolen, next}) {
    EXPECT_EQ(OpenSegmentOf(writer, Keys::OfRecoveryKey(kFirstRecoveryKey)), Code::kOk);
    EXPECT_EQ(OpenSegmentOf(writer, Keys::OfKeyFile(kFirstRecoveryKey)), Code::kOk);
    EXPECT_EQ(OpenSegmentOf(writer, Keys::OfRecoveryKey(kSecondRecoveryKey)),
              Code::kFailedPrecondition);
  }
  EXPECT_EQ(OpenSegmentOf(next, stolen), Code::kFailedPrecondition);
  EXPECT_EQ(OpenSegmentOf(next, Keys::OfRecoveryKey(stolen.current().bytes)),
            Code::kFailedPrecondition);
}

TEST(BackupKeys, AnEncryptedArchiveHasNoPlainObjectAndShowsNoKey) {
  const Key older = DeriveKey(kFirstRecoveryKey, 1);
  Keys keys = KeysWriting(DeriveKey(kSecondRecoveryKey, 3));
  keys.Add(older);
  const std::string bytes =
      EncodeManifest({.catalogue = {.key = keys.current().name(), .timelines = {{1, 1}}}}, keys);
  EXPECT_EQ(bytes.find(older.bytes), std::string::npos);
  const Manifest manifest = DecodeManifest(bytes, {}).value();
  EXPECT_FALSE(UnlockArchive(manifest, Keys::OfRecoveryKey(kFirstRecoveryKey)).ok());
  const Keys unlocked = UnlockArchive(manifest, Keys::OfRecoveryKey(kSecondRecoveryKey)).value();
  EXPECT_EQ(OpenSegmentOf(KeysWriting(older), unlocked), Code::kOk);
  EXPECT_EQ(OpenSegmentOf({}, unlocked), Code::kFailedPrecondition);
}

TEST(BackupKeys, EncryptionAtRestProtectsAMembersKeysAndEveryChangeIsNoticed) {
  simfs::SimulatedFileSystem disk;
  ASSERT_TRUE(disk.CreateDirectory("/data").ok());
  const std::string master_key(kKeyBytes, 'M');
  const Key key = DeriveKey(kFirstRecoveryKey, 1);
  const restore::MemberKeys keys{.keys = KeysWriting(key), .sealed_ca = "sealed"};
  ASSERT_TRUE(restore::MemberKeysFile::Open({&disk, "/data"})->Write(keys).ok());
  ASSERT_TRUE(encryption::PrepareDirectory(&disk, {"/data", master_key}, nullptr).ok());
  const auto file = restore::MemberKeysFile::Open({&disk, "/data", master_key}).value();
  EXPECT_TRUE(file.Read()->keys.Has(key.name()));
  ASSERT_TRUE(file.Write(keys).ok());
  EXPECT_EQ(file.Read()->sealed_ca, "sealed");
  EXPECT_EQ(restore::ReadMemberKeys({&disk, "/data"}).status().code(), Code::kUnauthenticated);
  const std::string whole = ReadBytes(&disk, "/data/backup-keys");
  for (size_t at = 0; at < whole.size(); ++at) {
    std::string changed = whole;
    changed[at] ^= 1;
    WriteBytes(&disk, "/data/backup-keys", changed);
    EXPECT_EQ(file.Read().status().code(), Code::kDataLoss) << at;
  }
  WriteBytes(&disk, "/data/backup-keys", whole);
  ASSERT_TRUE(disk.Remove(encryption::KeyRingPath("/data")).ok());
  EXPECT_EQ(restore::ReadMemberKeys({&disk, "/data"}).status().code(), Code::kDataLoss);
}

}  // namespace
}  // namespace keel::backup
