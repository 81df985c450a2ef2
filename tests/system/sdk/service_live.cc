// Tests what a service needs beside its calls: the observer, fork(), and stopping without a quorum.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <mutex>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "client/cpp/core/raw.h"
#include "keel/asio.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"
#include "tests/unit/client/cpp/faulty_channel.h"

namespace keel {
namespace {

struct Errand {
  int number = 0;
};
KEEL_JSON(Errand, number)

thread_local std::string current_trace;

std::string TestVariable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

class Observed : public testing::Test {
 protected:
  struct Seen {
    std::string method;
    std::string traceparent;
    CallReport report;
  };

  Options ObservedOptions() {
    Options options = LiveOptions();
    options.hedge_delay_min = options.attempt_timeout = Milliseconds(0);
    options.observer.traceparent = [] { return current_trace; };
    options.observer.on_call = [this](const CallReport& call) {
      const std::lock_guard lock(mutex_);
      calls_.push_back({std::string(call.method), std::string(call.traceparent), call});
    };
    options.observer.on_log = [this](const LogRecord& record) {
      const std::lock_guard lock(mutex_);
      log_.push_back(record);
    };
    return options;
  }
  void TearDown() override { current_trace.clear(); }

  std::vector<Seen> Take(std::string_view part_of_method) {
    const std::lock_guard lock(mutex_);
    std::vector<Seen> calls = std::exchange(calls_, {});
    std::erase_if(calls, [&](const Seen& seen) {
      return seen.method.find(part_of_method) == std::string::npos;
    });
    return calls;
  }
  LogRecord AwaitLog(std::string_view words) {
    for (;; std::this_thread::sleep_for(Milliseconds(5))) {
      const std::lock_guard lock(mutex_);
      for (const LogRecord& record : log_) {
        if (record.message.find(words) != std::string::npos) return record;
      }
    }
  }

