// Tests with real members of the exceptions that libkeel throws, and of those that it catches.
#include <gtest/gtest.h>

#include <future>
#include <stdexcept>

#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {

struct Undecodable {};
template <>
struct Codec<Undecodable> {
  static Result<Undecodable> Decode(std::string_view /*bytes*/) { throw std::range_error("no"); }
};

namespace {

class Exceptions : public testing::Test {
 protected:
  const std::string prefix_ =
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/";
  const Client client_{LiveOptions()};
  const Kv kv_ = client_.WithPrefix(prefix_);
};

TEST_F(Exceptions, TheValueOfAFailedResultThrowsItsError) {
  const Result<PutResult> missing = kv_.Renew("missing", Seconds(1));
  EXPECT_THROW((void)*missing, Error);
  EXPECT_THROW((void)missing->header, Error);
  try {
    (void)missing.value();
    ADD_FAILURE();
  } catch (const Error& error) {
    EXPECT_EQ(error.status(), missing.status());
  }
}

TEST_F(Exceptions, TheMessageOfATemporaryStatusIsACopy) {
  const Result<PutResult> missing = kv_.Renew("missing", Seconds(1));
  static_assert(std::same_as<decltype(missing.status().message()), std::string>);
  const auto why = missing.status().message();
  EXPECT_TRUE(missing.status().ToString().ends_with(why));
}

TEST_F(Exceptions, ALoopOverAWatcherThrowsAfterACompaction) {
  const Revision first = kv_.Put("k", "1").value().header.revision;
  OrThrow(kv_.Put("k", "2"));
  OrThrow(kv_.Compact({kv_.Put("k", "3").value().header.revision}));
  try {
    // A member that has not applied the compaction yet still sends the old events.
    for (bool has_events = true; has_events;) {
      has_events = false;
      Watcher watcher(kv_, {.range = KeyRange::One("k"), .start = first});
      for (const WatchBatch& batch : watcher) {
        has_events = !batch.events.empty();
        watcher.Cancel();
      }
    }
    ADD_FAILURE() << "the loop has ended without an exception";
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kCompacted);
  }
}

TEST_F(Exceptions, ALoopOverAWatcherEndsAfterCancel) {
  const Revision first = kv_.Put("k", "1").value().header.revision;
  Watcher watcher(kv_, {.range = KeyRange::One("k"), .start = first});
  size_t events = 0;
  for (const WatchBatch& batch : watcher) {
    events += batch.events.size();
    watcher.Cancel();
  }
  EXPECT_EQ(events, 1U);
}

TEST_F(Exceptions, AWatchEndsWithTheExceptionOfItsCallback) {
  std::promise<Status> end;
  const auto on_batch = [&](const Result<WatchBatch>& batch) {
    if (!batch.ok()) end.set_value(batch.status());
    throw std::range_error("no");
  };
  const Revision first = kv_.Put("k", "1").value().header.revision;
  const Watcher watcher(kv_, {.range = KeyRange::One("k"), .start = first}, on_batch);
  EXPECT_EQ(end.get_future().get(), Unknown("no"));
  EXPECT_EQ(watcher.status(), Unknown("no"));
  EXPECT_TRUE(kv_.Put("k", "the client goes on").ok());
}

TEST_F(Exceptions, TheClientGoesOnAfterTheExceptionOfAHook) {
  std::promise<Status> logged;
  Options options = LiveOptions();
  options.observer.on_log = [&](const LogRecord& record) {
    if (record.message.starts_with("a callback")) logged.set_value(record.error);
  };
  options.credentials = []() -> std::vector<std::pair<std::string, std::string>> {
    throw std::range_error("no");
  };
  const Client client(options);
  Lock lock = Lock::Acquire(client.WithPrefix(prefix_), "door", {.ttl = Seconds(600)}).value();
  lock.OnLost([](const Status& why) { OrThrow(why); });
  OrThrow(kv_.Delete(lock.key()));
  EXPECT_EQ(logged.get_future().get().code(), Code::kNotFound);
  EXPECT_TRUE(client.Get("k").ok());
}

TEST_F(Exceptions, TheExceptionOfACodecFailsItsRead) {
  OrThrow(kv_.Put("k", "1"));
  EXPECT_EQ(Transaction(kv_).Get<Undecodable>("k").status().code(), Code::kFailedPrecondition);
}

}  // namespace
}  // namespace keel
