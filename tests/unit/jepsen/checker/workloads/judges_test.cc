#include "jepsen/checker/workloads/judges.h"

#include <gtest/gtest.h>

namespace keel::jepsen {
namespace {

PairedHistory Of(std::string_view text) {
  auto history = ParseHistory(text);
  EXPECT_TRUE(history.ok()) << history.status();
  auto paired = PairOperations(*history);
  EXPECT_TRUE(paired.ok()) << paired.status();
  return *paired;
}

Verdict VersionsOf(std::string_view text) {
  const auto report = JudgeVersions(Of(text));
  EXPECT_TRUE(report.ok()) << report.status();
  return report->verdict;
}

constexpr std::string_view kPut =
    R"({:process 0, :type :invoke, :f :put, :key "a", :value 0}
       {:process 0, :type :ok, :f :put, :key "a", :value 0})";
constexpr std::string_view kUnknownPut =
    R"({:process 1, :type :invoke, :f :put, :key "a", :value 0}
       {:process 1, :type :info, :f :put, :key "a", :value 0})";

std::string Read(int version) {
  return R"({:process 2, :type :invoke, :f :version, :key "a", :value nil}
            {:process 2, :type :ok, :f :version, :key "a", :value )" +
         std::to_string(version) + "}";
}

TEST(JudgeVersions, CountsPuts) {
  EXPECT_EQ(VersionsOf(std::string(kPut) + Read(1)), Verdict::kLinearizable);
  EXPECT_EQ(VersionsOf(std::string(kPut) + Read(0)), Verdict::kNotLinearizable);
  EXPECT_EQ(VersionsOf(std::string(kPut) + Read(2)), Verdict::kNotLinearizable);
}

TEST(JudgeVersions, AcceptsAnUnknownPutAsAppliedOrNot) {
  for (const int version : {1, 2}) {
    EXPECT_EQ(VersionsOf(std::string(kPut) + std::string(kUnknownPut) + Read(version)),
              Verdict::kLinearizable);
  }
  EXPECT_EQ(VersionsOf(std::string(kPut) + std::string(kUnknownPut) + Read(3)),
            Verdict::kNotLinearizable);
}

std::string Line(int process, const std::string& type, const std::string& rest) {
  return "{:process " + std::to_string(process) + ", :type :" + type + ", " + rest + "}\n";
}

std::string RevisionCall(int process) { return Line(process, "invoke", ":f :read, :value nil"); }
std::string RevisionReply(int process, const std::string& value) {
  return Line(process, "ok", ":f :read, :value " + value);
}

TEST(JudgeRevisions, ComparesOnlyReadsOfOneMemberThatDoNotOverlap) {
  const std::string first = RevisionCall(0) + RevisionReply(0, "[1 9]");
  const auto verdict = [](const std::string& text) { return JudgeRevisions(Of(text))->verdict; };
  EXPECT_EQ(verdict(first + RevisionCall(1) + RevisionReply(1, "[1 8]")),
            Verdict::kNotLinearizable);
  EXPECT_EQ(verdict(first + RevisionCall(1) + RevisionReply(1, "[1 9]")), Verdict::kLinearizable);
  EXPECT_EQ(verdict(first + RevisionCall(1) + RevisionReply(1, "[2 8]")), Verdict::kLinearizable);
  EXPECT_EQ(verdict(RevisionCall(1) + first + RevisionReply(1, "[1 8]")), Verdict::kLinearizable);
}

constexpr int64_t kSecondNs = 1'000'000'000;

// One renewal of 3 s is confirmed at the start, and the one after 4 s finds the lease gone. The
// renewals in between have no reply.
Verdict JudgeLoss(const std::vector<int>& times_s, const std::vector<Event>& faults) {
  std::string text;
  for (const int second : times_s) {
    const std::string head = ":f :renew, :key 7, :time " + std::to_string(second * kSecondNs);
    text += Line(second, "invoke", head + ", :value 0");
    text += Line(second, second % 4 == 0 ? "ok" : "info",
                 head + ", :value " + (second == 0 ? "3" : "0"));
  }
  return JudgeRenewals(Of(text), faults)->verdict;
}

