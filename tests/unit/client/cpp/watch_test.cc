// Tests of the client library's watch, with members that send prepared responses.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <deque>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "api/etcdserverpb/watch.pb.h"
#include "keel/watch.h"
#include "net/rpc/error_details.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

constexpr const char* kWatch = "/etcdserverpb.Watch/Watch";

// The responses of one stream, and its end.
struct Script {
  std::vector<etcdserverpb::WatchResponse> responses;
  Status end;  // the stream stays open if this is OK
};

class Scripts {
 public:
  void Serve(FakeMembers* members) {
    members->ServeStream(kWatch, [this](net::ServerCall call, const net::CallContext& /*context*/) {
      return std::make_unique<Handler>(this, call);
    });
  }
  void Add(Script script) {
    const std::lock_guard lock(mutex_);
    scripts_.push_back(std::move(script));
  }
  // Returns the start revision that each stream requested.
  [[nodiscard]] std::vector<int64_t> Starts() {
    const std::lock_guard lock(mutex_);
    return starts_;
  }

 private:
  class Handler final : public net::CallHandler {
   public:
    Handler(Scripts* scripts, net::ServerCall call) : scripts_(scripts), call_(call) {}
    net::Flow OnMessage(std::string_view message) override {
      etcdserverpb::WatchRequest request;
      EXPECT_TRUE(request.ParseFromString(std::string(message)));
      if (request.has_progress_request()) {
        etcdserverpb::WatchResponse progress;
        progress.set_watch_id(-1);
        progress.mutable_header()->set_revision(60);
        (void)call_.Write(Payload::Of(progress.SerializeAsString()));
      }
      if (!request.has_create_request()) return net::Flow::kMore;
      const Script script = scripts_->Take(request.create_request().start_revision());
      for (const auto& response : script.responses) {
        (void)call_.Write(Payload::Of(response.SerializeAsString()));
      }
      if (!script.end.ok()) call_.Finish(script.end);
      return net::Flow::kMore;
    }
    void OnHalfClose() override {}

   private:
    Scripts* const scripts_;
    const net::ServerCall call_;
  };

  Script Take(int64_t start) {
    const std::lock_guard lock(mutex_);
    starts_.push_back(start);
    if (scripts_.empty()) return {};
    Script script = std::move(scripts_.front());
    scripts_.pop_front();
    return script;
  }

  std::mutex mutex_;
  std::deque<Script> scripts_;   // under mutex_
  std::vector<int64_t> starts_;  // under mutex_
};

etcdserverpb::WatchResponse At(int64_t revision) {
  etcdserverpb::WatchResponse response;
  response.mutable_header()->set_revision(revision);
  return response;
}
etcdserverpb::WatchResponse Created(int64_t revision) {
  etcdserverpb::WatchResponse response = At(revision);
  response.set_created(true);
  return response;
}
etcdserverpb::WatchResponse Puts(const std::vector<std::pair<int64_t, std::string>>& puts) {
  etcdserverpb::WatchResponse response = At(puts.back().first);
  for (const auto& [revision, key] : puts) {
    auto* const kv = response.add_events()->mutable_kv();
    kv->set_key(key);
    kv->set_mod_revision(revision);
  }
  return response;
}
etcdserverpb::WatchResponse Piece(const std::vector<std::pair<int64_t, std::string>>& puts) {
  etcdserverpb::WatchResponse response = Puts(puts);
  response.set_fragment(true);
  return response;
}

class Watching : public testing::Test {
 protected:
  Watching() { scripts_.Serve(&members_); }

  void Watch(WatchRequest request = {.range = KeyRange::All()}) {
    client_ = std::make_unique<Client>(members_.ClientOptions());
    watcher_ = std::make_unique<Watcher>(*client_, std::move(request));
  }
  // Reads batches until `events` events have arrived, and returns them as "7:a 7:b | 8:c".
  [[nodiscard]] std::string Received(size_t events) {
    std::string text;
    while (events > 0) {
      const Result<WatchBatch> batch = watcher_->Next();
      if (!batch.ok()) return text + batch.status().ToString();
      if (!text.empty()) text += " |";
      for (const Event& event : batch->events) {
        if (!text.empty()) text += " ";
        text += std::to_string(event.kv.mod_revision.value()) + ":" + event.kv.key;
        events -= std::min<size_t>(events, 1);
      }
    }
    return text;
  }

  FakeMembers members_{3};
  Scripts scripts_;
  std::unique_ptr<Client> client_;
  std::unique_ptr<Watcher> watcher_;
};

TEST_F(Watching, ResumesAfterTheLastEvent) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}, {6, "b"}})},
                .end = Unavailable("the connection broke")});
  scripts_.Add({.responses = {Created(9), Puts({{7, "c"}})}});
  Watch();
  EXPECT_EQ(Received(3), "5:a 6:b | 7:c");
  EXPECT_EQ(scripts_.Starts(), (std::vector<int64_t>{0, 7}));
  EXPECT_EQ(watcher_->reconnects(), 1U);
}

