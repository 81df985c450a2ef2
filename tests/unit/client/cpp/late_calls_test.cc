// Tests which late calls the client sends to a second member, and how it combines their replies.
// No attempt times out here, so a call that the client does not move hangs.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <functional>
#include <future>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "api/etcdserverpb/watch.pb.h"
#include "keel/asio.h"
#include "keel/kv.h"
#include "keel/lease.h"
#include "keel/maintenance.h"
#include "keel/watch.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

class LateCalls : public testing::Test {
 protected:
  using Answer = FakeMembers::Answer;
  using Fault = FakeMembers::Fault;
  static constexpr const char* kPutPath = "/etcdserverpb.KV/Put";
  static constexpr const char* kRangePath = "/etcdserverpb.KV/Range";
  static constexpr const char* kOpenPath = "/keel.api.Session/Open";
  static constexpr const char* kListPath = "/etcdserverpb.Cluster/MemberList";

  // Member 0 leads, and holds all puts and gets. The others give `answer`.
  void ServeOnlyAtFollowers(const Answer& answer) {
    for (const char* path : {kPutPath, kRangePath}) {
      members_.Serve(path, [answer](const ReceivedRequest& received) {
        return received.member == 0 ? Answer{.silent = true} : answer;
      });
    }
  }
  void Connect() {
    options_.endpoints = {FakeMembers::NameOf(0), FakeMembers::NameOf(1), FakeMembers::NameOf(2)};
    options_.attempt_timeout = Milliseconds(1);  // A client with probes must ignore it.
    options_.hedge_delay_min = Milliseconds(10);
    options_.watch_probe_interval = Milliseconds(10);
    client_ = std::make_unique<Client>(options_);
  }
  void ConnectToLeader() {
    Connect();
    client_->core()->Post([this] { client_->core()->member_discovery().OnUse(); });
    Await([&] { return client_->Endpoints()[0].leader; });
  }
  static void Await(const std::function<bool()>& condition) {
    while (!condition()) std::this_thread::sleep_for(Milliseconds(1));
  }
  // Waits until the client has found a call at member 0 late, and has acted on that.
  void AwaitProbe() {
    Await([&] {
      return std::ranges::any_of(members_.RequestsTo(kListPath), &ReceivedRequest::is_probe);
    });
  }
  std::future<Result<PutResult>> StartPut() {
    return client_->Put("k", "", boost::asio::use_future);
  }
  // Starts a put, and lets member 0 reply after the client has handled the other member's reply.
  Status PutWithLateReply(const Answer& first, const Answer& late) {
    ServeOnlyAtFollowers(first);
    ConnectToLeader();
    auto put = StartPut();
    Await([&] { return members_.RequestsTo(kPutPath).size() == 2; });
    EXPECT_TRUE(Leases(*client_).Renew({.id = LeaseId(1)}).ok());
    Release(kPutPath, late);
    return put.get().status();
  }
  void Release(const char* path, const Answer& answer) {
    client_->core()->Post([=, this] { members_.Release(0, path, answer); });
  }

  LateCalls() {
    members_.Serve("/etcdserverpb.Lease/LeaseKeepAlive",
                   [](const ReceivedRequest& /*received*/) { return Answer(); });
  }

  FakeMembers members_{3};
  Options options_ = members_.ClientOptions();
  std::unique_ptr<Client> client_;
};

TEST_F(LateCalls, AWriteIsHedgedWithItsSequenceNumber) {
  ServeOnlyAtFollowers({});
  ConnectToLeader();
  EXPECT_TRUE(StartPut().get().ok());
  const std::vector<ReceivedRequest> puts = members_.RequestsTo(kPutPath);
  ASSERT_EQ(puts.size(), 2U);
  EXPECT_EQ(puts[0].member, 0U);
  for (const ReceivedRequest& put : puts) EXPECT_EQ(put.session + "/" + put.sequence, "1/1");
}

