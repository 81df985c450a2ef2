#include "kv/watch/watch_hub.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class Counter final : public WatchListener {
 public:
  void OnReady(WatcherId watcher) override { woken.push_back(watcher); }
  std::vector<WatcherId> woken;
};

class WatchHubTest : public testing::Test {
 protected:
  void Put(const std::string& key, const std::string& value) {
    world_.Put(key, value);
    PublishTo(&hub_);
  }
  // Overwrites the events afterwards, because the hub must not point into them.
  void PublishTo(WatchHub* hub) {
    std::vector<EventView> views;
    for (const Event& event : world_.events) views.push_back(ViewOf(event));
    hub->Publish(views);
    for (Event& event : world_.events) {
      std::ranges::fill(event.kv.key, '?');
      std::ranges::fill(event.kv.value, '?');
    }
    world_.events.clear();
  }
  // Makes the hub keep revisions in its ring.
  void WatchAnotherKey() { (void)hub_.Add({.keys = PrefixRange("another")}, &counter_); }
  Pulled Pull(WatcherId watcher, size_t bytes_max = 1 << 20) {
    auto pulled = hub_.Pull(watcher, *world_.store().view(), bytes_max);
    EXPECT_TRUE(pulled.ok()) << pulled.status();
    return std::move(*pulled);
  }
  std::optional<Pulled> PullFromMemory(WatcherId watcher) {
    return hub_.PullFromMemory(watcher, *world_.store().view(), 1 << 20);
  }

