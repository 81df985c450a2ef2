// Tests that a command reads no more than its budget, and that all members decide alike.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/auth/key_set.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/random_commands.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class BudgetTest : public testing::Test {
 protected:
  static constexpr uint64_t kBudgetBytes = 25'000;

  // Reading all keys with their values costs about 11,000 bytes, and passing them 320.
  BudgetTest() {
    other_.is_awaited = false;
    for (char last = '0'; last <= '9'; ++last) {
      Apply(PutOp{.key = std::string("k") + last, .value = std::string(1'000, last)});
    }
  }

  // Applies the command on the member whose client waits, and on another one.
  Outcome Apply(const Operation& operation, uint64_t budget_bytes = kBudgetBytes,
                const Origin& origin = {}) {
    const std::string bytes =
        EncodeCommand({.origin = origin, .operation = operation, .budget_bytes = budget_bytes});
    const Outcome outcome = world_.ApplyBytes(bytes);
    unawaited_ = other_.ApplyBytes(bytes);
    EXPECT_FALSE(outcome.is_partial);
    EXPECT_EQ(world_.store().state().chain_hash, other_.store().state().chain_hash);
    return outcome;
  }
  // Returns a transaction that puts a key, and then repeats `op`.
  static TxnOp Repeat(const RequestOp& op, size_t times) {
    TxnOp txn{.success = {PutOp{.key = "a", .value = "written"}}};
    txn.success.insert(txn.success.end(), times, op);
    return txn;
  }
  void ExpectRefused(const Operation& operation, uint64_t budget_bytes = kBudgetBytes) {
    const Revision before = world_.store().state().revision;
    EXPECT_EQ(Apply(operation, budget_bytes).error, KvError::kOverBudget);
    EXPECT_EQ(world_.store().state().revision, before);
  }
  // Adds deleted keys, which only the other member removes, and further live ones. Returns the
  // revision before the last put.
  Revision AddOldHistory() {
    for (int i = 0; i < 1'500; ++i) {
      Apply(PutOp{.key = "many/" + std::to_string(i)});
      Apply(PutOp{.key = "k" + std::to_string(i) + "-gone"});
      Apply(DeleteRangeOp{.keys = {"k" + std::to_string(i) + "-gone"}});
    }
    Apply(PutOp{.key = std::string(800, 'l')});
    const Revision earlier = world_.store().state().revision;
    Apply(CompactOp{earlier});
    EXPECT_TRUE(Compactor(&other_.engine()).Step(earlier, SIZE_MAX).value());
    other_.Restart();
    Apply(PutOp{.key = "later"});
    return earlier;
  }

  const KeyRange all_ = PrefixRange("k");
  StoreWorld world_;
  StoreWorld other_;
  Outcome unawaited_;
};

TEST_F(BudgetTest, AllRangesOfATransactionShareIt) {
  ExpectRefused(Repeat(RangeRequest{.keys = all_}, 3));
  ExpectRefused(Repeat(RangeRequest{.keys = all_, .revision = Revision(11)}, 3));
  ExpectRefused(Repeat(RangeRequest{.keys = {.begin = "k1"}}, 30));
  EXPECT_EQ(world_.Get("a"), "(none)");
  EXPECT_EQ(Apply(Repeat(RangeRequest{.keys = all_}, 2)).error, KvError::kNone);
}

TEST_F(BudgetTest, ReadsCountEvenIfTheyAreNotInTheReply) {
  ExpectRefused(Repeat(RangeRequest{.keys = all_, .count_only = true}, 100));
  ExpectRefused(Repeat(RangeRequest{.keys = all_, .limit = 1, .keys_only = true}, 100));
  ExpectRefused(Repeat(RangeRequest{.keys = all_,
                                    .limit = 1,
                                    .sort_order = SortOrder::kAscend,
                                    .sort_target = SortTarget::kValue,
                                    .keys_only = true},
                       3));
  TxnOp compares = Repeat({}, 0);
  compares.compares.assign(
      3, {.keys = all_, .result = CompareResult::kNotEqual, .target = CompareTarget::kValue});
  ExpectRefused(compares);
}

TEST_F(BudgetTest, CountersAndTheirConditionsCountToo) {
  TxnOp counts = Repeat({}, 0);
  counts.compares.assign(30, {.keys = all_, .target = CompareTarget::kCount, .number = 10});
  ExpectRefused(counts);
  TxnOp adds;
  for (int i = 0; i < 300; ++i) adds.success.emplace_back(AddOp{.key = "n" + std::to_string(i)});
  ExpectRefused(adds);
  // The size of a value shows that it is no number.
  EXPECT_EQ(Apply(Repeat(AddOp{.key = "k1"}, 1), 500).error, KvError::kNotANumber);
}

TEST_F(BudgetTest, DeletedKeysAreFree) {
  Apply(DeleteRangeOp{.keys = all_});
  EXPECT_EQ(Apply(Repeat(RangeRequest{.keys = all_}, 100), 1).error, KvError::kNone);
}

// A log has commands that were refused, and proposed again. With a lower price, its replay would
// apply both. So a change of these numbers needs a new cluster version (docs/design/growth.md).
TEST_F(BudgetTest, ThePricesAreFrozen) {
  const Revision earlier = AddOldHistory();
  const auto with = [this](RangeRequest range) {
    range.keys = all_;
    return Repeat(range, 1);
  };
  const auto sorted_by = [&](SortTarget target) {
    return with(
        {.limit = 3, .sort_order = SortOrder::kAscend, .sort_target = target, .keys_only = true});
  };
  const RangeRequest earlier_count{
      .keys = PrefixRange("l"), .revision = earlier, .count_only = true};
  // Each key has 2 bytes, and its value 1,000.
  constexpr uint64_t kPassed = 32;
  constexpr uint64_t kReturned = 100 + 2 + 1'000;
  constexpr uint64_t kSorted = 10 * (kPassed + 2) + 3 * 100 + 3 * (100 + 2);
  constexpr uint64_t kSearch = 2'000;
  const struct {
    Operation operation;
    uint64_t price = 0;
    bool is_trial = false;
  } prices[] = {
      {Repeat(RangeRequest{.keys = {"k1"}}, 1), kReturned},
      {with({}), 10 * (kPassed + kReturned)},
      {with({}), 10 * (kPassed + kReturned) + kSearch, true},
      {with({.keys_only = true}), 10 * (kPassed + 100 + 2)},
      {with({.limit = 3, .skip_count = true}), 4 * kPassed + 3 * kReturned},
      {with({.limit = 3, .sort_order = SortOrder::kDescend, .skip_count = true}),
       4 * kPassed + 3 * kReturned},
      {with({.limit = 3}), (4 + 10) * kPassed + 3 * kReturned},
      {with({.count_only = true}), 10 * kPassed},
      {with({.min_mod = earlier}), 10 * kPassed},
      {sorted_by(SortTarget::kMod), kSorted},
      {sorted_by(SortTarget::kValue), kSorted + 10 * 1'000},
      {Repeat(RangeRequest{.keys = PrefixRange("many/"), .count_only = true}, 1), 1'000 * kPassed},
      {Repeat(RangeRequest{.keys = PrefixRange("ll"), .min_mod = earlier.Next()}, 1),
       kPassed + 800 / 8},
      // These counts pass the long key and the later one.
      {Repeat(earlier_count, 1), 2 * kPassed + 800 / 8},
      {Repeat(earlier_count, 2), 2 * (2 * kPassed + 800 / 8) + (16 << 20)},
      {TxnOp{.compares = {{.keys = {"k1"}, .target = CompareTarget::kValue}},
             .failure = {PutOp{.key = "a"}}},
       kReturned},
      {TxnOp{.success = {AddOp{.key = "n"}}}, 100},
      {PutOp{.key = "k1", .ignore_value = true}, 1'000},
      {TxnOp{.success = {DeleteRangeOp{.keys = {"k8"}},
                         RangeRequest{.keys = all_, .count_only = true}}},
       10 * kPassed + 100},
      {TxnOp{.success = {DeleteRangeOp{.keys = {"k8", "k9"}},
                         RangeRequest{.keys = all_, .count_only = true}}},
       9 * kPassed + kSearch},
      {DeleteRangeOp{.keys = {"k6", "l"}, .prev_kv = true}, 3 * (kPassed + kReturned)},
      {DeleteRangeOp{.keys = all_}, 6 * kPassed + kSearch, true},
  };
  for (const auto& [operation, price, is_trial] : prices) {
    for (const uint64_t budget_bytes : {price - 1, price}) {
      const std::string command = EncodeCommand(
          {.operation = operation, .budget_bytes = budget_bytes, .is_trial = is_trial});
      for (StoreWorld* member : {&world_, &other_}) {
        EXPECT_EQ(member->ApplyBytes(command).error,
                  budget_bytes < price ? KvError::kOverBudget : KvError::kNone)
            << "the price " << price;
      }
    }
  }
}

TEST_F(BudgetTest, TheRepliesOfOneBatchAreLimitedTogether) {
  Apply(PutOp{.key = "large", .value = std::string(1 << 20, 'v')});
  const std::string command =
      EncodeCommand({.operation = Repeat(RangeRequest{.keys = {.begin = "large"}}, 50)});
  const Revision before = world_.store().state().revision;
  std::vector<LogEntry> entries;
  for (Index at = world_.store().state().applied; entries.size() < 4;) {
    at = at.Next();
    entries.push_back({.index = at, .term = world_.term, .payload = command});
  }
  std::vector<Outcome> outcomes;
  ASSERT_TRUE(world_.store().Apply(entries, &outcomes).ok());
  EXPECT_FALSE(outcomes[2].is_partial);
  EXPECT_TRUE(outcomes[3].is_partial);
  EXPECT_EQ(outcomes[3].revision.value(), before.value() + 4);
}

TEST_F(BudgetTest, CopiedValuesAndTheTransactionsOwnPutsCount) {
  TxnOp copies;
  for (const char* key : {"k1", "k2", "k3"}) {
    copies.success.emplace_back(PutOp{.key = key, .ignore_value = true});
  }
  ExpectRefused(copies, 2'500);
  TxnOp echoes = Repeat(RangeRequest{.keys = PrefixRange("a")}, 3);
  std::get<PutOp>(echoes.success.front()).value.assign(10'000, 'v');
  ExpectRefused(echoes);
}

TEST_F(BudgetTest, OnlyThePreviousValuesOfADeleteCount) {
  ExpectRefused(DeleteRangeOp{.keys = all_, .prev_kv = true}, 5'000);
  ExpectRefused(Repeat(DeleteRangeOp{.keys = all_, .prev_kv = true}, 1), 5'000);
  EXPECT_EQ(Apply(Repeat(DeleteRangeOp{.keys = {"k0", "k5"}}, 100), 1).error, KvError::kNone);
  EXPECT_EQ(std::get<DeleteRangeResult>(Apply(DeleteRangeOp{.keys = all_}, 1).answer).deleted, 5u);
}

TEST_F(BudgetTest, ATrialCountsTheKeysThatItDeletesAndLeavesNoRefusalInItsSession) {
  Apply(SessionOpenOp{.id = SessionId(7)});
  Command remove{.origin = {.session = SessionId(7), .sequence = 1},
                 .operation = DeleteRangeOp{.keys = all_},
                 .budget_bytes = 100,
                 .is_trial = true};
  const std::string trial = EncodeCommand(remove);
  EXPECT_EQ(world_.ApplyBytes(trial).error, KvError::kOverBudget);
  remove.is_trial = false;
  const Outcome outcome = world_.ApplyBytes(EncodeCommand(remove));
  EXPECT_EQ(std::get<DeleteRangeResult>(outcome.answer).deleted, 10u);
  EXPECT_EQ(world_.ApplyBytes(trial), outcome);
}

TEST_F(BudgetTest, ATrialPaysForSearchesThatFindNothing) {
  Command txn{.operation = Repeat(RangeRequest{.keys = PrefixRange("none")}, 100),
              .budget_bytes = kBudgetBytes,
              .is_trial = true};
  EXPECT_EQ(world_.ApplyBytes(EncodeCommand(txn)).error, KvError::kOverBudget);
  txn.is_trial = false;
  EXPECT_EQ(world_.ApplyBytes(EncodeCommand(txn)).error, KvError::kNone);
}

TEST_F(BudgetTest, AMemberWithoutTheClientBuildsNoReply) {
  const Outcome outcome = Apply(DeleteRangeOp{.keys = all_, .prev_kv = true});
  EXPECT_EQ(std::get<DeleteRangeResult>(outcome.answer).previous.size(), 10u);
  EXPECT_TRUE(unawaited_.is_partial);
  EXPECT_TRUE(std::get<DeleteRangeResult>(unawaited_.answer).previous.empty());
}

TEST_F(BudgetTest, AllMembersStoreTheSameReplyInASession) {
  Apply(SessionOpenOp{.id = SessionId(7)});
  // The sizes of these replies lie on both sides of the limit for stored ones.
  for (uint64_t times = 5; times <= 8; ++times) {
    const TxnOp txn = Repeat(RangeRequest{.keys = all_}, times);
    const Origin origin{.session = SessionId(7), .sequence = times};
    const Outcome first = Apply(txn, 0, origin);
    ASSERT_EQ(first.error, KvError::kNone);
    const Outcome retried = Apply(txn, 0, origin);
    EXPECT_EQ(retried, unawaited_);
    EXPECT_EQ(retried.error, times <= 6 ? KvError::kNone : KvError::kSessionAnswerDropped);
    EXPECT_EQ(retried == first, times <= 6);
  }
}

// Members apply the same entries in batches of different sizes.
TEST_F(BudgetTest, TheCostDoesNotDependOnTheBatch) {
  std::vector<std::string> commands = {
      EncodeCommand({.operation = DeleteRangeOp{.keys = {"k2", "k6"}}}),
      EncodeCommand({.operation = PutOp{.key = "k3", .value = "again"}})};
  for (uint64_t budget_bytes = 6'800; budget_bytes < 7'400; budget_bytes += 10) {
    commands.push_back(EncodeCommand(
        {.operation = Repeat(RangeRequest{.keys = all_}, 1), .budget_bytes = budget_bytes}));
  }
  std::vector<LogEntry> entries;
  std::vector<Outcome> one_by_one;
  for (const std::string& command : commands) {
    one_by_one.push_back(world_.ApplyBytes(command));
    entries.push_back(
        {.index = world_.store().state().applied, .term = world_.term, .payload = command});
  }
  std::vector<Outcome> together;
  ASSERT_TRUE(other_.store().Apply(entries, &together).ok());
  EXPECT_EQ(together, one_by_one);
  EXPECT_EQ(together[2].error, KvError::kOverBudget);
  EXPECT_EQ(together.back().error, KvError::kNone);
}

// One member applies each entry alone. The other has batches and tiny sizes, compacts and restarts.
TEST(Budget, AResultDependsOnlyOnTheLogicalState) {
  RandomCommands random(1);
  Prng& prng = random.prng();
  StoreWorld plain;
  StoreWorld busy;
  size_t refused = 0;
  for (int round = 0; round < 2'000; ++round) {
    std::deque<std::string> commands;
    std::vector<LogEntry> entries;
    std::vector<Outcome> expected;
    for (uint64_t i = prng.Between(1, 12); i > 0; --i) {
      const StoreState& state = plain.store().state();
      Command command = random.Next({state.revision, state.compacted, plain.term, ++plain.now_ms});
      command.is_trial = prng.OneIn(3);
      command.budget_bytes = prng.Between(1, command.is_trial ? 7'000 : 1'500);
      expected.push_back(plain.ApplyBytes(commands.emplace_back(EncodeCommand(command))));
      refused += expected.back().error == KvError::kOverBudget ? 1 : 0;
      entries.push_back({.index = state.applied,
                         .term = plain.term,
                         .stamped_ms = plain.now_ms,
                         .monotonic_ms = plain.now_ms,
                         .payload = commands.back()});
    }
    std::vector<Outcome> outcomes;
    ASSERT_TRUE(busy.store().Apply(entries, &outcomes).ok());
    ASSERT_EQ(outcomes, expected) << "round " << round;
    ASSERT_EQ(busy.store().state().chain_hash, plain.store().state().chain_hash);
    Compactor compactor(&busy.engine(), {.one_in = 2, .slots = 16});
    ASSERT_TRUE(compactor.Step(busy.store().state().compacted, prng.Below(30)).ok());
    busy.sizes = {.block_keys_min = prng.Between(2, 30), .step_changes_max = prng.Between(1, 30)};
    if (prng.OneIn(20)) busy.Restart();
  }
  EXPECT_GT(refused, 300u);
}

TEST(KeySet, HasExactlyTheKeysThatWereAdded) {
  Prng prng(1);
  const auto pick = [&] {
    return std::string(prng.Between(1, 2), static_cast<char>('a' + prng.Below(12)));
  };
  for (int round = 0; round < 300; ++round) {
    KeySet set;
    std::vector<KeyRange> added;
    for (int i = 0; i < 6; ++i) {
      const std::string open(prng.OneIn(4) ? 1 : 0, '\0');
      set.Add(added.emplace_back(KeyRange{pick(), prng.OneIn(3) ? open : pick()}));
      const std::string key = pick();
      EXPECT_EQ(set.Covers({.begin = key}), std::ranges::any_of(added, [&](const KeyRange& keys) {
                  return keys.Contains(key);
                }));
    }
    EXPECT_EQ(set, KeySet(added));
    const KeyRange range{pick(), prng.OneIn(3) ? std::string(prng.Below(2), '\0') : pick()};
    const KeySet rest(set.RemoveFrom(range));
    for (int i = 0; i < 50; ++i) {
      const std::string key = pick() + std::string(prng.Below(2), '\0');
      EXPECT_EQ(rest.Covers({key}), range.Contains(key) && !set.Covers({key}));
    }
  }
}

}  // namespace
}  // namespace keel::kv
