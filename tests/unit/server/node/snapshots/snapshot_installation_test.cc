#include "server/node/snapshots/snapshot_installation.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "kv/snapshot/snapshot_reader.h"
#include "tests/support/node/parts.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

class SnapshotInstallationTest : public testing::Test {
 protected:
  static constexpr raft::Position kEnd{Index(1), Term(1)};

  void ReceiveSnapshot() {
    SimEngineStorage states({});
    const auto machine = node::StateMachine::Open({}, states.OpenActive().value()).value();
    const raft::Entry entry{.term = kEnd.term, .index = kEnd.index, .kind = raft::EntryKind::kNoop};
    ASSERT_TRUE(machine->Apply({&entry, 1}).ok());
    kv::SnapshotReader reader(machine->view(), {.chunk_bytes = 1'000});
    uint64_t number = 0;
    for (auto chunk = reader.Next(); chunk.ok() && !chunk->empty(); chunk = reader.Next()) {
      installation_.OnChunk(
          NodeId(2),
          {.transfer = 1, .last = kEnd, .number = number++, .bytes = Payload::Of(*chunk)});
      world_.RunFor(0);
    }
  }
  // The core accepts the snapshot, and then an entry after it.
  void WriteSnapshotAndEntry() {
    installation_.Write(
        {.id = raft::PersistId(1), .vote = raft::Vote{.term = Term(1)}, .snapshot = meta_});
    const raft::Entry entry{.term = Term(1), .index = Index(2), .kind = raft::EntryKind::kNoop};
    installation_.Write({.id = raft::PersistId(2), .entries = {entry}});
  }
  node::SnapshotInstallation::Options InstallationOptions() {
    return {.receiver = {.roles = roles_,
                         .states = &directory_.states,
                         .answer = [](NodeId, const node::SnapshotAck&) {}},
            .core = &core_,
            .log = &log_,
            .apply = &apply_,
            .record = &record_,
            .on_state_replaced = [](const std::string&, Index) { return std::string("names"); },
            .on_installed = [this] { EXPECT_EQ(files_.record().base, kEnd); },
            .on_failed = [](const Status& failure) { ADD_FAILURE() << failure; }};
  }

  World world_{1};
  SimExecutor role_{&world_, {}};
  SimExecutor apply_role_{&world_, {}};
  const node::Roles roles_{
      .node = &role_, .wal = &role_, .apply = &apply_role_, .pool = &role_, .transfer = &role_};
  BootstrappedDirectory directory_;
  node::RecoveredMember member_ = directory_.Recover().value();
  const node::MemberFiles& files_ = *member_.files;
  const wal::VoteFile& vote_ = *member_.log.vote;
  raft::Raft core_{member_.options.raft, std::move(member_.core)};
  const raft::SnapshotMeta meta_{.last = kEnd, .config = core_.configs().At(Index())};
  raft::PersistId durable_;
  node::LogPlaces places_;
  node::WalWriter log_{
      {.roles = roles_, .places = &places_, .on_done = [this](auto id) { durable_ = id; }},
      std::move(member_.log)};
  node::ApplyLoop apply_{{.roles = roles_}, std::move(member_.machine)};
  node::RecordWriter record_{{.roles = roles_, .log = &log_}, std::move(member_.files)};
  node::SnapshotInstallation installation_{InstallationOptions()};
};

TEST_F(SnapshotInstallationTest, TheCoreGetsAnOfferOnlyAfterItsData) {
  const raft::Message offer{.body = raft::InstallSnapshot{.meta = meta_}};
  EXPECT_FALSE(installation_.MayPassToCore(offer));
  ReceiveSnapshot();
  EXPECT_TRUE(installation_.MayPassToCore(offer));
}

TEST_F(SnapshotInstallationTest, SavesTheVoteThenTheStateAndThenWritesTheLog) {
  ReceiveSnapshot();
  apply_role_.SetStalled(true);
  WriteSnapshotAndEntry();
  world_.RunFor(1'000'000);
  EXPECT_TRUE(installation_.is_running());
  EXPECT_EQ(vote_.record().term, Term(1));
  EXPECT_TRUE(durable_.IsNone());
  apply_role_.SetStalled(false);
  world_.RunFor(1'000'000);
  EXPECT_FALSE(installation_.is_running());
  EXPECT_EQ(apply_.machine().view()->applied(), kEnd.index);
  EXPECT_EQ(files_.record().config, meta_.config->Encode("names"));
  EXPECT_EQ(durable_, raft::PersistId(2));
}

TEST_F(SnapshotInstallationTest, NoWriteIsConfirmedAfterTheShutdown) {
  ReceiveSnapshot();
  WriteSnapshotAndEntry();
  installation_.Shutdown();
  world_.RunFor(1'000'000);
  EXPECT_TRUE(durable_.IsNone());
}

}  // namespace
}  // namespace keel::node_test
