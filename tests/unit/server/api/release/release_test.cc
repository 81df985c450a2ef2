// Tests the rules of releases that depend on time or on races. tests/system/keelctl/rollout_test.py
// has the others.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "api/keel/releases.pb.h"
#include "api/releases/records.h"
#include "server/api/release/adoption.h"
#include "tests/unit/server/api/keel_txn.h"

namespace keel::api_test {
namespace {

using testing::HasSubstr;

const std::string kReleaseStep = "/keel.api.Releases/TakeStep";
const std::string kStartRelease =
    "step: START values { name: 'limit' value: '6' } target { percent: 100 }";

api::ReleaseStepRequest ParseStep(const std::string& text) {
  api::ReleaseStepRequest request;
  KEEL_CHECK(google::protobuf::TextFormat::ParseFromString("prefix: 'shop/' " + text, &request));
  return request;
}

class ReleaseTest : public testing::Test {
 protected:
  Status Take(const std::string& text) {
    return cluster_.Call<api::ReleaseStepResponse>(kReleaseStep, ParseStep(text)).status;
  }
  void Report(const std::string& key) {
    const releases::InstanceReport report{.prefix = "shop/",
                                          .instance = {.name = "web"},
                                          .version = releases::ConfigVersion({{"limit", "6"}})};
    ASSERT_TRUE(cluster_.Put("__keel/instances/shop/@" + key, report.Encode()).status.ok());
  }
  // The instance runs the config with this limit.
  struct Health {
    std::string name;
    std::string limit = "6";
    bool is_unhealthy = true;
    std::string lease = "";
  };
  void ReportHealth(const Health& health) {
    const releases::InstanceReport report{
        .prefix = "shop/",
        .instance = {.name = health.name},
        .version = releases::ConfigVersion({{"limit", health.limit}}),
        .is_unhealthy = health.is_unhealthy};
    const std::string key = "__keel/instances/shop/@" + health.name + health.lease;
    ASSERT_TRUE(cluster_.Put(key, report.Encode()).status.ok());
  }
  api::ReleaseAdoption DescribeAdoption() {
    api::DescribeReleaseRequest request;
    request.set_prefix("shop/");
    return cluster_.Call<api::DescribeReleaseResponse>("/keel.api.Releases/Describe", request)
        .response.release()
        .adoption();
  }
  void Delete(const std::string& fields) {
    ASSERT_TRUE(
        CallTxn(&cluster_, "success { request_delete_range { " + fields + " } }").status.ok());
  }

