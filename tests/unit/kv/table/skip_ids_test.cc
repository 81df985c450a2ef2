#include "kv/table/skip_ids.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/table/table.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class SkipIdsTest : public testing::Test {
 protected:
  SkipIdsTest() { world_.Apply(TableOp{.name = "t"}); }

  // Returns the new counter of the table t.
  std::string Skip(uint64_t count) {
    const std::vector<PutOp> puts = PlanSkippedIds(*world_.store().view(), count).value();
    return puts.empty() ? "none" : puts.back().value;
  }
  void PutRow(uint64_t number) { world_.Put("t/" + IdOfNumber(number), "{}"); }

  StoreWorld world_;
};

TEST_F(SkipIdsTest, ACounterThatDoesNotExistYetBeginsAfterTheHighestRow) {
  EXPECT_EQ(Skip(100), "100");
  PutRow(5'000);
  PutRow(INT64_MAX);
  world_.Apply(DeleteRangeOp{{CounterKey("t")}});
  world_.Put("t/05-is-no-number-at-all", "{}");
  EXPECT_EQ(Skip(100), "5100");
  EXPECT_EQ(Skip(0), "none");
}

TEST_F(SkipIdsTest, RowsAboveTheCounterCountOnlyIfALostInsertMayHaveRunIntoOne) {
  PutRow(5'000);
  world_.Put(CounterKey("t"), "7");
  EXPECT_EQ(Skip(100), "107");
  PutRow(107);
  world_.Put(CounterKey("t"), "7");
  EXPECT_EQ(Skip(100), "5100");
}

TEST_F(SkipIdsTest, ACounterNeverOverflowsAndIsNeverRepaired) {
  world_.Put(CounterKey("t"), "7");
  EXPECT_EQ(Skip(UINT64_MAX), std::to_string(INT64_MAX));
  for (const std::string& value :
       {std::string("-1"), std::string("x"), std::to_string(INT64_MAX)}) {
    world_.Put(CounterKey("t"), value);
    EXPECT_EQ(Skip(100), "none") << value;
  }
}

TEST_F(SkipIdsTest, APromotionRaisesTablesAndQueuesInOneRevision) {
  world_.Apply(TableOp{.name = "q", .is_queue = true});
  world_.Apply(TxnOp{.success = {InsertOp{.table = "t", .value = "{}"}}});
  const Revision through = world_.store().state().revision;
  SourceUpdate update{.after = Revision(1), .through = through, .is_loading = true};
  for (const Event& event : world_.events) update.changes.push_back(event.kv);
  StoreWorld standby;
  ASSERT_EQ(standby.Apply(EncodeUpdate(update, SIZE_MAX).front()).error, KvError::kNone);
  standby.Apply(EncodeUpdate({.after = through, .through = through}, SIZE_MAX).front());
  EXPECT_EQ(standby.Apply(PromoteOp{.bump_revision = 10, .skipped_ids = 100}).revision,
            through + 11);
  standby.Restart();
  const auto view = standby.store().view();
  EXPECT_EQ(view->Get(CounterKey("t"), view->revision())->value().value, "101");
  EXPECT_EQ(view->Get(CounterKey("q"), view->revision())->value().value, "100");
}

}  // namespace
}  // namespace keel::kv
