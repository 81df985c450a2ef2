// Cuts the power at every step of a takeover. tests/system/migration has the tests with real etcd.
#include "server/process/start/takeover.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/etcdserverpb/files.pb.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/mutex.h"
#include "server/backup/etcd/database_writer.h"
#include "server/backup/restore/parts.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::server {
namespace {

using etcdserverpb::WalRecord;

constexpr char kLogOfEtcd[] = "/d/member/wal/0000000000000000-0000000000000000.wal";

class TakeoverClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return 1; }
  [[nodiscard]] uint64_t WallUs() const override { return 1'000'000; }
};

class TakeoverCrash : public testing::Test {
 protected:
  TakeoverCrash() {
    kv::StoreWorld world;
    backup::FillStore(&world);
    std::string database;
    for (backup::EtcdDatabaseWriter writer(world.store().view()); !writer.done();)
      database += *writer.Next();
    applied_ = world.store().state().applied.value();
    revision_ = world.store().state().revision;
    simfs::SimulatedFileSystem files;
    for (const char* const path : {"/d", "/d/member", "/d/member/snap", "/d/member/wal"})
      KEEL_CHECK(files.CreateDirectory(path).ok());
    backup::WriteBytes(&files, "/d/member/snap/db", database);
    backup::WriteBytes(&files, kLogOfEtcd, MakeLog(1));
    etcd_ = files.ImageNow();
  }

  // Returns the log of a single member, with `puts` that its database lacks.
  [[nodiscard]] std::string MakeLog(uint64_t puts) const {
    std::string log;
    uint32_t crc = 0;
    const auto add = [&](WalRecord::Type type, const google::protobuf::Message& data) {
      WalRecord record;
      record.set_type(type);
      record.set_data(data.SerializeAsString());
      record.set_crc(crc = Crc32c(record.data(), crc));
      AppendFixed64(&log, record.ByteSizeLong());
      log += record.SerializeAsString();
    };
    etcdserverpb::WalMetadata metadata;
    metadata.set_member(7);
    add(WalRecord::METADATA, metadata);
    etcdserverpb::ConfChange change;
    change.set_member(7);
    etcdserverpb::InternalRaftRequest request;
    request.mutable_header();
    request.mutable_put()->set_key("only in the log");
    for (uint64_t index = 1; index <= applied_ + puts; ++index) {
      etcdserverpb::RaftEntry entry;
      entry.set_index(index);
      if (index == 1) entry.set_type(etcdserverpb::RaftEntry::MEMBER_CHANGE);
      entry.set_data(index == 1 ? change.SerializeAsString() : request.SerializeAsString());
      add(WalRecord::ENTRY, entry);
    }
    return log;
  }

  // Does what a start of keeld does.
  Status Start(FileSystem* files) {
    Takeover takeover(config_, files);
    if (takeover.IsUnfinished()) KEEL_RETURN_IF_ERROR(takeover.Finish());
    return takeover.FindsEtcd() ? takeover.Run({.clock = &clock_}) : Status();
  }

  void CheckAfterCrash(simfs::Image image) {
    const bool has_guard = image.Find("/d/proxy") != nullptr;
    uint64_t puts = 1;
    if (!has_guard) {
      ASSERT_NE(image.Find(kLogOfEtcd), nullptr) << "etcd would start empty";
      image.Replace(kLogOfEtcd, MakeLog(++puts));
    }
    simfs::SimulatedFileSystem files(image);
    files.SetCapacity(uint64_t{1} << 30);
    ASSERT_EQ(Start(&files), Status());
    ASSERT_TRUE(*files.Exists("/d/old-etcd/member/snap/db"));
    ASSERT_TRUE(*files.Exists("/d/proxy") && *files.Exists("/d/old-etcd/proxy"));
    ASSERT_FALSE(*files.Exists("/d/keel-takeover"));
    const auto member = node::MemberFiles::Open(&files, {.directory = "/d"});
    ASSERT_TRUE(member.ok()) << member.status();
    ASSERT_EQ((*member)->record().phase, node::MemberPhase::kMember);
    const auto engine = restore::OpenState({.files = &files, .clock = &clock_}, "/d/kv");
    ASSERT_TRUE(engine.ok()) << engine.status();
    ASSERT_EQ(kv::ReadStoreState(engine->get())->revision, revision_ + puts);
  }

  const Config config_{.name = "a",
                       .data_dir = "/d",
                       .initial_advertise_peer_urls = {"http://h:1"},
                       .takes_over = true};
  const TakeoverClock clock_{};
  uint64_t applied_ = 0;
  Revision revision_;
  simfs::Image etcd_;
};

TEST_F(TakeoverCrash, NeitherProgramStartsWithoutAllWrites) {
  simfs::SimulatedFileSystem files(etcd_);
  files.SetCapacity(uint64_t{1} << 30);
  std::vector<simfs::Image> images;
  std::set<uint64_t> hashes;
  const auto take_images = [&] {
    for (const simfs::Loss& loss : files.Losses({.seeds = 1, .cuts_max = 4})) {
      simfs::Image image = files.ImageAfter(loss);
      if (hashes.insert(image.Hash()).second) images.push_back(std::move(image));
    }
  };
  Mutex mutex;  // LevelDB has a thread of its own
  files.SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
    const MutexLock lock(&mutex);
    if (simfs::ChangesDisk(operation.kind)) take_images();
    return {};
  });
  ASSERT_EQ(Start(&files), Status());
  files.SetHook(nullptr);
  take_images();
  ASSERT_GT(images.size(), 50u);
  for (size_t i = 0; i < images.size(); ++i)
    ASSERT_NO_FATAL_FAILURE(CheckAfterCrash(images[i])) << "image " << i;
}

TEST_F(TakeoverCrash, AnErrorBeforeTheCommitLeavesEtcdsDirectoryAsItWas) {
  for (const std::string path :
       {"/d/keel-takeover/restoring", "/d/proxy", "/d/old-etcd", "/d/member"}) {
    simfs::SimulatedFileSystem files(etcd_);
    files.SetCapacity(uint64_t{1} << 30);
    files.SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
      if (!simfs::ChangesDisk(operation.kind) || operation.path != path) return {};
      return {.kind = simfs::Fault::Kind::kError, .status = Internal("the device is busy")};
    });
    EXPECT_FALSE(Start(&files).ok()) << path;
    EXPECT_EQ(files.ImageNow().Hash(), etcd_.Hash()) << path;
  }
}

}  // namespace
}  // namespace keel::server