  // Takes the step while another client puts a key, at each moment in turn. At least once the
  // put comes between the step's read and its transaction, which must then fail.
  void ExpectGuarded(const std::string& earlier, const std::string& step, const std::string& key) {
    std::set<Code> results;
    for (uint64_t delay_us = 0; !results.contains(Code::kOk); delay_us += 50) {
      ASSERT_LT(delay_us, 100'000U) << step << " never succeeds";
      Delete("key: '_' range_end: 't'");
      ASSERT_TRUE(earlier.empty() || Take(earlier).ok());
      Stream call(&cluster_, kReleaseStep, cluster_.FollowerAt());
      call.Send(ParseStep(step));
      call.CloseWrites();
      cluster_.RunFor(delay_us);
      const auto put = cluster_.Put(key, "other", {.at = cluster_.LeaderAt()});
      ASSERT_TRUE(call.WaitDone());
      api::ReleaseStepResponse response;
      const bool is_later =
          call.Next(&response) && response.header().revision() > put.response.header().revision();
      if (!is_later) results.insert(call.log().status.code());
    }
    EXPECT_TRUE(results.contains(Code::kAborted)) << step << " misses " << key;
  }

  ApiCluster cluster_{{.members = 3}};
};

TEST_F(ReleaseTest, AStepFailsIfItsKeysChangeAfterItHasReadThem) {
  for (const char* key : {"shop/other", "__keel/releases/shop/eu/", "__keel/candidates/shop/x"})
    ExpectGuarded("", kStartRelease, key);
  for (const char* key : {"shop/other", "__keel/releases/shop/", "__keel/candidates/shop/x"})
    ExpectGuarded(kStartRelease, "step: PROMOTE", key);
  ExpectGuarded(kStartRelease, "step: WIDEN target { percent: 100 }", "__keel/releases/shop/");
}

TEST_F(ReleaseTest, AnInstanceThatKeepsRestartingNeverCounts) {
  Report("0");
  ASSERT_TRUE(Take(kStartRelease).ok());
  for (int start = 1; start < 10; ++start) {
    Delete("key: '__keel/instances/shop/@" + std::to_string(start - 1) + "'");
    Report(std::to_string(start));
    cluster_.RunFor(20'000'000);
    EXPECT_THAT(Take("step: PROMOTE").ToString(),
                HasSubstr("1 of 1 chosen instances have stopped"));
  }
  cluster_.RunFor(11'000'000);
  EXPECT_EQ(Take("step: PROMOTE"), Status());
}

TEST_F(ReleaseTest, NewReportsHoldAReleaseBackWhileThatOfTheCrashedProgramLasts) {
  Report("first");
  ASSERT_TRUE(Take(kStartRelease).ok());
  Report("second");
  EXPECT_THAT(Take("step: PROMOTE").ToString(), HasSubstr("1 new instance must first run"));
  // The same holds if the step has chosen nobody.
  Delete("key: '_' range_end: 't'");
  ASSERT_TRUE(Take(kStartRelease).ok());
  Report("late");
  EXPECT_THAT(Take("step: PROMOTE").ToString(), HasSubstr("1 new instance must first run"));
}

TEST_F(ReleaseTest, FewerThanHalfOfTheInstancesMayStop) {
  for (const char* key : {"a", "b", "c", "d"}) Report(key);
  ASSERT_TRUE(Take(kStartRelease).ok());
  Delete("key: '__keel/instances/shop/@a'");
  Report("new");
  EXPECT_EQ(Take("step: PROMOTE dry_run: true"), Status());
  Delete("key: '__keel/instances/shop/@b'");
  EXPECT_THAT(Take("step: PROMOTE").ToString(), HasSubstr("2 of 4 chosen instances have stopped"));
  EXPECT_EQ(Take("step: PROMOTE overruled: STOPPED"), Status());
}

TEST_F(ReleaseTest, OneUnhealthyInstanceOfThreeObjectsUntilItRecovers) {
  for (const char* name : {"a", "b", "c"}) ReportHealth({.name = name, .is_unhealthy = false});
  ASSERT_TRUE(Take(kStartRelease).ok());
  ReportHealth({.name = "b"});
  const api::ReleaseAdoption adoption = DescribeAdoption();
  EXPECT_EQ(adoption.chosen(), 3);
  EXPECT_EQ(adoption.running(), 2);
  EXPECT_EQ(adoption.unhealthy(), 1);
  ASSERT_EQ(adoption.objections_size(), 1);
  EXPECT_EQ(adoption.objections(0).kind(), api::ReleaseObjection::UNHEALTHY);
  EXPECT_TRUE(adoption.objections(0).is_temporary());
  EXPECT_THAT(Take("step: PROMOTE").ToString(), HasSubstr("1 chosen instance became unhealthy"));
  // To overrule the objection once does not excuse the instance.
  ASSERT_EQ(Take("step: WIDEN target { percent: 100 } overruled: UNHEALTHY"), Status());
  EXPECT_EQ(DescribeAdoption().unhealthy(), 1);
  ReportHealth({.name = "b", .is_unhealthy = false});
  EXPECT_EQ(Take("step: PROMOTE"), Status());
}

TEST_F(ReleaseTest, AnInstanceThatWasUnhealthyBeforeBlocksNoCandidateAlsoAfterARestart) {
  ReportHealth({.name = "a", .limit = "5"});
  for (const std::string limit : {"6", "7"}) {
    (void)Take("step: ABORT");
    ASSERT_EQ(
        Take("step: START target { percent: 100 } values { name: 'limit' value: '" + limit + "' }"),
        Status());
    ReportHealth({.name = "a", .limit = limit});
    EXPECT_EQ(DescribeAdoption().still_unhealthy(), 1);
    EXPECT_EQ(Take("step: PROMOTE dry_run: true"), Status());
  }
  ASSERT_EQ(Take("step: WIDEN target { percent: 100 }"), Status());
  Delete("key: '__keel/instances/shop/@a'");
  ReportHealth({.name = "a", .limit = "7", .lease = "2"});
  cluster_.RunFor(31'000'000);
  EXPECT_EQ(Take("step: PROMOTE"), Status());
}

TEST_F(ReleaseTest, AnInstanceThatACandidateHasMadeUnhealthyObjectsWhenItIsReleasedAgain) {
  ASSERT_TRUE(cluster_.Put("shop/limit", "5").status.ok());
  ReportHealth({.name = "a", .limit = "5", .is_unhealthy = false});
  for (const bool has_left_candidate : {true, false, true}) {
    ASSERT_EQ(Take(kStartRelease), Status());
    ReportHealth({.name = "a"});
    EXPECT_EQ(DescribeAdoption().unhealthy(), 1);
    ASSERT_EQ(Take("step: ABORT"), Status());
    if (has_left_candidate) ReportHealth({.name = "a", .limit = "5"});
  }
  ASSERT_EQ(Take("step: START target { percent: 100 } values { name: 'limit' value: '7' }"),
            Status());
  ReportHealth({.name = "a", .limit = "7"});
  EXPECT_EQ(Take("step: PROMOTE"), Status());
}

TEST_F(ReleaseTest, AnInstanceThatStartsUnhealthyOnTheCandidateObjects) {
  for (const char* name : {"a", "b", "c"}) ReportHealth({.name = name, .is_unhealthy = false});
  ASSERT_TRUE(Take(kStartRelease).ok());
  Delete("key: '__keel/instances/shop/@a'");
  ReportHealth({.name = "a", .lease = "2"});
  ReportHealth({.name = "new"});
  cluster_.RunFor(31'000'000);
  EXPECT_THAT(Take("step: PROMOTE").ToString(), HasSubstr("2 chosen instances became unhealthy"));
}

TEST_F(ReleaseTest, TheHealthOfAnInstanceCountsFromTheStepThatChoosesIt) {
  ReportHealth({.name = "a", .is_unhealthy = false});
  ReportHealth({.name = "recovers", .limit = "5"});
  ASSERT_EQ(Take("step: START values { name: 'limit' value: '6' } "
                 "target { percent: 100 labels { name: 'instance' value: 'a' } }"),
            Status());
  ReportHealth({.name = "recovers", .limit = "5", .is_unhealthy = false});
  ReportHealth({.name = "fails", .limit = "5"});
  ASSERT_EQ(Take("step: WIDEN target { percent: 100 }"), Status());
  for (const char* name : {"recovers", "fails"}) ReportHealth({.name = name});
  const api::ReleaseAdoption adoption = DescribeAdoption();
  EXPECT_EQ(adoption.still_unhealthy(), 1);
  ASSERT_EQ(adoption.unhealthy(), 1);
  EXPECT_EQ(adoption.objections(0).instances(0).name(), "recovers");
}

TEST_F(ReleaseTest, AReleaseRemembersALimitedNumberOfUnhealthyInstances) {
  const auto report_all = [this](const std::string& limit) {
    for (size_t i = 0; i <= server_api::kUnhealthyBeforeMax; ++i)
      ReportHealth({.name = std::string(100, 'x') + std::to_string(i), .limit = limit});
  };
  report_all("5");
  ASSERT_EQ(Take(kStartRelease), Status());
  report_all("6");
  EXPECT_EQ(DescribeAdoption().unhealthy(), 1);
}

TEST_F(ReleaseTest, MalformedStepsAreRefused) {
  for (const char* text :
       {"", "step: START target { percent: 1 }",
        "step: START values { value: 'x' } target { percent: 1 }",
        "step: START values { name: 'a' }",
        "step: START values { name: 'a' } values { name: 'a' } target { percent: 1 }",
        "step: WIDEN target { percent: 101 }",
        "step: WIDEN target { percent: 1 labels { name: 'a' } labels { name: 'a' } }"}) {
    EXPECT_EQ(Take(text).code(), Code::kInvalidArgument) << text;
  }
}

}  // namespace
}  // namespace keel::api_test
