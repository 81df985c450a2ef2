// Tests of completion tokens with real members: executors, exceptions, cancellation and the end of
// a client or a context. consumer/recipes.cc has everyday coroutines.
#include <gtest/gtest.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <future>
#include <memory>
#include <thread>

#include "keel/asio.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {
namespace {

namespace asio = boost::asio;

struct Tally {
  int64_t count = 0;
};
KEEL_JSON(Tally, count)

class Tokens : public testing::Test {
 protected:
  void SetUp() override {
    OrThrow(tallies_.Create(kv_, asio::use_future).get());
    OrThrow(jobs_.Create(kv_, {.backoff = Milliseconds(1)}, asio::use_future).get());
    OrThrow(tallies_.Insert(kv_, {}));
  }
  [[nodiscard]] size_t CountLockKeys() const {
    return kv_.Get(KeyRange::Prefix("__keel/locks/")).value().kvs.size();
  }
  template <class Condition>
  void RunUntil(Condition condition) {
    while (!condition()) {
      context_->restart();
      context_->run_for(Milliseconds(5));
    }
  }
  // Runs a coroutine to its end, and rethrows its exception.
  template <class Coroutine>
  auto Finish(Coroutine coroutine) {
    auto end = co_spawn(*context_, std::move(coroutine), asio::use_future);
    context_->restart();
    context_->run();
    return end.get();
  }
  // Returns a callback that runs on the context, and that `cancel_` cancels.
  auto StoreIn(std::optional<Status>* end) {
    const auto store = [end]<class Answer>(const Answer& answer) {
      if constexpr (std::same_as<Answer, Status>) {
        *end = answer;
      } else {
        *end = answer.status();
      }
    };
    return asio::bind_cancellation_slot(cancel_.slot(), asio::bind_executor(*context_, store));
  }

  const std::string prefix_ =
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/";
  const Client client_{LiveOptions()};
  const Kv kv_ = client_.WithPrefix(prefix_);
  const Table<Tally> tallies_{"tallies"};
  const Queue<int> jobs_{"jobs"};
  asio::cancellation_signal cancel_;
  std::unique_ptr<asio::io_context> context_ = std::make_unique<asio::io_context>();
};

TEST_F(Tokens, ModifyRunsItsFunctionOnTheExecutorAndLosesNoUpdate) {
  const auto raise = [thread = std::this_thread::get_id()](Tally& tally) {
    EXPECT_EQ(std::this_thread::get_id(), thread);
    ++tally.count;
  };
  int64_t sum = 0;
  const auto add = [&](Result<Tally> row) { sum += row->count; };
  for (int i = 0; i < 8; ++i) tallies_.Modify(kv_, 1, raise, asio::bind_executor(*context_, add));
  context_->run();
  EXPECT_EQ(sum, 36);
}

TEST_F(Tokens, AnExceptionOfTheFunctionReachesTheCallerAndWritesNothing) {
  const auto refuse = [](Transaction& txn) {
    txn.Put("never", 1);
    throw std::range_error("no");
  };
  EXPECT_EQ(Transact(kv_, refuse, asio::use_future).get(), Unknown("no"));
  EXPECT_THROW(Finish(Transact(kv_, refuse, asio::use_awaitable)), std::range_error);
  EXPECT_FALSE(kv_.Get("never").value().has_value());
}

TEST_F(Tokens, AFailedWriteThrowsWhereverItsResultCouldBeDropped) {
  const auto update = [&](auto token) {
    return tallies_.Update(kv_, 2, Add(&Tally::count, 1), token);
  };
  try {
    Finish(update(asio::use_awaitable));
    ADD_FAILURE();
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kNotFound);
  }
  EXPECT_THROW(Finish(update(asio::bind_executor(*context_, asio::use_awaitable))), Error);
  EXPECT_THROW(Finish(update(asio::deferred)(asio::use_awaitable)), Error);
  EXPECT_THROW(Finish(kv_.Renew("missing", Seconds(1), asio::use_awaitable)), Error);
  // A Lock has no default value that could stand beside the exception.
  const Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  const auto wait = [&]() -> asio::awaitable<void> {
    (void)co_await Lock::Acquire(kv_, "door", {.timeout = Milliseconds(1)}, asio::use_awaitable);
  };
  EXPECT_THROW(Finish(wait), Error);
}

