// Tests what a store does when the time in its entries jumps.
#include "kv/index/log_time.h"

#include <gtest/gtest.h>

#include <map>

#include "kv/read/key_history.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

// The world's now_ms is the true time.
class JumpingTime : public testing::Test {
 protected:
  static constexpr int64_t kHourMs = 3'600'000;
  using Writes = std::map<uint64_t, Revision>;

  JumpingTime() { world_.now_ms = 1'700'000'000'000; }

  Writes WriteWithClock(int64_t ahead_ms, bool has_new_leader = false) {
    world_.ahead_ms = ahead_ms;
    if (has_new_leader) {
      world_.term = world_.term.Next();
      world_.Restart();
    }
    Writes writes;
    for (int i = 0; i < 5; ++i) {
      world_.now_ms += 10'000;
      writes[world_.now_ms + 1] = world_.Put("k", "v").revision;
    }
    return writes;
  }
  // Returns none if the time is refused.
  Revision RevisionAt(uint64_t time_ms) {
    const auto view = world_.store().view();
    const auto span = view->time_jumps().Find(
        {.time_ms = time_ms, .end_ms = view->clock().time_ms, .caller_ms = world_.now_ms});
    return span.ok() ? FindRevisionAt(*view, Revision(1), time_ms, span->revisions).value()
                     : Revision();
  }
  void ExpectFound(const Writes& writes) {
    for (const auto& [time_ms, revision] : writes) EXPECT_EQ(RevisionAt(time_ms), revision);
  }
  void ExpectRightOrRefused(const Writes& writes) {
    for (const auto& [time_ms, revision] : writes) {
      const Revision found = RevisionAt(time_ms);
      EXPECT_TRUE(found.IsNone() || found == revision)
          << found.value() << " for " << revision.value();
    }
  }

  StoreWorld world_;
};

TEST_F(JumpingTime, OnlyTheTimesOfAWrongClockAreRefused) {
  const Writes before = WriteWithClock(0);
  const Writes during = WriteWithClock(8 * kHourMs);
  ExpectRightOrRefused(during);
  const Writes after = WriteWithClock(0);
  EXPECT_EQ(world_.store().state().clock.time_ms, world_.now_ms);
  world_.now_ms += 9 * kHourMs;
  ExpectFound(WriteWithClock(0));
  ExpectFound(before);
  ExpectFound(after);
  ExpectRightOrRefused(during);
  EXPECT_TRUE(RevisionAt(during.begin()->first + 8 * kHourMs).IsNone()) << "it was shown twice";
}

TEST_F(JumpingTime, NoTrueTimeFindsAWrongRevision) {
  for (const int64_t wrong_ms : {8 * kHourMs, -8 * kHourMs}) {
    for (int restarts = 0; restarts < 4; ++restarts) {
      SCOPED_TRACE(testing::Message() << wrong_ms << " " << restarts);
      world_.now_ms += 24 * kHourMs;
      Writes writes = WriteWithClock(0);
      writes.merge(WriteWithClock(wrong_ms, (restarts & 1) != 0));
      if (wrong_ms > 0) ExpectRightOrRefused(writes);
      ExpectFound(WriteWithClock(0, (restarts & 2) != 0));
      ExpectRightOrRefused(writes);
    }
  }
}

TEST_F(JumpingTime, AClockThatIsWrongForLongerThanItsErrorFindsNoWrongRevision) {
  for (const int64_t wrong_ms : {15'000, -15'000, -240'000}) {
    world_.now_ms += kHourMs;
    const Writes before = WriteWithClock(0);
    world_.now_ms += 500'000;
    WriteWithClock(0);
    const Writes during = WriteWithClock(wrong_ms);
    ExpectRightOrRefused(during);
    WriteWithClock(0);
    ExpectRightOrRefused(during);
    ExpectFound(before);
    ExpectFound(WriteWithClock(0));
  }
}

TEST_F(JumpingTime, AJumpInAPauseIsFoundAfterOtherJumpsAndManyLeaders) {
  const Writes before = WriteWithClock(0);
  Writes during;
  for (size_t i = 0; i < 2 * TimeJumps::kPausesMax; ++i) {
    during.merge(WriteWithClock(8 * kHourMs, /*has_new_leader=*/true));
  }
  during.merge(WriteWithClock(8 * kHourMs + 60'000));
  ExpectRightOrRefused(during);
  ExpectFound(WriteWithClock(0));
  ExpectRightOrRefused(during);
  ExpectFound({*before.begin()});
}

TEST_F(JumpingTime, AJumpAfterAnIdleNightDoesNotSpoilLaterTimes) {
  WriteWithClock(0);
  world_.now_ms += 10 * kHourMs;
  WriteWithClock(8 * kHourMs);
  ExpectFound(WriteWithClock(0));
}

TEST_F(JumpingTime, ADowntimeIsNoJump) {
  const Revision last = WriteWithClock(0).rbegin()->second;
  world_.now_ms += 8 * kHourMs;
  WriteWithClock(0, /*has_new_leader=*/true);
  EXPECT_EQ(RevisionAt(world_.now_ms - kHourMs), last);
  EXPECT_EQ(world_.store().view()->time_jumps().NewestJump(), nullptr);
}

TEST_F(JumpingTime, TimesBeforeTheRememberedJumpsAreRefused) {
  Writes writes;
  for (size_t i = 0; i < TimeJumps::kJumpsMax; ++i) {
    writes.merge(WriteWithClock(8 * kHourMs));
    ExpectFound(WriteWithClock(0));
  }
  ExpectRightOrRefused(writes);
}

TEST_F(JumpingTime, SessionsAgeByElapsedTime) {
  constexpr SessionId kId{7};
  const auto use = [&](uint64_t sequence) {
    return world_.Apply(PutOp{.key = "k"}, {.session = kId, .sequence = sequence}).error;
  };
  world_.Apply(SessionOpenOp{kId});
  WriteWithClock(8 * kHourMs);
  EXPECT_EQ(use(1), KvError::kNone);
  WriteWithClock(0);
  world_.now_ms += kHourMs;
  EXPECT_EQ(use(2), KvError::kSessionUnknown);
}

TEST_F(JumpingTime, KeptHistoryAgesByElapsedTime) {
  const auto count_kept = [&] {
    const Revision newest = world_.Put("other", "v").revision;
    world_.Apply(CompactOp{newest});
    while (!Compactor(&world_.engine()).Step(newest, 100).value()) {
    }
    return LoadKeptQueues(&world_.engine(), nullptr).value().begin()->second.revisions;
  };
  world_.Apply(KeepHistoryOp{.prefix = "k", .for_ms = kHourMs});
  WriteWithClock(0);
  WriteWithClock(8 * kHourMs);
  EXPECT_EQ(count_kept(), 10u);
  WriteWithClock(0);
  world_.now_ms += kHourMs;
  EXPECT_EQ(count_kept(), 0u);
}

}  // namespace
}  // namespace keel::kv
