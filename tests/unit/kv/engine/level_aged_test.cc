// Short operations in a store that has deleted much, and watchers that resume in a long history.
// The tests count LevelDB's comparisons of keys. Passing one record costs at least one.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "kv/engine/level_engine.h"
#include "kv/index/layout.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/snapshot/snapshot_reader.h"
#include "kv/store/compactor.h"
#include "kv/store/store.h"
#include "kv/watch/watch_hub.h"
#include "tests/support/kv/failing_engine.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::kv {
namespace {

constexpr int kAgedItems = 20'000;
// Passing the records of all items takes more than 20,000.
constexpr uint64_t kShortComparisons = 8'000;

std::string AgedItem(int number) { return "queue/" + std::to_string(1'000'000 + number); }

template <class Work>
uint64_t ComparisonsOf(const Work& work) {
  const uint64_t before = CountingComparator::count();
  work();
  return CountingComparator::count() - before;
}

// Each batch overwrites the store's own numbers, which follow the revision index. So every reader
// of the newest changes ends at such a record.
TEST(AgedEngine, AReadThatEndsAtAWaitingRecordDoesNotPassItsOldVersions) {
  simfs::SimulatedFileSystem disk;
  const auto engine =
      LevelEngine::Open(
          {.files = &disk, .directory = "/kv", .deterministic = true, .small_batch_records_max = 1})
          .value();
  WriteBatch batch;
  batch.Put("state", "old");
  for (int i = 0; i < 2'000; ++i) ASSERT_TRUE(engine->Write(batch, Index()).ok());
  batch.Put("revision", "");
  batch.Put("state", "new");
  ASSERT_TRUE(engine->Write(batch, Index()).ok());
  const auto iterator = engine->Iterate({});
  iterator->Seek("revision");
  EXPECT_LT(ComparisonsOf([&] { iterator->Next(); }), 100U);
  EXPECT_EQ(iterator->value(), "new");
  iterator->Next();
  EXPECT_FALSE(iterator->Valid());
}

class AgedStoreTest : public testing::Test, public WatchListener {
 protected:
  AgedStoreTest() { Restart(); }
  void OnReady(WatcherId /*watcher*/) override {}

  void Restart() {
    store_.reset();
    engine_.reset();
    engine_ = OpenEngine(directory_);
    store_ = Store::Open({.engine = engine_.get()}).value();
  }
  // No batch waits outside LevelDB, where its keys would be compared without being counted.
  std::unique_ptr<Engine> OpenEngine(const std::string& directory) {
    return LevelEngine::Open({.files = &disk_,
                              .directory = directory,
                              .deterministic = true,
                              .small_batch_records_max = SIZE_MAX})
        .value();
  }
  void InstallOwnSnapshot() {
    SnapshotInstaller installer({.engine = OpenEngine(directory_ = "/copy")});
    {
      SnapshotReader reader(store_->view(), {});
      for (std::string chunk; !(chunk = reader.Next().value()).empty();) {
        ASSERT_TRUE(installer.Add(chunk).ok());
      }
    }
    store_.reset();
    engine_ = installer.Finish().value();
    store_ = Store::Open({.engine = engine_.get()}).value();
  }
  Outcome Apply(Operation operation) {
    const std::string payload = EncodeCommand({.operation = std::move(operation)});
    const LogEntry entry{.index = store_->state().applied.Next(),
                         .term = Term(1),
                         .stamped_ms = now_ms_,
                         .monotonic_ms = now_ms_,
                         .payload = payload};
    std::vector<Outcome> outcomes;
    EXPECT_TRUE(store_->Apply({&entry, 1}, &outcomes).ok());
    EXPECT_EQ(outcomes.at(0).error, KvError::kNone);
    return outcomes.at(0);
  }
  void PutItems(LeaseId lease = {}, uint64_t ttl_ms = 0) {
    for (int first = 0; first < kAgedItems; first += 100) {
      TxnOp txn;
      for (int i = first; i < first + 100; ++i) {
        txn.success.emplace_back(
            PutOp{.key = AgedItem(i), .value = "v", .lease = lease, .ttl_ms = ttl_ms});
      }
      Apply(std::move(txn));
    }
  }
  void FinishItems() {
    PutItems();
    Apply(DeleteRangeOp{.keys = PrefixRange("queue/")});
    Apply(PutOp{.key = AgedItem(kAgedItems), .value = "head"});
  }
  void Compact(const Compactor::Stops& stops = {}) {
    const Revision target = store_->state().revision;
    Apply(CompactOp{.revision = target});
    Compactor compactor(engine_.get(), stops);
    while (!compactor.Step(target, Compactor::kStepRecords).value()) {
    }
    store_->RenewView();
  }
  uint64_t CostOfRange(const RangeRequest& request, uint64_t count) {
    return ComparisonsOf([&] { EXPECT_EQ(store_->view()->Range(request).value().count, count); });
  }
  // Expects that the first and the last key are cheap to find, for a read and for a transaction.
  void ExpectCheapEnds(uint64_t count, const char* moment) {
    for (const SortOrder order : {SortOrder::kAscend, SortOrder::kDescend}) {
      const RangeRequest end{.keys = PrefixRange("queue/"), .limit = 1, .sort_order = order};
      EXPECT_LT(CostOfRange(end, count), kShortComparisons) << moment;
      const TxnOp txn{.success = {end, PutOp{.key = "other"}}};
      EXPECT_LT(ComparisonsOf([&] { Apply(txn); }), kShortComparisons) << moment;
    }
  }
  void ExpectCheapEndsAtAllMoments(uint64_t count) {
    ExpectCheapEnds(count, "at once");
    Restart();
    ExpectCheapEnds(count, "after a restart");
    InstallOwnSnapshot();
    ExpectCheapEnds(count, "after a snapshot");
    Compact();
    ExpectCheapEnds(count, "after a compaction");
    Restart();
    ExpectCheapEnds(count, "after a compaction and a restart");
  }
  // Pulls for all watchers in turn, and returns the number of their events.
  size_t CatchUp(WatchHub* hub, std::vector<WatcherId> watchers) {
    size_t events = 0;
    while (!watchers.empty()) {
      std::erase_if(watchers, [&](WatcherId watcher) {
        const Pulled pulled = hub->Pull(watcher, *store_->view(), 1 << 20).value();
        events += pulled.revisions.size();
        return pulled.synced;
      });
    }
    return events;
  }

  uint64_t now_ms_ = 0;
  std::string directory_ = "/kv";
  simfs::SimulatedFileSystem disk_;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<Store> store_;
};

TEST_F(AgedStoreTest, AnExpiryPassesNeitherPastNorDistantDeadlinesThatAreGone) {
  const auto expire = [this] {
    return std::get<DeleteRangeResult>(Apply(ExpireKeysOp()).answer).deleted;
  };
  PutItems({}, /*ttl_ms=*/1'800'000);
  PutItems({}, /*ttl_ms=*/10);
  now_ms_ = 10;
  while (expire() > 0) {
  }
  for (const bool restarts : {false, true}) {
    Apply(PutOp{.key = "login", .ttl_ms = 10});
    if (restarts) Restart();
    now_ms_ += 10;
    EXPECT_LT(ComparisonsOf([&] { EXPECT_EQ(expire(), 1u); }), kShortComparisons);
  }
}

TEST_F(AgedStoreTest, SearchesBesideAndAmongDeletedKeysAreShortEvenAfterARestart) {
  FinishItems();
  Compact();
  for (const std::string& key : {std::string("queue"), AgedItem(77)}) {
    EXPECT_LT(CostOfRange({.keys = {.begin = key}}, 0), kShortComparisons);
    EXPECT_LT(CostOfRange({.keys = PrefixRange(key + "-")}, 0), kShortComparisons);
    EXPECT_LT(ComparisonsOf([&] { Apply(PutOp{.key = key + "+"}); }), kShortComparisons);
    Restart();
  }
}

TEST_F(AgedStoreTest, NobodyPassesTheItemsOfOneDelete) {
  FinishItems();
  Apply(PutOp{.key = AgedItem(5'000)});
  ExpectCheapEndsAtAllMoments(2);
}

TEST_F(AgedStoreTest, NobodyPassesItemsThatWereDeletedInRandomOrder) {
  PutItems();
  for (int i = 1; i < kAgedItems; ++i) {
    Apply(DeleteRangeOp{.keys = {AgedItem((kAgedItems / 2 + i * 7919) % kAgedItems)}});
  }
  ExpectCheapEndsAtAllMoments(1);
}

TEST_F(AgedStoreTest, NobodyPassesTheFormerHoldersOfALockWithLongNames) {
  const auto holder = [](int i) {
    return AgedItem(i * 7919 % kAgedItems) + std::string(2'000, 'x');
  };
  Apply(PutOp{.key = holder(0)});
  for (int i = 1; i < kAgedItems / 4; ++i) {
    Apply(PutOp{.key = holder(i)});
    Apply(DeleteRangeOp{.keys = {holder(i - 1)}});
  }
  ExpectCheapEndsAtAllMoments(1);
}

TEST_F(AgedStoreTest, AReadOfARecentRevisionPassesOnlyTheItemsThatItSees) {
  FinishItems();
  const Revision before = store_->state().revision;
  Apply(DeleteRangeOp{.keys = PrefixRange("queue/")});
  const RangeRequest range{.keys = PrefixRange("queue/"), .revision = before};
  EXPECT_LT(CostOfRange(range, 1), kShortComparisons);
}

TEST_F(AgedStoreTest, KeysThatAreCreatedInOrderBesideCompactedOnesDoNotPassThem) {
  PutItems();
  Apply(DeleteRangeOp{.keys = PrefixRange("queue/")});
  Compact({.one_in = UINT64_MAX});
  for (int i = 0; i < 100; ++i) {
    const TxnOp txn{.success = {PutOp{.key = "orders/" + std::to_string(1'000 + i)},
                                PutOp{.key = "recent/" + std::to_string(9'000 - i)}}};
    ASSERT_LT(ComparisonsOf([&] { Apply(txn); }), kShortComparisons) << i;
  }
}

// Each change of an indexed field deletes such a key.
TEST_F(AgedStoreTest, DeletingScatteredKeysCostsAboutAsMuchAsUpdatingThem) {
  PutItems();
  const uint64_t updates = ComparisonsOf([this] {
    for (int i = 0; i < kAgedItems; i += 10) Apply(PutOp{.key = AgedItem(i)});
  });
  const uint64_t deletes = ComparisonsOf([this] {
    for (int i = 5; i < kAgedItems; i += 10) Apply(DeleteRangeOp{.keys = {AgedItem(i)}});
  });
  EXPECT_LT(deletes, 2 * updates);
}

TEST_F(AgedStoreTest, APageCostsItsSizeInBothDirections) {
  PutItems();
  Restart();
  for (const SortOrder order : {SortOrder::kAscend, SortOrder::kDescend}) {
    const RangeRequest page{
        .keys = PrefixRange("queue/"), .limit = 20, .sort_order = order, .skip_count = true};
    EXPECT_LT(CostOfRange(page, 20), 1'000u);
  }
}

TEST_F(AgedStoreTest, AListDoesNotPassTheCompactedVersionsOfAHotKey) {
  for (int i = 0; i < kAgedItems; ++i) Apply(PutOp{.key = "hot"});
  Compact();
  EXPECT_LT(CostOfRange({.keys = PrefixRange("h")}, 1), kShortComparisons);
}

TEST_F(AgedStoreTest, ASearchBehindTheLastKeyDoesNotPassRevokedLeases) {
  for (uint64_t id = 1; id <= kAgedItems / 2; ++id) {
    Apply(LeaseGrantOp{.id = LeaseId(id), .ttl_s = 10});
    Apply(LeaseRevokeOp{.ids = {LeaseId(id)}});
  }
  EXPECT_LT(CostOfRange({.keys = {.begin = "missing"}}, 0), kShortComparisons);
}

TEST_F(AgedStoreTest, RevokingALeaseDoesNotPassTheKeysOfItsNeighbours) {
  const std::vector<uint64_t> ids = {1, 2, 3, UINT64_MAX};
  for (const uint64_t id : ids) Apply(LeaseGrantOp{.id = LeaseId(id), .ttl_s = 10});
  Apply(PutOp{.key = std::string(1, '\0'), .lease = LeaseId(2)});
  InstallOwnSnapshot();
  Apply(LeaseGrantOp{.id = LeaseId(4), .ttl_s = 10});
  Apply(LeaseGrantOp{.id = LeaseId(5), .ttl_s = 10});
  PutItems(LeaseId(5));
  Apply(LeaseRevokeOp{.ids = {LeaseId(5)}});
  for (const uint64_t id : {uint64_t{4}, ids[2], ids[1], ids[0], ids[3]}) {
    EXPECT_LT(ComparisonsOf([&] { Apply(LeaseRevokeOp{.ids = {LeaseId(id)}}); }), 1'000u) << id;
  }
  EXPECT_EQ(store_->state().live_keys, 0u);
}

TEST_F(AgedStoreTest, StopsAreLimitedInNumberAndStayOutOfSnapshots) {
  const auto count_records = [this](Family family) {
    const std::string prefix = layout::Prefix(family);
    const auto at = engine_->Iterate({});
    size_t count = 0;
    for (at->Seek(prefix); at->Valid() && at->key().starts_with(prefix); at->Next()) ++count;
    return count;
  };
  FinishItems();
  Compact({.one_in = 4, .slots = 10});
  EXPECT_EQ(count_records(Family::kData), 11u);
  InstallOwnSnapshot();
  EXPECT_EQ(count_records(Family::kData), 1u);
  EXPECT_EQ(count_records(Family::kStops), 0u);
}

TEST_F(AgedStoreTest, WatchersThatResumeShareOneReadOfTheHistory) {
  constexpr int kWatchers = 100;
  for (int i = 0; i < kAgedItems; ++i)
    Apply(PutOp{.key = i < kAgedItems - kWatchers ? "other" : AgedItem(i)});
  const auto add = [this](WatchHub* hub, int number, uint64_t start) {
    return hub->Add(
        {.keys = {.begin = AgedItem(kAgedItems - 1 - number)}, .start = Revision(start)}, this);
  };
  Restart();
  WatchHub alone({}, store_->state().revision);
  const uint64_t cost_of_one = ComparisonsOf([&] { CatchUp(&alone, {add(&alone, 0, 1)}); });

  WatchHub hub({}, store_->state().revision);
  const uint64_t one_after_the_other = ComparisonsOf([&] {
    for (int i = 0; i < kWatchers; ++i) {
      EXPECT_EQ(CatchUp(&hub, {add(&hub, i, 100 * (kWatchers - i))}), 1u);
    }
  });
  EXPECT_LT(one_after_the_other, 3 * cost_of_one);

  WatchHub small({.history_bytes_max = 200'000}, store_->state().revision);
  std::vector<WatcherId> watchers;
  for (int i = 0; i < kWatchers; ++i) watchers.push_back(add(&small, i, 1));
  const uint64_t together =
      ComparisonsOf([&] { EXPECT_EQ(CatchUp(&small, watchers), watchers.size()); });
  EXPECT_LT(together, 5 * cost_of_one) << "the history is larger than the cache";
}

TEST_F(AgedStoreTest, TheHistoryCacheKeepsItsLimitAndIsFreedWhenNobodyReads) {
  PutItems();
  HistoryCache cache({.bytes_max = 100'000});
  const auto view = store_->view();
  std::vector<RevisionEvents> found;
  for (Revision next(1); next <= view->revision();) {
    ASSERT_TRUE(cache.Read(*view, next, 1, {.begin = AgedItem(7)}, &found, &next).ok());
    EXPECT_LE(cache.size_bytes(), 100'000u);
  }
  EXPECT_EQ(found.size(), 1u);
  cache.DropIfUnused(view->revision() + 10);
  EXPECT_GT(cache.size_bytes(), 0u);
  cache.DropIfUnused(view->revision() + 1'000'000);
  EXPECT_EQ(cache.size_bytes(), 0u);
}

// With this clock, purges follow each other without a pause.
class UnmovingClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return 0; }
  [[nodiscard]] uint64_t WallUs() const override { return 0; }
};

// A lock writes and deletes the same attachment to its lease again and again.
TEST(LevelPurge, RemovesHiddenRecordsThatReadsKeepPassing) {
  simfs::SimulatedFileSystem disk;
  const UnmovingClock clock;
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .clock = &clock}).value();
  WriteBatch batch;
  batch.Put("z", "stays");
  for (uint64_t i = 1; i <= kAgedItems; ++i) {
    batch.Put("lock", "");
    batch.Delete("lock");
    ASSERT_TRUE(engine->Write(batch, Index(i)).ok());
    batch.Clear();
    if (i % 1'000 == 0) {
      ASSERT_TRUE(engine->Sync().ok());
    }
  }
  const auto search = [&] {
    const auto iterator = engine->Iterate({});
    iterator->Seek("a");
    EXPECT_TRUE(iterator->Valid() && iterator->value() == "stays");
  };
  ASSERT_GT(ComparisonsOf(search), WasteMeter::kReportedMin);
  while (ComparisonsOf(search) > 100) std::this_thread::sleep_for(std::chrono::milliseconds(1));
}

// Random keys that come and go leave a few tombstones between all others, but no long run.
TEST(LevelPurge, CountsManyShortRunsButNotRareOnes) {
  uint64_t rare = 0;
  uint64_t many = 0;
  WasteMeter young;
  WasteMeter aged;
  for (int step = 0; step < 10'000; ++step) {
    rare += young.AddNext(step % 10 == 0 ? 60 : 3);
    many += aged.AddNext(step % 10 == 0 ? 3 : 60);
  }
  EXPECT_EQ(rare, 0u);
  EXPECT_GT(many, 300'000u);
}

TEST(LevelPurge, BeginsAfterMuchWastedWorkAndThenPauses) {
  PurgeSchedule schedule;
  EXPECT_FALSE(schedule.Begin({.comparisons = 600'000, .now_us = 0}));
  EXPECT_TRUE(schedule.Begin({.comparisons = 600'000, .now_us = 100}));
  EXPECT_FALSE(schedule.Begin({.comparisons = 2'000'000, .now_us = 150}));
  schedule.End(200);
  EXPECT_FALSE(schedule.Begin({.comparisons = 2'000'000, .now_us = 599}));
  EXPECT_TRUE(schedule.Begin({.comparisons = 10'000, .now_us = 600}));
}

// Passes the waiting batches to LevelDB just after an iterator was made, as the thread for syncs
// may do.
class OvertakenEngine final : public FailingEngine {
 public:
  using FailingEngine::FailingEngine;
  std::unique_ptr<EngineIterator> Iterate(const IterateOptions& options) override {
    auto iterator = FailingEngine::Iterate(options);
    if (std::exchange(is_armed, false)) {
      EXPECT_TRUE(Sync().ok());
    }
    return iterator;
  }
  bool is_armed = false;
};

TEST_F(AgedStoreTest, ALargeWriteDoesNotKeepPassingTheRecordsOfABackgroundSync) {
  constexpr int kKeys = 4'000;
  // The restart makes an SSTable. Without one, LevelDB passes records without comparing them.
  Apply(PutOp{.key = "z", .value = "v"});
  store_.reset();
  engine_.reset();
  engine_ = LevelEngine::Open({.files = &disk_, .directory = "/kv", .deterministic = true}).value();
  OvertakenEngine engine(engine_.get());
  store_ = Store::Open({.engine = &engine}).value();
  TxnOp txn;
  for (int i = 0; i < kKeys; ++i) txn.success.emplace_back(PutOp{.key = AgedItem(i), .value = "v"});
  Apply(txn);
  Apply(DeleteRangeOp{.keys = PrefixRange("queue/")});
  engine.is_armed = true;
  EXPECT_LT(ComparisonsOf([&] { Apply(txn); }), 400 * kKeys);
  EXPECT_FALSE(engine.is_armed);
  store_.reset();
}

TEST_F(AgedStoreTest, AnOldViewDoesNotKeepPassingTheRecordsOfABackgroundSync) {
  constexpr uint64_t kKeys = 300;
  constexpr uint64_t kVersions = 12;
  Apply(PutOp{.key = "z", .value = "v"});
  store_.reset();
  engine_.reset();
  engine_ = LevelEngine::Open({.files = &disk_, .directory = "/kv", .deterministic = true}).value();
  store_ = Store::Open({.engine = engine_.get()}).value();
  TxnOp txn;
  for (uint64_t i = 0; i < kKeys; ++i)
    txn.success.emplace_back(PutOp{.key = AgedItem(static_cast<int>(i))});
  for (uint64_t i = 0; i < kVersions; ++i) Apply(txn);
  ASSERT_TRUE(engine_->Sync().ok());
  for (const SortOrder order : {SortOrder::kAscend, SortOrder::kDescend}) {
    EXPECT_LT(CostOfRange({.keys = PrefixRange("queue/"), .sort_order = order}, kKeys),
              100 * kKeys * kVersions);
  }
}

TEST_F(AgedStoreTest, ATransactionCountsAndDeletesARangeOnceAfterAnEarlierDeleteInIt) {
  PutItems();
  const TxnOp pop{.success = {DeleteRangeOp{.keys = {AgedItem(0)}},
                              RangeRequest{.keys = PrefixRange("queue/"), .limit = 1}}};
  EXPECT_LT(ComparisonsOf([&] { Apply(pop); }), kShortComparisons);
  TxnOp deletes;
  deletes.success.assign(100, DeleteRangeOp{.keys = PrefixRange("queue/")});
  const uint64_t before = RecordsVisited();
  Apply(deletes);
  EXPECT_LT(RecordsVisited() - before, 5u * kAgedItems);
}

}  // namespace
}  // namespace keel::kv