TEST_F(Tokens, AsTupleYieldsTheResultOfACallAndOfATransaction) {
  const auto read_text = [](Transaction& txn) -> asio::awaitable<Result<int>> {
    txn.Put("text", "no number");
    const Optional<int> number = co_await txn.Get<int>("text", asio::use_awaitable);
    co_return *number;
  };
  const auto run = [&]() -> asio::awaitable<void> {
    const auto [row] = co_await tallies_.Get(kv_, 1, asio::as_tuple(asio::use_awaitable));
    EXPECT_TRUE(row.value().has_value());
    const auto [renewed] =
        co_await kv_.Renew("missing", Seconds(1), asio::as_tuple(asio::deferred));
    EXPECT_EQ(renewed.status().code(), Code::kNotFound);
    const auto [number] = co_await Transact(kv_, read_text, asio::as_tuple(asio::use_awaitable));
    EXPECT_EQ(number.status().code(), Code::kFailedPrecondition);
  };
  Finish(run);
}

// With use_awaitable, `||` would drop the exception and wait for the timer.
TEST_F(Tokens, AFailureWinsARaceWithAsTuple) {
  const auto race = [&]() -> asio::awaitable<Status> {
    using asio::experimental::awaitable_operators::operator||;
    asio::steady_timer timer(*context_, std::chrono::minutes(5));
    auto first = co_await (
        tallies_.Update(kv_, 2, Add(&Tally::count, 1), asio::as_tuple(asio::use_awaitable)) ||
        timer.async_wait(asio::use_awaitable));
    co_return first.index() == 0 ? std::get<0>(std::get<0>(first)) : Status();
  };
  EXPECT_EQ(ErrorKindOf(Finish(race)), ErrorKind::kNotFound);
}

TEST_F(Tokens, TheExceptionOfAHandlerGoesToItsExecutorOrElseToTheLog) {
  const auto take_value = [](const Result<PutResult>& put) { (void)put.value(); };
  kv_.Renew("missing", Seconds(1), asio::bind_executor(*context_, take_value));
  EXPECT_THROW(context_->run(), Error);
  std::promise<void> called;
  kv_.Renew("missing", Seconds(1), [&](const Result<PutResult>& put) {
    called.set_value();
    take_value(put);
  });
  called.get_future().wait();
  EXPECT_TRUE(kv_.Put("k", "the client goes on").ok());
}

TEST_F(Tokens, ADeferredOperationOwnsItsArguments) {
  auto modify = Table<Tally>("tallies").Modify(
      kv_.WithNote("later"), 1, [](Tally& row) { row.count = 5; }, asio::deferred);
  auto query =
      Table<Tally>("tallies").Query(kv_.WithNote("later"), Query<Tally>().Limit(1), asio::deferred);
  EXPECT_EQ(tallies_.Get(kv_, 1).value()->count, 0);
  EXPECT_EQ(std::move(modify)(asio::use_future).get().count, 5);
  EXPECT_EQ(std::move(query)(asio::use_future).get().rows.at(0).value.count, 5);
}

TEST_F(Tokens, ACancelledWaitForALockLeavesItsQueue) {
  const Lease lease = Lease::Grant(kv_, {.ttl = Seconds(600)}, asio::use_future).get().value();
  Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  for (const LeaseId given : {LeaseId(), lease.id()}) {
    std::optional<Status> end;
    Lock::Acquire(kv_, "door", {.ttl = Seconds(600), .lease = given}, StoreIn(&end));
    RunUntil([&] { return CountLockKeys() == 2; });
    cancel_.emit(asio::cancellation_type::terminal);
    RunUntil([&] { return end.has_value(); });
    EXPECT_EQ(end->code(), Code::kCancelled);
    RunUntil([&] { return CountLockKeys() == 1; });
  }
  std::future<Result<Lock>> next = Lock::Acquire(kv_, "door", asio::use_future);
  EXPECT_EQ(held.Unlock(asio::use_future).get(), Status());
  EXPECT_FALSE(held.alive());
  EXPECT_TRUE(next.get().ok());
}

TEST_F(Tokens, ACancelledTransactionEndsWithAStatusAndWritesNothing) {
  const auto write = [&](Transaction& txn) -> asio::awaitable<void> {
    txn.Put("never", 1);
    cancel_.emit(asio::cancellation_type::terminal);
    co_await txn.Get("other", asio::use_awaitable);
  };
  auto end = Transact(kv_, write, asio::bind_cancellation_slot(cancel_.slot(), asio::use_future));
  EXPECT_EQ(end.get().code(), Code::kCancelled);
  EXPECT_FALSE(kv_.Get("never").value().has_value());
}