  std::mutex mutex_;
  std::vector<Seen> calls_;
  std::vector<LogRecord> log_;
  const Client client_{ObservedOptions()};
  const Kv kv_ = client_.WithPrefix(
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/");
};

TEST_F(Observed, EachCallHasItsMethodLatencyAndError) {
  ASSERT_TRUE(kv_.Put("k", "v").ok());
  const Status failure = kv_.Put("k", "v", {.lease = LeaseId(404)}).status();
  const std::vector<Seen> puts = Take("Put");
  ASSERT_EQ(puts.size(), 2U);
  EXPECT_EQ(puts[0].method, "etcdserverpb.KV/Put");
  EXPECT_EQ(puts[0].report.status, Status());
  EXPECT_GT(puts[0].report.latency.count(), 0);
  EXPECT_EQ(ErrorKindOf(failure), ErrorKind::kLeaseNotFound);
  EXPECT_EQ(ErrorKindOf(puts[1].report.status), ErrorKind::kLeaseNotFound);
}

TEST_F(Observed, RetriesAreCountedAndLogged) {
  FaultyChannel::Counts counts;
  Options options = ObservedOptions();
  options.backoff_min = options.backoff_max = Milliseconds(1);
  WrapChannels(&options, [&](const std::string& /*endpoint*/, Executor* executor, auto tcp) {
    const FaultyChannel::Chances chances{
        .request_lost = 50, .answer_lost = 0, .twice = 0, .twice_later = 0};
    return std::make_unique<FaultyChannel>(std::move(tcp), executor, 1, chances, &counts);
  });
  const Client client(options);
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(client.Put("retried", "v").ok());
  const std::vector<Seen> puts = Take("Put");
  EXPECT_EQ(puts.size(), 30U);
  uint32_t retries = 0;
  for (const Seen& put : puts) retries += put.report.retries;
  ASSERT_GT(retries, 0U);
  EXPECT_EQ(AwaitLog("KV/Put has failed at").level, LogRecord::Level::kDebug);
}

TEST_F(Observed, EachConflictIsReportedOnce) {
  int runs = 0;
  const auto copy = [&](Transaction& txn) {
    EXPECT_TRUE(txn.Get<int>("read").ok());
    if (++runs < 3) {
      EXPECT_TRUE(kv_.Add("read", 1).ok());
    }
    txn.Put("written", runs);
  };
  ASSERT_EQ(Transact(kv_, copy), Status());
  int conflicts = 0;
  for (const Seen& call : Take("")) conflicts += call.report.is_conflict ? 1 : 0;
  EXPECT_EQ(conflicts, 2);
}

TEST_F(Observed, OperationsOfSeveralCallsKeepTheTraceOfTheirCaller) {
  const Queue<Errand> errands("errands");
  ASSERT_TRUE(kv_.Put("opens the session", "").ok());
  Take("");
  const auto expect_traced = [&](std::string_view method) {
    const std::vector<Seen> calls = Take(method);
    EXPECT_FALSE(calls.empty()) << current_trace;
    for (const Seen& call : calls) EXPECT_EQ(call.traceparent, current_trace) << call.method;
  };
  current_trace = "create";
  EXPECT_EQ(errands.Create(kv_), Status());
  expect_traced("");
  current_trace = "claim";
  EXPECT_TRUE(errands.Claim(kv_, {.timeout = Milliseconds(0)}).ok());
  expect_traced("");
  current_trace = "get many";
  EXPECT_TRUE(kv_.GetMany({"a", "b"}).ok());
  expect_traced("");
  current_trace = "lock";
  const Result<Lock> lock = Lock::Acquire(kv_, "lock");
  expect_traced("Txn");
}

TEST_F(Observed, ATransactionOnAnExecutorKeepsTheTraceOfItsCaller) {
  boost::asio::io_context context;
  const auto write = [](Transaction& txn) { txn.Put("k", 1); };
  const auto check = [](const Status& status) { EXPECT_EQ(status, Status()); };
  current_trace = "of the caller";
  Transact(kv_, write, boost::asio::bind_executor(context, check));
  current_trace = "of another request";
  context.run();
  EXPECT_EQ(Take("Txn").at(0).traceparent, "of the caller");
}

TEST_F(Observed, AnExplicitTraceWinsButDoesNotGetTheRenewalsOfALease) {
  current_trace = "of the thread";
  const Result<Lease> lease = Lease::Grant(kv_.WithTraceParent("given"), {.ttl = Seconds(2)});
  EXPECT_EQ(Take("Grant").at(0).traceparent, "given");
  std::vector<Seen> renewals;
  while ((renewals = Take("KeepAlive")).empty()) std::this_thread::sleep_for(Milliseconds(5));
  EXPECT_EQ(renewals[0].traceparent, "");
}

TEST_F(Observed, WarningsOfWorkersAndConfigsGoToTheLog) {
  const Queue<Errand> missing("missing");
  const QueueWorker worker = missing.Work(kv_, [](const auto& /*task*/, Transaction& /*txn*/) {});
  const LogRecord record = AwaitLog("queue missing: cannot claim a task: ");
  EXPECT_EQ(record.level, LogRecord::Level::kWarning);
  EXPECT_FALSE(record.error.ok());
  const auto config = LiveConfig<ConfigValues>::Load(
      client_, "observed/", {.cache_directory = "/dev/null/cache", .allow_empty = true});
  AwaitLog("cannot write the cache /dev/null/cache");
}

TEST_F(Observed, NeitherAnExceptionNorABadHeaderFailsACall) {
  Options options = LiveOptions();
  options.observer.on_call = [](const CallReport& /*call*/) { throw std::runtime_error("call"); };
  options.observer.traceparent = []() -> std::string { throw std::runtime_error("trace"); };
  const Client client(options);
  EXPECT_EQ(client.Put("thrown", "v").status(), Status());
  EXPECT_EQ(client.WithTraceParent("a\r\nb").Put("thrown", "v").status(), Status());
}

using Traced = Observed;

// service_test.py looks for these calls in the traces of the server.
TEST_F(Traced, CallsCarryTheirHeaders) {
  current_trace = TestVariable("KEEL_TRACE_OF_THREAD");
  EXPECT_TRUE(kv_.GetMany({"a", "b"}).ok());
  EXPECT_TRUE(kv_.WithTraceParent(TestVariable("KEEL_TRACE_GIVEN")).Put("k", "v").ok());
}

// A client with one of each object that has a thread or holds something in the cluster.
struct BusyProcess {
  Client client{LiveOptions()};
  const Kv kv = client.WithPrefix("fork/");
  const Queue<Errand> errands{"errands"};
  const Status created = errands.Create(kv);
  Lease lease = Lease::Grant(kv, {.ttl = Seconds(600)}).value();
  Lock lock = Lock::Acquire(kv, "lock", {.ttl = Seconds(600)}).value();
  Watcher watcher{kv, {.range = KeyRange::One("watched")}};
  Cache cache{kv};
  std::atomic<int> finished = 0;
  QueueWorker worker =
      errands.Work(kv, [this](const auto& /*task*/, Transaction& /*txn*/) { ++finished; });
  LiveConfig<ConfigValues> config =
      LiveConfig<ConfigValues>::Load(client, "forked/", {.allow_empty = true}).value();
  Registration registration =
      Registration::Register(client, "forked", {.address = "a:1"}, {.ttl = Seconds(600)}).value();
  Resolver resolver = Resolver::Resolve(client, "forked").value();
};

void ExpectRefused(const Status& status) {
  EXPECT_EQ(status.code(), Code::kFailedPrecondition) << status;
  EXPECT_NE(status.message().find("make a new one after fork"), std::string::npos) << status;
}

void UseInChild(BusyProcess* inherited) {
  const Kv& kv = inherited->kv;
  ExpectRefused(inherited->client.status());
  ExpectRefused(kv.Put("k", "v").status());
  ExpectRefused(Transact(kv, [](Transaction& txn) { txn.Put("k", 1); }));
  ExpectRefused(inherited->watcher.Next().status());
  ExpectRefused(inherited->cache.Get<int>("cached").status());
  ExpectRefused(Resolver::Resolve(inherited->client, "other").status());
  int ends = 0;
  const auto refused = [&](const auto& result) {
    ExpectRefused(result.status());
    ++ends;
  };
  kv.StartGet("k", refused).Cancel();
  kv.StartGetMany({"k"}, refused).Cancel();
  kv.StartClaim({.queue = "errands", .options = {}}, refused).Cancel();
  EXPECT_EQ(ends, 3);
  EXPECT_FALSE(inherited->lease.alive() || inherited->lock.alive());
  ExpectRefused(inherited->lease.Revoke());
  ExpectRefused(inherited->lock.Unlock());
  EXPECT_TRUE(inherited->client.Endpoints().empty());
  EXPECT_NE(inherited->config.current(), nullptr);
  (void)inherited->resolver.Pick();
  inherited->worker.Stop();
  inherited->registration.Close();
  EXPECT_EQ(Client(LiveOptions()).Put("fork/child", "v").status(), Status());
}

TEST(Fork, AChildEndsCleanlyAndLeavesAllToItsParent) {
  std::optional<BusyProcess> busy(std::in_place);
  const Kv kv = busy->kv;
  ASSERT_EQ(busy->watcher.WaitUntilCreated(std::chrono::minutes(10)), Status());
  ASSERT_TRUE(kv.Put("cached", "1", {.lease = busy->lease.id()}).ok());
  ASSERT_TRUE(busy->cache.Get<int>("cached").ok());
  while (!busy->registration.is_registered()) std::this_thread::sleep_for(Milliseconds(5));
  const KeyRange registered = KeyRange::Prefix(std::string(kServicesPrefix) + "forked/");
  const auto registration = busy->client.Get(registered).value().kvs;
  // This thread often holds the getters' mutexes at the moment of the fork.
  std::atomic<bool> has_ended = false;
  std::thread reader([&] {
    while (!has_ended) (void)busy->config.current(), (void)busy->resolver.Pick();
  });
  for (int round = 0; round < 20; ++round) {
    const pid_t child = fork();
    if (child == 0) {
      if (round % 2 == 1) UseInChild(&*busy);
      busy.reset();
      (void)std::fflush(stdout);
      _exit(HasFailure() ? 1 : 0);
    }
    int status = -1;
    EXPECT_EQ(waitpid(child, &status, 0), child);
    EXPECT_EQ(status, 0) << "round " << round;
  }
  has_ended = true;
  reader.join();

  EXPECT_TRUE(kv.Get("cached").value().has_value());
  EXPECT_TRUE(kv.Get(busy->lock.key()).value().has_value());
  EXPECT_EQ(busy->client.Get(registered).value().kvs, registration);
  ASSERT_TRUE(kv.Put("watched", "v").ok());
  EXPECT_EQ(busy->watcher.Next().status(), Status());
  ASSERT_TRUE(busy->errands.Enqueue(kv, {}).ok());
  while (busy->finished == 0) std::this_thread::sleep_for(Milliseconds(5));
}

void SignalTheMajority(int signal) {
  std::istringstream pids(TestVariable("KEEL_MAJORITY"));
  for (pid_t pid = 0; pids >> pid;) ASSERT_EQ(kill(pid, signal), 0);
}

// No call has a timeout, so only that of the worker can end the wait.
TEST(NoQuorum, AWorkerStopsAtItsTimeoutAndAnotherOneGetsItsTask) {
  const Client client(LiveOptions());
  const Kv kv = client.WithTimeout(Milliseconds(0));
  const Queue<Errand> errands("errands");
  ASSERT_EQ(errands.Create(kv, {.backoff = Milliseconds(1)}), Status());
  std::atomic<int> running = 0;
  std::promise<void> thaw;
  const auto hold = [&, go_on = thaw.get_future().share()](const auto& /*task*/, Transaction& txn) {
    ++running;
    go_on.wait();
    txn.Add("done", 1);
  };
  {
    const Milliseconds claim(3'000);
    QueueWorker by_call = errands.Work(kv, hold, {.claim = claim});
    const QueueWorker by_option =
        errands.Work(kv, hold, {.claim = claim, .stop_timeout = Milliseconds(100)});
    EXPECT_TRUE(errands.Enqueue(kv, {}).ok() && errands.Enqueue(kv, {}).ok());
    while (running < 2) std::this_thread::sleep_for(Milliseconds(5));
    SignalTheMajority(SIGSTOP);
    // The function of the first worker is still running, and the second one hangs in its commit.
    EXPECT_FALSE(by_call.Stop(Milliseconds(100)));
    thaw.set_value();
  }
  SignalTheMajority(SIGCONT);
  QueueWorker next = errands.Work(kv, hold);
  while (kv.Get(KeyRange::Prefix("errands/")).value().count > 0)
    std::this_thread::sleep_for(Milliseconds(5));
  EXPECT_TRUE(next.Stop(std::chrono::minutes(10)));
  EXPECT_EQ(kv.Get("done").value().value().value, "2");
}

}  // namespace
}  // namespace keel