  StoreWorld world_;
  Counter counter_;
  WatchHub hub_{{.ring_bytes_max = 2'000}, Revision(1)};
};

TEST_F(WatchHubTest, ARevisionThatWakesWatchersInPartsSkipsNoEarlierOne) {
  std::vector<WatcherId> watchers;
  for (int i = 0; i < 100; ++i) watchers.push_back(hub_.Add({.keys = PrefixRange("a")}, &counter_));
  const WatcherId of_last_key = hub_.Add({.keys = {.begin = "a49"}}, &counter_);
  world_.Put("a", "first");
  TxnOp txn;
  for (int i = 0; i < 50; ++i) txn.success.emplace_back(PutOp{.key = "a" + std::to_string(i)});
  world_.Apply(txn);
  PublishTo(&hub_);
  EXPECT_EQ(counter_.woken.size(), 101u);
  EXPECT_EQ(Pull(watchers.back()).revisions.size(), 2u);
  EXPECT_EQ(Pull(of_last_key).revisions.size(), 1u);
}

TEST_F(WatchHubTest, ASnapshotCancelsOnlyWatchersThatMayHaveMissedChanges) {
  const WatcherId idle = hub_.Add({.keys = PrefixRange("idle")}, &counter_);
  const WatcherId behind = hub_.Add({.keys = PrefixRange("busy")}, &counter_);
  for (int i = 0; i < 5; ++i) Put("busy", "1");
  // These changes come with a snapshot, which is compacted at the first of them.
  world_.Put("idle", "1");
  world_.Apply(CompactOp{.revision = world_.store().state().revision});
  world_.Put("other", "1");
  hub_.Reset(world_.store().state().revision);
  const Pulled pulled = Pull(idle);
  EXPECT_EQ(pulled.revisions.size(), 1u);
  EXPECT_TRUE(pulled.synced);
  EXPECT_TRUE(Pull(behind).compacted.has_value());

  // The next snapshot has no trace of a key that came and went.
  world_.Put("idle2", "1");
  world_.Apply(DeleteRangeOp{.keys = {.begin = "idle2"}});
  world_.Put("other", "2");
  world_.Apply(CompactOp{.revision = world_.store().state().revision});
  hub_.Reset(world_.store().state().revision);
  EXPECT_TRUE(Pull(idle).compacted.has_value());
}

TEST_F(WatchHubTest, ASnapshotWithoutNewRevisionsWakesNobody) {
  const WatcherId idle = hub_.Add({.keys = PrefixRange("idle")}, &counter_);
  for (int i = 0; i < 100; ++i) Put("busy", "1");
  world_.Apply(CompactOp{.revision = world_.store().state().revision});
  hub_.Reset(world_.store().state().revision);
  EXPECT_TRUE(counter_.woken.empty());
  EXPECT_TRUE(PullFromMemory(idle).value().synced);
}

TEST_F(WatchHubTest, AWatcherLeavesARingFullOfOtherKeysUnlessItsEventsAreCompacted) {
  WatchHub hub({.passed_events_max = 10}, Revision(1));
  const WatcherId early = hub.Add({.keys = PrefixRange("a")}, &counter_);
  const WatcherId late = hub.Add({.keys = PrefixRange("a")}, &counter_);
  for (int i = 0; i <= 100; ++i) world_.Put(i % 100 == 0 ? "a" : "b", "1");
  PublishTo(&hub);
  const auto view = world_.store().view();
  for (const WatcherId watcher : {early, late}) {
    EXPECT_EQ(hub.PullFromMemory(watcher, *view, 1 << 20).value().revisions.size(), 1u);
    EXPECT_FALSE(hub.PullFromMemory(watcher, *view, 1 << 20).has_value());
  }
  EXPECT_EQ(hub.Pull(early, *view, 1 << 20).value().revisions.size(), 1u);
  world_.Put("b", "2");
  world_.Apply(CompactOp{.revision = world_.store().state().revision});
  EXPECT_EQ(hub.Pull(late, *world_.store().view(), 1 << 20).value().revisions.size(), 1u);
}

TEST_F(WatchHubTest, OnlyTheWatchersOfTooLargeARevisionEndAndGetNoPartOfIt) {
  for (int i = 0; i < 200; ++i) world_.Put("a" + std::to_string(i), std::string(1'000, 'v'));
  world_.Put("a2", "before");
  const Revision start = world_.store().state().revision;
  world_.Apply(DeleteRangeOp{.keys = PrefixRange("a")});
  world_.Put("a2", "after");
  WatchHub hub({.revision_bytes_max = 5'000}, start + 2);
  const auto watch = [&](const std::string& prefix, bool previous) {
    const WatcherId id =
        hub.Add({.keys = PrefixRange(prefix), .start = start, .previous = previous}, &counter_);
    size_t events = 0;
    Pulled pulled;
    while (!pulled.synced && !pulled.is_too_large) {
      pulled = hub.Pull(id, *world_.store().view(), 1 << 20).value();
      for (const WatchedRevision& revision : pulled.revisions) events += revision.picked.size();
    }
    return std::pair(events, pulled.compacted.value_or(Revision()));
  };
  EXPECT_EQ(watch("a", false), std::pair(size_t{1}, start + 2));
  EXPECT_EQ(watch("a2", true), std::pair(size_t{1}, start + 2));
  EXPECT_EQ(watch("a2", false), std::pair(size_t{13}, Revision()));
}

TEST_F(WatchHubTest, IdleWatcherIsNotifiedOnceUntilItPulls) {
  const WatcherId watcher = hub_.Add({.keys = PrefixRange("a")}, &counter_);
  Put("b", "0");
  EXPECT_TRUE(counter_.woken.empty());
  Put("a1", "1");
  Put("a2", "2");
  EXPECT_EQ(counter_.woken.size(), 1u);
  const Pulled pulled = Pull(watcher);
  ASSERT_EQ(pulled.revisions.size(), 2u);
  EXPECT_TRUE(pulled.synced);
  EXPECT_EQ(pulled.revisions[1].revision.number(), Revision(4));
  Put("a1", "3");
  EXPECT_EQ(counter_.woken.size(), 2u);
}

TEST_F(WatchHubTest, RingIsEmptyWhileNobodyWatches) {
  WatchHub hub({.ring_bytes_max = 100'000}, Revision(1));
  const auto put_many = [&] {
    for (int i = 0; i < 50; ++i) world_.Put("a", std::string(1'000, 'v'));
    PublishTo(&hub);
  };
  put_many();
  EXPECT_EQ(hub.ring_bytes(), 0u);
  const WatcherId watcher = hub.Add({.keys = PrefixRange("a"), .start = Revision(2)}, &counter_);
  put_many();
  EXPECT_GT(hub.ring_bytes(), 50'000u);
  size_t revisions = 0;
  for (bool synced = false; !synced;) {
    const Pulled pulled = hub.Pull(watcher, *world_.store().view(), 1 << 20).value();
    revisions += pulled.revisions.size();
    synced = pulled.synced;
  }
  EXPECT_EQ(revisions, 100u);
  hub.Remove(watcher);
  put_many();
  EXPECT_EQ(hub.ring_bytes(), 0u);
}

TEST_F(WatchHubTest, SmallRevisionsShareMemoryButDoNotKeepALargeOne) {
  WatchHub hub({}, Revision(1));
  const WatcherId watcher = hub.Add({.keys = PrefixRange("")}, &counter_);
  const std::vector<std::string> values = {"a", "", std::string(100'000, 'c'), "d", "e"};
  for (const std::string& value : values) world_.Put("key", value);
  PublishTo(&hub);
  const auto revisions = hub.PullFromMemory(watcher, *world_.store().view(), 1 << 20)->revisions;
  ASSERT_EQ(revisions.size(), values.size());
  for (size_t i = 0; i < values.size(); ++i) {
    EXPECT_EQ(revisions[i].revision.events[0].kv.key, "key");
    EXPECT_EQ(revisions[i].revision.events[0].kv.value, values[i]);
  }
  EXPECT_EQ(revisions[0].revision.owner, revisions[1].revision.owner);
  EXPECT_NE(revisions[1].revision.owner, revisions[2].revision.owner);
  EXPECT_NE(revisions[2].revision.owner, revisions[3].revision.owner);
}

TEST_F(WatchHubTest, WatcherReadsRevisionsThatWereNotPublishedFromTheDisk) {
  const WatcherId watcher = hub_.Add({.keys = PrefixRange("a")}, &counter_);
  world_.Put("a", "skipped");
  world_.events.clear();
  Put("b", "published");
  EXPECT_EQ(counter_.woken.size(), 1u);
  EXPECT_FALSE(PullFromMemory(watcher).has_value());
  const Pulled pulled = Pull(watcher);
  EXPECT_EQ(pulled.revisions.at(0).revision.events[0].kv.value, "skipped");
}

TEST_F(WatchHubTest, SlowWatcherNeedsNoMemoryAndMissesNoEvent) {
  const WatcherId watcher = hub_.Add({.keys = PrefixRange("")}, &counter_);
  for (int i = 0; i < 200; ++i) Put("k" + std::to_string(i), std::string(100, 'x'));
  EXPECT_LE(hub_.ring_bytes(), 2'000u);
  EXPECT_FALSE(PullFromMemory(watcher).has_value());
  Revision expected(2);
  bool synced = false;
  while (!synced) {
    const Pulled pulled = Pull(watcher, 700);
    for (const auto& revision : pulled.revisions) {
      ASSERT_EQ(revision.revision.number(), expected);
      expected = expected.Next();
    }
    synced = pulled.synced;
  }
  EXPECT_EQ(expected, Revision(202));
}

TEST_F(WatchHubTest, CompactedStartRevisionIsReported) {
  for (int i = 0; i < 100; ++i) Put("k", std::string(100, 'x'));
  world_.Apply(CompactOp{.revision = Revision(50)});
  const WatcherId before = hub_.Add({.keys = PrefixRange(""), .start = Revision(49)}, &counter_);
  EXPECT_EQ(Pull(before).compacted, Revision(50));
  const WatcherId at = hub_.Add({.keys = PrefixRange(""), .start = Revision(50)}, &counter_);
  while (!Compactor(&world_.engine()).Step(Revision(50), 10).value()) {
  }
  const Pulled pulled = Pull(at);
  ASSERT_FALSE(pulled.compacted.has_value());
  EXPECT_EQ(pulled.revisions.front().revision.number(), Revision(50));
}

TEST_F(WatchHubTest, WatcherWaitsForAFutureStartRevision) {
  const WatcherId watcher = hub_.Add({.keys = PrefixRange(""), .start = Revision(4)}, &counter_);
  Put("a", "2");
  Put("a", "3");
  EXPECT_TRUE(counter_.woken.empty());
  Put("a", "4");
  ASSERT_EQ(counter_.woken.size(), 1u);
  EXPECT_EQ(Pull(watcher).revisions.front().revision.number(), Revision(4));
}

TEST_F(WatchHubTest, OnlySyncedWatchersReportProgress) {
  const WatcherId watcher = hub_.Add({.keys = PrefixRange("a")}, &counter_);
  Put("b", "1");
  EXPECT_TRUE(hub_.PositionOf(watcher).synced);
  EXPECT_EQ(hub_.PositionOf(watcher).revision, Revision(2));
  Put("a", "1");
  EXPECT_FALSE(hub_.PositionOf(watcher).synced);
  EXPECT_EQ(hub_.PositionOf(watcher).revision, Revision(2));
}

TEST_F(WatchHubTest, CountsWatchersWithPendingEvents) {
  const WatcherId one = hub_.Add({.keys = PrefixRange("a")}, &counter_);
  const WatcherId two = hub_.Add({.keys = PrefixRange("a")}, &counter_);
  (void)hub_.Add({.keys = PrefixRange("b")}, &counter_);
  EXPECT_EQ(hub_.behind_count(), 0u);
  Put("a", "1");
  Put("a", "2");
  EXPECT_EQ(hub_.behind_count(), 2u);
  (void)Pull(one);
  EXPECT_EQ(hub_.behind_count(), 1u);
  hub_.Remove(two);
  EXPECT_EQ(hub_.behind_count(), 0u);
  hub_.Remove(hub_.Add({.keys = PrefixRange("a")}, &counter_));
  EXPECT_EQ(hub_.behind_count(), 0u);
}

TEST_F(WatchHubTest, RemovedWatcherIsNotNotifiedAndItsSlotIsReused) {
  const WatcherId watcher = hub_.Add({.keys = PrefixRange("a")}, &counter_);
  hub_.Remove(watcher);
  Put("a", "1");
  EXPECT_TRUE(counter_.woken.empty());
  EXPECT_EQ(hub_.Add({.keys = PrefixRange("a")}, &counter_), watcher);
  EXPECT_EQ(hub_.watcher_count(), 1u);
}

TEST_F(WatchHubTest, PreviousValueIsMissingForNewKeysAndCompactedRevisions) {
  WatchAnotherKey();
  Put("a", "1");
  Put("a", "2");
  Put("a", "3");
  world_.Apply(CompactOp{.revision = Revision(3)});
  const WatcherId watcher =
      hub_.Add({.keys = PrefixRange(""), .start = Revision(2), .previous = true}, &counter_);
  const Pulled pulled = Pull(watcher);
  ASSERT_EQ(pulled.revisions.size(), 3u);
  EXPECT_EQ(pulled.revisions[0].previous[0], nullptr);
  EXPECT_EQ(pulled.revisions[1].previous[0], nullptr) << "revision 2 is compacted";
  EXPECT_EQ(pulled.revisions[2].previous[0]->value, "2");
}

TEST_F(WatchHubTest, PreviousValueComesFromTheRing) {
  WatchAnotherKey();
  Put("a", "1");
  const WatcherId watcher = hub_.Add({.keys = PrefixRange("a"), .previous = true}, &counter_);
  Put("a", "2");
  const std::optional<Pulled> pulled = PullFromMemory(watcher);
  ASSERT_TRUE(pulled.has_value());
  EXPECT_TRUE(pulled->synced);
  EXPECT_EQ(pulled->revisions.at(0).previous.at(0)->value, "1");
}

TEST_F(WatchHubTest, PreviousValueOlderThanTheRingIsReadOnceAndCounted) {
  Put("a", std::string(500, 'x'));
  Put("too large for the ring", std::string(3'000, 'x'));
  const WatchRequest request{.keys = PrefixRange("a"), .previous = true};
  const WatcherId first = hub_.Add(request, &counter_);
  const WatcherId second = hub_.Add(request, &counter_);
  Put("a1", "new");
  Put("a", "new");
  const std::optional<Pulled> before = PullFromMemory(first);
  ASSERT_TRUE(before.has_value());
  EXPECT_EQ(before->revisions.size(), 1u);
  EXPECT_FALSE(before->synced);
  EXPECT_FALSE(PullFromMemory(first).has_value());
  const size_t ring_bytes = hub_.ring_bytes();
  const Pulled read = Pull(first);
  EXPECT_TRUE(read.synced);
  EXPECT_EQ(read.revisions.at(0).previous.at(0)->value.size(), 500u);
  EXPECT_GT(hub_.ring_bytes(), ring_bytes + 500);
  const std::optional<Pulled> shared = PullFromMemory(second);
  ASSERT_TRUE(shared.has_value());
  ASSERT_EQ(shared->revisions.size(), 2u);
  EXPECT_EQ(shared->revisions[1].previous.at(0), read.revisions[0].previous[0]);
  Put("too large for the ring", std::string(3'000, 'x'));
  EXPECT_EQ(hub_.ring_bytes(), 0u);
}

TEST(IntervalIndex, FindsTheSameRangesAsAFullScan) {
  Prng prng(5);
  IntervalIndex index;
  std::vector<KeyRange> ranges;
  std::set<IntervalIndex::WatcherSlot> alive;
  const auto key = [&prng] {
    return std::string(1 + prng.Below(2), 'a' + static_cast<char>(prng.Below(8)));
  };
  for (int round = 0; round < 4000; ++round) {
    if (prng.OneIn(3) && !alive.empty()) {
      auto victim = std::next(alive.begin(), static_cast<long>(prng.Below(alive.size())));
      index.Remove(ranges[*victim], *victim);
      alive.erase(victim);
    } else {
      KeyRange range{.begin = key(), .end = {}};
      if (prng.OneIn(2)) range.end = key();
      if (prng.OneIn(8)) range.end = std::string(1, '\0');
      alive.insert(static_cast<IntervalIndex::WatcherSlot>(ranges.size()));
      index.Add(range, static_cast<IntervalIndex::WatcherSlot>(ranges.size()));
      ranges.push_back(range);
    }
    const std::string wanted = key();
    std::vector<IntervalIndex::WatcherSlot> found;
    index.Find(wanted, &found);
    std::sort(found.begin(), found.end());
    std::vector<IntervalIndex::WatcherSlot> expected;
    for (const auto member : alive) {
      if (ranges[member].Contains(wanted)) expected.push_back(member);
    }
    ASSERT_EQ(found, expected) << round;
  }
}

}  // namespace
}  // namespace keel::kv