TEST_F(Tokens, ALossIsReportedEvenIfItCameFirst) {
  Lock lock = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  ASSERT_TRUE(kv_.Delete(lock.key()).ok());
  RunUntil([&] { return !lock.alive(); });
  std::promise<Status> lost;
  lock.OnLost([&](const Status& why) { lost.set_value(why); });
  EXPECT_EQ(lost.get_future().get().code(), Code::kNotFound);
}

TEST_F(Tokens, AWorkerRunsCoroutinesAtOnceAndEndsAfterThem) {
  for (int i = 0; i < 3; ++i) OrThrow(jobs_.Enqueue(kv_, i));
  Lock gate = Lock::Acquire(kv_, "gate", {.ttl = Seconds(600)}).value();
  int waiting = 0;
  const auto run = [&](const ClaimedTask<int>& task, Transaction& txn) -> asio::awaitable<void> {
    if (task.attempts == 1) throw std::runtime_error("not yet");
    ++waiting;
    Lock passed = co_await Lock::Acquire(kv_, "gate", {.ttl = Seconds(600)}, asio::use_awaitable);
    tallies_.Update(txn, 1, Add(&Tally::count, 1));
    co_await passed.Unlock(asio::use_awaitable);
  };
  std::optional<Status> end;
  jobs_.Work(kv_, run, {.workers = 3, .claim = Seconds(600)}, StoreIn(&end));
  RunUntil([&] { return waiting == 3; });
  cancel_.emit(asio::cancellation_type::terminal);
  OrThrow(gate.Unlock());
  RunUntil([&] { return end.has_value(); });
  EXPECT_EQ(end->code(), Code::kCancelled);
  EXPECT_EQ(tallies_.Get(kv_, 1).value()->count, 3);
  EXPECT_TRUE(kv_.Get(KeyRange::Prefix("jobs/")).value().kvs.empty());
}

TEST_F(Tokens, TheEndOfAContextCancelsItsOperations) {
  const Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  OrThrow(jobs_.Enqueue(kv_, 1));
  const auto run = [&](const ClaimedTask<int>& /*task*/,
                       Transaction& /*txn*/) -> asio::awaitable<void> {
    (void)co_await Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}, asio::use_awaitable);
  };
  std::optional<Status> end;
  jobs_.Work(kv_, run, {.workers = 2, .claim = Seconds(3)}, StoreIn(&end));
  RunUntil([&] { return CountLockKeys() == 2; });
  context_ = std::make_unique<asio::io_context>();
  RunUntil([&] { return CountLockKeys() == 1; });
  EXPECT_FALSE(end.has_value());
  // Nothing extends the claim of the abandoned task any more.
  EXPECT_TRUE(jobs_.Claim(kv_, {.timeout = Seconds(600)}).value().has_value());
}

TEST_F(Tokens, TheEndOfAClientEndsItsLongOperations) {
  const Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  auto other = std::make_unique<Client>(LiveOptions());
  const Kv kv = other->WithPrefix(prefix_);
  auto lock = Lock::Acquire(kv, "door", asio::use_future);
  auto work = jobs_.Work(kv, [](const auto& /*task*/, Transaction& /*txn*/) {}, asio::use_future);
  RunUntil([&] { return CountLockKeys() == 2; });
  auto created = Table<Tally>("late", {IndexOn(&Tally::count)}).Create(kv, asio::use_future);
  other.reset();
  EXPECT_EQ(lock.get().status().code(), Code::kCancelled);
  EXPECT_EQ(work.get().code(), Code::kCancelled);
  const Status creation = created.get();
  EXPECT_TRUE(creation.ok() || creation.code() == Code::kCancelled) << creation;
}

TEST_F(Tokens, AContextMayOutliveTheClientOfItsCoroutines) {
  auto other = std::make_unique<Client>(LiveOptions());
  const Kv kv = other->WithPrefix(prefix_);
  OrThrow(jobs_.Enqueue(kv_, 1));
  const auto run = [&](const auto& /*task*/, Transaction& /*txn*/) -> asio::awaitable<void> {
    const Lock lock =
        co_await Lock::Acquire(kv, "door", {.ttl = Seconds(600)}, asio::use_awaitable);
    Watcher watcher(kv, {.range = KeyRange::One("never")});
    co_await kv.Put("is_waiting", "", asio::use_awaitable);
    co_await watcher.Next(asio::use_awaitable);
  };
  std::optional<Status> end;
  jobs_.Work(kv, run, StoreIn(&end));
  RunUntil([&] { return kv_.Get("is_waiting").value().has_value(); });
  other.reset();
  context_.reset();
  EXPECT_FALSE(end.has_value());
}

