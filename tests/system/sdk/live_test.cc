// Tests of the client library with real members that work normally. The suite that starts the
// members passes their addresses in KEEL_ENDPOINTS. Machines may be busy or pause, so leases that
// must not expire are long, and the tests wait for events without a short timeout.
#include <gtest/gtest.h>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "api/etcdserverpb/maintenance.pb.h"
#include "client/cpp/core/raw.h"
#include "keel/asio.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {
namespace {

using boost::asio::as_tuple;
using boost::asio::use_awaitable;
using std::chrono::seconds;

constexpr seconds kLongTtl{3'600};

void Pause() { std::this_thread::sleep_for(std::chrono::milliseconds(5)); }

class Live : public testing::Test {
 protected:
  Live()
      : prefix_(std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/") {}

  [[nodiscard]] Kv MakeKv() const { return client_.WithPrefix(prefix_); }

  const std::string prefix_;
  Client client_{LiveOptions()};
};

TEST_F(Live, PutsGetsAndDeletesKeys) {
  const Kv kv = MakeKv();
  const Result<PutResult> put = kv.Put("a", "1");
  ASSERT_TRUE(put.ok()) << put.status();
  EXPECT_GT(put->header.revision.value(), 1U);
  Result<Optional<KeyValue>> found = kv.Get("a");
  ASSERT_TRUE(found.ok()) << found.status();
  ASSERT_TRUE(found->has_value());
  EXPECT_EQ((*found)->key, "a");
  EXPECT_EQ((*found)->value, "1");
  EXPECT_EQ((*found)->version, 1U);

  const Result<PutResult> again = kv.Put("a", "2", {.previous = true});
  ASSERT_TRUE(again.ok()) << again.status();
  ASSERT_TRUE(again->previous.has_value());
  EXPECT_EQ(again->previous->key, "a");
  EXPECT_EQ(again->previous->value, "1");

  const Result<DeleteResult> removed = kv.Delete("a");
  ASSERT_TRUE(removed.ok()) << removed.status();
  EXPECT_EQ(removed->deleted, 1U);
  found = kv.Get("a");
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_FALSE(found->has_value());
}

TEST_F(Live, AWriteWithATooLargeReplyIsReportedAsUnknown) {
  Options options = LiveOptions();
  options.message_bytes_max = 10'000;
  const Client client(std::move(options));
  const Kv kv = client.WithPrefix(prefix_);
  ASSERT_TRUE(kv.Put("a", std::string(20'000, 'x')).ok());
  const Status status = kv.Put("a", "new", {.previous = true}).status();
  EXPECT_EQ(status.code(), Code::kResourceExhausted);
  EXPECT_TRUE(IsOutcomeUnknown(status)) << status;
  const Result<Optional<KeyValue>> found = kv.Get("a");
  ASSERT_TRUE(found.ok() && found->has_value()) << found.status();
  EXPECT_EQ((*found)->value, "new");
}

TEST_F(Live, ListReadsAllPagesAtOneRevision) {
  const Kv kv = MakeKv();
  OrThrow(Transact(kv, [](Transaction& txn) {
    for (int i = 0; i < 250; ++i) txn.Put("k" + std::to_string(1000 + i), "v");
  }));
  Pages pages = kv.List({KeyRange::All(), {.with_count = true}}, 100);
  int seen = 0;
  for (const Result<KeyValue>& each : pages) {
    EXPECT_EQ(each->key, "k" + std::to_string(1000 + seen));
    // The list must not show a key that was written after it began.
    if (seen == 10) {
      ASSERT_TRUE(kv.Put("k9999", "later").ok());
    }
    ++seen;
  }
  EXPECT_EQ(seen, 250);
  EXPECT_EQ(pages.count(), 250U);
  int limited = 0;
  Pages some = kv.List({KeyRange::Prefix("k1"), {.limit = 130}}, 50);
  for (const Result<KeyValue>& each : some) limited += each->key.empty() ? 0 : 1;
  EXPECT_EQ(limited, 130);
}

TEST_F(Live, ListGoesPastAKeyThatIsThePrefixOfTheView) {
  const Kv kv = MakeKv();
  for (const char* const key : {"", "a", "b"}) ASSERT_TRUE(kv.Put(key, "v").ok());
  std::vector<std::string> keys;
  for (const Result<KeyValue>& each : kv.List({KeyRange::All(), {.limit = 5}}, 1)) {
    keys.push_back(each->key);
  }
  EXPECT_EQ(keys, (std::vector<std::string>{"", "a", "b"}));
}

TEST_F(Live, AListThatCannotGoOnEndsWithItsError) {
  const Kv kv = MakeKv();
  for (const char* const key : {"a", "b", "c"}) ASSERT_TRUE(kv.Put(key, "v").ok());
  std::vector<Code> codes;
  for (const Result<KeyValue>& each : kv.List(KeyRange::All(), 2)) {
    codes.push_back(each.status().code());
    ASSERT_TRUE(kv.Compact({kv.Put("d", "v")->header.revision}).ok());
  }
  EXPECT_EQ(codes, (std::vector{Code::kOk, Code::kOk, Code::kOutOfRange}));
}

TEST_F(Live, TransactionsCanCompareAndBeNested) {
  const Kv kv = MakeKv();
  ASSERT_TRUE(kv.Put("stock", "7").ok());
  Result<TxnResult> result =
      kv.Commit(Txn()
                    .If(ValueOf("stock") == "7", Missing("order"))
                    .Then(PutRequest("stock", "6"), PutRequest("order", "mine"),
                          Txn().If(Exists("stock")).Then(GetRequest(KeyRange::All())))
                    .Else(GetRequest(KeyRange::One("stock"))));
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_TRUE(result->succeeded);
  ASSERT_EQ(result->answers.size(), 3U);
  const auto& inner = std::get<TxnResult>(result->answers[2]);
  ASSERT_EQ(inner.answers.size(), 1U);
  ASSERT_EQ(inner.Get(0).kvs.size(), 2U);
  EXPECT_EQ(inner.Get(0).kvs[0].key, "order");
  EXPECT_EQ(inner.Get(0).kvs[1].value, "6");

  result = kv.Commit(Txn()
                         .If(Missing("order"))
                         .Then(DeleteRequest(KeyRange::One("stock")))
                         .Else(GetRequest(KeyRange::One("order"))));
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_FALSE(result->succeeded);
  EXPECT_EQ(result->Get(0).kvs[0].value, "mine");
}

TEST_F(Live, AWatchReceivesEveryChangeInOrder) {
  const Kv kv = MakeKv();
  Watcher watcher(client_.WithPrefix(prefix_), {.range = KeyRange::All(), .previous = true});
  ASSERT_TRUE(watcher.WaitUntilCreated(std::chrono::minutes(10)).ok());
  ASSERT_TRUE(kv.Put("a", "1").ok());
  ASSERT_TRUE(kv.Put("a", "2").ok());
  ASSERT_TRUE(kv.Delete("a").ok());
  std::vector<Event> events;
  while (events.size() < 3) {
    Result<WatchBatch> batch = watcher.Next();
    ASSERT_TRUE(batch.ok()) << batch.status();
    for (Event& event : batch->events) events.push_back(std::move(event));
  }
  EXPECT_TRUE(events[0].IsCreate());
  EXPECT_EQ(events[0].kv.key, "a");
  EXPECT_EQ(events[1].kv.value, "2");
  EXPECT_EQ(events[1].previous->value, "1");
  EXPECT_EQ(events[2].kind, Event::Kind::kDelete);
  const Result<Optional<WatchBatch>> quiet = watcher.NextFor(Milliseconds(50));
  ASSERT_TRUE(quiet.ok());
  EXPECT_FALSE(quiet->has_value());
  watcher.Cancel();
  EXPECT_EQ(watcher.Next().status().code(), Code::kCancelled);
}

TEST_F(Live, AWatchFromACompactedRevisionFails) {
  const Kv kv = MakeKv();
  ASSERT_TRUE(kv.Put("a", "1").ok());
  const Result<PutResult> last = kv.Put("a", "2");
  ASSERT_TRUE(last.ok());
  ASSERT_TRUE(kv.Compact({.revision = last->header.revision}).ok());
  // A member that has not applied the compaction yet still sends the old events, or names the
  // compaction of an earlier test.
  Status failure;
  Revision compacted;
  while (failure.ok() || (!compacted.IsNone() && compacted < last->header.revision)) {
    Watcher watcher(client_.WithPrefix(prefix_), {.range = KeyRange::All(), .start = Revision(1)});
    failure = watcher.Next().status();
    compacted = watcher.compact_revision();
  }
  EXPECT_EQ(failure.code(), Code::kOutOfRange);
  EXPECT_EQ(compacted, last->header.revision);
}

TEST_F(Live, DestroyingALeaseDeletesItsKeys) {
  const Kv kv = MakeKv();
  const Leases leases(client_);
  {
    Result<Lease> lease = Lease::Grant(client_, {.ttl = kLongTtl});
    ASSERT_TRUE(lease.ok()) << lease.status();
    EXPECT_TRUE(lease->alive());
    ASSERT_TRUE(kv.Put("mine", "1", {.lease = lease->id()}).ok());
    const Result<TimeToLiveResult> left =
        Leases(client_.WithPrefix(prefix_)).TimeToLive({.id = lease->id(), .keys = true});
    ASSERT_TRUE(left.ok()) << left.status();
    EXPECT_EQ(left->keys, std::vector<std::string>{"mine"});
    const Result<RenewResult> renewed = leases.Renew({.id = lease->id()});
    ASSERT_TRUE(renewed.ok()) << renewed.status();
    EXPECT_EQ(renewed->ttl, left->granted);
  }
  // The destructor revokes the lease but does not wait for the reply, so look until the key is
  // gone.
  Result<Optional<KeyValue>> found = kv.Get("mine");
  while (found.ok() && found->has_value()) {
    Pause();
    found = kv.Get("mine");
  }
  EXPECT_TRUE(found.ok()) << found.status();
}

TEST_F(Live, ALeaseThatIsRevokedElsewhereIsLost) {
  std::promise<Status> lost;
  Result<Lease> lease = Lease::Grant(client_, {.ttl = seconds(3)});
  ASSERT_TRUE(lease.ok()) << lease.status();
  lease->OnLost([&](const Status& why) { lost.set_value(why); });
  // If the machine paused, the lease may have expired already.
  const Status revoked = Leases(client_).Revoke({.id = lease->id()}).status();
  ASSERT_TRUE(revoked.ok() || revoked.code() == Code::kNotFound) << revoked;
  EXPECT_EQ(lost.get_future().get().code(), Code::kNotFound);
  EXPECT_FALSE(lease->alive());
  EXPECT_TRUE(lease->Revoke().ok());
}

TEST_F(Live, ALockHasOneHolder) {
  const AcquireOptions options{.ttl = kLongTtl};
  Result<Lock> first = Lock::Acquire(MakeKv(), "door", options);
  ASSERT_TRUE(first.ok()) << first.status();
  AcquireOptions hasty = options;
  hasty.timeout = Milliseconds(300);
  EXPECT_EQ(Lock::Acquire(MakeKv(), "door", hasty).status().code(), Code::kDeadlineExceeded);
  const Kv kv = MakeKv();
  const Result<TxnResult> guarded =
      kv.Commit(Txn().If(first->Held()).Then(PutRequest("guarded", "by the lock")));
  ASSERT_TRUE(guarded.ok()) << guarded.status();
  EXPECT_TRUE(guarded->succeeded);
  std::future<bool> second =
      std::async(std::launch::async, [&] { return Lock::Acquire(MakeKv(), "door", options).ok(); });
  EXPECT_EQ(second.wait_for(std::chrono::milliseconds(100)), std::future_status::timeout);
  const Compare held = first->Held();
  ASSERT_TRUE(first->Unlock().ok());
  EXPECT_TRUE(second.get());
  const Result<TxnResult> late =
      kv.Commit(Txn().If(held).Then(PutRequest("guarded", "without the lock")));
  ASSERT_TRUE(late.ok()) << late.status();
  EXPECT_FALSE(late->succeeded);
}

TEST_F(Live, TheCheckOfAReleasedLockStaysFalseIfItsLeaseQueuesAgain) {
  const Result<Lease> lease = Lease::Grant(client_, {.ttl = kLongTtl});
  ASSERT_TRUE(lease.ok()) << lease.status();
  const AcquireOptions options{.lease = lease->id()};
  const Compare released = Lock::Acquire(MakeKv(), "door", options).value().Held();
  const Result<Lock> again = Lock::Acquire(MakeKv(), "door", options);
  EXPECT_TRUE(MakeKv().Commit(Txn().If(again.value().Held())).value().succeeded);
  EXPECT_FALSE(MakeKv().Commit(Txn().If(released)).value().succeeded);
}

TEST_F(Live, RequestsUnderOneLeaseNeitherShareALockNorReleaseEachOther) {
  const Result<Lease> lease = Lease::Grant(client_, {.ttl = kLongTtl});
  ASSERT_TRUE(lease.ok()) << lease.status();
  AcquireOptions options{.lease = lease->id()};
  std::promise<Status> lost;
  Lock first = Lock::Acquire(MakeKv(), "door", options).value();
  first.OnLost([&](const Status& why) { lost.set_value(why); });
  options.timeout = Milliseconds(1);
  ASSERT_EQ(Lock::Acquire(MakeKv(), "door", options).status().code(), Code::kDeadlineExceeded);
  ASSERT_EQ(MakeKv().Delete(first.key()).value().deleted, 1U);
  EXPECT_EQ(lost.get_future().get().code(), Code::kNotFound);
  EXPECT_FALSE(first.alive());
  const Result<Lock> second = Lock::Acquire(MakeKv(), "door", options);
  EXPECT_TRUE(first.Unlock().ok());
  EXPECT_TRUE(MakeKv().Commit(Txn().If(second.value().Held())).value().succeeded);
}

TEST_F(Live, ElectionsHaveOneLeader) {
  const Elections elections(client_.WithPrefix(prefix_));
  const Result<Optional<KeyValue>> no_leader = elections.Leader("primary");
  ASSERT_TRUE(no_leader.ok()) << no_leader.status();
  EXPECT_FALSE(no_leader->has_value());
  const AcquireOptions options{.ttl = kLongTtl};
  Result<Election> first = Election::Campaign(MakeKv(), "primary", "alice", options);
  ASSERT_TRUE(first.ok()) << first.status();
  ASSERT_TRUE(first->Proclaim("alice again").ok());
  // The future keeps the election, because an observer can miss a leader that resigns at once.
  std::future<Result<Election>> second = std::async(
      std::launch::async, [&] { return Election::Campaign(MakeKv(), "primary", "bob", options); });
  std::vector<std::string> seen;
  std::promise<void> is_observed;
  std::thread resigns([&] {
    is_observed.get_future().wait();
    EXPECT_TRUE(first->Resign().ok());
  });
  const Status observed = elections.Observe("primary", [&](const KeyValue& leader) {
    seen.push_back(leader.value);
    if (seen.size() == 1) is_observed.set_value();
    return seen.back() != "bob";
  });
  if (seen.empty()) is_observed.set_value();
  EXPECT_TRUE(observed.ok()) << observed;
  EXPECT_EQ(seen, (std::vector<std::string>{"alice again", "bob"}));
  resigns.join();
  EXPECT_TRUE(second.get().ok());
}

TEST_F(Live, EveryMemberReportsItsStatus) {
  const Result<MembersResult> members = Cluster(client_).List({});
  ASSERT_TRUE(members.ok()) << members.status();
  EXPECT_GE(members->members.size(), 1U);
  for (const Member& member : members->members) {
    const Maintenance there(client_.WithTarget(Target::At(member.client_urls.at(0))));
    EXPECT_TRUE(there.HashKv({}).ok());
    EXPECT_TRUE(there.Defragment({}).ok());
    EXPECT_TRUE(there.Alarms({}).ok());
  }
  // All members name one leader, except during an election.
  std::set<uint64_t> leaders;
  while (leaders.size() != 1 || leaders.contains(0)) {
    leaders.clear();
    for (const Member& member : members->members) {
      const Maintenance there(client_.WithTarget(Target::At(member.client_urls.at(0))));
      const Result<MemberStatus> status = there.Status({});
      ASSERT_TRUE(status.ok()) << status.status();
      EXPECT_EQ(status->header.member, member.id);
      leaders.insert(status->leader.value());
    }
    Pause();
  }
  uint64_t bytes = 0;
  const Status snapshot = Maintenance(client_).Snapshot([&](const SnapshotPiece& piece) {
    bytes += piece.blob.size();
    return Status();
  });
  EXPECT_TRUE(snapshot.ok()) << snapshot;
  EXPECT_EQ(bytes % 512, 32U);
}

TEST_F(Live, FindsAllMembersFromOneEndpoint) {
  Options options = LiveOptions();
  const size_t all = options.endpoints.size();
  options.endpoints.resize(1);
  const Client client(options);
  const Kv kv = client.WithPrefix(prefix_);
  size_t known = 0;
  size_t leading = 0;
  while (known < all || leading == 0) {
    // The client looks for the other members again each time it is used.
    ASSERT_TRUE(kv.Put("a", "1").ok());
    Pause();
    known = leading = 0;
    for (const Client::Endpoint& endpoint : client.Endpoints()) {
      known += endpoint.reachable ? 1 : 0;
      leading += endpoint.leader ? 1 : 0;
    }
  }
  EXPECT_EQ(known, all);
  EXPECT_EQ(leading, 1U);
}

TEST_F(Live, EveryReadModeReturnsTheWrittenValue) {
  ASSERT_TRUE(MakeKv().Put("a", "1").ok());
  for (const ReadMode mode :
       {ReadMode::kLinearizable, ReadMode::kSerializable, ReadMode::kNearest}) {
    const Kv kv = client_.WithPrefix(prefix_).WithReadMode(mode);
    // A serializable read may not show the write yet.
    Result<Optional<KeyValue>> found = kv.Get("a");
    while (found.ok() && !found->has_value()) {
      Pause();
      found = kv.Get("a");
    }
    ASSERT_TRUE(found.ok()) << found.status();
    EXPECT_TRUE(found->has_value());
  }
}

TEST_F(Live, ReturnsResultsThroughFuturesAndCallbacks) {
  const Kv kv = MakeKv();
  std::future<Result<PutResult>> future = kv.Put("a", "1", boost::asio::use_future);
  EXPECT_TRUE(future.get().ok());
  std::promise<Result<GetResult>> promise;
  kv.Get(KeyRange::One("a"),
         [&](Result<GetResult> answer) { promise.set_value(std::move(answer)); });
  EXPECT_EQ(promise.get_future().get()->kvs.size(), 1U);
}

boost::asio::awaitable<void> CountUp(Kv kv, int* done) {
  for (int i = 0; i < 20; ++i) {
    // NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): the analyzer does not know coroutines.
    co_await kv.Put("a", std::to_string(i), use_awaitable);
    ++*done;
  }
}

TEST_F(Live, CoroutinesRunOnTheirOwnContext) {
  int done = 0;
  boost::asio::io_context context;
  co_spawn(context, CountUp(MakeKv(), &done), boost::asio::detached);
  context.run();
  EXPECT_EQ(done, 20);
}

boost::asio::awaitable<Status> WatchOrTimeOut(Watcher* watcher, boost::asio::io_context* context) {
  using boost::asio::experimental::awaitable_operators::operator||;
  boost::asio::steady_timer timer(*context);
  timer.expires_after(std::chrono::milliseconds(50));
  auto first = co_await (watcher->Next(as_tuple(use_awaitable)) || timer.async_wait(use_awaitable));
  if (first.index() == 1) co_return DeadlineExceeded("no event arrived");
  co_return std::get<0>(std::get<0>(first)).status();
}

// Otherwise a loop of such waits would lose the batches that arrive together with the timer.
TEST_F(Live, CancellingAWaitForEventsEndsTheWatch) {
  Watcher watcher(client_.WithPrefix(prefix_), {.range = KeyRange::All()});
  boost::asio::io_context context;
  auto ended = co_spawn(context, WatchOrTimeOut(&watcher, &context), boost::asio::use_future);
  context.run();
  EXPECT_EQ(ended.get().code(), Code::kDeadlineExceeded);
  EXPECT_NE(watcher.status().message().find("use NextFor()"), std::string::npos);
}

TEST_F(Live, CancellingEndsTheWatchAlsoWhileABatchIsOnItsWay) {
  const Kv kv = MakeKv();
  Watcher watcher(kv, {.range = KeyRange::All()});
  ASSERT_TRUE(watcher.WaitUntilCreated(Milliseconds(600'000)).ok());
  for (const char* const key : {"a", "b"}) {
    const Revision revision = kv.Put(key, "v")->header.revision;
    while (watcher.arrived_before() <= revision) std::this_thread::yield();
  }
  boost::asio::io_context context;
  boost::asio::cancellation_signal cancel;
  const auto drop = boost::asio::bind_executor(context, [](const Result<WatchBatch>& /*batch*/) {});
  watcher.Next(boost::asio::bind_cancellation_slot(cancel.slot(), drop));
  cancel.emit(boost::asio::cancellation_type::terminal);
  context.run();
  EXPECT_EQ(watcher.Next().status().code(), Code::kCancelled);
}

TEST_F(Live, CallCanUseEveryMethodOfTheApi) {
  etcdserverpb::StatusResponse status;
  const Status called =
      Call(client_, "/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), &status,
           {.target = Target::Leader(), .retry = Retry::kRead});
  ASSERT_TRUE(called.ok()) << called;
  EXPECT_EQ(status.leader(), status.header().member_id());
  const Status unknown =
      Call(client_, "/keel.api.Nothing/Nothing", etcdserverpb::StatusRequest(), &status);
  EXPECT_EQ(unknown.code(), Code::kUnimplemented);
}

TEST_F(Live, AClientWithoutAThreadWorksInsideRun) {
  Options options = LiveOptions();
  options.own_thread = false;
  Client client(options);
  bool is_done = false;
  client.WithPrefix(prefix_).Put("a", "1", [&](const Result<PutResult>& put) {
    is_done = put.ok();
    client.Stop();
  });
  EXPECT_FALSE(is_done);
  client.Run();
  EXPECT_TRUE(is_done);
}

}  // namespace
}  // namespace keel
