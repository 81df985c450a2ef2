// Tests the findings of `keelctl doctor`: it must name each fault, and report none for a healthy
// cluster.
#include "tools/keelctl/commands/cluster/diagnosis.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tools/keelctl/commands/cluster/forecast.h"
#include "tools/keelctl/commands/kv/prefixes.h"

namespace keel::ctl {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr std::string_view kPage =
    "keel_live_bytes 100\netcd_server_quota_backend_bytes 1000\n"
    "process_open_fds 40\nprocess_max_fds 20000\nkeel_raft_damaged 0\n"
    "keel_state_hash_index 1024\nkeel_state_hash 7\n"
    "etcd_debugging_mvcc_current_revision 100\netcd_debugging_mvcc_compact_revision 0\n"
    "etcd_disk_wal_fsync_duration_seconds_count 100\n"
    "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.004\"} 100\n"
    "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.256\"} 100\n"
    "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"+Inf\"} 100\n";

SurveyedMember Member(uint64_t id, const std::string& more = "") {
  SurveyedMember member;
  member.member.set_id(id);
  member.member.set_name("m" + std::to_string(id));
  member.endpoint = "http://127.0.0.1:" + std::to_string(id);
  member.answers = true;
  member.status.mutable_header()->set_member_id(id);
  member.status.mutable_header()->set_cluster_id(9);
  member.status.set_version("3.6.0");
  member.status.set_leader(1);
  member.status.set_raftterm(2);
  member.status.set_raftappliedindex(10'000);
  // If a metric occurs twice, the later line counts.
  member.metrics = Metrics::Parse(std::string(kPage) + more);
  member.clock_ahead_seconds = 0.001;
  member.clock_error_seconds = 0.001;
  return member;
}

Survey Healthy() {
  Survey survey;
  survey.members = {Member(1), Member(2), Member(3)};
  survey.has_list = true;
  survey.read_ms = 1;
  return survey;
}

std::vector<std::string> NamesOf(const Survey& before, const Survey& after) {
  std::vector<std::string> names;
  for (const Finding& finding : Diagnose(before, after)) names.push_back(finding.name);
  return names;
}
std::vector<std::string> NamesOf(const Survey& survey) { return NamesOf(Healthy(), survey); }

TEST(Diagnosis, AHealthyClusterHasNoFindings) {
  EXPECT_THAT(NamesOf(Healthy(), Healthy()), IsEmpty());
}

TEST(Diagnosis, NamesAMemberThatIsDown) {
  Survey survey = Healthy();
  survey.members[2].answers = false;
  survey.members[2].reason = "refused";
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-down"));
  EXPECT_THAT(Diagnose(survey, survey)[0].what, HasSubstr("m3"));
}

TEST(Diagnosis, ReportsAMissingQuorumFirst) {
  Survey survey = Healthy();
  survey.members[1].answers = survey.members[2].answers = false;
  survey.read_ms.reset();
  EXPECT_THAT(NamesOf(survey), ElementsAre("no-quorum", "member-down", "member-down"));
  // The advice names two ways to recover, the one that loses least first.
  const std::string advice = Diagnose(survey, survey)[0].advice;
  const size_t restart = advice.find("start the lost members again");
  const size_t restore = advice.find("`keelctl restore --dry-run`");
  EXPECT_LT(restart, restore) << advice;
  EXPECT_NE(restore, std::string::npos) << advice;
}

// Members that died recently may still look alive, so only a successful read proves a majority.
TEST(Diagnosis, AdvisesToReplaceAMemberOnlyIfReadsSucceed) {
  Survey survey = Healthy();
  survey.members[2].answers = false;
  survey.members.push_back({});
  survey.members[3].member.set_id(4);
  const auto advice = [&survey] {
    std::string all;
    for (const Finding& finding : Diagnose(survey, survey)) all += finding.advice + "\n";
    return all;
  };
  EXPECT_THAT(advice(), HasSubstr("keelctl member replace 3"));
  EXPECT_THAT(advice(), HasSubstr("keelctl member remove 4"));
  survey.read_ms.reset();
  EXPECT_THAT(advice(), Not(HasSubstr("keelctl member")));
}

TEST(Diagnosis, AMemberThatOnlyItsPeersCanReachIsUp) {
  Survey survey = Healthy();
  survey.members[0] = Member(1,
                             "etcd_network_active_peers{Remote=\"2\"} 1\n"
                             "etcd_network_active_peers{Remote=\"3\"} 1\n");
  survey.members[1].answers = survey.members[2].answers = false;
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-unreachable", "member-unreachable"));
  // The result is the same if one of them is the leader.
  survey.members[0].status.set_leader(2);
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-unreachable", "member-unreachable"));
  survey.members[0] = Member(1, "etcd_network_active_peers{Remote=\"2\"} 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-down", "member-unreachable"));
}

TEST(Survey, WithoutMetricsNoMemberCountsAsDown) {
  Survey survey = Healthy();
  survey.members[1].answers = false;
  for (auto& member : survey.members) member.metrics = {};
  EXPECT_FALSE(survey.IsDown(survey.members[1]));
  survey.members[0] = Member(1, "etcd_network_active_peers{Remote=\"3\"} 1\n");
  EXPECT_TRUE(survey.IsDown(survey.members[1]));
}

TEST(Diagnosis, ReportsAMissingLeaderAndFailingReads) {
  Survey survey = Healthy();
  for (auto& member : survey.members) member.status.set_leader(0);
  EXPECT_THAT(NamesOf(survey), Contains("no-leader"));
  survey = Healthy();
  survey.read_ms.reset();
  EXPECT_THAT(NamesOf(survey), ElementsAre("reads-fail"));
}

TEST(Diagnosis, BlamesTheMissingDataAndNotTheNetworkWhileTheMajorityWaitsForASnapshot) {
  Survey survey = Healthy();
  survey.read_ms.reset();
  survey.members[1].answers = false;
  survey.members[2] = Member(3, "keel_disk_full 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("majority-lacks-data", "member-down", "disk-full"));
  survey.members[0] = Member(1, "keel_raft_base_index 9000\n");
  survey.members[2] = Member(3);
  survey.members[2].status.set_raftappliedindex(1);
  EXPECT_THAT(NamesOf(survey), ElementsAre("majority-lacks-data", "member-down"));
}

TEST(Diagnosis, ReportsAMemberThatHasNotStarted) {
  Survey survey = Healthy();
  survey.members.push_back({});
  survey.members[3].member.set_id(4);
  survey.members[3].member.set_islearner(true);
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-unstarted"));
  survey.members[0].metrics =
      Metrics::Parse("etcd_network_active_peers{Local=\"1\",Remote=\"4\"} 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-joining"));
}

TEST(Diagnosis, ReportsAlarms) {
  Survey survey = Healthy();
  survey.alarms.emplace_back().set_alarm(etcdserverpb::NOSPACE);
  survey.alarms.emplace_back().set_alarm(etcdserverpb::CORRUPT);
  EXPECT_THAT(NamesOf(survey), ElementsAre("alarm-nospace", "alarm-corrupt"));
}

TEST(Diagnosis, ReportsANearlyFullQuotaOnce) {
  Survey survey = Healthy();
  for (auto& member : survey.members) {
    member = Member(member.member.id(), "keel_live_bytes 850\n");
  }
  EXPECT_THAT(NamesOf(survey), ElementsAre("near-quota"));
}

TEST(Diagnosis, AnInfiniteQuotaCountsAsNoQuota) {
  EXPECT_EQ(QuotaBytes(Member(1)), 1000);
  EXPECT_EQ(QuotaBytes(Member(1, "etcd_server_quota_backend_bytes +Inf\n")), 0);
}

TEST(Diagnosis, ReportsAMemberThatIsShortOfDiskSpaceOrMemory) {
  const auto names_with = [](const std::string& metrics) {
    Survey survey = Healthy();
    survey.members[1] = Member(2, metrics);
    return NamesOf(survey, survey);
  };
  EXPECT_THAT(names_with("keel_disk_available_bytes 9\nkeel_disk_available_bytes_min 10\n"),
              ElementsAre("disk-low"));
  EXPECT_THAT(names_with("keel_disk_full 1\n"), ElementsAre("disk-full"));
  EXPECT_THAT(names_with("process_resident_memory_bytes 9\nkeel_memory_limit_bytes 10\n"),
              ElementsAre("memory-short"));
}

TEST(Diagnosis, ReportsAMemberThatIsFarBehindOrStuck) {
  Survey survey = Healthy();
  survey.members[1].status.set_raftappliedindex(1000);
  EXPECT_THAT(NamesOf(survey, survey), ElementsAre("member-lags"));
  Survey before = Healthy();
  survey = Healthy();
  before.members[1].status.set_raftappliedindex(9'990);
  survey.members[1].status.set_raftappliedindex(9'990);
  EXPECT_THAT(NamesOf(before, survey), ElementsAre("member-lags"));
  survey.members[1].status.set_raftappliedindex(9'995);
  EXPECT_THAT(NamesOf(survey, survey), IsEmpty()) << "a single survey cannot show progress";
  EXPECT_THAT(NamesOf(before, survey), IsEmpty());
}

TEST(Diagnosis, ReportsASlowDisk) {
  Survey survey = Healthy();
  survey.members[0] = Member(1,
                             "etcd_disk_wal_fsync_duration_seconds_count 200\n"
                             "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.256\"} 200\n"
                             "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"+Inf\"} 200\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("slow-disk"));
}

TEST(Diagnosis, DoesNotJudgeADiskByItsFirstSyncs) {
  Survey survey = Healthy();
  survey.members[0] = Member(1,
                             "etcd_disk_wal_fsync_duration_seconds_count 2\n"
                             "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.004\"} 1\n"
                             "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.256\"} 2\n"
                             "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"+Inf\"} 2\n");
  EXPECT_THAT(NamesOf(survey, survey), IsEmpty());
}

TEST(Diagnosis, ReportsMembersThatCannotReachEachOther) {
  Survey survey = Healthy();
  survey.members[0] = Member(1, "etcd_network_active_peers{Remote=\"2\"} 0\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("members-apart"));
  // A pair has one finding, even if both members report it.
  survey.members[1] = Member(2, "etcd_network_active_peers{Remote=\"1\"} 0\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("members-apart"));
  survey.members[1] = Member(2);
  survey.members[0] = Member(1, "keel_peer_round_trip_seconds{To=\"2\"} 0.4\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("slow-network"));
}

TEST(Diagnosis, ReportsClocksThatDifferByMoreThanTheMeasurementError) {
  Survey survey = Healthy();
  survey.members[1].clock_ahead_seconds = 30;
  EXPECT_THAT(NamesOf(survey), ElementsAre("clocks-apart"));
  survey.members[1].clock_error_seconds = 29;
  EXPECT_THAT(NamesOf(survey), IsEmpty());
}

TEST(Diagnosis, NamesTheMemberWhoseClockIsWrong) {
  Survey survey = Healthy();
  for (auto& member : survey.members) member.clock_ahead_seconds = 0;
  survey.members[2].clock_ahead_seconds = -60;
  const std::vector<Finding> findings = Diagnose(survey, survey);
  ASSERT_EQ(findings.size(), 1u);
  EXPECT_THAT(findings[0].what,
              HasSubstr("member m3 is at least 60.0 s behind most members' clocks"));
}

TEST(Diagnosis, ReportsElectionsDuringTheSurvey) {
  Survey survey = Healthy();
  for (auto& member : survey.members) member.status.set_raftterm(3);
  EXPECT_THAT(NamesOf(survey), ElementsAre("elections"));
}

TEST(Diagnosis, AdvisesToWaitForTheRepairOfALogOnlyIfALeaderCanBeElected) {
  Survey survey = Healthy();
  survey.read_ms.reset();
  const auto advice_with = [&survey](uint64_t damaged) {
    survey.members[damaged - 1] = Member(damaged, "keel_raft_damaged 1\n");
    for (const Finding& finding : Diagnose(survey, survey)) {
      if (finding.name == "log-damaged") return finding.advice;
    }
    return std::string();
  };
  EXPECT_THAT(advice_with(1), HasSubstr("leave it running"));
  EXPECT_THAT(advice_with(2), HasSubstr("keelctl restore --dry-run"));
  EXPECT_THAT(advice_with(3), HasSubstr("--accept-damage"));
}

TEST(Diagnosis, ReportsDamagedLogsAndDifferentStates) {
  Survey survey = Healthy();
  survey.members[1] = Member(2, "keel_raft_damaged 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("log-damaged"));
  survey.members[1] = Member(2, "keel_damaged_value_files 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("values-damaged"));
  survey.members[1] = Member(2, "keel_store_damaged 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("store-damaged"));
  survey.members[1] = Member(2, "keel_raft_state_lost 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("store-damaged"));
  survey.members[1] = Member(2, "keel_state_hash 8\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("state-differs", "state-differs"));
  survey.members[1] = Member(2, "keel_state_hash 8\nkeel_state_hash_index 2048\n");
  EXPECT_THAT(NamesOf(survey), IsEmpty());
}

// All members have `metrics`, on day 10 of their clocks. They were started an hour ago.
Survey WithMetrics(const std::string& metrics) {
  Survey survey = Healthy();
  for (uint64_t id = 1; id <= 3; ++id) {
    survey.members[id - 1] =
        Member(id, "keel_clock_seconds 864000\nprocess_start_time_seconds 860400\n" + metrics);
  }
  return survey;
}

Survey Archived(const std::string& metrics = "") {
  return WithMetrics(
      "keel_archive_enabled 1\nkeel_archive_restorable_seconds 863999\n"
      "keel_archive_rehearsal_interval_seconds 86400\n" +
      metrics);
}

TEST(Diagnosis, WantsAnArchiveOrARecentSnapshot) {
  const std::string no_archive = "keel_archive_enabled 0\n";
  Survey survey = WithMetrics(no_archive);
  EXPECT_THAT(NamesOf(survey), ElementsAre("no-backup"));
  survey.members[1] = Member(2, no_archive + "keel_snapshot_served_seconds 600000\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("no-backup"));
  survey.members[1] = Member(2, no_archive + "keel_snapshot_served_seconds 770000\n");
  EXPECT_THAT(NamesOf(survey), IsEmpty());
  survey.members[1].answers = false;
  survey.members[1].metrics = {};
  EXPECT_THAT(NamesOf(survey), ElementsAre("member-down"));
  EXPECT_THAT(NamesOf(WithMetrics(no_archive + "keel_standby 1\n")), Not(Contains("no-backup")));
}

TEST(Diagnosis, ReportsMembersThatWouldNotArchiveAsLeaders) {
  Survey survey = Archived();
  survey.members[1] = Member(2, "keel_archive_enabled 1\nkeel_archive_unwritable 1\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("archive-unwritable"));
}

TEST(Diagnosis, ReportsAnAddressWithTheArchivesOfOtherClusters) {
  EXPECT_THAT(NamesOf(Archived("keel_archive_ambiguous 1\n")), ElementsAre("archive-ambiguous"));
}

TEST(Diagnosis, WantsARecentRehearsal) {
  const std::string skipped = "keel_archive_rehearsals_skipped_total 1\n";
  const std::string old_process = "process_start_time_seconds 600000\n";
  const std::vector<std::pair<std::string, std::vector<std::string>>> cases = {
      {"", {}},  // the first one may still run
      {old_process, {"rehearsal-overdue"}},
      {old_process + "keel_archive_restorable_seconds 0\n", {}},  // a new leader
      {skipped, {"rehearsal-overdue"}},
      {skipped + "keel_archive_rehearsal_seconds 770000\n", {}},
      {"keel_archive_rehearsal_seconds 600000\n", {"rehearsal-overdue"}},
      {"keel_archive_rehearsal_failed 1\n", {"rehearsal-failed"}},
      {"keel_archive_rehearsal_interval_seconds 0\n", {"rehearsals-off"}}};
  for (const auto& [metrics, names] : cases)
    EXPECT_EQ(NamesOf(Archived(metrics)), names) << metrics;
}

TEST(Diagnosis, ReportsAnArchiveThatIsBehind) {
  Survey survey = Archived();
  survey.members[1] = Member(2, "keel_archive_alarm 1\nkeel_archive_exposure_seconds 12.5\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("archive-behind"));
  survey.members[1] = Member(2, "keel_archive_alarm 0\nkeel_archive_exposure_seconds 0.2\n");
  EXPECT_THAT(NamesOf(survey), IsEmpty());
}

TEST(Diagnosis, ReportsUnusualConfigurations) {
  Survey survey = Healthy();
  survey.members[2].status.mutable_header()->set_cluster_id(10);
  survey.members[1].status.set_version("3.7.0");
  EXPECT_THAT(NamesOf(survey), ElementsAre("two-clusters", "versions-differ"));
  survey = Healthy();
  survey.members.push_back(Member(4));
  EXPECT_THAT(NamesOf(survey), ElementsAre("even-size"));
  survey = Healthy();
  survey.members[0] = Member(1, "process_open_fds 19000\nkeel_proposals_pending_bytes 60000000\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre("descriptors", "overloaded"));
  survey.members[0] = Member(1, "etcd_debugging_mvcc_current_revision 6000000\n");
  EXPECT_THAT(NamesOf(survey), ElementsAre()) << "the default keeps a small history";
  survey.members[0].status.set_dbsize(300 << 20);
  EXPECT_THAT(NamesOf(survey), ElementsAre("long-history"));
}

TEST(Diagnosis, ReportsAnEndpointOfAnotherCluster) {
  Survey survey = Healthy();
  survey.foreign_endpoints = {Member(4)};
  survey.foreign_endpoints[0].status.mutable_header()->set_cluster_id(10);
  EXPECT_THAT(NamesOf(survey), ElementsAre("two-clusters"));
}

TEST(Diagnosis, EveryFindingSaysWhatToDo) {
  Survey survey = Healthy();
  survey.members[2].answers = false;
  survey.alarms.emplace_back().set_alarm(etcdserverpb::NOSPACE);
  for (const Finding& finding : Diagnose(survey, survey)) {
    EXPECT_FALSE(finding.what.empty() || finding.meaning.empty() || finding.advice.empty());
  }
}

TEST(Metrics, QuantilesCanCoverOnlyTheNewSamples) {
  const Metrics before =
      Metrics::Parse("h_bucket{le=\"1\"} 100\nh_bucket{le=\"2\"} 100\nh_bucket{le=\"+Inf\"} 100\n");
  const Metrics after = Metrics::Parse(
      "h_bucket{le=\"1\"} 100\nh_bucket{le=\"2\"} 110\nh_bucket{le=\"+Inf\"} 110\nx{a=\"1\"} 2\nx "
      "3\n");
  EXPECT_EQ(after.Quantile("h", 0.5, nullptr), 1);
  EXPECT_EQ(after.Quantile("h", 0.5, &before), 2);
  EXPECT_EQ(before.Quantile("h", 0.5, &before), std::nullopt);
  EXPECT_EQ(after.Sum("x"), 5);
  EXPECT_EQ(after.ByLabel("x", "a").at("1"), 2);
}

TEST(PrefixTree, CountsKeysAndBytesByLevel) {
  PrefixTree tree('/', 2);
  tree.Add("orders/1/a", {.keys = 1, .bytes = 20, .largest = 20, .writes = 2});
  tree.Add("orders/1/b", {.keys = 1, .bytes = 20, .largest = 20, .writes = 1});
  tree.Add("users", {.keys = 1, .bytes = 10, .largest = 10, .writes = 1});
  EXPECT_EQ(tree.Draw({.root_name = "(all)"}),
            "PREFIX       KEYS  BYTES  SHARE  LARGEST  WRITES\n"
            "(all)        3     50 B   100%   20 B     4\n"
            "├── orders/  2     40 B   80%    20 B     3\n"
            "│   └── 1/   2     40 B   80%    20 B     3\n"
            "└── users    1     10 B   20%    10 B     1\n");
}

TEST(PrefixTree, ALeadingSeparatorBelongsToTheFirstName) {
  PrefixTree tree('/', 1);
  tree.Add("/registry/pods/x", {});
  EXPECT_TRUE(tree.root().children.contains("/registry/"));
}

TEST(PrefixTree, SummarizesTheRestOfALongLevel) {
  PrefixTree tree('/', 1);
  for (char name = 'a'; name <= 'e'; ++name) tree.Add(std::string(1, name), {.keys = 1});
  EXPECT_THAT(tree.Draw({.root_name = "(all)", .children_max = 3}), HasSubstr("... 3 more"));
}

TEST(Forecast, ASmallHistoryGrowsBeyondItsTime) {
  const Workload workload{.puts_per_second = 1, .history_bytes_min = 1e8};
  EXPECT_NEAR(NeedsAfter(workload, 86400).state_bytes, 86400 * (32 + 256 + 40), 1);
  EXPECT_NEAR(NeedsAfter(workload, 30 * 86400).state_bytes, 1e8, 1);
}

TEST(Forecast, OverwritesNeedALimitedAmountOfSpace) {
  const Workload workload{.keys = 1000, .puts_per_second = 10, .history_seconds = 3600};
  EXPECT_NEAR(NeedsAfter(workload, 7200).state_bytes, NeedsAfter(workload, 86400).state_bytes, 1);
  EXPECT_GT(NeedsAfter(workload, 3600).state_bytes, NeedsAfter(workload, 0).state_bytes);
}

TEST(Forecast, SmallValuesNeedRoomToBeDeleted) {
  const Needs small = NeedsAfter({.keys = 1e8, .value_bytes = 100}, 0);
  EXPECT_GT(small.disk_bytes(), 3 * small.state_bytes);
  const Needs large = NeedsAfter({.keys = 1e8, .value_bytes = 10'000}, 0);
  EXPECT_LT(large.disk_bytes(), 1.1 * large.state_bytes);
}

TEST(Forecast, PredictsWhenNewKeysFillTheDisk) {
  const Workload workload{.puts_per_second = 1000, .new_keys_part = 1};
  const auto full = FullAfter(workload, 100e9, 365 * 86400.0);
  ASSERT_TRUE(full);
  EXPECT_NEAR(NeedsAfter(workload, *full).disk_bytes(), 100e9, 1e6);
  EXPECT_EQ(FullAfter(workload, 1, 86400), 0);
  EXPECT_EQ(FullAfter({.keys = 1}, 100e9, 86400), std::nullopt);
}

}  // namespace
}  // namespace keel::ctl
