#include "server/process/backup_keys.h"

#include <gtest/gtest.h>

#include "api/keel/setup.pb.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::server {
namespace {

// A manifest wraps the writer's keys with the current one. A thief has that until the change is
// committed, so the next key must not be among them.
TEST(BackupKeys, AMemberWritesOnlyWithTheKeysThatItsStateNames) {
  const std::string recovery_key(kKeyBytes, 'R');
  simfs::SimulatedFileSystem disk;
  ASSERT_TRUE(disk.CreateDirectory("/data").ok());
  restore::MemberKeys held;
  for (const uint64_t id : {1u, 3u, 5u}) held.keys.Add(backup::DeriveKey(recovery_key, id));
  ASSERT_TRUE(restore::MemberKeysFile::Open({&disk, "/data"})->Write(held).ok());
  BackupKeys member;
  ASSERT_TRUE(member.Load({&disk, "/data"}).ok());
  api::SealedCa sealed;
  const auto name_next = [&](uint64_t id) {
    api::SealedCa::KeyName* const name = sealed.add_backup_keys();
    name->set_id(id);
    name->set_check(backup::DeriveKey(recovery_key, id).name().check);
    return member.ForWriting(sealed.SerializeAsString());
  };
  EXPECT_FALSE(member.ForWriting("").ok());
  EXPECT_EQ(name_next(1)->current().id, 1u);
  const backup::Keys writer = name_next(3).value();
  EXPECT_EQ(writer.current().id, 3u);
  EXPECT_TRUE(writer.Has(backup::DeriveKey(recovery_key, 1).name()));
  EXPECT_FALSE(writer.Has(backup::DeriveKey(recovery_key, 5).name()));
  EXPECT_EQ(name_next(7).status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(member.EncodeForPeer(), "");
}

}  // namespace
}  // namespace keel::server
