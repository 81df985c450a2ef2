#include <gtest/gtest.h>

#include <functional>
#include <string>

#include "kv/index/layout.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/random_commands.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

Result<SnapshotFindings> CheckStore(kv::StoreWorld* world) {
  simfs::SimulatedFileSystem files;
  KEEL_RETURN_IF_ERROR(SaveChunks(&files, ChunksOf(world->store().view())));
  return VerifyFile(&files);
}

TEST(StateCheckTest, AcceptsEveryStateThatAStoreReaches) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    kv::StoreWorld world;
    kv::RandomCommands random(seed);
    for (int step = 0; step < 400; ++step) {
      const kv::StoreState& state = world.store().state();
      world.now_ms += 10;
      world.ApplyBytes(kv::EncodeCommand(random.Next(
          {.revision = state.revision, .compacted = state.compacted, .term = state.applied_term})));
      if (step % 40 != 39) continue;
      const auto found = CheckStore(&world);
      ASSERT_TRUE(found.ok()) << "seed " << seed << " step " << step << ": " << found.status();
      ASSERT_EQ(found->state, world.store().state());
    }
  }
}

// Changes one record of a store directly, and expects that the check finds the contradiction.
class ContradictionTest : public testing::Test {
 protected:
  ContradictionTest() { FillStore(&world_); }
  void ExpectFoundAfter(const std::function<void(kv::WriteBatch*)>& change) {
    ASSERT_TRUE(CheckStore(&world_).ok());
    kv::WriteBatch batch;
    change(&batch);
    ASSERT_TRUE(world_.engine().Write(batch, world_.store().state().applied).ok());
    simfs::SimulatedFileSystem files;
    const Index applied = world_.store().state().applied;
    const auto view = std::make_shared<kv::ReadView>(
        kv::ReadView::Options{.engine = &world_.engine(),
                              .snapshot = world_.engine().Snapshot(),
                              .applied = applied,
                              .applied_term = world_.store().state().applied_term,
                              .revision = world_.store().state().revision,
                              .settings = std::make_shared<kv::Settings>()});
    const Status saved = SaveChunks(&files, ChunksOf(view));
    ASSERT_TRUE(saved.ok()) << saved;
    EXPECT_EQ(VerifyFile(&files).status().code(), Code::kDataLoss);
  }

  kv::StoreWorld world_;
};

TEST_F(ContradictionTest, FindsAMissingRevisionRecord) {
  ExpectFoundAfter(
      [&](kv::WriteBatch* batch) { batch->Delete(kv::layout::RevisionKey(Revision(9), 0)); });
}

TEST_F(ContradictionTest, FindsAMissingVersionOfAKey) {
  ExpectFoundAfter(
      [&](kv::WriteBatch* batch) { batch->Delete(kv::layout::DataKey("k7", Revision(9))); });
}

TEST_F(ContradictionTest, FindsAMissingLease) {
  ExpectFoundAfter(
      [&](kv::WriteBatch* batch) { batch->Delete(kv::layout::NumberKey(kv::Family::kLeases, 7)); });
}

TEST_F(ContradictionTest, FindsALeaseWithAnUnknownKey) {
  ExpectFoundAfter([&](kv::WriteBatch* batch) {
    batch->Put(kv::layout::AttachedKey(kv::LeaseId(7), "nobody"), {});
  });
}

TEST_F(ContradictionTest, FindsADeadlineThatIsMissingInTheIndex) {
  world_.Apply(kv::PutOp{.key = "login", .ttl_ms = 5});
  ExpectFoundAfter([&](kv::WriteBatch* batch) {
    batch->Delete(kv::layout::DeadlineKey(world_.now_ms + 5, "login"));
  });
}

TEST_F(ContradictionTest, FindsADeadlineThatNoSearchWouldReach) {
  world_.Apply(kv::PutOp{.key = "login", .ttl_ms = 5});
  ExpectFoundAfter([&](kv::WriteBatch* batch) {
    kv::StoreState state = world_.store().state();
    ++state.next_expiry_ms;
    batch->Put(kv::layout::NameKey(kv::Family::kState, kv::kStateName), EncodeState(state));
  });
}

TEST_F(ContradictionTest, FindsAWrongKeyCount) {
  ExpectFoundAfter([&](kv::WriteBatch* batch) {
    kv::StoreState state = world_.store().state();
    ++state.live_keys;
    batch->Put(kv::layout::NameKey(kv::Family::kState, kv::kStateName), EncodeState(state));
  });
}

TEST_F(ContradictionTest, FindsDataAfterTheLastRevision) {
  ExpectFoundAfter([&](kv::WriteBatch* batch) {
    batch->Put(kv::layout::DataKey("late", Revision(900)),
               kv::EncodeData({.create = Revision(900), .version = 1, .value = "v"}));
    std::string record = kv::EncodeRevision({.kind = kv::EventKind::kPut, .key = "late"});
    batch->Put(kv::layout::RevisionKey(Revision(900), 0), record);
    kv::StoreState state = world_.store().state();
    ++state.live_keys;
    state.live_bytes += 5;
    batch->Put(kv::layout::NameKey(kv::Family::kState, kv::kStateName), EncodeState(state));
  });
}

TEST_F(ContradictionTest, FindsARecordOfAnUnknownFamily) {
  ExpectFoundAfter([&](kv::WriteBatch* batch) { batch->Put("zz", "v"); });
}

}  // namespace
}  // namespace keel::backup
