// Tests the pages that a query reader ends by their size.
#include "kv/table/query_reader.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/read/read_txn.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

TEST(QueryReaderTest, APageEndsByItsSizeAndItsCheckEndsThereToo) {
  StoreWorld world;
  world.Apply(TableOp{.name = "t", .indexes = {{{"user"}}}});
  const std::string row = R"({"user":1,"text":")" + std::string(kQueryPageBytes / 8, 'x') + "\"}";
  for (uint64_t number = 1; number <= 12; ++number) world.Put("t/" + IdOfNumber(number), row);
  std::vector<QueryOp> checks;
  std::vector<size_t> sizes;
  QueryOp query{.table = "t", .equal = R"({"user":1})", .limit = kLimitBySize};
  do {
    const Outcome read = ReadTxn(*world.store().view(), {.success = {query}}, 0).value();
    const auto& page = std::get<QueryResult>(std::get<TxnResult>(read.answer).results.front());
    sizes.push_back(page.rows.size());
    checks.push_back(query);
    checks.back().is_check = true;
    checks.back().digest = page.digest;
    query.cursor = page.cursor;
  } while (!query.cursor.empty());
  ASSERT_EQ(sizes, std::vector<size_t>({8, 4}));

  const auto holds = [&](const QueryOp& check) {
    TxnOp txn{.success = {check, PutOp{.key = "other"}}};
    txn.mode = TxnMode::kSteps;
    return std::get<TxnResult>(world.Apply(txn).answer).succeeded;
  };
  EXPECT_TRUE(holds(checks[0]) && holds(checks[1]));
  world.Put("t/" + IdOfNumber(9), row);
  EXPECT_TRUE(holds(checks[0]));
  EXPECT_FALSE(holds(checks[1]));
  world.Put("t/" + IdOfNumber(8), row);
  EXPECT_FALSE(holds(checks[0]));
}

}  // namespace
}  // namespace keel::kv
