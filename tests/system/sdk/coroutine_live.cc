// Tests with real members of coroutines that know nothing of Asio. drogon/ has a real framework.
#include <gtest/gtest.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <stdexcept>
#include <thread>

#include "keel/coroutine.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {
namespace {

// A coroutine that begins at once, and is destroyed with this object.
class Job {
 public:
  struct promise_type {
    struct ResumeCaller : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<promise_type> self) noexcept {
        return self.promise().caller;
      }
    };
    Job get_return_object() { return Job(Handle::from_promise(*this)); }
    std::suspend_never initial_suspend() { return {}; }
    ResumeCaller final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { thrown = std::current_exception(); }

    std::coroutine_handle<> caller = std::noop_coroutine();
    std::exception_ptr thrown = {};
  };
  using Handle = std::coroutine_handle<promise_type>;

  explicit Job(Handle self) : self_(self) {}
  Job(Job&& other) noexcept : self_(std::exchange(other.self_, nullptr)) {}
  ~Job() {
    if (self_) self_.destroy();
  }

  [[nodiscard]] bool await_ready() const { return self_.done(); }
  void await_suspend(std::coroutine_handle<> caller) const { self_.promise().caller = caller; }
  void await_resume() const {
    if (self_.promise().thrown) std::rethrow_exception(self_.promise().thrown);
  }

 private:
  Handle self_;
};

struct Score {
  int64_t points = 0;
};
KEEL_JSON(Score, points)

class Scheduled : public testing::Test {
 protected:
  void SetUp() override {
    OrThrow(scores_.Create(kv_));
    OrThrow(scores_.Insert(kv_, {}));
  }
  // Waits for the next function that libkeel posts.
  std::function<void()> Take() {
    std::unique_lock lock(mutex_);
    wake_.wait(lock, [&] { return !posted_.empty(); });
    std::function<void()> first = std::move(posted_.front());
    posted_.pop_front();
    return first;
  }
  void Finish(const Job& job) {
    while (!job.await_ready()) Take()();
    job.await_resume();
  }
  void WaitForLockKeys(size_t count) const {
    while (kv_.Get(KeyRange::Prefix("__keel/locks/")).value().kvs.size() != count) continue;
  }

  std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<std::function<void()>> posted_;
  const Scheduler here_{[this](std::function<void()> resume) {
    const std::lock_guard lock(mutex_);
    posted_.push_back(std::move(resume));
    wake_.notify_one();
  }};
  const std::string prefix_ =
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/";
  const Client client_{LiveOptions()};
  const Kv kv_ = client_.WithPrefix(prefix_);
  const Table<Score> scores_{"scores"};
};

TEST_F(Scheduled, CallsYieldPlainValuesOnTheThreadOfTheScheduler) {
  const std::thread::id thread = std::this_thread::get_id();
  const auto run = [&]() -> Job {
    const PutResult put = co_await kv_.Put("k", "v", here_);
    EXPECT_EQ(std::this_thread::get_id(), thread);
    Watcher watcher(kv_, {.range = KeyRange::One("k"), .start = put.header.revision});
    const WatchBatch batch = co_await watcher.Next(here_);
    EXPECT_EQ(batch.events.at(0).kv.value, "v");
    Lock lock = co_await Lock::Acquire(kv_, "door", here_);
    co_await lock.Unlock(here_);
    // This one has its result before it has returned.
    co_await lock.Unlock(here_);
    const Score raised = co_await scores_.Modify(kv_, 1, [](Score& row) { ++row.points; }, here_);
    EXPECT_EQ(raised.points, 1);
    EXPECT_EQ(std::this_thread::get_id(), thread);
  };
  Finish(run());
}

TEST_F(Scheduled, AFailureThrowsUnlessTheTokenAsksForTheResult) {
  const auto run = [&]() -> Job {
    const Status missing = co_await scores_.Update(kv_, 2, Add(&Score::points, 1), AsResult(here_));
    EXPECT_EQ(ErrorKindOf(missing), ErrorKind::kNotFound);
    co_await scores_.Update(kv_, 2, Add(&Score::points, 1), here_);
    ADD_FAILURE();
  };
  EXPECT_THROW(Finish(run()), Error);
}

TEST_F(Scheduled, TransactRepeatsACoroutineAfterAConflict) {
  int runs = 0;
  const auto twice = [&](Transaction& txn) -> Job {
    const Optional<Score> score = co_await scores_.Get(txn, 1, here_);
    if (++runs == 1) co_await scores_.Update(kv_, 1, Add(&Score::points, 21), here_);
    scores_.Update(txn, 1, Set(&Score::points, 2 * score->points));
  };
  const auto run = [&]() -> Job { co_await Transact(kv_, twice, here_); };
  Finish(run());
  EXPECT_EQ(runs, 2);
  EXPECT_EQ(scores_.Get(kv_, 1).value()->points, 42);
}

