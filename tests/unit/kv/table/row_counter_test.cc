// Tests that the next number of a table is above those of all rows that it has had.
#include "kv/table/row_counter.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class RowCounterTest : public testing::Test {
 protected:
  RowCounterTest() { world_.Apply(TableOp{.name = "t"}); }

  static PutOp PutRow(uint64_t number) { return {.key = "t/" + IdOfNumber(number), .value = "{}"}; }
  static InsertOp InsertRow(uint64_t number) {
    return {.table = "t", .id = IdOfNumber(number), .value = "{}"};
  }
  // Returns the number of an insert after the operations of the same transaction.
  uint64_t Next(std::vector<RequestOp> ops = {}) {
    ops.emplace_back(InsertOp{.table = "t", .value = "{}"});
    const Outcome outcome = world_.Apply(TxnOp{.success = std::move(ops)});
    if (outcome.error != KvError::kNone) return 0;
    return std::get<InsertResult>(std::get<TxnResult>(outcome.answer).results.back()).number;
  }
  void DeleteRows() { world_.Apply(DeleteRangeOp{.keys = RowsOf("t")}); }

  StoreWorld world_;
};

TEST_F(RowCounterTest, ItFollowsInsertsWithIdsAndPutsEvenIfTheirRowsAreDeleted) {
  EXPECT_EQ(Next(), 1u);
  world_.Apply(TxnOp{.success = {InsertRow(1'100), InsertRow(1'001)}});
  DeleteRows();
  EXPECT_EQ(Next(), 1'101u);
  world_.Apply(PutRow(2'000));
  world_.Apply(PutRow(5));
  DeleteRows();
  EXPECT_EQ(Next(), 2'001u);
  EXPECT_EQ(Next({InsertRow(3'000)}), 3'001u);
  EXPECT_EQ(Next({InsertOp{.table = "t", .value = "{}"}, PutRow(4'000)}), 4'001u);
}

TEST_F(RowCounterTest, ACopyOfALowerCounterInTheSameTransactionIsRaisedToo) {
  const PutOp counter{.key = CounterKey("t"), .value = "1"};
  EXPECT_EQ(world_.Apply(TxnOp{.success = {counter, PutRow(70)}}).error, KvError::kNone);
  DeleteRows();
  EXPECT_EQ(Next(), 71u);
}

TEST_F(RowCounterTest, ARefusedTransactionLeavesItAlone) {
  world_.Apply(TxnOp{.success = {PutRow(70), PutOp{.key = "t/a", .value = "no row"}}});
  EXPECT_EQ(Next(), 1u);
}

TEST_F(RowCounterTest, ANewTableCountsTheRowsThatAreOlderThanItself) {
  EXPECT_EQ(Next(), 1u);
  world_.Apply(TableOp{.action = TableAction::kDrop, .name = "t"});
  world_.Apply(PutRow(1'100));
  world_.Apply(TableOp{.name = "t"});
  DeleteRows();
  EXPECT_EQ(Next(), 1'101u);
}

TEST_F(RowCounterTest, ADeletedCounterBeginsAfterTheHighestRow) {
  world_.Apply(PutRow(1'100));
  world_.Apply(DeleteRangeOp{{CounterKey("t")}});
  world_.Apply(PutRow(5));
  EXPECT_EQ(Next(), 1'101u);
}

TEST_F(RowCounterTest, AHugeIdDoesNotUseUpTheNumbers) {
  world_.Apply(PutRow(INT64_MAX));
  EXPECT_EQ(Next(), 1u);
  EXPECT_EQ(Next({InsertRow(INT64_MAX - 1)}), 2u);
  world_.Apply(PutRow(kFollowedNumberMax));
  EXPECT_EQ(Next(), kFollowedNumberMax + 1);
}

}  // namespace
}  // namespace keel::kv