TEST_F(LateCalls, AReadIsHedged) {
  ServeOnlyAtFollowers({});
  Connect();
  EXPECT_TRUE(client_->Get("k").ok());
  EXPECT_EQ(members_.RequestsTo(kRangePath).at(0).member, 0U);
}

TEST_F(LateCalls, AScanStaysAtAMemberThatAnswersProbes) {
  ServeOnlyAtFollowers({});
  Connect();
  auto scan = client_->Get(KeyRange::All(), boost::asio::use_future);
  AwaitProbe();
  Release(kRangePath, {});
  EXPECT_TRUE(scan.get().ok());
  EXPECT_EQ(members_.RequestsTo(kRangePath).size(), 1U);
}

TEST_F(LateCalls, NeitherALargeWriteNorOneBehindItIsHedged) {
  ServeOnlyAtFollowers({});
  ConnectToLeader();
  auto large = (*client_).Put("k", std::string(1'000'000, 'x'), boost::asio::use_future);
  auto small = StartPut();
  Await([&] { return members_.RequestsTo(kPutPath).size() >= 2; });
  AwaitProbe();
  Release(kPutPath, {});
  EXPECT_TRUE(large.get().ok());
  EXPECT_TRUE(small.get().ok());
  EXPECT_EQ(members_.RequestsTo(kPutPath).size(), 2U);
  // Hedging resumes after the upload.
  EXPECT_TRUE(StartPut().get().ok());
}

TEST_F(LateCalls, AWriteToEtcdIsNotSentTwiceButLaterOnesAvoidTheMember) {
  ServeOnlyAtFollowers({});
  members_.Serve(kOpenPath, [](const ReceivedRequest& /*received*/) {
    return Answer{.status = Unimplemented("unknown service keel.api.Session")};
  });
  ConnectToLeader();
  auto first = StartPut();
  Await([&] { return !members_.RequestsTo(kPutPath).empty(); });
  members_.SetFault(0, Fault::kFrozen);
  Await([&] { return !client_->Endpoints()[0].reachable; });
  EXPECT_TRUE(StartPut().get().ok());
  Release(kPutPath, {.status = Unavailable("the connection broke")});
  EXPECT_TRUE(IsOutcomeUnknown(first.get().status()));
  EXPECT_EQ(members_.RequestsTo(kPutPath).size(), 2U);
}

TEST_F(LateCalls, AnIdempotentWriteWithoutASessionLeavesASilentMember) {
  constexpr const char* kAlarmPath = "/etcdserverpb.Maintenance/Alarm";
  members_.Serve(kAlarmPath, [](const ReceivedRequest& received) {
    return Answer{.silent = received.member == 0};
  });
  ConnectToLeader();
  auto alarms = Maintenance(*client_).Alarms({}, boost::asio::use_future);
  Await([&] { return !members_.RequestsTo(kAlarmPath).empty(); });
  members_.SetFault(0, Fault::kFrozen);
  EXPECT_TRUE(alarms.get().ok());
}

TEST_F(LateCalls, AFullReplyIsBetterThanOneThatWasNotStored) {
  const Status lost = StatusOf(ApiError::kSessionAnswerDropped);
  EXPECT_EQ(PutWithLateReply({.status = lost}, {}), Status());
}

TEST_F(LateCalls, AWriteIsNotRepeatedOnceItsReplyIsKnownToBeLost) {
  const Status lost = StatusOf(ApiError::kSessionAnswerDropped);
  EXPECT_EQ(PutWithLateReply({.status = lost}, {.status = Unavailable("the connection broke")}),
            OutcomeUnknown(lost));
  EXPECT_EQ(members_.RequestsTo(kPutPath).size(), 2U);
}

TEST_F(LateCalls, ADoubtfulWriteIsNotRepeatedInANewSession) {
  const Status gone = StatusOf(ApiError::kSessionUnknown);
  EXPECT_EQ(PutWithLateReply({.status = gone}, {.status = Unavailable("the connection broke")}),
            OutcomeUnknown(gone));
  EXPECT_EQ(members_.RequestsTo(kPutPath).size(), 2U);
  EXPECT_EQ(members_.RequestsTo(kOpenPath).size(), 1U);
}

