#include "tools/keelctl/commands/snapshot_saver.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <vector>

#include "base/fs/posix_file_system.h"
#include "net/io/system_clock.h"
#include "server/backup/snapshot_check.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::ctl {
namespace {

using Answers = std::vector<etcdserverpb::SnapshotResponse>;

class SnapshotSaverTest : public testing::Test {
 protected:
  SnapshotSaverTest() {
    std::filesystem::create_directory(directory_);
    backup::FillStore(&world_);
  }
  ~SnapshotSaverTest() override { std::filesystem::remove_all(directory_); }

  [[nodiscard]] static Answers AnswersOf(const std::vector<std::string>& blobs) {
    Answers answers;
    for (const std::string& blob : blobs) answers.emplace_back().set_blob(blob);
    answers.front().mutable_header()->set_cluster_id(77);
    return answers;
  }
  [[nodiscard]] Answers InChunks() { return AnswersOf(backup::ChunksOf(world_.store().view())); }
  Status Save(const Answers& answers) {
    KEEL_ASSIGN_OR_RETURN(auto file, backup::PartFile::Create(&files_, path_));
    SnapshotSaver saving(std::move(file), {.clock = &clock_});
    for (const auto& answer : answers) KEEL_RETURN_IF_ERROR(saving.Add(answer));
    return saving.Finish();
  }
  void ExpectSaved() {
    const auto source = backup::SnapshotFileReader::Open({.files = &files_, .path = path_});
    ASSERT_TRUE(source.ok()) << source.status();
    const auto found = backup::CheckSnapshot(source->get(), nullptr);
    ASSERT_TRUE(found.ok()) << found.status();
    EXPECT_EQ(found->state, world_.store().state());
    EXPECT_EQ((*source)->summary().cluster_id, 77u);
  }
  void ExpectNoFile() { EXPECT_TRUE(std::filesystem::is_empty(directory_)); }

  const std::string directory_ =
      testing::TempDir() + "keel_saving_test_" + std::to_string(::getpid());
  const std::string path_ = directory_ + "/saved.keel";
  PosixFileSystem files_;
  net::SystemClock clock_;
  kv::StoreWorld world_;
};

TEST_F(SnapshotSaverTest, SavesTheStateInTheChunks) {
  const Status saved = Save(InChunks());
  ASSERT_TRUE(saved.ok()) << saved;
  ExpectSaved();
}

TEST_F(SnapshotSaverTest, AnIncompleteResponseLeavesNoFile) {
  for (Answers answers = InChunks(); !answers.empty();) {
    answers.pop_back();
    ASSERT_FALSE(Save(answers).ok()) << answers.size();
    ExpectNoFile();
  }
}

}  // namespace
}  // namespace keel::ctl
