#include "server/node/integrity/value_repair.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "kv/command/command.h"
#include "server/node/messages/envelope.h"
#include "server/node/storage/level_engine_storage.h"
#include "tests/support/node/parts.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

// A member whose store has one large value in a value file.
class ValueRepairTest : public testing::Test {
 protected:
  ValueRepairTest() {
    const std::string put = kv::EncodeClusterCommand(kv::PutOp{.key = "k", .value = value_});
    const node::Envelope envelope{.id = {.proposer = NodeId(2)}, .command = put};
    const raft::Entry entry{.term = Term(1),
                            .index = Index(1),
                            .kind = raft::EntryKind::kCommand,
                            .payload = node::EncodeEnvelopes({&envelope, 1})[0]};
    EXPECT_TRUE(machine_->Apply({&entry, 1}).ok());
    EXPECT_TRUE(machine_->Sync().ok());
    name_ = {"k", machine_->view()->revision()};
  }
  void DamageValue() {
    for (const auto& [path, bytes] : files_.ImageNow().files) {
      const size_t at = bytes->find(value_);
      if (!path.ends_with(".values") || at == std::string::npos) continue;
      ASSERT_TRUE(files_.FlipBit(path, 8 * (at + 500)).ok());
    }
  }
  bool CanRead() { return machine_->view()->Get(name_.key, name_.mod).ok(); }

  const std::string value_ = std::string(1'000, 'v');
  node::ValueName name_;
  World world_{1};
  SimClock clock_{&world_, 0};
  simfs::SimulatedFileSystem files_;
  const std::unique_ptr<node::LevelEngineStorage> states_ =
      node::LevelEngineStorage::Open(
          {.files = &files_, .clock = &clock_, .deterministic = true, .inline_bytes_max = 20},
          "/kv")
          .value();
  const std::unique_ptr<node::StateMachine> machine_ =
      node::StateMachine::Open({.self = NodeId(1)}, states_->OpenActive().value()).value();
  SimExecutor role_{&world_, {}};
  RecordingTransport transport_;
  std::vector<node::ValueName> repaired_;
  node::ValueRepair repair_{
      {.self = NodeId(1),
       .roles = {&role_, &role_, &role_, &role_},
       .machine = machine_.get(),
       .transport = &transport_,
       .on_repaired = [this](const node::ValueName& name) { repaired_.push_back(name); },
       .on_failed = [](const Status& failure) { ADD_FAILURE() << failure; }}};
};

TEST_F(ValueRepairTest, SendsCopiesOfTheValuesThatItHasUntilTheShutdown) {
  const node::ValueRequest request{.names = {{"other", name_.mod}, name_}};
  repair_.OnRequest(NodeId(2), request);
  world_.RunFor(0);
  const auto replies = transport_.Take<node::ValueReply>(NodeId(2));
  ASSERT_EQ(replies.size(), 1u);
  EXPECT_EQ(replies[0].value.view(), value_);
  repair_.OnRequest(NodeId(2), request);
  repair_.Shutdown();
  world_.RunFor(0);
  EXPECT_TRUE(transport_.Take<node::ValueReply>(NodeId(2)).empty());
}

TEST_F(ValueRepairTest, AsksForADamagedValueAndAcceptsOnlyATrueCopy) {
  DamageValue();
  ASSERT_FALSE(CanRead());
  repair_.RequestDamaged(raft::Config::OfVoters({NodeId(1), NodeId(2)}));
  EXPECT_EQ(transport_.Take<node::ValueRequest>(NodeId(2)).at(0).names, std::vector{name_});
  repair_.OnReply({.name = name_, .value = Payload::Of(std::string(1'000, 'w'))});
  world_.RunFor(0);
  EXPECT_TRUE(repaired_.empty());
  repair_.OnReply({.name = name_, .value = Payload::Of(value_)});
  world_.RunFor(0);
  EXPECT_EQ(repaired_, std::vector{name_});
  EXPECT_TRUE(CanRead());
}

}  // namespace
}  // namespace keel::node_test
