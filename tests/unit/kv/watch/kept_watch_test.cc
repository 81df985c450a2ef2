// Watchers that resume from the kept history.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "kv/read/key_history.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/store/compactor.h"
#include "kv/watch/watch_hub.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class KeptWatchTest : public testing::Test, public WatchListener {
 protected:
  struct Watch {
    WatcherId id;
    WatchRequest request;
    size_t position = 0;  // in the model; the watcher has got all that it wants before it
  };
  struct Change {
    Event event;
    std::optional<std::string> previous;
  };

  void OnReady(WatcherId /*watcher*/) override {}

  void Apply(Operation operation) {
    world_.now_ms += 10;
    world_.Apply(std::move(operation));
    std::vector<EventView> views;
    for (const Event& event : world_.events) {
      views.push_back(ViewOf(event));
      std::optional<std::string>& value = values_[event.kv.key];
      model_.push_back({event, std::exchange(value, std::nullopt)});
      if (event.kind == EventKind::kPut) value = event.kv.value;
    }
    hub_->Publish(views);
    world_.events.clear();
  }
  bool StepCompactor(size_t records_max) {
    Compactor compactor(&world_.engine(), {.one_in = 2, .slots = 8});
    const bool is_done = compactor.Step(world_.store().state().compacted, records_max).value();
    Apply(LeaseCheckpointOp());  // for a new view
    return is_done;
  }
  void CompactAll() {
    Apply(CompactOp{world_.store().state().revision});
    while (!StepCompactor(1'000)) continue;
  }
  Watch Add(WatchRequest request) {
    request.starts_compacted = request.start < world_.store().state().compacted;
    return {hub_->Add(request, this), request};
  }
  Pulled Pull(const Watch& watch, size_t bytes_max = 1 << 20) {
    return hub_->Pull(watch.id, *world_.store().view(), bytes_max).value();
  }
  // Returns null if the watcher has got everything.
  const Change* PeekModel(Watch* watch) const {
    for (; watch->position < model_.size(); ++watch->position) {
      const Event& event = model_[watch->position].event;
      if (event.kv.mod >= watch->request.start && watch->request.keys.Contains(event.kv.key) &&
          !(watch->request.without_puts && event.kind == EventKind::kPut)) {
        return &model_[watch->position];
      }
    }
    return nullptr;
  }
  // Pulls once, and compares the result with the model. Returns false if the watcher has ended.
  bool PullAndCompare(Watch* watch, size_t bytes_max) {
    const auto view = world_.store().view();
    const Revision known = HistoryExtent::Of(*view, watch->request.keys)->start.revision;
    const Revision next = hub_->PositionOf(watch->id).revision.Next();
    const Pulled pulled = Pull(*watch, bytes_max);
    for (const WatchedRevision& watched : pulled.revisions) {
      for (size_t i = 0; i < watched.picked.size(); ++i, ++watch->position) {
        const Change* const wanted = PeekModel(watch);
        KEEL_CHECK(wanted != nullptr);
        EXPECT_TRUE(CopyOf(watched.revision.events[watched.picked[i]]) == wanted->event);
        // The ring serves watchers that are a little behind, even if the store has forgotten.
        if (wanted->event.kv.mod <= known) continue;
        const auto& previous = watched.previous[i];
        EXPECT_EQ(previous ? std::optional<std::string>(previous->value) : std::nullopt,
                  wanted->previous);
        compacted_events_ += wanted->event.kv.mod < view->compacted() ? 1 : 0;
      }
      const Change* const rest = PeekModel(watch);
      EXPECT_TRUE(rest == nullptr || rest->event.kv.mod > watched.revision.number());
    }
    EXPECT_TRUE(!pulled.synced || PeekModel(watch) == nullptr);
    if (!pulled.compacted.has_value()) return true;
    ++ended_;
    EXPECT_LE(next, known);
    EXPECT_EQ(*pulled.compacted, std::min(known.Next(), view->compacted()));
    return false;
  }

  StoreWorld world_;
  std::optional<WatchHub> hub_{std::in_place, WatchHub::Options{.ring_bytes_max = 4'000},
                               Revision(1)};
  std::vector<Change> model_;
  std::map<std::string, std::optional<std::string>> values_;
  size_t compacted_events_ = 0;
  size_t ended_ = 0;
};

// Rules come and go, and compactions and the trimming of queues overtake slow watchers.
TEST_F(KeptWatchTest, AWatcherGetsEveryChangeOnceOrEndsAsCompacted) {
  Prng prng(1);
  const std::string prefixes[] = {"a", "ab", "b", "\xff"};
  const auto random_key = [&] { return prefixes[prng.Below(4)] + "ab\xff"[prng.Below(3)]; };
  std::vector<Watch> watches;
  for (int round = 0; round < 12'000 && !HasFailure(); ++round) {
    const uint64_t kind = prng.Below(100);
    const uint64_t now = world_.store().state().revision.value();
    if (kind < 25) {
      Apply(TxnOp{.success = {PutOp{.key = random_key() + "z", .value = std::to_string(round)},
                              PutOp{.key = random_key(), .value = std::to_string(round)}}});
    } else if (kind < 32) {
      Apply(DeleteRangeOp{.keys = PrefixRange(random_key())});
    } else if (kind < 33) {
      Apply(KeepHistoryOp{prefixes[prng.Below(4)], prng.Below(2) * 2'000, prng.Below(3) * 20});
    } else if (kind < 37) {
      Apply(CompactOp{Revision(now - std::min(now, prng.Below(2) * prng.Below(9)))});
    } else if (kind < 50) {
      (void)StepCompactor(prng.Between(1, 20));
    } else if (watches.size() < 6) {
      const KeyRange ranges[] = {
          {random_key(), ""}, PrefixRange(prefixes[prng.Below(4)]), {"ab", "c"}};
      watches.push_back(Add({.keys = ranges[prng.Below(3)],
                             .start = Revision(now - std::min(now - 1, prng.Below(120))),
                             .previous = true,
                             .without_puts = prng.OneIn(5)}));
    } else {
      Watch& watch = watches[prng.Below(1 + prng.Below(watches.size()))];
      if (PullAndCompare(&watch, prng.Between(1, 600)) && !prng.OneIn(20)) continue;
      hub_->Remove(watch.id);
      watch = watches.back();
      watches.pop_back();
    }
  }
  EXPECT_GT(compacted_events_, 500u);
  EXPECT_GT(ended_, 100u);
}

TEST_F(KeptWatchTest, ANewWatcherGetsNothingFromBeforeTheRuleEvenIfTheRingHasIt) {
  (void)Add({.keys = PrefixRange("other"), .start = Revision(2)});
  for (int i = 0; i < 3; ++i) Apply(PutOp{.key = "a"});
  CompactAll();
  Apply(KeepHistoryOp{.prefix = "a", .versions = 10});
  for (int i = 0; i < 3; ++i) Apply(PutOp{.key = "a"});
  CompactAll();
  EXPECT_EQ(Pull(Add({.keys = PrefixRange("a"), .start = Revision(2)})).compacted, Revision(5));
  EXPECT_EQ(Pull(Add({.keys = PrefixRange("a"), .start = Revision(5)})).revisions.size(), 3u);
}

TEST_F(KeptWatchTest, APullPassesOnlyAPartOfALongQueue) {
  Apply(KeepHistoryOp{.prefix = "a", .versions = 1'000});
  TxnOp txn;
  for (int i = 0; i < 100; ++i) txn.success.emplace_back(PutOp{.key = "a" + std::to_string(i)});
  for (int i = 0; i < 210; ++i) Apply(txn);
  Apply(PutOp{.key = "a-rare"});
  CompactAll();
  const Watch watch = Add({.keys = {.begin = "a-rare"}, .start = Revision(1)});
  const Pulled first = Pull(watch);
  EXPECT_TRUE(first.revisions.empty() && !first.synced && !first.compacted.has_value());
  EXPECT_EQ(Pull(watch).revisions.size(), 1u);
}

TEST_F(KeptWatchTest, NoWatcherCrossesARestore) {
  Apply(KeepHistoryOp{.prefix = "a", .versions = 10});
  Apply(PutOp{.key = "a"});
  ASSERT_TRUE(MakeRestored(&world_.engine(), {.bump_revision = 100}).ok());
  world_.Restart();
  hub_.emplace(WatchHub::Options(), Revision(102));
  for (int i = 0; i < 3; ++i) Apply(PutOp{.key = "a"});
  CompactAll();
  for (const uint64_t start : {2, 3, 101}) {
    EXPECT_EQ(Pull(Add({.keys = {.begin = "a"}, .start = Revision(start)})).compacted,
              Revision(102));
  }
  EXPECT_EQ(Pull(Add({.keys = {.begin = "a"}, .start = Revision(102)})).revisions.size(), 3u);
  EXPECT_EQ(HistoryExtent::Of(*world_.store().view(), {.begin = "a"})->start.revision, Revision(1));
}

}  // namespace
}  // namespace keel::kv
