#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "jepsen/report/html.h"
#include "jepsen/report/page.h"

namespace keel::jepsen {
namespace {

using enum MemberState;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Pair;

constexpr int64_t kMs = kMillisecondNs;

// One call each millisecond, whose reply takes a millisecond.
void AddCalls(std::vector<TimedCall>* calls, int64_t begin_ms, int64_t end_ms, bool is_ok = true,
              CallKind kind = CallKind::kWrite) {
  for (int64_t ms = begin_ms; ms < end_ms; ms++) {
    calls->push_back({ms * kMs, (ms + 1) * kMs, kind, is_ok});
  }
}

std::vector<std::pair<int64_t, int64_t>> OutagesMs(const std::vector<TimedCall>& calls,
                                                   int64_t end_ms = 1'000'000) {
  std::vector<std::pair<int64_t, int64_t>> spans;
  for (const Outage& outage : FindOutages(calls, end_ms * kMs)) {
    spans.emplace_back(outage.begin_ns / kMs, outage.end_ns / kMs);
  }
  return spans;
}

TEST(Outages, ReachFromOneAcknowledgedWriteToTheNext) {
  std::vector<TimedCall> calls;
  AddCalls(&calls, 0, 500);
  AddCalls(&calls, 500, 598, false);  // too short
  AddCalls(&calls, 598, 1000);
  AddCalls(&calls, 1000, 1100, false);
  AddCalls(&calls, 1100, 1220, true, CallKind::kRead);  // reads do not end an outage
  AddCalls(&calls, 1220, 2000);
  EXPECT_THAT(OutagesMs(calls), ElementsAre(Pair(1000, 1221)));
}

TEST(Outages, IncludeAWriteThatWaitsButNotTimeWithoutCalls) {
  std::vector<TimedCall> calls;
  AddCalls(&calls, 0, 500);
  calls.push_back({.called_ns = 900 * kMs, .ended_ns = 1200 * kMs});
  AddCalls(&calls, 1200, 1500);
  AddCalls(&calls, 2000, 2500);
  EXPECT_THAT(OutagesMs(calls), ElementsAre(Pair(900, 1200)));
}

TEST(Outages, MayLastUntilTheEndButNotBeginAfterIt) {
  std::vector<TimedCall> calls;
  AddCalls(&calls, 0, 500);
  AddCalls(&calls, 500, 900, false);
  EXPECT_THAT(OutagesMs(calls), ElementsAre(Pair(500, 900)));
  EXPECT_FALSE(FindOutages(calls, 900 * kMs).front().has_ended);
  EXPECT_THAT(OutagesMs(calls, 510), IsEmpty());
}

TEST(Outages, ALongOneDoesNotHideAShortOne) {
  std::vector<TimedCall> calls;
  AddCalls(&calls, 0, 500);
  calls.push_back({.called_ns = 500 * kMs, .ended_ns = 700 * kMs});
  calls.push_back({.called_ns = 700 * kMs, .ended_ns = 70'000 * kMs});
  EXPECT_THAT(OutagesMs(calls), ElementsAre(Pair(500, 700), Pair(700, 70'000)));
}

TEST(Outages, AreNotInventedForRareWritesOrForReaders) {
  std::vector<TimedCall> calls;
  for (int64_t i = 0; i < 40; i++) AddCalls(&calls, 500 * i, 500 * i + 1, i % 3 != 0);
  EXPECT_THAT(OutagesMs(calls), IsEmpty());
  calls.clear();
  AddCalls(&calls, 0, 500, false, CallKind::kRead);
  EXPECT_THAT(OutagesMs(calls), IsEmpty());
  EXPECT_THAT(OutagesMs({}), IsEmpty());
}

// n1 leads term 1, and then the given samples follow.
MemberHistory AfterCalm(std::vector<ClusterSample> samples) {
  samples.insert(samples.begin(), {0, {{kLeader, 1}, {kFollower, 1}, {kFollower, 1}}});
  return {.names = {"n1", "n2", "n3"}, .samples = std::move(samples)};
}

MemberHistory LeaderCutOff() {
  return AfterCalm({{1005 * kMs, {{kLeader, 1, {1, 2}}, {kFollower, 1, {0}}, {kFollower, 1, {0}}}},
                    {1200 * kMs, {{kLeader, 1, {1, 2}}, {kNoLeader, 2, {0}}, {kFollower, 1, {0}}}},
                    {1240 * kMs, {{kLeader, 1, {1, 2}}, {kLeader, 2, {0}}, {kFollower, 2, {0}}}},
                    {3000 * kMs, {{kFollower, 2}, {kLeader, 2}, {kFollower, 2}}}});
}

Outage Explained(const MemberHistory& members, int64_t end_ms,
                 const std::vector<FaultSpan>& faults = {{"x", "", 990 * kMs, 3000 * kMs}}) {
  Outage outage{.begin_ns = 1000 * kMs, .end_ns = end_ms * kMs};
  ExplainOutage(members, faults, &outage);
  return outage;
}

TEST(Causes, NameTheOldLeaderAndTheNewOne) {
  EXPECT_EQ(Explained(LeaderCutOff(), 1250).cause,
            "The leader n1 was cut off from the majority. n2 was elected after 240 ms (term 2).");
  EXPECT_THAT(Explained(LeaderCutOff(), 1900).cause,
              HasSubstr("(term 2), and the first write succeeded 660 ms later."));
}

TEST(Causes, IncludeAnElectionThatIsSampledJustAfterTheFirstWrite) {
  const MemberHistory members =
      AfterCalm({{1010 * kMs, {{kFrozen}, {kFollower, 1}, {kFollower, 1}}},
                 {1260 * kMs, {{kFrozen}, {kFollower, 2}, {kLeader, 2}}}});
  EXPECT_EQ(Explained(members, 1250).cause,
            "The leader n1 was frozen. n3 was elected after 250 ms (term 2).");
}

TEST(Causes, MeasureTheTimeWithoutAMajority) {
  const MemberHistory members =
      AfterCalm({{1010 * kMs, {{kDown}, {kFollower, 1, {2}}, {kFollower, 1, {1}}}},
                 {1510 * kMs, {{kDown}, {kNoLeader, 1}, {kNoLeader, 1}}},
                 {1700 * kMs, {{kDown}, {kLeader, 3}, {kFollower, 3}}}});
  EXPECT_EQ(Explained(members, 1710).cause,
            "The leader n1 was down. For 500 ms, no majority was running and connected. "
            "n2 was elected after 700 ms (term 3), in the last of 2 elections.");
}

TEST(Causes, NameAMemberThatExitedUnderADiskFault) {
  const MemberHistory members =
      AfterCalm({{990 * kMs, {{kLeader, 1, {1, 2}}, {kFollower, 1, {0}}, {kFollower, 1, {0}}}},
                 {1100 * kMs, {{kDown}, {kFollower, 1, {0}}, {kFollower, 1, {0}}}}});
  EXPECT_EQ(Explained(members, 1250, {{"disk-full", "n1", 0, 3000 * kMs}}).cause,
            "The leader n1 was cut off from the majority. n1 exited under disk-full.");
  EXPECT_EQ(Explained(members, 1250, {{"disk-full", "n2", 0, 3000 * kMs}}).cause,
            "The leader n1 was cut off from the majority.");
}

TEST(Causes, DoNotBlameAFaultThatWasNotActive) {
  const Outage outage = Explained(AfterCalm({}), 1200, {{"later", "", 1200 * kMs, 2000 * kMs}});
  EXPECT_THAT(outage.faults, IsEmpty());
  EXPECT_THAT(outage.cause, HasSubstr("The leader n1 stayed in place"));
  EXPECT_THAT(outage.cause, HasSubstr("No fault was active"));
}

TEST(Causes, NameAFollowerIfTheLeaderStayed) {
  const MemberHistory members =
      AfterCalm({{1010 * kMs, {{kLeader, 1}, {kFollower, 1}, {kFrozen}}}});
  EXPECT_EQ(Explained(members, 1400).cause,
            "The leader n1 stayed in place, but writes were slow or refused while n3 was frozen.");
}

TEST(Causes, IncludeTroubleOfTheClients) {
  MemberHistory members =
      AfterCalm({{1010 * kMs, {{kLeader, 1, {}, true}, {kFollower, 1}, {kFollower, 1}}}});
  members.pauses = {{100 * kMs, 200 * kMs}, {1100 * kMs, 1500 * kMs}};
  EXPECT_EQ(Explained(members, 1400).cause,
            "The leader n1 was cut off from the clients. "
            "The machine was so busy that the clients did not run for 300 ms.");
}

TEST(Causes, PutTheNearestActiveFaultFirst) {
  const Outage outage = Explained({}, 1200,
                                  {{"old", "", 0, 2000 * kMs},
                                   {"near", "", 800 * kMs, 2000 * kMs},
                                   {"ended", "", 950 * kMs, 990 * kMs}});
  std::vector<std::string> kinds;
  for (const FaultSpan& fault : outage.faults) kinds.push_back(fault.kind);
  EXPECT_THAT(kinds, ElementsAre("near", "old", "ended"));
}

TEST(Lanes, ChangeOnlyWithTheirOwnMember) {
  EXPECT_THAT(MakeLane(LeaderCutOff(), 0, 4000 * kMs),
              ElementsAre(Phase{0, 1005 * kMs, kLeader, 1, false},
                          Phase{1005 * kMs, 3000 * kMs, kLeader, 1, true},
                          Phase{3000 * kMs, 4000 * kMs, kFollower, 2, false}));
  EXPECT_THAT(MakeLane(LeaderCutOff(), 1, 1220 * kMs),
              ElementsAre(Phase{0, 1200 * kMs, kFollower, 1, false},
                          Phase{1200 * kMs, 1220 * kMs, kNoLeader, 2, false}));
  EXPECT_EQ(LeaderCutOff().CountLeaderChanges(), 1u);
}

TEST(Lanes, ABridgeCutsNobodyOffUntilItIsDown) {
  ClusterSample sample{0, {{kLeader, 1, {2}}, {kFollower, 1}, {kNoLeader, 1, {0}}}};
  EXPECT_TRUE(sample.HasMajority());
  EXPECT_FALSE(sample.IsCutOff(0) || sample.IsCutOff(2));
  sample.members[1] = {kDown};
  EXPECT_FALSE(sample.HasMajority());
  EXPECT_TRUE(sample.IsCutOff(0) && sample.IsCutOff(2));
}

TEST(Load, KeepsTheSlowestCallAtEveryResolutionAndHasALimitedSize) {
  std::vector<TimedCall> calls;
  AddCalls(&calls, 10'870, 10'880);
  calls.push_back({.called_ns = 0, .ended_ns = 10'877 * kMs});
  calls.push_back({.called_ns = 0, .ended_ns = 10'879 * kMs, .kind = CallKind::kWait});
  for (const int64_t seconds : {11, 3600, 604'800}) {
    size_t intervals = 0;
    for (const LoadSeries& series : MeasureLoad(calls, seconds * 1000 * kMs)) {
      const auto at = static_cast<size_t>(10'877 * kMs / series.step_ns);
      EXPECT_EQ(series.slowest_us[at], 10'877'000);
      EXPECT_EQ(series.median_us[at], 1000);
      intervals += series.writes.size();
    }
    EXPECT_THAT(intervals, testing::AllOf(testing::Gt(100u), testing::Lt(40'000u)));
  }
}

TEST(Html, EscapesTextAndAttributes) {
  EXPECT_EQ(Element("a.x.y", {"<b>&amp;"}, {{"href", "\"'>"}}).markup(),
            "<a class=\"x y\" href=\"&#34;&#39;&#62;\">&#60;b&#62;&#38;amp;</a>");
  EXPECT_EQ(Html(std::string("é\xff<\0\n", 6)).markup(), "é\uFFFD&#60;\uFFFD\n");
}

std::string PageOf(const std::string& edn, const std::string& text) {
  const History history = *ParseHistory(edn);
  const PairedHistory paired = *PairOperations(history);
  const Report report{.verdict = Verdict::kNotLinearizable,
                      .judgements = {Wrong(text, text, {&paired.operations.back()})}};
  const Page page{text,           text,   text,   {{text, text, text, &report, paired.operations}},
                  {{text, text}}, {text}, {text}, text};
  return MakePage(page, Analyse({.history = &history,
                                 .operations = {paired.operations},
                                 .members = {.names = {text}, .samples = {{0, {{kLeader, 1}}}}}}));
}

TEST(Html, NoTextOfARunBecomesMarkup) {
  const std::string page = PageOf(R"(
      {:process :nemesis, :type :info, :f :start-<evil>, :value "</script><evil>", :time 0}
      {:process "<evil>", :type :invoke, :f :write, :key "<evil>", :value "<evil>", :time 1}
      {:process "<evil>", :type :ok, :f :write, :key "<evil>", :value "<evil>", :time 500000000})",
                                  "\"></script><!--<evil>");
  EXPECT_EQ(page.find("<evil"), std::string::npos);
  EXPECT_EQ(page.find("<!--"), std::string::npos);
  EXPECT_NE(page.find("&#60;evil&#62;"), std::string::npos);
  EXPECT_NE(page.find("\\u003c/script\\u003e"), std::string::npos);
}

TEST(Html, AbsurdTimesMakeASmallPage) {
  const std::string page = PageOf(R"(
      {:process 0, :type :invoke, :f :write, :value 1, :time 9223372036854775807}
      {:process 0, :type :ok, :f :write, :value 1, :time -9223372036854775807}
      {:process 0, :type :invoke, :f :write, :value 2, :time -5}
      {:process 0, :type :ok, :f :write, :value 2, :time 9223372036854775807})",
                                  "x");
  EXPECT_LT(page.size(), 1'000'000u);
}

}  // namespace
}  // namespace keel::jepsen