TEST(JudgeRenewals, ALeaseThatIsRenewedOnTimeMustNotEnd) {
  EXPECT_EQ(JudgeLoss({0, 1, 2, 3}, {}), Verdict::kLinearizable);
  EXPECT_EQ(JudgeLoss({0, 1, 2, 3, 4}, {}), Verdict::kNotLinearizable);
  EXPECT_EQ(JudgeLoss({0, 1, 4}, {}), Verdict::kLinearizable);
}

TEST(JudgeRenewals, OnlyAFaultThatKeepsRenewalsFromTheLeaderAllowsALoss) {
  const auto judge = [](const std::string& kind, int64_t begin_s) {
    return JudgeLoss({0, 1, 2, 3, 4},
                     {{.f = "start-" + kind, .time_ns = begin_s * kSecondNs},
                      {.f = "stop-" + kind, .time_ns = (begin_s + 1) * kSecondNs}});
  };
  EXPECT_EQ(judge("pause", 1), Verdict::kLinearizable);
  EXPECT_EQ(judge("partition-clients", 1), Verdict::kLinearizable);
  EXPECT_EQ(judge("pause", 5), Verdict::kNotLinearizable);
  EXPECT_EQ(judge("huge-delete", 1), Verdict::kNotLinearizable);
}

// Returns the first anomaly, or else the verdict.
std::string FindingOf(const Result<Report>& report) {
  if (!report.ok()) return report.status().ToString();
  if (report->verdict == Verdict::kNotLinearizable) return report->judgements.at(0).anomaly;
  return report->verdict == Verdict::kUnknown ? "unknown" : "good";
}

// A call and its end. `result` is a value, or "info" or "fail".
std::string Exchange(const std::string& head, const std::string& input, const std::string& result) {
  const bool is_ok = result != "info" && result != "fail";
  return Line(0, "invoke", head + ", :value " + input) +
         Line(0, is_ok ? "ok" : result, head + ", :value " + (is_ok ? result : input));
}

std::string Order(const std::string& input, const std::string& result) {
  return Exchange(":f :order, :key 0", input, result);
}

std::string Books(int stock, int last, const std::string& orders, const std::string& index) {
  return Exchange(":f :read, :key 0", "nil",
                  "{:stock " + std::to_string(stock) + ", :last " + std::to_string(last) +
                      ", :orders {" + orders + "}, :index {" + index + "}}");
}

// The order 10 has brought five items before these calls.
std::string JudgeShop(const std::string& calls) {
  return FindingOf(JudgeOrders(Of(Order("[10 -5]", "[1 5]") + calls)));
}

std::string BooksWithoutSale() { return Books(5, 1, "1 10", "10 1"); }
std::string BooksWithSale() { return Books(3, 2, "1 10, 2 11", "11 2, 10 1"); }

TEST(JudgeOrders, AnOrderExistsIfItWasAcknowledgedAndNotIfItWasRefused) {
  EXPECT_EQ(JudgeShop(Order("[11 2]", "[2 3]") + BooksWithSale()), "good");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "[2 3]") + BooksWithoutSale()), "lost-order");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "fail") + BooksWithoutSale()), "good");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "fail") + BooksWithSale()), "refused-order-exists");
  EXPECT_EQ(JudgeShop(Order("[11 2]", ":refused") + BooksWithSale()), "refused-order-exists");
  EXPECT_EQ(JudgeShop(BooksWithSale()), "unknown-order");
  EXPECT_EQ(JudgeShop(BooksWithSale() + Order("[11 2]", "[2 3]")), "unknown-order");
}

TEST(JudgeOrders, AnOrderWithoutAReplyMayAppearLateButOnlyOnceAndForGood) {
  const std::string order = Order("[11 2]", "info");
  EXPECT_EQ(JudgeShop(order + BooksWithoutSale() + BooksWithSale()), "good");
  EXPECT_EQ(JudgeShop(order + BooksWithSale() + BooksWithoutSale()), "lost-order");
  EXPECT_EQ(JudgeShop(order + Books(1, 3, "1 10, 2 11, 3 11", "10 1, 11 3")), "order-twice");
}