TEST_F(Tokens, TheEndOfAContextDestroysAHandlerThatOwnsALease) {
  auto lease = std::make_shared<Lease>(Lease::Grant(kv_, {.ttl = Seconds(600)}).value());
  OrThrow(kv_.Put("leased", "", {.lease = lease->id()}));
  Watcher watcher(kv_, {.range = KeyRange::One("never")});
  watcher.Next(asio::bind_executor(*context_, [owned = std::move(lease)](const auto& /*end*/) {}));
  context_.reset();
  RunUntil([&] { return !kv_.Get("leased").value().has_value(); });
}

TEST_F(Tokens, AClientWithoutAThreadEndsWhileNobodyRunsIt) {
  const Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  std::optional<Status> end;
  {
    Options options = LiveOptions();
    options.own_thread = false;
    Client other(options);
    std::optional<Lease> lease;
    Lease::Grant(other, [&](Result<Lease> granted) { lease.emplace(*std::move(granted)); });
    Lock::Acquire(other.WithPrefix(prefix_), "door", StoreIn(&end));
    while (!lease.has_value() || CountLockKeys() < 2) other.RunReady();
  }
  context_->run();
  EXPECT_EQ(end.value().code(), Code::kCancelled);
}

TEST_F(Tokens, ATransactionRefusesASecondOperationAtOnce) {
  Options options = LiveOptions();
  options.own_thread = false;  // so the first read cannot end early
  Client other(options);
  for (const bool is_write : {false, true}) {
    Transaction txn(other.WithPrefix(prefix_));
    std::vector<Code> ends;
    const auto note = [&](const auto& read) { ends.push_back(read.status().code()); };
    tallies_.Get(txn, 1, note);
    is_write ? txn.Put("never", 1) : tallies_.Get(txn, 2, note);
    while (ends.size() < (is_write ? 1U : 2U)) other.RunReady();
    EXPECT_EQ(ends, std::vector(ends.size(), Code::kFailedPrecondition));
    EXPECT_EQ(txn.Commit().code(), Code::kFailedPrecondition);
  }
}

TEST_F(Tokens, ShortWaitsForAWatchLoseNoEvent) {
  Watcher watcher(kv_, {.range = KeyRange::One("k")});
  OrThrow(watcher.WaitUntilCreated(Seconds(600)));
  EXPECT_FALSE(watcher.NextFor(Milliseconds(1), asio::use_future).get()->has_value());
  for (int64_t version = 1; version <= 100; ++version) {
    auto put = kv_.Put("k", "", asio::use_future);
    std::optional<WatchBatch> batch;
    while (!batch)
      batch = watcher.NextFor(Milliseconds(version % 2), asio::use_future).get().value();
    ASSERT_EQ(batch->events.at(0).kv.version, version);
    OrThrow(put.get());
  }
}

TEST_F(Tokens, AHugeErrorStillFailsItsTask) {
  OrThrow(jobs_.Enqueue(kv_, 1));
  std::string error;
  const auto run = [&](const ClaimedTask<int>& task, Transaction& /*txn*/) {
    error = task.error;
    return task.attempts == 1 ? Unknown(std::string(3 << 20, 'x')) : Status();
  };
  Options options = LiveOptions();
  options.observer.on_log = [](const LogRecord& /*expected*/) {};
  const Client quiet(options);
  std::optional<Status> end;
  jobs_.Work(quiet.WithPrefix(prefix_), run, {.claim = Seconds(600)}, StoreIn(&end));
  RunUntil([&] { return !error.empty(); });
  cancel_.emit(asio::cancellation_type::terminal);
  RunUntil([&] { return end.has_value(); });
  EXPECT_EQ(error, std::string(1000, 'x'));
}

TEST_F(Tokens, PagesAndTheStartOfAWatchTakeTokens) {
  Watcher watcher(kv_, {.range = KeyRange::Prefix("k")});
  OrThrow(watcher.WaitUntilCreated(Seconds(600), asio::use_future).get());
  for (const char* key : {"k1", "k2", "k3"}) OrThrow(kv_.Put(key, ""));
  EXPECT_EQ(watcher.Next(asio::use_future).get()->events.at(0).kv.key, "k1");
  Pages pages = kv_.List(KeyRange::Prefix("k"), 2);
  for (const size_t size : {2U, 1U, 0U})
    EXPECT_EQ(pages.Next(asio::use_future).get()->size(), size);
}

}  // namespace
}  // namespace keel
