#include "jepsen/workload/judges.h"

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

TEST(JudgeRenewals, OnlyAFaultThatKeepsRenewalsFromTheLeaderExcusesALoss) {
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

}  // namespace
}  // namespace keel::jepsen
