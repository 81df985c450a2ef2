// Tests of leases, locks and elections in the client library, with members that the test simulates.
#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <functional>
#include <future>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "keel/election.h"
#include "keel/lease.h"
#include "keel/lock.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

constexpr const char* kKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";
constexpr const char* kRevoke = "/etcdserverpb.Lease/LeaseRevoke";

FakeMembers::Answer Renewed(int64_t ttl) {
  etcdserverpb::LeaseKeepAliveResponse response;
  response.set_ttl(ttl);
  return {.message = response.SerializeAsString()};
}

class Holders : public testing::Test {
 protected:
  Holders() {
    members_.Serve("/etcdserverpb.Lease/LeaseGrant", [](const ReceivedRequest& /*received*/) {
      etcdserverpb::LeaseGrantResponse response;
      response.set_id(7);
      response.set_ttl(4);  // longer than a pause of a busy machine
      return FakeMembers::Answer{.message = response.SerializeAsString()};
    });
    members_.Serve(kRevoke, [](const ReceivedRequest& /*received*/) {
      return FakeMembers::Answer{.message =
                                     etcdserverpb::LeaseRevokeResponse().SerializeAsString()};
    });
  }

  FakeMembers members_{1};
};

// After a lease may have expired, another client may own its keys, whatever a member replies later.
TEST_F(Holders, ALeaseThatCannotBeRenewedIsLostWhenItMayHaveExpired) {
  int requests = 0;
  members_.Serve(kKeepAlive, [&](const ReceivedRequest& /*received*/) {
    // A client that keeps trying for too long would learn that the lease does not exist.
    if (++requests > 1'000) return Renewed(0);
    return FakeMembers::Answer{.status = StatusOf(ApiError::kTimeout)};
  });
  const Client client(members_.ClientOptions());
  std::promise<Status> lost;
  Result<Lease> lease = Lease::Grant(client, {.ttl = Seconds(4)});
  ASSERT_TRUE(lease.ok()) << lease.status();
  lease->OnLost([&](const Status& why) { lost.set_value(why); });
  const Status why = lost.get_future().get();
  EXPECT_EQ(why.code(), Code::kDeadlineExceeded) << why;
  // The last failure is the member's reply, or the deadline of an attempt that began just before
  // it.
  EXPECT_NE(why.message().find("the last failure: "), std::string_view::npos) << why;
  EXPECT_FALSE(lease->alive());
}

TEST_F(Holders, TheDestructorOfALeaseWaitsForItsCallback) {
  members_.Serve(kKeepAlive, [](const ReceivedRequest& /*received*/) { return Renewed(0); });
  const Client client(members_.ClientOptions());
  std::promise<void> began;
  std::atomic<bool> over = false;
  std::optional<Lease> lease = Lease::Keep(client, LeaseId(7));
  lease->OnLost([&](const Status& /*why*/) {
    began.set_value();
    // Sleep, so that a destructor that does not wait would return before the callback ends.
    std::this_thread::sleep_for(Milliseconds(50));
    over = true;
  });
  began.get_future().wait();
  lease.reset();
  EXPECT_TRUE(over);
}

TEST_F(Holders, ALockWithAnUnknownOutcomeLeavesTheQueue) {
  // True while the key of the waiting client exists.
  std::atomic<bool> queued = false;
  members_.Serve("/etcdserverpb.KV/Txn", [&](const ReceivedRequest& received) {
    etcdserverpb::TxnRequest request;
    EXPECT_TRUE(request.ParseFromString(received.message));
    for (const auto& operation : request.success()) {
      if (operation.has_request_put()) queued = true;
      if (operation.has_request_delete_range()) queued = false;
    }
    if (queued) return FakeMembers::Answer{.status = StatusOf(ApiError::kTimeout)};
    return FakeMembers::Answer{.message = etcdserverpb::TxnResponse().SerializeAsString()};
  });
  members_.Serve("/etcdserverpb.KV/DeleteRange", [&](const ReceivedRequest& /*received*/) {
    queued = false;
    return FakeMembers::Answer{.message = etcdserverpb::DeleteRangeResponse().SerializeAsString()};
  });
  Options options = members_.ClientOptions();
  options.exactly_once = false;
  const Client client(std::move(options));
  // The test owns the lease, so the client must delete the key itself.
  const Status failure = Lock::Acquire(client, "door", {.lease = LeaseId(7)}).status();
  EXPECT_TRUE(IsOutcomeUnknown(failure)) << failure;
  EXPECT_FALSE(queued);
}

// Nobody else gets a lock for as long as the caller keeps its lease, if this key stays.
TEST_F(Holders, ALockLeavesTheQueueHoweverLongTheClusterIsAway) {
  std::atomic<bool> queued = false;
  int refusals = 0;
  members_.Serve("/etcdserverpb.KV/Txn", [&](const ReceivedRequest& heard) {
    etcdserverpb::TxnRequest request;
    EXPECT_TRUE(request.ParseFromString(heard.message));
    if (request.success(0).has_request_put()) {
      queued = true;
      return FakeMembers::Answer{.status = StatusOf(ApiError::kTimeout)};
    }
    // With the longest wait between two attempts, this takes longer than the operation's timeout.
    if (++refusals < 100) return FakeMembers::Answer{.status = StatusOf(ApiError::kNoLeader)};
    if (refusals == 100) return FakeMembers::Answer{.status = Unavailable("connection reset")};
    queued = false;
    return FakeMembers::Answer{.message = etcdserverpb::TxnResponse().SerializeAsString()};
  });
  Options options = members_.ClientOptions();
  options.exactly_once = false;
  options.timeout = Milliseconds(500);
  const Client client(std::move(options));
  EXPECT_FALSE(Lock::Acquire(client, "door", {.lease = LeaseId(7)}).ok());
  EXPECT_FALSE(queued);
}

TEST_F(Holders, WaitingLeavingAndObservingOutlastTooManyWrongPasswords) {
  // Every second request has an old token, and the next login is refused.
  int logins = 0;
  int requests = 0;
  members_.Serve("/etcdserverpb.Auth/Authenticate", [&](const ReceivedRequest&) {
    const Status refusal = StatusOf(ApiError::kTooManyLogins);
    return FakeMembers::Answer{.status = ++logins % 2 == 0 ? refusal : Status()};
  });
  const FakeMembers::Answer old_token{.status = StatusOf(ApiError::kInvalidAuthToken)};
  members_.Serve("/etcdserverpb.KV/Txn", [&](const ReceivedRequest&) {
    // This reply says that the client has joined, and then that its key is gone.
    etcdserverpb::TxnResponse response;
    response.mutable_header()->set_revision(5);
    response.set_succeeded(true);
    for (int i = 0; i < 2; ++i) response.add_responses()->mutable_response_range();
    return ++requests % 2 == 0 ? old_token
                               : FakeMembers::Answer{.message = response.SerializeAsString()};
  });
  members_.Serve("/etcdserverpb.KV/Range", [&](const ReceivedRequest&) {
    etcdserverpb::RangeResponse response;
    response.add_kvs()->set_key("office/1");
    return ++requests % 2 == 0 ? old_token
                               : FakeMembers::Answer{.message = response.SerializeAsString()};
  });
  Options options = members_.ClientOptions();
  options.user = "ann";
  const Client client(std::move(options));
  const Status failure = Lock::Acquire(client, "door", {.lease = LeaseId(7)}).status();
  EXPECT_EQ(failure.code(), Code::kFailedPrecondition) << failure;
  EXPECT_EQ(requests, 5) << "one request joins, two look at the queue, and two leave it";
  EXPECT_EQ(Elections(client).Observe("office", [](const KeyValue&) { return false; }), Status());
}

TEST_F(Holders, ALockWhoseLeaseIsLostWhileItWaitsIsNotAcquired) {
  std::optional<std::chrono::steady_clock::time_point> joined;
  members_.Serve(kKeepAlive, [](const ReceivedRequest& /*received*/) { return Renewed(0); });
  members_.Serve("/etcdserverpb.KV/Txn", [&](const ReceivedRequest& /*received*/) {
    if (!joined) joined = std::chrono::steady_clock::now();
    const bool has_expired = std::chrono::steady_clock::now() - *joined > Seconds(4);
    if (!has_expired) return FakeMembers::Answer{.status = StatusOf(ApiError::kLeaderChanged)};
    // This reply says that the client has the lock.
    etcdserverpb::TxnResponse response;
    response.mutable_header()->set_revision(5);
    response.set_succeeded(true);
    response.add_responses()->mutable_response_range();
    response.add_responses()->mutable_response_range()->add_kvs()->set_create_revision(5);
    return FakeMembers::Answer{.message = response.SerializeAsString()};
  });
  const Client client(members_.ClientOptions());
  const Result<Lock> lock = Lock::Acquire(client, "door", {.ttl = Seconds(1)});
  EXPECT_EQ(lock.status().code(), Code::kFailedPrecondition) << lock.status();
}

// Every watched key changes as soon as it is watched.
class WatchOfChangingKey final : public net::CallHandler {
 public:
  explicit WatchOfChangingKey(net::ServerCall call) : call_(call) {}
  net::Flow OnMessage(std::string_view /*message*/) override {
    etcdserverpb::WatchResponse response;
    response.mutable_header()->set_revision(100);
    response.add_events()->mutable_kv()->set_mod_revision(100);
    (void)call_.Write(Payload::Of(response.SerializeAsString()));
    return net::Flow::kMore;
  }
  void OnHalfClose() override {}

 private:
  const net::ServerCall call_;
};

FakeMembers::Answer Leading(const std::string& value, int64_t created, int64_t changed) {
  etcdserverpb::RangeResponse response;
  response.mutable_header()->set_revision(changed);
  auto* const kv = response.add_kvs();
  kv->set_key("office/" + std::to_string(created));
  kv->set_value(value);
  kv->set_create_revision(created);
  kv->set_mod_revision(changed);
  return {.message = response.SerializeAsString()};
}

// Bob's key has revision 11. Alice proclaimed a new value at revision 12, and then resigned.
TEST_F(Holders, ObserversGetALeaderWhoseKeyIsOlderThanTheLastProclamation) {
  const FakeMembers::Answer no_quorum{.status = StatusOf(ApiError::kNoLeader)};
  std::deque<FakeMembers::Answer> answers{
      {.message = etcdserverpb::RangeResponse().SerializeAsString()},
      Leading("alice", 10, 10),
      no_quorum,
      no_quorum,
      Leading("alice again", 10, 12),
      Leading("alice again", 10, 12),
      Leading("bob", 11, 11),
      {.status = StatusOf(ApiError::kPermissionDenied)}};
  members_.Serve("/etcdserverpb.KV/Range", [&](const ReceivedRequest& /*heard*/) {
    const FakeMembers::Answer answer = answers.front();
    answers.pop_front();
    return answer;
  });
  members_.ServeStream("/etcdserverpb.Watch/Watch",
                       [](net::ServerCall call, const net::CallContext& /*context*/) {
                         return std::make_unique<WatchOfChangingKey>(call);
                       });
  const Client client(members_.ClientOptions());
  std::vector<std::string> seen;
  const Status end = Elections(client).Observe("primary", [&](const KeyValue& leader) {
    seen.push_back(leader.value);
    return true;
  });
  EXPECT_EQ(end.code(), Code::kPermissionDenied) << end;
  EXPECT_EQ(seen, (std::vector<std::string>{"alice", "alice again", "bob"}));
}

}  // namespace
}  // namespace keel
