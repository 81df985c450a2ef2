#include "server/node/storage/record_writer.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "tests/support/node/parts.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

class RecordWriterTest : public testing::Test {
 protected:
  void Save(const std::string& config) {
    writer_.SaveConfig({Index(5), Term(1)}, config, [this, config] { saved_.push_back(config); });
  }

  World world_{1};
  SimExecutor role_{&world_, {}};
  const node::Roles roles_{&role_, &role_, &role_, &role_, &role_};
  BootstrappedDirectory directory_;
  node::RecoveredMember member_ = directory_.Recover().value();
  const node::MemberFiles& files_ = *member_.files;
  std::vector<std::string> saved_;
  std::vector<raft::Position> voided_;
  node::WalWriter log_{{.roles = roles_}, std::move(member_.log)};
  node::RecordWriter writer_{
      {.roles = roles_,
       .log = &log_,
       .on_voided = [this](const raft::Position& entry) { voided_.push_back(entry); },
       .on_failed = [](const Status& failure) { ADD_FAILURE() << failure; }},
      std::move(member_.files)};
};

TEST_F(RecordWriterTest, AFullDiskDelaysAllConfigsAndThenTheNewestIsSaved) {
  directory_.files.SetCapacity(directory_.files.UsedBytes());
  for (const char* config : {"a", "b", "c"}) Save(config);
  world_.RunFor(1'000'000);
  EXPECT_TRUE(saved_.empty());
  directory_.files.SetCapacity(uint64_t{1} << 30);
  world_.RunFor(1'000'000);
  EXPECT_EQ(saved_, (std::vector<std::string>{"a", "b", "c"}));
  EXPECT_EQ(files_.record().config, "c");
}

TEST_F(RecordWriterTest, AConfigThatIsOnDiskNeedsNoWrite) {
  Save(files_.record().config);
  EXPECT_EQ(saved_.size(), 1u);
  EXPECT_FALSE(world_.RunOne());
}

TEST_F(RecordWriterTest, EachVoidedEntryIsReportedOnce) {
  const std::vector<raft::Position> list{{Index(3), Term(1)}, {Index(4), Term(1)}};
  writer_.SaveVoided({list[0]});
  writer_.SaveVoided(list);
  world_.RunFor(0);
  EXPECT_EQ(voided_, list);
  EXPECT_EQ(files_.record().voided, list);
}

TEST_F(RecordWriterTest, OnlyTheStopMarkIsReportedAfterTheShutdown) {
  Save("a");
  writer_.Shutdown();
  bool is_marked = false;
  writer_.MarkStop(Index(5), [&] { is_marked = true; });
  world_.RunFor(0);
  EXPECT_TRUE(saved_.empty());
  EXPECT_TRUE(is_marked);
}

}  // namespace
}  // namespace keel::node_test