TEST_F(LateCalls, ARefusalOfTheHedgeSaysNothingAboutTheFirstAttempt) {
  const Status full = StatusOf(ApiError::kNoSpace);
  EXPECT_EQ(PutWithLateReply({.status = full}, {.status = Unavailable("the connection broke")}),
            OutcomeUnknown(full));
}

TEST_F(LateCalls, AWriteThatBothMembersRefuseHadNoEffect) {
  const Status denied = StatusOf(ApiError::kPermissionDenied);
  EXPECT_EQ(PutWithLateReply({.status = denied}, {.status = denied}), denied);
}

TEST_F(LateCalls, AFailedHedgeIsNotRetriedWhileTheFirstAttemptRuns) {
  const Status busy = StatusOf(ApiError::kTooManyRequests);
  EXPECT_EQ(PutWithLateReply({.status = busy}, {}), Status());
  EXPECT_EQ(members_.RequestsTo(kPutPath).size(), 2U);
}

TEST_F(LateCalls, TheBudgetLimitsTheHedgesOfAnOverloadedCluster) {
  ServeOnlyAtFollowers({.silent = true});
  ConnectToLeader();
  std::vector<std::future<Result<PutResult>>> puts(500);
  for (auto& put : puts) put = StartPut();
  Await([&] { return members_.RequestsTo(kPutPath).size() >= puts.size() + Hedging::kBurst; });
  // The client looks at the calls again before its next probe. Answered probes add to the budget.
  const size_t lists = members_.RequestsTo(kListPath).size();
  Await([&] { return members_.RequestsTo(kListPath).size() > lists; });
  const size_t sent = members_.RequestsTo(kPutPath).size();
  EXPECT_LE(sent, puts.size() + Hedging::kBurst + members_.RequestsTo(kListPath).size() / 10);
}

TEST_F(LateCalls, AMemberThatRefusesAtOnceIsAvoidedUntilItHasALeader) {
  std::atomic<bool> is_cut_off = true;
  const auto refuse = [&](const ReceivedRequest& received) {
    const bool refuses = is_cut_off && received.member == 1;
    return Answer{.status = refuses ? StatusOf(ApiError::kNoLeader) : Status()};
  };
  members_.Serve(kRangePath, refuse);
  members_.Serve(kListPath, refuse);
  ConnectToLeader();
  const auto is_used = [&] {
    EXPECT_TRUE(client_->Get("k").ok());
    return client_->Endpoints()[1].reachable;
  };
  Await([&] { return !is_used(); });
  is_cut_off = false;
  Await(is_used);
  client_.reset();
}

class SilentMember : public LateCalls, public testing::WithParamInterface<FakeMembers::Fault> {
 protected:
  SilentMember() { options_.hedge_percent = 0; }
};

TEST_P(SilentMember, AllCallsLeaveItWithoutABudgetAndFindTheNewLeader) {
  ServeOnlyAtFollowers({});
  ConnectToLeader();
  const Kv& kv = *client_;
  std::vector<std::future<Result<PutResult>>> puts(500);
  std::vector<std::future<Result<GetResult>>> scans(30);
  for (auto& put : puts) put = StartPut();
  for (auto& scan : scans) scan = kv.Get(KeyRange::All(), boost::asio::use_future);
  Await([&] { return members_.RequestsTo(kPutPath).size() == puts.size(); });
  members_.SetLeader(2);
  members_.SetFault(0, GetParam());
  for (auto& put : puts) EXPECT_TRUE(put.get().ok());
  for (auto& scan : scans) EXPECT_TRUE(scan.get().ok());
  std::multiset<std::string> sequences;
  for (const ReceivedRequest& put : members_.RequestsTo(kPutPath)) sequences.insert(put.sequence);
  for (size_t i = 1; i <= puts.size(); ++i) EXPECT_EQ(sequences.count(std::to_string(i)), 2U);

  Await([&] { return client_->Endpoints()[2].leader; });
  EXPECT_TRUE(StartPut().get().ok());
  EXPECT_EQ(members_.RequestsTo(kPutPath).back().member, 2U);
  const size_t reads = members_.RequestsTo(kRangePath).size();
  for (int i = 0; i < 6; ++i) EXPECT_TRUE(kv.Get("k").ok());
  EXPECT_EQ(members_.RequestsTo(kRangePath).size(), reads + 6);
}

