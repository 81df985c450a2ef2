#include "server/api/call/stream_registry.h"

#include <gtest/gtest.h>

#include <functional>
#include <optional>

#include "api/keel/standby.pb.h"
#include "server/api/translate/errors.h"
#include "tests/unit/server/api/context_fixture.h"

namespace keel::api_test {
namespace {

struct FakeStream final : server_api::OpenStream {
  void End(const Status& why) override {
    ended = why;
    if (on_end) on_end();
  }
  bool requires_leader() const override { return needs_leader; }
  bool ends_at_fence() const override { return shows_keys; }

  bool needs_leader = false;
  bool shows_keys = true;
  std::function<void()> on_end;
  std::optional<Status> ended;
};

class StreamRegistryTest : public ContextTest {
 protected:
  StreamRegistryTest() {
    streams_.Add(&first_, &caller_);
    streams_.Add(&second_, &caller_);
  }

  const server_api::Caller caller_ = {};
  server_api::StreamRegistry streams_{context_};
  FakeStream first_;
  FakeStream second_;
};

TEST_F(StreamRegistryTest, StopEndsAllStreams) {
  EXPECT_FALSE(streams_.is_stopped());
  streams_.Stop();
  EXPECT_TRUE(streams_.is_stopped());
  EXPECT_EQ(first_.ended, server_api::StatusOf(ApiError::kStopped));
  EXPECT_EQ(second_.ended, first_.ended);
}

TEST_F(StreamRegistryTest, AStreamThatAnotherHasRemovedIsNotEnded) {
  first_.on_end = [&] { streams_.Remove(&second_); };
  second_.on_end = [&] { streams_.Remove(&first_); };
  streams_.Stop();
  EXPECT_NE(first_.ended.has_value(), second_.ended.has_value());
}

TEST_F(StreamRegistryTest, OnlyStreamsThatRequireALeaderEndAfterThreeTimeoutsWithoutOne) {
  first_.needs_leader = true;
  KillOtherMembers();
  ASSERT_TRUE(cluster_.RunUntil([&] { return node().status().leader.IsNone(); }));
  cluster_.RunFor(3 * context_->options().election_timeout_ms * 1'000 - 1);
  EXPECT_FALSE(first_.ended.has_value());
  ASSERT_TRUE(cluster_.RunUntil([&] { return first_.ended.has_value(); }));
  EXPECT_EQ(first_.ended, server_api::StatusOf(ApiError::kNoLeader));
  EXPECT_FALSE(second_.ended.has_value());
}

TEST_F(StreamRegistryTest, StreamsThatShowKeysEndWhenAnotherClusterHasTakenOver) {
  second_.shows_keys = false;
  for (const kv::Fence step : {kv::Fence::kWrites, kv::Fence::kReadsAndWrites}) {
    EXPECT_FALSE(first_.ended.has_value());
    api::FenceRequest fence;
    fence.set_fence(static_cast<api::FenceStep>(step));
    fence.set_target_id(7);
    ASSERT_EQ(cluster_.Call<api::StandbyResponse>("/keel.api.Standby/Fence", fence).status,
              Status());
    cluster_.RunFor(200'000);
  }
  EXPECT_EQ(first_.ended, server_api::StatusOf(kv::KvError::kFenced));
  EXPECT_FALSE(second_.ended.has_value());
}

}  // namespace
}  // namespace keel::api_test