TEST(JudgeOrders, NumbersHaveNoGapAndNoDouble) {
  EXPECT_EQ(JudgeShop(Order("[11 2]", "[1 3]")), "number-twice");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "info") + Books(3, 1, "1 11", "11 1")), "number-twice");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "[3 3]") + BooksWithSale()), "order-twice");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "[3 3]") + Books(3, 3, "1 10, 3 11", "10 1, 11 3")),
            "number-gap");
  EXPECT_EQ(JudgeShop(Order("[11 6]", ":refused") + Books(5, 2, "1 10", "10 1")), "number-gap");
}

TEST(JudgeOrders, TheStockIsWhatTheOrdersLeaveAndNeverBelowZero) {
  EXPECT_EQ(JudgeShop(Books(4, 1, "1 10", "10 1")), "wrong-stock");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "[2 1]") + BooksWithSale()), "wrong-stock");
  EXPECT_EQ(JudgeShop(Order("[11 5]", "[2 0]") + Books(0, 2, "1 10, 2 11", "10 1, 11 2")), "good");
  EXPECT_EQ(JudgeShop(Order("[11 6]", "info") + Order("[12 -4]", "[3 3]") +
                      Books(3, 3, "1 10, 2 11, 3 12", "10 1, 11 2, 12 3")),
            "oversold");
}

TEST(JudgeOrders, TheIndexMatchesTheOrders) {
  for (const char* index : {"", "10 2", "10 nil", "11 1", "10 1, 11 2"}) {
    EXPECT_EQ(JudgeShop(Books(5, 1, "1 10", index)), "wrong-index") << index;
  }
}

TEST(JudgeOrders, AnOrderIsRefusedOnlyIfTheStockMayBeTooSmall) {
  const std::string refused = Order("[12 4]", ":refused");
  EXPECT_EQ(JudgeShop(refused + BooksWithoutSale()), "wrong-refusal");
  EXPECT_EQ(JudgeShop(Order("[11 2]", "info") + refused + BooksWithSale()), "good");
  EXPECT_EQ(JudgeShop(refused + Order("[11 2]", "[2 3]") + BooksWithSale()), "wrong-refusal");
}

TEST(JudgeOrders, TheVerdictIsUnknownIfEveryOrderFails) {
  EXPECT_EQ(FindingOf(JudgeOrders(Of(Order("[10 -5]", "fail") + Books(0, 0, "", "")))), "unknown");
}

std::string OnTables(const std::string& f, const std::string& input, const std::string& result) {
  return Exchange(":f :" + f + ", :key 0", input, result);
}

std::string Rows(int last, const std::string& orders, const std::string& tasks) {
  return OnTables(
      "read", "nil",
      "{:last " + std::to_string(last) + ", :orders [" + orders + "], :tasks [" + tasks + "]}");
}

// The order 10 has got the number 1 before these calls.
std::string JudgeRows(const std::string& calls) {
  return FindingOf(JudgeTables(Of(OnTables("insert", "10", "1") + calls)));
}

TEST(JudgeTables, EachAcknowledgedOrderIsThereOnceAndTheNumbersHaveNoGap) {
  const std::string one = Rows(1, "[1 10 0]", "1");
  const std::string two = Rows(2, "[1 10 0] [2 11 0]", "1 2");
  EXPECT_EQ(JudgeRows(OnTables("insert", "11", "info") + one + two), "good");
  EXPECT_EQ(JudgeRows(OnTables("insert", "11", "2") + one), "lost-order");
  EXPECT_EQ(JudgeRows(OnTables("insert", "11", "1") + two), "lost-order");
  EXPECT_EQ(JudgeRows(OnTables("insert", "11", "fail") + two), "refused-order-exists");
  EXPECT_EQ(JudgeRows(two), "unknown-order");
  EXPECT_EQ(JudgeRows(Rows(2, "[1 10 0] [2 10 0]", "1 2")), "order-twice");
  EXPECT_EQ(JudgeRows(Rows(2, "[2 10 0]", "2")), "number-gap");
  EXPECT_EQ(JudgeRows(Rows(2, "[1 10 0]", "1")), "number-gap");
}

