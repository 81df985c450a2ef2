// Tests of the writer and the reader of etcd's database. tests/system/migration checks both against
// etcd.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/watch/history_cache.h"
#include "server/backup/etcd/database.h"
#include "server/backup/etcd/database_writer.h"
#include "server/etcd_import/store_image.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

using testing::HasSubstr;

class EtcdFilesTest : public testing::Test {
 protected:
  std::string Database() {
    std::string bytes;
    for (EtcdDatabaseWriter writer(world_.store().view()); !writer.done();) {
      const Result<std::string> piece = writer.Next();
      KEEL_CHECK(piece.ok()) << piece.status();
      bytes += *piece;
    }
    return bytes;
  }
  static std::string WithSum(const std::string& bytes) {
    Sha256 sum;
    sum.Add(bytes);
    return bytes + sum.Finish();
  }
  // Loads the file into `copy`, as a restore does.
  Status Load(const std::string& bytes, bool requires_sum, kv::StoreWorld* copy) {
    WriteBytes(&files_, kSnapshotPath, bytes);
    KEEL_ASSIGN_OR_RETURN(const std::shared_ptr<const EtcdDatabase> database,
                          EtcdDatabase::Open({&files_, kSnapshotPath, requires_sum}));
    return restore::LoadImage(*database, Revision(1), [&](kv::SourceUpdate update) {
      update.after = copy->store().state().revision;
      const kv::KvError error =
          copy->Apply(kv::EncodeUpdate(update, SIZE_MAX).front(), kv::Origin::OfCluster()).error;
      return error == kv::KvError::kNone ? Status() : DataLoss(std::string(KvErrorText(error)));
    });
  }

  kv::StoreWorld world_;
  simfs::SimulatedFileSystem files_;
};

TEST_F(EtcdFilesTest, ACopyThroughTheFileHasTheSameKeysAndAValidState) {
  FillStore(&world_);
  world_.Apply(kv::CompactOp{world_.store().state().revision});  // at a deletion
  FillStore(&world_);
  kv::StoreWorld copy;
  const std::string file = Database();
  ASSERT_EQ(Load(WithSum(file), true, &copy), Status());
  ASSERT_EQ(SaveChunks(&files_, ChunksOf(copy.store().view())), Status());
  const Result<SnapshotFindings> found = VerifyFile(&files_);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->state.revision, world_.store().state().revision);
  EXPECT_EQ(found->state.compacted, world_.store().state().compacted);
  EXPECT_EQ(copy.store().leases().leases(), world_.store().leases().leases());
  const kv::RangeRequest all{.keys = kv::PrefixRange("")};
  EXPECT_EQ(*copy.store().view()->Range(all), *world_.store().view()->Range(all));
  std::vector<kv::RevisionEvents> events;
  Revision next;
  kv::HistoryCache history({.bytes_max = 1 << 20});
  ASSERT_EQ(history.Read(*copy.store().view(), found->state.compacted, 1, all.keys, &events, &next),
            Status());
  ASSERT_FALSE(events.empty());
  EXPECT_EQ(events.front().events.front().kind, kv::EventKind::kDelete);
}

TEST_F(EtcdFilesTest, AnEmptyStoreHasADatabaseToo) {
  kv::StoreWorld copy;
  ASSERT_EQ(Load(WithSum(Database()), true, &copy), Status());
  EXPECT_EQ(copy.store().state().revision, Revision(1));
}

TEST_F(EtcdFilesTest, ATreeOfThreeLevelsHasEveryRecordAndWastesLittle) {
  Prng prng(3);
  std::vector<std::string> values(8'000);
  BoltWriter::BucketSize size;
  for (std::string& value : values) {
    value.assign(prng.Below(500) == 0 ? 200'000 : prng.Below(2'000),
                 static_cast<char>(prng.Next()));
    size.Add(6, value.size());
  }
  BoltWriter writer({size});
  for (size_t i = 0; i < values.size(); ++i) writer.Add(std::to_string(100'000 + i), values[i]);
  writer.EndBucket("key");
  while (writer.rest_bytes() > 0) writer.WriteEnd();
  const std::string bytes = writer.Take();
  EXPECT_LT(bytes.size(), size.bytes / 100 * 109);
  WriteBytes(&files_, kSnapshotPath, bytes);
  const auto reader = BoltReader::Open(*files_.OpenReadable(kSnapshotPath, AccessPattern::kRandom));
  ASSERT_TRUE(reader.ok()) << reader.status();
  std::vector<std::string> read;
  const auto add = [&](std::string_view /*key*/, std::string_view value) {
    read.emplace_back(value);
    return Status();
  };
  ASSERT_EQ((*reader)->ForEach("key", add), Status());
  EXPECT_TRUE(read == values);
}

// Without the checksum, damage may go unnoticed, but it must not crash the reader or the store.
TEST_F(EtcdFilesTest, DamageIsRefusedWithItsPlace) {
  FillStore(&world_);
  const std::string whole = WithSum(Database());
  for (size_t at = 0; at < whole.size(); at += at % 4096 < 48 ? 1 : 251) {
    std::string changed = whole;
    changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
    kv::StoreWorld copy;
    const Status refused = Load(changed, true, &copy);
    ASSERT_EQ(refused.code(), Code::kDataLoss) << at << ": " << refused;
    ASSERT_THAT(std::string(refused.message()), HasSubstr("at byte")) << at;
    (void)Load(changed.substr(0, changed.size() - kSumBytes), false, &copy);
  }
  for (size_t size = 0; size < whole.size(); size += size + 4096 < whole.size() ? 512 : 16) {
    kv::StoreWorld copy;
    ASSERT_THAT(std::string(Load(whole.substr(0, size), true, &copy).message()),
                HasSubstr(" byte "))
        << size;
  }
}

TEST(StoreImage, APutAndADeletionInOneRevisionBecomeTheirEffect) {
  const Revision at(5);
  std::vector<kv::KeyValue> changes = {
      {"new", "v", at, at, 1},   {"old", "v", Revision(2), at, 2},
      {"other", "v", at, at, 1}, {.key = "new", .mod = at},
      {.key = "old", .mod = at}, {.key = "other", .mod = at.Next()}};
  const std::vector<kv::KeyValue> wanted = {changes[2], changes[4], changes[5]};
  restore::MergeRepeatedKeys(&changes);
  EXPECT_EQ(changes, wanted);
}

}  // namespace
}  // namespace keel::backup
