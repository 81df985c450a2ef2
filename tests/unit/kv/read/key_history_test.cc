#include "kv/read/key_history.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

std::string DescribeChange(Revision revision, uint64_t time_ms, const std::string& key,
                           const std::string& before, const std::string& after) {
  return std::to_string(revision.value()) + "@" + std::to_string(time_ms) + " " + key + ": " +
         before + " > " + after;
}

struct ListedHistory {
  std::vector<std::string> lines;
  size_t empty_pages = 0;
};

ListedHistory ListAllPages(const ReadView& view, ChangePageReader::Options options) {
  const auto value = [](const auto& version) { return version ? version->kv.value : "none"; };
  ListedHistory listed;
  for (std::optional<ChangePosition> start = options.start; start.has_value();) {
    options.start = *start;
    ChangePageReader page(view, options);
    while (!page.done()) KEEL_CHECK(page.Step().ok());
    EXPECT_LE(page.changes().size(), options.changes_max);
    listed.empty_pages += page.changes().empty() ? 1 : 0;
    for (const PastChange& change : page.changes()) {
      listed.lines.push_back(DescribeChange(change.revision, change.origin.time_ms, change.key,
                                            value(change.before), value(change.after)));
    }
    start = page.next();
  }
  return listed;
}

// The time of each revision is ten times its number.
class KeyHistory : public testing::Test {
 protected:
  void Apply(Operation operation) {
    world_.now_ms = 10 * world_.store().state().revision.Next().value();
    ASSERT_EQ(world_.Apply(std::move(operation)).error, KvError::kNone);
  }
  // Returns the changes according to the events that watchers get.
  std::vector<std::string> Expect(const ChangePageReader::Options& options) const {
    std::map<std::string, std::string> values;
    std::map<Revision, std::vector<std::string>, std::greater<>> by_revision;
    for (const Event& event : world_.events) {
      const Revision at = event.kv.mod;
      std::string& value = values.try_emplace(event.kv.key, "none").first->second;
      const std::string after = event.kind == EventKind::kPut ? event.kv.value : "none";
      if (options.keys.Contains(event.kv.key) && at > options.after &&
          at <= options.start.revision) {
        by_revision[at].push_back(DescribeChange(at, 10 * at.value(), event.kv.key, value, after));
      }
      value = after;
    }
    std::vector<std::string> lines;
    for (const auto& [at, some] : by_revision) lines.insert(lines.end(), some.begin(), some.end());
    return lines;
  }
  void Compact(Revision revision) {
    world_.Apply(CompactOp{revision});
    Compactor compactor(&world_.engine());
    while (!compactor.Step(revision, 100).value()) {
    }
    world_.Restart();
  }

  StoreWorld world_;
};