TEST(JudgeTables, AnOrderHasItsTaskOrWasFinishedOnceUnderItsLastClaim) {
  const std::string claims = OnTables("claim", "nil", "[1 5]") + OnTables("claim", "nil", "[1 7]");
  const std::string first = OnTables("finish", "[1 5]", "[1 5]");
  const std::string last = OnTables("finish", "[1 7]", "[1 7]");
  EXPECT_EQ(JudgeRows(claims + last + Rows(1, "[1 10 1]", "")), "good");
  EXPECT_EQ(JudgeRows(claims + first), "lost-claim-finishes");
  EXPECT_EQ(JudgeRows(claims + last + last), "finished-twice");
  EXPECT_EQ(JudgeRows(claims + last + Rows(1, "[1 10 0]", "1")), "lost-finish");
  EXPECT_EQ(JudgeRows(Rows(1, "[1 10 2]", "")), "finished-twice");
  EXPECT_EQ(JudgeRows(Rows(1, "[1 10 0]", "")), "lost-task");
  EXPECT_EQ(JudgeRows(Rows(1, "[1 10 1]", "1")), "extra-task");
  EXPECT_EQ(JudgeRows(Rows(1, "[1 10 0]", "1 2")), "extra-task");
}

TEST(JudgeTables, IndexesMatchTheirRows) {
  const auto judge = [](const std::string& field, const std::string& found) {
    return JudgeRows(OnTables("query", field, "[[" + found + "] [[8 1] [7 2] [8 3]]]"));
  };
  EXPECT_EQ(judge(R"("user")", "[7 2] [8 1] [8 3]"), "good");
  EXPECT_EQ(judge(R"("code")", "[7 2] [8 1] [8 3]"), "not-unique");
  for (const char* found : {"[7 2] [8 1]", "[7 2] [8 3] [8 1]", "[7 2] [8 1] [8 3] [9 4]"}) {
    EXPECT_EQ(judge(R"("user")", found), "wrong-index") << found;
  }
  EXPECT_EQ(JudgeRows(OnTables("verify", "nil", "nil")), "good");
  EXPECT_EQ(JudgeRows(OnTables("verify", "nil", R"("an entry has no row")")), "wrong-index");
}

std::string OnKey(int64_t ms, const std::string& f, const std::string& result,
                  const std::string& input = "nil") {
  return Exchange(":f :" + f + ", :key 1, :time " + std::to_string(ms * 1'000'000), input, result);
}

std::string KeysLeft(const std::string& keys) {
  return Exchange(":f :read, :time " + std::to_string(60 * kSecondNs), "nil", "{" + keys + "}");
}