TEST_F(Scheduled, AnExceptionOfTheFunctionWritesNothing) {
  const auto refuse = [&](Transaction& txn) -> Job {
    co_await scores_.Modify(txn, 1, [](Score& row) { ++row.points; }, here_);
    throw std::range_error("no");
  };
  const auto run = [&]() -> Job {
    const Status refused = co_await Transact(kv_, refuse, AsResult(here_));
    EXPECT_EQ(refused, Unknown("no"));
    co_await Transact(kv_, refuse, here_);
  };
  EXPECT_THROW(Finish(run()), std::range_error);
  EXPECT_EQ(scores_.Get(kv_, 1).value()->points, 0);
}

TEST_F(Scheduled, DestroyingAWaitingCoroutineCancelsItsOperation) {
  const Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  const auto wait = [&](Transaction& txn) -> Job {
    txn.Put("never", 1);
    (void)co_await Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}, here_);
  };
  const auto run = [&]() -> Job { co_await Transact(kv_, wait, here_); };
  {
    const Job job = run();
    WaitForLockKeys(2);
  }
  WaitForLockKeys(1);
  EXPECT_FALSE(kv_.Get("never").value().has_value());
  const std::lock_guard lock(mutex_);
  EXPECT_TRUE(posted_.empty());
}

TEST_F(Scheduled, ACoroutineMayBeDestroyedWhileItsResultIsPosted) {
  const auto run = [&]() -> Job {
    (void)co_await Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}, here_);
    ADD_FAILURE();
  };
  std::optional<Job> job = run();
  std::function<void()> resume = Take();
  job.reset();
  resume();
  WaitForLockKeys(0);
}

TEST_F(Scheduled, AfterTheEndOfTheClientEachCallIsCancelled) {
  auto other = std::make_unique<Client>(LiveOptions());
  const Kv kv = other->WithPrefix(prefix_);
  const auto run = [&]() -> Job {
    co_await kv.Put("k", "v", here_);
    const Result<PutResult> late = co_await kv.Put("k", "late", AsResult(here_));
    EXPECT_EQ(late.status().code(), Code::kCancelled);
  };
  const Job job = run();
  const std::function<void()> resume = Take();
  other.reset();
  resume();
  Finish(job);
}

TEST_F(Scheduled, TheEndOfTheClientResumesAWaitingCoroutine) {
  const Lock held = Lock::Acquire(kv_, "door", {.ttl = Seconds(600)}).value();
  auto other = std::make_unique<Client>(LiveOptions());
  const auto run = [&]() -> Job {
    const Result<Lock> lock =
        co_await Lock::Acquire(other->WithPrefix(prefix_), "door", AsResult(here_));
    EXPECT_EQ(lock.status().code(), Code::kCancelled);
  };
  const Job job = run();
  WaitForLockKeys(2);
  other.reset();
  Finish(job);
}

// The coroutine resumes and drops its last operation while the client still closes.
TEST_F(Scheduled, ACoroutineThatOutlivesItsClientReachesNeitherFreedMemoryNorTheObserver) {
  std::atomic<bool> is_closed = false;
  Options options = LiveOptions();
  options.observer.on_call = [&](const CallReport& /*call*/) { EXPECT_FALSE(is_closed); };
  auto client = std::make_unique<Client>(options);
  const Kv kv = client->WithPrefix(prefix_);
  const Queue<Score> queue("waits");
  OrThrow(queue.Create(kv));
  const auto wait = [&]() -> Job {
    const ClaimOptions long_wait{.timeout = std::chrono::hours(1)};
    (void)co_await queue.Claim(kv, long_wait, AsResult(here_));
    is_closed.wait(false);
    const Result<PutResult> put = co_await kv.Put("a", "1", AsResult(here_));
    EXPECT_EQ(put.status().code(), Code::kCancelled);
  };
  const Job job = wait();
  std::thread closer([&] {
    client.reset();
    is_closed = true;
    is_closed.notify_all();
  });
  Finish(job);
  closer.join();
}

TEST_F(Scheduled, ACoroutineMayBeDestroyedWhileItWaitsForAPage) {
  const auto list = [&]() -> Job {
    const auto pages = std::make_unique<Pages>(kv_.List(KeyRange::Prefix("")));
    co_await pages->Next(here_);
  };
  for (int i = 0; i < 20; ++i) list();
  EXPECT_TRUE(kv_.Get("any").ok());
}

TEST(ScheduledDeathTest, NoCoroutineResumesOnTheThreadOfTheClient) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto run = [](Kv kv) -> Job {
    const Scheduler at_once([](const std::function<void()>& resume) { resume(); });
    while (true) co_await kv.Get("k", at_once);
  };
  const auto wait = [&] {
    const Client client(LiveOptions());
    const Job job = run(client);
    std::this_thread::sleep_for(std::chrono::minutes(10));
  };
  EXPECT_DEATH(wait(), "must not resume a coroutine on the client's I/O thread");
}

}  // namespace
}  // namespace keel