TEST_F(KeyHistory, BothSearchesListRandomChangesInPagesOfAnySize) {
  Prng prng(1);
  const auto random_key = [&] {
    return std::string{"ab\0\xff"[prng.Below(4)], "ab\0\xff"[prng.Below(4)]};
  };
  for (int i = 0; i < 600; ++i) {
    TxnOp txn;
    for (const char* last : {"z", "", "m"}) {
      txn.success.emplace_back(PutOp{.key = random_key() + last, .value = std::to_string(i)});
    }
    prng.OneIn(4) ? Apply(DeleteRangeOp{.keys = PrefixRange(random_key())}) : Apply(txn);
  }
  const Revision oldest(100);
  Compact(oldest);
  const auto view = world_.store().view();
  for (int i = 0; i < 50; ++i) {
    const std::string key = random_key();
    const ChangePageReader::Options options{
        .keys = prng.OneIn(3) ? KeyRange{key, ""} : PrefixRange(key.substr(0, prng.Below(3))),
        .start = {Revision(prng.Between(90, view->revision().value()))},
        .after = oldest + prng.Below(2) * prng.Below(300),
        .changes_max = prng.Between(1, 60),
        .records_max = prng.Below(3) * prng.Below(300),
        .index_entries_max = prng.Between(1, 1'000)};
    ASSERT_EQ(ListAllPages(*view, options).lines, Expect(options)) << "round " << i;
  }
}

// Rules come and go, also for prefixes within each other, while the compactor lags behind.
TEST_F(KeyHistory, KeptPrefixesOutlastCompactionsAndLeaveNothingBehind) {
  Prng prng(2);
  const std::string prefixes[] = {"a", "ab", "b", "\xff"};
  const auto random_key = [&] { return prefixes[prng.Below(4)] + "ab\xff"[prng.Below(3)]; };
  const auto step = [&](size_t records_max) {
    return Compactor(&world_.engine(), {.one_in = 2, .slots = 8})
        .Step(world_.store().state().compacted, records_max)
        .value();
  };
  size_t beyond_compaction = 0;
  for (int round = 0; round < 4'000; ++round) {
    const uint64_t kind = prng.Below(100);
    if (kind < 55) {
      Apply(TxnOp{.success = {PutOp{.key = random_key(), .value = std::to_string(round)},
                              PutOp{.key = random_key() + "z", .value = std::to_string(round)}}});
    } else if (kind < 70) {
      Apply(DeleteRangeOp{.keys = PrefixRange(random_key())});
    } else if (kind < 74) {
      world_.Apply(KeepHistoryOp{prefixes[prng.Below(4)], prng.Below(2) * 700, prng.Below(2) * 30});
    } else if (kind < 80) {
      const Revision now = world_.store().state().revision;
      world_.Apply(
          CompactOp{Revision(now.value() - std::min(now.value(), prng.Below(2) * prng.Below(9)))});
    } else {
      for (uint64_t i = prng.Below(8); i > 0; --i) (void)step(prng.Between(1, 12));
    }
    if (round % 5 != 0) continue;
    world_.Restart();
    const auto view = world_.store().view();
    ChangePageReader::Options options{.keys = PrefixRange(prefixes[prng.Below(4)]),
                                      .start = {view->revision()},
                                      .changes_max = prng.Between(1, 60),
                                      .records_max = prng.Below(2) * 1'000};
    options.extent = HistoryExtent::Of(*view, options.keys).value();
    options.after = options.extent.start.revision;
    ASSERT_EQ(ListAllPages(*view, options).lines, Expect(options)) << "round " << round;
    if (options.after < view->compacted()) ++beyond_compaction;
    std::map<std::string, std::string> live;
    for (const Event& event : world_.events) {
      live[event.kv.key] = event.kind == EventKind::kPut ? event.kv.value : "(none)";
    }
    for (const auto& [key, value] : live) ASSERT_EQ(world_.Get(key), value) << "round " << round;
  }
  EXPECT_GT(beyond_compaction, 200U);

  for (const std::string& prefix : prefixes) world_.Apply(KeepHistoryOp{prefix});
  Apply(DeleteRangeOp{.keys = PrefixRange("")});
  Apply(PutOp{.key = "last"});
  world_.Apply(CompactOp{world_.store().state().revision});
  while (!step(5)) continue;
  const auto records = world_.engine().Iterate({});
  size_t left = 0;
  for (records->Seek(layout::Prefix(Family::kData)); records->Valid(); records->Next()) {
    const auto family = static_cast<Family>(records->key().front());
    if (family == Family::kKept || (family == Family::kData && !IsStop(records->value()))) ++left;
  }
  EXPECT_EQ(left, 1U);
}

TEST_F(KeyHistory, AChangeIsKeptWhileEitherLimitCoversIt) {
  const auto start_after = [&](const KeepHistoryOp& op) {
    EXPECT_EQ(world_.Apply(op).error, KvError::kNone);
    Compact(world_.store().state().revision);
    return HistoryExtent::Of(*world_.store().view(), {"k/1", ""}).value().start.revision.value();
  };
  // The kept prefix changes at the even revisions from 2 to 100, and the time ends at 1,010.
  for (int i = 2; i <= 101; ++i) Apply(PutOp{.key = i % 2 == 0 ? "k/1" : "other"});
  EXPECT_EQ(start_after({"k/", 2'000, 1}), 1U);
  EXPECT_EQ(start_after({"k/", 100, 40}), 20U);
  EXPECT_EQ(start_after({"k/", 505, 3}), 50U);
  EXPECT_EQ(start_after({"k/", 2'000, 0}), 50U);

  const auto view = world_.store().view();
  const HistoryExtent extent = HistoryExtent::Of(*view, PrefixRange("k/")).value();
  for (uint64_t time_ms = 400; time_ms < 1'100; ++time_ms) {
    const uint64_t wanted = time_ms < 500 ? 0 : time_ms < 1'010 ? time_ms / 20 * 2 : 101;
    ASSERT_EQ(FindStateAt(*view, extent, time_ms, {}).value().revision.value(), wanted) << time_ms;
  }
  for (const KeyRange& wider : {PrefixRange("k"), KeyRange{"k/", "l"}, KeyRange{"k/", {"\0", 1}}}) {
    EXPECT_EQ(HistoryExtent::Of(*view, wider).value().start.revision, Revision(101));
  }
  EXPECT_EQ(start_after({"k/", 0, 3}), 94U);
  EXPECT_EQ(start_after({"k/"}), 101U);
}

TEST_F(KeyHistory, TheSizeLimitDropsTheOldestRevisionsWhateverTheRuleSays) {
  const auto count_kept = [&](const std::string& limit) {
    Apply(SettingsOp{{{Setting::kMaxKeptHistoryBytes, SettingAction::kSet, limit}}});
    const Revision newest = world_.store().state().revision;
    Compact(newest);
    return newest.value() -
           HistoryExtent::Of(*world_.store().view(), {"k/1", ""}).value().start.revision.value();
  };
  Apply(KeepHistoryOp{"k/", 1'000'000, 1'000});
  for (const int puts : {30, 1, 7}) {
    for (int i = 0; i < puts; ++i) Apply(PutOp{.key = "k/1", .value = std::string(10'000, 'v')});
    EXPECT_EQ(count_kept("105000"), 10U);
  }
  EXPECT_EQ(count_kept("35000"), 3U);
}

TEST_F(KeyHistory, RefusesOverlappingPrefixesAndTooManyOfThem) {
  const auto keep = [&](const std::string& prefix, uint64_t versions = 1) {
    return world_.Apply(KeepHistoryOp{.prefix = prefix, .versions = versions}).error;
  };
  EXPECT_EQ(keep("a/b/"), KvError::kNone);
  EXPECT_EQ(keep("a/"), KvError::kKeptPrefixOverlaps);
  EXPECT_EQ(keep("a/b/c"), KvError::kKeptPrefixOverlaps);
  EXPECT_EQ(keep("a/", 0), KvError::kPrefixNotKept);
  EXPECT_EQ(keep(""), KvError::kBadKeptPrefix);
  EXPECT_EQ(keep(std::string(513, 'x')), KvError::kBadKeptPrefix);
  for (int i = 1; i < 256; ++i) ASSERT_EQ(keep(std::to_string(i) + "/"), KvError::kNone);
  EXPECT_EQ(keep("z/"), KvError::kBadKeptPrefix);
  EXPECT_EQ(keep("a/b/", 7), KvError::kNone);
}

TEST_F(KeyHistory, PagesEndWithinAHugeRevisionAndTheirWorkIsBounded) {
  for (int i = 0; i < 100; ++i) {
    TxnOp txn;
    for (int j = 0; j < 100; ++j) {
      txn.success.emplace_back(PutOp{.key = "k" + std::to_string(10'000 + 100 * i + j)});
    }
    Apply(txn);
  }
  Apply(DeleteRangeOp{.keys = PrefixRange("k")});
  Apply(PutOp{.key = "k19999", .value = "back"});
  const auto view = world_.store().view();
  ChangePageReader::Options options{.keys = PrefixRange("k199"),
                                    .start = {view->revision()},
                                    .after = Revision(1),
                                    .changes_max = 70,
                                    .records_max = 0,
                                    .index_entries_max = 1};
  const ListedHistory by_index = ListAllPages(*view, options);
  EXPECT_EQ(by_index.lines.size(), 201U);
  EXPECT_EQ(by_index.lines, Expect(options));
  EXPECT_GT(by_index.empty_pages, 2U);
  options.records_max = 1'000;
  EXPECT_EQ(ListAllPages(*view, options).empty_pages, 0U);
}

TEST_F(KeyHistory, APageOfABusyRangeOrOfASmallOneCostsTheSameInALargeStore) {
  const auto measure = [&](const std::string& prefix) {
    const auto view = world_.store().view();
    ChangePageReader page(*view, {.keys = PrefixRange(prefix),
                                  .start = {view->revision()},
                                  .after = Revision(1),
                                  .changes_max = 20});
    size_t work_bytes = 0;
    while (!page.done()) work_bytes += page.Step().value();
    EXPECT_EQ(page.changes().size(), 20U);
    return work_bytes;
  };
  const auto put = [&](const std::string& prefix, int count) {
    for (int i = 0; i < count; ++i) Apply(PutOp{.key = prefix + std::to_string(i)});
  };
  put("quiet/", 30);
  put("busy/", 100);
  const size_t quiet_bytes = measure("quiet/");
  const size_t busy_bytes = measure("busy/");
  put("busy/", 5'000);
  EXPECT_LE(measure("quiet/"), 2 * quiet_bytes);
  EXPECT_LE(measure("busy/"), 2 * busy_bytes);
  Apply(DeleteRangeOp{.keys = PrefixRange("busy/")});
  EXPECT_LE(measure("busy/"), 2 * busy_bytes);
}

TEST_F(KeyHistory, CutsValuesAndEndsAPageOfLargeOnes) {
  for (int i = 0; i < 10; ++i) Apply(PutOp{.key = "k", .value = std::string(300'000, 'x')});
  const auto view = world_.store().view();
  for (const size_t value_bytes_max : {size_t{0}, size_t{5}, size_t{300'000}}) {
    ChangePageReader page(*view, {.keys = {"k", ""},
                                  .start = {view->revision()},
                                  .after = Revision(1),
                                  .value_bytes_max = value_bytes_max});
    while (!page.done()) ASSERT_TRUE(page.Step().ok());
    ASSERT_EQ(page.changes().size(), value_bytes_max > 5 ? 2U : 10U);
    EXPECT_EQ(page.changes()[0].before->kv.value.size(), value_bytes_max);
    EXPECT_EQ(page.changes()[0].before->value_bytes, 300'000U);
  }
}

TEST_F(KeyHistory, FindsTheRevisionAtATime) {
  const auto find = [&](uint64_t oldest, uint64_t time_ms) {
    return FindRevisionAt(*world_.store().view(), Revision(oldest), time_ms, {}).value().value();
  };
  EXPECT_EQ(find(1, 500), 1U);
  for (int i = 2; i <= 40; ++i) Apply(PutOp{.key = "k"});
  for (uint64_t time_ms = 0; time_ms < 450; ++time_ms) {
    ASSERT_EQ(find(1, time_ms), std::clamp<uint64_t>(time_ms / 10, 1, 40)) << time_ms;
  }
  Compact(Revision(20));
  EXPECT_EQ(find(20, 199), 0U);
  EXPECT_EQ(find(20, 200), 20U);
  // The revisions before 20 have lost their times, like those of a snapshot of etcd.
  EXPECT_EQ(find(1, 199), 0U);
}

}  // namespace
}  // namespace keel::kv