TEST_F(Watching, WithoutAStartRevisionItResumesFromItsCreation) {
  scripts_.Add({.responses = {Created(4)}, .end = Unavailable("the connection broke")});
  scripts_.Add({.responses = {Created(9), Puts({{5, "a"}})}});
  Watch();
  EXPECT_EQ(Received(1), "5:a");
  EXPECT_EQ(scripts_.Starts(), (std::vector<int64_t>{0, 5}));
}

TEST_F(Watching, DeliversOnlyCompleteRevisions) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}}), Piece({{6, "b"}})},
                .end = Unavailable("the connection broke")});
  scripts_.Add({.responses = {Created(6), Piece({{6, "b"}}), Puts({{6, "c"}})}});
  Watch();
  EXPECT_EQ(Received(3), "5:a | 6:b 6:c");
  EXPECT_EQ(scripts_.Starts(), (std::vector<int64_t>{0, 6}));
}

TEST_F(Watching, DropsEventsThatTheServerRepeats) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}, {6, "b"}})},
                .end = Unavailable("the connection broke")});
  scripts_.Add({.responses = {Created(6), Puts({{6, "b"}, {7, "c"}})}});
  Watch();
  EXPECT_EQ(Received(3), "5:a 6:b | 7:c");
}

TEST_F(Watching, ProgressNotificationsMoveTheStartRevision) {
  scripts_.Add({.responses = {Created(4), At(50)}, .end = Unavailable("the connection broke")});
  scripts_.Add({.responses = {Created(60), Puts({{55, "a"}})}});
  Watch({.range = KeyRange::All(), .progress = true});
  const Result<WatchBatch> progress = watcher_->Next();
  ASSERT_TRUE(progress.ok()) << progress.status();
  EXPECT_TRUE(progress->events.empty());
  EXPECT_EQ(progress->header.revision, Revision(50));
  EXPECT_EQ(Received(1), "55:a");
  EXPECT_EQ(scripts_.Starts(), (std::vector<int64_t>{0, 51}));
}

TEST_F(Watching, AProgressRequestIsAnsweredWithoutProgressNotifications) {
  scripts_.Add({.responses = {Created(5)}});
  Watch();
  watcher_->RequestProgress();
  const Result<WatchBatch> progress = watcher_->Next();
  ASSERT_TRUE(progress.ok()) << progress.status();
  EXPECT_TRUE(progress->events.empty());
  EXPECT_EQ(progress->header.revision, Revision(60));
}

TEST_F(Watching, FailsIfMissedEventsWereCompacted) {
  etcdserverpb::WatchResponse compacted = At(90);
  compacted.set_canceled(true);
  compacted.set_compact_revision(80);
  scripts_.Add(
      {.responses = {Created(4), Puts({{5, "a"}})}, .end = Unavailable("the connection broke")});
  scripts_.Add({.responses = {Created(90), compacted}});
  Watch();
  EXPECT_EQ(Received(1), "5:a");
  EXPECT_EQ(watcher_->Next().status().code(), Code::kOutOfRange);
  EXPECT_EQ(watcher_->compact_revision(), Revision(80));
  EXPECT_EQ(watcher_->Next().status().code(), Code::kOutOfRange);
}

TEST_F(Watching, ARefusalEndsTheWatch) {
  etcdserverpb::WatchResponse refused = Created(4);
  refused.set_canceled(true);
  refused.set_cancel_reason("etcdserver: permission denied");
  scripts_.Add({.responses = {refused}});
  Watch();
  EXPECT_EQ(watcher_->Next().status().code(), Code::kPermissionDenied);
}

TEST_F(Watching, OutlastsARateLimit) {
  etcdserverpb::WatchResponse refused = Created(4);
  refused.set_canceled(true);
  refused.set_cancel_reason("etcdserver: too many requests: the rate limit");
  *refused.mutable_cancel_details() = net::ToMessage(StatusOf(ApiError::kTooManyRequests));
  for (int i = 0; i < 20; ++i) scripts_.Add({.responses = {refused}});
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  Watch();
  EXPECT_EQ(Received(1), "5:a");
}

// The member has not checked the password, so a watch tries again. But it is no outage either.
TEST_F(Watching, OutlastsTooManyWrongPasswordsWhichDenyACall) {
  members_.Serve("/etcdserverpb.Auth/Authenticate", [logins = 0](const ReceivedRequest&) mutable {
    const Status refusal = StatusOf(ApiError::kTooManyLogins);
    return FakeMembers::Answer{.status = ++logins < 20 ? refusal : Status()};
  });
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  Options options = members_.ClientOptions();
  options.user = "ann";
  client_ = std::make_unique<Client>(std::move(options));
  EXPECT_EQ(ErrorKindOf(client_->Get("k").status()), ErrorKind::kDenied);
  watcher_ = std::make_unique<Watcher>(*client_, WatchRequest{.range = KeyRange::All()});
  EXPECT_EQ(Received(1), "5:a");
}

TEST_F(Watching, ReportsAnErrorThatFollowsEachCreation) {
  const Status too_large = ResourceExhausted("received message larger than max (9 vs. 8)");
  for (int i = 0; i < 20; ++i) scripts_.Add({.responses = {Created(4)}, .end = too_large});
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  Watch();
  EXPECT_EQ(watcher_->Next().status(), too_large);
}