TEST_P(SilentMember, ALoginASessionAndARenewalLeaveIt) {
  ServeOnlyAtFollowers({});
  members_.Serve("/etcdserverpb.Auth/Authenticate",
                 [](const ReceivedRequest& /*received*/) { return Answer(); });
  for (const std::string first : {"login", "session", "renewal"}) {
    options_.user = first == "login" ? "ann" : "";
    members_.SetFault(0, Fault::kNone);
    ConnectToLeader();
    members_.SetFault(0, GetParam());
    EXPECT_TRUE(first == "renewal" ? Leases(*client_).Renew({.id = LeaseId(1)}).ok()
                                   : StartPut().get().ok());
  }
  EXPECT_EQ(members_.RequestsTo("/etcdserverpb.Auth/Authenticate").at(0).member, 0U);
  EXPECT_EQ(members_.RequestsTo("/etcdserverpb.Lease/LeaseKeepAlive").at(0).member, 0U);
}

TEST_P(SilentMember, PickFirstPicksAnother) {
  members_.Serve(kRangePath, [](const ReceivedRequest& /*received*/) { return Answer(); });
  options_.balance = Balance::kPickFirst;
  Connect();
  EXPECT_TRUE(client_->Get("k").ok());
  const size_t first = members_.RequestsTo(kRangePath).back().member;
  members_.SetFault(first, GetParam());
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(client_->Get("k").ok());
  EXPECT_EQ(members_.RequestsTo(kRangePath).size(), 5U);
}

// Sends one event, whose key is the member's number, at the revision where the watch starts.
class OneEventWatch final : public net::CallHandler {
 public:
  OneEventWatch(net::ServerCall call, size_t member) : call_(call), member_(member) {}
  net::Flow OnMessage(std::string_view message) override {
    etcdserverpb::WatchRequest request;
    EXPECT_TRUE(request.ParseFromString(std::string(message)));
    if (!request.has_create_request()) return net::Flow::kMore;
    etcdserverpb::WatchResponse response;
    auto* const kv = response.add_events()->mutable_kv();
    kv->set_key(std::to_string(member_));
    kv->set_mod_revision(request.create_request().start_revision());
    (void)call_.Write(Payload::Of(response.SerializeAsString()));
    return net::Flow::kMore;
  }
  void OnHalfClose() override {}

 private:
  const net::ServerCall call_;
  const size_t member_;
};

TEST_P(SilentMember, AnIdleWatchLeavesItWithoutAGap) {
  for (size_t member = 0; member < 3; ++member) {
    members_.ServeStreamAt(member, "/etcdserverpb.Watch/Watch",
                           [member](net::ServerCall call, const net::CallContext& /*context*/) {
                             return std::make_unique<OneEventWatch>(call, member);
                           });
  }
  Connect();
  Watcher watcher(*client_, {.range = KeyRange::All(), .start = Revision(7)});
  EXPECT_EQ(watcher.Next()->events.at(0).kv.key, "0");
  members_.SetFault(0, GetParam());
  const KeyValue next = watcher.Next()->events.at(0).kv;
  EXPECT_NE(next.key, "0");
  EXPECT_EQ(next.mod_revision, Revision(8));
}

INSTANTIATE_TEST_SUITE_P(FrozenOrCutOff, SilentMember,
                         testing::Values(FakeMembers::Fault::kFrozen, FakeMembers::Fault::kCutOff));

}  // namespace
}  // namespace keel