// The key 1 was put after 10 s, with a TTL of 3 s.
std::string JudgeTtl(const std::string& calls, const std::vector<Event>& faults = {}) {
  return FindingOf(JudgeExpiry(Of(OnKey(10'000, "put", "3000", "3000") + calls), faults));
}

std::vector<Event> FaultUntil(const std::string& kind, int64_t end_s) {
  return {{.f = "start-" + kind, .time_ns = (end_s - 1) * kSecondNs},
          {.f = "stop-" + kind, .time_ns = end_s * kSecondNs}};
}

TEST(JudgeExpiry, AKeyExpiresAtMostASecondEarly) {
  for (const char* f : {"check", "renew", "update"}) {
    EXPECT_EQ(JudgeTtl(OnKey(12'000, f, ":gone") + KeysLeft("")), "good") << f;
    EXPECT_EQ(JudgeTtl(OnKey(11'999, f, ":gone")), "early-expiry") << f;
  }
  const std::string gone = OnKey(13'000, "check", ":gone");
  EXPECT_EQ(JudgeTtl(OnKey(12'000, "renew", "3000", "3000") + gone), "early-expiry");
  EXPECT_EQ(JudgeTtl(OnKey(12'000, "renew", "fail", "3000") + gone), "good");
  EXPECT_EQ(JudgeTtl(OnKey(12'000, "update", "nil") + gone), "good");
}

TEST(JudgeExpiry, EveryKeyExpiresAndStaysGone) {
  EXPECT_EQ(JudgeTtl(KeysLeft("")), "good");
  EXPECT_EQ(JudgeTtl(KeysLeft("1 -15000")), "never-expired");
  EXPECT_EQ(JudgeTtl(KeysLeft("1 900000")), "never-expired");
  EXPECT_EQ(JudgeTtl(OnKey(13'000, "check", ":gone") + KeysLeft("1 nil")), "unexpected-key");
}

TEST(JudgeExpiry, OnlyARenewalMovesTheDeadline) {
  const std::string before = OnKey(10'500, "check", "777");
  const std::string after = OnKey(11'500, "check", "888");
  EXPECT_EQ(JudgeTtl(before + OnKey(11'000, "renew", "3000", "3000") + after), "good");
  EXPECT_EQ(JudgeTtl(before + after), "moved-deadline");
  EXPECT_EQ(JudgeTtl(before + OnKey(11'000, "update", "nil") + after), "moved-deadline");
  EXPECT_EQ(JudgeTtl(OnKey(11'000, "check", "0")), "lost-deadline");
  EXPECT_EQ(JudgeTtl(KeysLeft("1 nil")), "lost-deadline");
}

TEST(JudgeExpiry, AnOverwrittenKeyStays) {
  const std::string overwrite = OnKey(11'000, "overwrite", "nil");
  EXPECT_EQ(JudgeTtl(overwrite + KeysLeft("1 nil")), "good");
  EXPECT_EQ(JudgeTtl(overwrite + KeysLeft("")), "lost-key");
  EXPECT_EQ(JudgeTtl(overwrite + KeysLeft("1 900000")), "kept-deadline");
}

TEST(JudgeExpiry, AWriteWithoutAReplyMayHaveTakenEffectOrNot) {
  const std::string overwrite = OnKey(11'000, "overwrite", "info");
  EXPECT_EQ(JudgeTtl(overwrite + KeysLeft("1 nil")), "good");
  EXPECT_EQ(JudgeTtl(overwrite + KeysLeft("")), "good");
  const std::string renewal = OnKey(11'000, "renew", "info", "3000");
  EXPECT_EQ(JudgeTtl(renewal + KeysLeft("1 2000")), "good");
  EXPECT_EQ(JudgeTtl(renewal + KeysLeft("1 -15000")), "never-expired");
  EXPECT_EQ(JudgeTtl(renewal + KeysLeft("1 nil")), "lost-deadline");
}

TEST(JudgeExpiry, OnlyWrongClocksAtThatTimeAllowAWrongTime) {
  for (const std::string& calls : {OnKey(10'500, "check", ":gone"), KeysLeft("1 900000")}) {
    EXPECT_EQ(JudgeTtl(calls, FaultUntil("clock-jump", 11)), "good");
    EXPECT_EQ(JudgeTtl(calls, FaultUntil("clock-drift", 8)), "good");
    EXPECT_EQ(JudgeTtl(calls, FaultUntil("clock-jump", 6)), JudgeTtl(calls));
    EXPECT_EQ(JudgeTtl(calls, FaultUntil("clock-jump", 12)), JudgeTtl(calls));
    EXPECT_EQ(JudgeTtl(calls, FaultUntil("pause", 11)), JudgeTtl(calls));
    EXPECT_NE(JudgeTtl(calls), "good");
  }
  EXPECT_EQ(JudgeTtl(KeysLeft("1 -15000"), FaultUntil("clock-jump", 11)), "never-expired");
}

TEST(JudgeExpiry, TheVerdictIsUnknownIfEveryPutFails) {
  EXPECT_EQ(FindingOf(JudgeExpiry(Of(OnKey(0, "put", "fail", "3000")), {})), "unknown");
}

}  // namespace
}  // namespace keel::jepsen
