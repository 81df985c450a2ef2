// Tests which calls a transaction makes, and what they contain.
#include "client/cpp/core/workspace.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace keel {
namespace {

// Shows a query as its key or table, a check in brackets, and any write as W.
std::string DescribeSteps(const Txn& txn) {
  std::string text;
  for (const Txn::Step& step : txn.then_steps()) {
    const auto* query = std::get_if<QueryRequest>(&step);
    const std::string name = query == nullptr ? "W"
                             : query->range   ? query->range->begin
                                              : query->table;
    text +=
        (text.empty() ? "" : " ") + (query != nullptr && query->digest ? "[" + name + "]" : name);
  }
  return text;
}

class Steps : public testing::Test {
 protected:
  // Returns the previews that the read has needed.
  std::string Read(const std::vector<QueryRequest>& queries) {
    std::string calls;
    while (const std::optional<Txn> preview = workspace_.PlanPreview(queries)) {
      EXPECT_LE(preview->then_steps().size(), 2000U);
      calls += DescribeSteps(*preview) + ";";
      workspace_.OnPreview({.header = {.revision = Revision(7)}});
    }
    last_ = workspace_.Read(queries);
    return calls;
  }
  std::string Get(std::vector<std::string> keys) {
    return Read(internal::QueriesForKeys(std::move(keys)));
  }
  void Write(Txn::Step step) { workspace_.Log(std::move(step), Number()); }
  std::string Commit() { return DescribeSteps(workspace_.PlanCommit().value()); }

  Workspace workspace_;
  internal::ReadResult last_;
};

TEST_F(Steps, AReadCarriesTheWritesOnlyIfOneCanChangeIt) {
  Write(AddRequest("n", 1));
  Write(UpdateRequest{.table = "t", .id = "1"});
  EXPECT_EQ(Get({"a", "t/2"}), "a t/2;");
  EXPECT_EQ(Get({"t/1"}), "W W t/1;");
  EXPECT_EQ(Read({{.table = "u"}}), "u;");
  EXPECT_EQ(Read({{.table = "t"}}), "W W t;");
  EXPECT_EQ(Read({{.table = "u", .references = {{"order", 0}}}}), "W W u;");
  EXPECT_EQ(Get({"__keel/counters/t"}), "W W __keel/counters/t;");
}

TEST_F(Steps, AReadIsRepeatedOnlyAfterAWriteThatCanChangeIt) {
  EXPECT_EQ(Get({"n", "n"}), "n;");
  Write(AddRequest("other", 1));
  EXPECT_EQ(Get({"n"}), "");
  Write(AddRequest("n", 1));
  EXPECT_EQ(Get({"n"}), "W W n;");
  EXPECT_EQ(Get({"n"}), "");
  EXPECT_EQ(Commit(), "[n] W W [n]");
}

TEST_F(Steps, AWriteToAPendingIdCanChangeAnyRowOfItsTable) {
  Write(InsertRequest{.table = "t"});
  EXPECT_EQ(Get({"t/1"}), "W t/1;");
  Write(UpdateRequest{.table = "t", .id = {'\0', '0'}});
  EXPECT_EQ(Get({"t/1"}), "W W t/1;");
}

TEST_F(Steps, APutOrADeleteAnswersAGetWithoutACall) {
  Write(PutRequest("a", "1"));
  Write(DeleteRequest(KeyRange::One("b")));
  EXPECT_EQ(Get({"a", "b"}), "");
  EXPECT_EQ(last_.answers.at(0).rows.at(0).value, "1");
  EXPECT_TRUE(last_.answers.at(1).rows.empty());
  EXPECT_EQ(Commit(), "W W");
}

TEST_F(Steps, ALargeReadLeavesRoomForTheWrites) {
  std::vector<std::string> keys;
  for (int i = 0; i < 2500; ++i) keys.push_back(std::to_string(i));
  for (int i = 0; i < 10; ++i) Write(AddRequest("1999", 1));
  EXPECT_EQ(std::ranges::count(Get(keys), ';'), 2);
}

}  // namespace
}  // namespace keel