TEST_F(Watching, ReportsACancellationThatFollowsEachCreation) {
  etcdserverpb::WatchResponse canceled = At(4);
  canceled.set_canceled(true);
  canceled.set_cancel_reason("the watch failed");
  for (int i = 0; i < 20; ++i) scripts_.Add({.responses = {Created(4), canceled}});
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  Watch();
  EXPECT_EQ(watcher_->Next().status(), Unknown("the watch failed"));
}

TEST_F(Watching, SurvivesManyBrokenConnections) {
  const Script broken{.responses = {Created(4)}, .end = Unavailable("the connection broke")};
  for (int i = 0; i < 20; ++i) scripts_.Add(broken);
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  Watch();
  EXPECT_EQ(Received(1), "5:a");
}

// The pause before the next attempt is an hour here, and the test does not wait for it.
TEST_F(Watching, PausesBeforeItReopensABrokenStream) {
  const Script broken{.responses = {Created(4)}, .end = Unavailable("the connection broke")};
  for (int i = 0; i < 50; ++i) scripts_.Add(broken);
  Options options = members_.ClientOptions();
  options.backoff_min = options.backoff_max = std::chrono::hours(1);
  options.own_thread = false;
  client_ = std::make_unique<Client>(std::move(options));
  watcher_ = std::make_unique<Watcher>(*client_, WatchRequest{.range = KeyRange::All()});
  for (int i = 0; i < 1'000; ++i) client_->RunReady();
  EXPECT_EQ(scripts_.Starts().size(), 2U);
}

TEST_F(Watching, APausedReaderLimitsWhatTheServerSends) {
  Script script{.responses = {Created(4)}};
  const std::string key(100'000, 'k');
  for (int64_t i = 0; i < 40; ++i) script.responses.push_back(Puts({{5 + i, key}}));
  scripts_.Add(std::move(script));
  Options options = members_.ClientOptions();
  options.stream_buffer_bytes_max = 250'000;
  client_ = std::make_unique<Client>(std::move(options));
  watcher_ = std::make_unique<Watcher>(*client_, WatchRequest{.range = KeyRange::All()});
  ASSERT_TRUE(watcher_->WaitUntilCreated(Milliseconds(60'000)).ok());
  std::this_thread::sleep_for(Milliseconds(50));
  // The buffer holds two events, and one more may exceed its limit.
  EXPECT_LE(watcher_->arrived_before().value(), 5U + 3U);
}

TEST_F(Watching, PassesBatchesToTheCallback) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  client_ = std::make_unique<Client>(members_.ClientOptions());
  std::promise<std::string> key;
  watcher_ = std::make_unique<Watcher>(
      *client_, WatchRequest{.range = KeyRange::All()},
      [&](const Result<WatchBatch>& batch) { key.set_value(batch->events.at(0).kv.key); });
  EXPECT_EQ(key.get_future().get(), "a");
}

TEST_F(Watching, TheDestructorWaitsForTheCallback) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}})}});
  client_ = std::make_unique<Client>(members_.ClientOptions());
  std::promise<void> began;
  std::atomic<bool> over = false;
  watcher_ = std::make_unique<Watcher>(*client_, WatchRequest{.range = KeyRange::All()},
                                       [&](const Result<WatchBatch>& /*batch*/) {
                                         began.set_value();
                                         // Sleep, so that a destructor that does not wait would
                                         // return before the callback ends.
                                         std::this_thread::sleep_for(Milliseconds(50));
                                         over = true;
                                       });
  began.get_future().wait();
  watcher_.reset();
  EXPECT_TRUE(over);
}

TEST_F(Watching, TheCallbackMayDestroyTheWatcher) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "a"}}), Puts({{6, "b"}})}});
  client_ = std::make_unique<Client>(members_.ClientOptions());
  std::promise<std::string> key;
  // The callback object must live until its call has ended.
  auto own = std::make_shared<std::string>("key ");
  const std::weak_ptr<std::string> held = own;
  std::promise<void> made;
  watcher_ = std::make_unique<Watcher>(*client_, WatchRequest{.range = KeyRange::All()},
                                       [&, own = std::move(own), ready = made.get_future().share()](
                                           const Result<WatchBatch>& batch) {
                                         ready.wait();
                                         watcher_.reset();
                                         key.set_value(*own + batch->events.at(0).kv.key);
                                       });
  made.set_value();
  EXPECT_EQ(key.get_future().get(), "key a");
  client_.reset();
  EXPECT_TRUE(held.expired());
}

TEST_F(Watching, RemovesTheViewsPrefixFromKeys) {
  scripts_.Add({.responses = {Created(4), Puts({{5, "app/a"}})}});
  client_ = std::make_unique<Client>(members_.ClientOptions());
  watcher_ = std::make_unique<Watcher>(client_->WithPrefix("app/"),
                                       WatchRequest{.range = KeyRange::All()});
  EXPECT_EQ(Received(1), "5:a");
}

}  // namespace
}  // namespace keel
