// Tests transactions whose steps see each other, their previews, and the checks of their reads.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/read/read_txn.h"
#include "kv/read/table_report.h"
#include "kv/store/preview.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

using Steps = std::vector<RequestOp>;

std::string PendingId(uint64_t insert) { return '\0' + std::to_string(insert); }

QueryResult LastQuery(const Outcome& outcome) {
  KEEL_CHECK(outcome.error == KvError::kNone) << KvErrorText(outcome.error);
  return std::get<QueryResult>(std::get<TxnResult>(outcome.answer).results.back());
}

// Does what a library does.
class StepSender {
 public:
  explicit StepSender(StoreWorld* world)
      : world_(world), revision_(world->store().state().revision) {}

  void Write(RequestOp op) {
    writes_.push_back(op);
    steps_.push_back(std::move(op));
  }
  Outcome TryRead(QueryOp query, uint64_t budget_bytes = 64 << 20) const {
    query.revision = revision_;
    TxnOp txn{.success = writes_, .mode = TxnMode::kPreview};
    txn.success.emplace_back(std::move(query));
    const auto view = world_->store().view();
    Preview preview(*view, std::move(txn), budget_bytes);
    while (!preview.done()) KEEL_CHECK(preview.Step().ok());
    return preview.TakeOutcome();
  }
  QueryResult Read(QueryOp query) {
    QueryResult result = LastQuery(TryRead(query));
    query.is_check = true;
    query.digest = result.digest;
    steps_.emplace_back(std::move(query));
    return result;
  }
  // Returns "ok", "conflict" or the error.
  std::string Commit(uint64_t budget_bytes = 0) const {
    const TxnOp txn{.success = steps_, .mode = TxnMode::kSteps};
    const Outcome outcome =
        world_->ApplyBytes(EncodeCommand({.operation = txn, .budget_bytes = budget_bytes}));
    if (outcome.error != KvError::kNone) return std::string(KvErrorText(outcome.error));
    return std::get<TxnResult>(outcome.answer).succeeded ? "ok" : "conflict";
  }

 private:
  StoreWorld* const world_;
  const Revision revision_;
  Steps writes_;
  Steps steps_;
};

class StepsTest : public testing::Test {
 protected:
  StepsTest() { Define(&world_); }
  static void Define(StoreWorld* world) {
    world->Apply(TableOp{.name = "t", .indexes = {{{"a"}}, {{"b", "a"}}}});
    world->Apply(TableOp{.name = "q", .is_queue = true});
  }
  static QueryOp Where(const std::string& equal) { return {.table = "t", .equal = equal}; }
  static QueryOp Get(const std::string& key) { return {.keys = {.begin = key}}; }
  static QueryOp GetRow(const std::string& key) { return {.keys = {.begin = key}, .is_row = true}; }

  StoreWorld world_;
};

TEST_F(StepsTest, AnInsertShowsNoNumberAndConflictsWithNoOtherInsert) {
  StepSender txn(&world_);
  txn.Write(InsertOp{.table = "t", .value = R"({"a":1})"});
  txn.Write(InsertOp{.table = "t", .value = R"({"a":0,"b":2})", .references = {{"a", 0}}});
  txn.Write(UpdateOp{.table = "t", .id = PendingId(1), .add = {{"b", 1}}});
  txn.Write(InsertOp{.table = "q", .value = "{}", .references = {{"row", 0}}, .is_task = true});
  const QueryResult found =
      txn.Read({.table = "t", .equal = R"({"b":3})", .references = {{"a", 0}}});
  ASSERT_EQ(found.rows.size(), 1U);
  EXPECT_EQ(found.rows[0].key, "t/" + PendingId(1));
  EXPECT_EQ(found.rows[0].value, R"({"a":0,"b":3})");
  EXPECT_EQ(found.pending_fields, (std::vector<PendingField>{{0, {"a", 0}}}));
  EXPECT_EQ(txn.Read(GetRow("t/" + PendingId(0))).rows.at(0).value, R"({"a":1})");
  EXPECT_EQ(txn.Read({.table = "q", .count_only = true}).count, 1U);
  world_.Apply(TxnOp{.success = {InsertOp{.table = "t", .value = R"({"a":7})"}}});
  world_.now_ms += 100;
  ASSERT_EQ(txn.Commit(), "ok");
  EXPECT_EQ(world_.Get("t/" + IdOfNumber(3)), R"({"a":2,"b":3})");
}

TEST_F(StepsTest, ANumberThatTheProgramNamesIsNeverAReference) {
  StepSender txn(&world_);
  txn.Write(InsertOp{.table = "t", .value = "{}"});
  txn.Write(InsertOp{.table = "t", .value = "{}", .references = {{"a", 0}}});
  txn.Write(UpdateOp{.table = "t", .id = PendingId(1), .set = R"({"a":1})"});
  EXPECT_EQ(txn.Read(GetRow("t/" + PendingId(1))).rows.at(0).value, R"({"a":1})");
  txn.Write(UpdateOp{.table = "t", .id = PendingId(1), .references = {{"a", 0}}});
  txn.Write(UpdateOp{.table = "t", .id = PendingId(1), .remove = {"a"}, .add = {{"a", 1}}});
  EXPECT_EQ(txn.Read(GetRow("t/" + PendingId(1))).rows.at(0).value, R"({"a":1})");
  EXPECT_EQ(txn.Read(GetRow("t/" + IdOfNumber(1))).rows.at(0).key, "t/" + PendingId(0));
  EXPECT_EQ(txn.Commit(), "ok");
}

TEST_F(StepsTest, NeitherAPendingIdNorACursorWidensARange) {
  world_.Put("t/bob", "{}");
  StepSender txn(&world_);
  txn.Write(InsertOp{.table = "t", .id = "shared", .value = "{}"});
  EXPECT_TRUE(txn.Read({.keys = {"t/ann", "t/" + PendingId(0)}}).rows.empty());
  EXPECT_EQ(
      txn.TryRead({.reverse = true, .cursor = "00", .keys = {std::string(1, '\0'), "b"}}).error,
      KvError::kBadTableRequest);
}

TEST_F(StepsTest, AReferenceIsNoIdInAnotherTable) {
  world_.Apply(TableOp{.name = "u"});
  const std::string key = "u/" + PendingId(0);
  StepSender txn(&world_);
  txn.Write(InsertOp{.table = "t", .value = "{}"});
  const auto commit_with = [&](RequestOp op) {
    StepSender copy = txn;
    copy.Write(std::move(op));
    return copy.Commit();
  };
  EXPECT_EQ(commit_with(InsertOp{.table = "u", .id = PendingId(0), .value = "{}"}),
            KvErrorText(KvError::kBadRow));
  EXPECT_EQ(commit_with(PutOp{.key = key, .value = "{}"}), KvErrorText(KvError::kBadRow));
  EXPECT_EQ(commit_with(DeleteRangeOp{{key}}), KvErrorText(KvError::kBadTableRequest));
  EXPECT_EQ(txn.TryRead(GetRow(key)).error, KvError::kBadTableRequest);
  EXPECT_EQ(world_.Apply(PutOp{.key = key, .value = "{}"}).error, KvError::kBadRow);
  EXPECT_EQ(commit_with(PutOp{.key = "binary/" + PendingId(0)}), "ok");
}

TEST_F(StepsTest, OnlyAReadOfRowsShowsAPendingIdOrNumberAndNoneShowsAnOwnTask) {
  StepSender txn(&world_);
  txn.Write(InsertOp{.table = "t", .value = "{}"});
  txn.Write(InsertOp{.table = "t", .id = "x", .value = R"({"b":1})", .references = {{"a", 0}}});
  txn.Write(InsertOp{.table = "q", .value = "{}", .references = {{"row", 0}}, .is_task = true});
  for (const QueryOp& query : {Get("t/x"), Get("t/" + PendingId(0)), Get("t/" + IdOfNumber(1)),
                               QueryOp{.limit = 1, .keys = PrefixRange("t/")},
                               QueryOp{.table = "q"}, GetRow("q/" + IdOfNumber(1))}) {
    EXPECT_EQ(txn.TryRead(query).error, KvError::kBadTableRequest) << query.range().begin;
  }
  EXPECT_EQ(txn.Read({.keys = {.begin = "t/x"}, .fields = {"b"}}).rows.size(), 1U);
  EXPECT_EQ(txn.Read({.keys = PrefixRange("t/"), .count_only = true}).count, 2U);
  EXPECT_EQ(txn.Commit(), "ok");
}

TEST_F(StepsTest, ARowBetweenTwoPagesIsAConflict) {
  world_.Put("t/x", R"({"a":10})");
  world_.Put("t/z", R"({"a":20})");
  StepSender txn(&world_);
  QueryOp page{.table = "t", .order_by = "a", .limit = 1, .fields = {"n"}};
  page.cursor = txn.Read(page).cursor;
  txn.Read(page);
  txn.Write(PutOp{.key = "sum"});
  world_.Put("t/x", R"({"a":5})");
  world_.Put("t/y", R"({"a":7})");
  EXPECT_EQ(txn.Commit(), "conflict");
}

TEST_F(StepsTest, AConflictComesBeforeTheLeaseThatItHasEnded) {
  StepSender txn(&world_);
  txn.Read(Get("owner"));
  txn.Write(PutOp{.key = "x", .lease = LeaseId(7)});
  EXPECT_EQ(txn.Commit(), KvErrorText(KvError::kLeaseNotFound));
  world_.Put("owner", "8");
  EXPECT_EQ(txn.Commit(), "conflict");
}

// A walk would cost 100 bytes for each row.
TEST_F(StepsTest, ACountPaysForTheOwnWritesAndNotForTheRows) {
  constexpr uint64_t kBudgetBytes = 100'000;
  const std::pair<QueryOp, uint64_t> counts[] = {
      {{.table = "t", .count_only = true}, 2'981},
      {{.table = "t", .equal = R"({"a":1})", .count_only = true}, 2'980},
      {{.keys = PrefixRange("t/"), .count_only = true}, 2'981}};
  Steps rows;
  for (int i = 0; i < 3'000; ++i)
    rows.emplace_back(PutOp{.key = "t/" + std::to_string(i), .value = R"({"a":1})"});
  for (const auto& [query, count] : counts) {
    world_.Apply(DeleteRangeOp{PrefixRange("t/")});
    world_.Apply(TxnOp{.success = rows});
    StepSender txn(&world_);
    txn.Write(PutOp{.key = "elsewhere"});
    ASSERT_EQ(LastQuery(txn.TryRead(query, kBudgetBytes)).count, 3'000U);
    txn.Write(InsertOp{.table = "t", .value = R"({"a":1})"});
    txn.Write(UpdateOp{.table = "t", .id = "1501", .set = R"({"a":2})"});
    txn.Write(UpdateOp{.table = "t", .id = "2501", .set = R"({"b":2})"});
    for (int i = 0; i < 3'000; i += 150) txn.Write(DeleteRangeOp{{"t/" + std::to_string(i)}});
    ASSERT_EQ(LastQuery(txn.TryRead(query, kBudgetBytes)).count, count);
    txn.Read(query);
    EXPECT_EQ(txn.Commit(kBudgetBytes), "ok");
  }
}

TEST_F(StepsTest, AReadOfFieldsOrACountConflictsOnlyIfItsResultChanges) {
  world_.Put("t/x", R"({"a":1,"tax":19,"total":0})");
  const auto commit_after = [&](const QueryOp& query, const std::string& row) {
    StepSender txn(&world_);
    txn.Read(query);
    txn.Write(PutOp{.key = "done"});
    world_.Put("t/x", row);
    return txn.Commit();
  };
  const QueryOp tax{.keys = {.begin = "t/x"}, .fields = {"tax"}};
  const QueryOp count{.table = "t", .equal = R"({"a":1})", .count_only = true};
  EXPECT_EQ(StepSender(&world_).Read(tax).rows.at(0).value, R"({"tax":19})");
  EXPECT_EQ(commit_after(tax, R"({"a":1,"tax":19,"total":5})"), "ok");
  EXPECT_EQ(commit_after(tax, R"({"a":1,"tax":7})"), "conflict");
  EXPECT_EQ(commit_after(Get("t/x"), R"({"a":1,"tax":7})"), "conflict");
  EXPECT_EQ(commit_after(count, R"({"a":1})"), "ok");
  EXPECT_EQ(commit_after(count, "{}"), "conflict");
}

// With the revision in the seed of XXH3, another short key at another revision had the same digest.
TEST_F(StepsTest, ShortKeysAndRevisionsNeverCancelInTheDigest) {
  std::set<uint64_t> digests;
  for (int i = 0; i < 2'000; ++i) {
    const std::string key = "t/" + std::string(1, static_cast<char>('a' + i % 26));
    world_.Put(key, "{}");
    digests.insert(StepSender(&world_).Read({.table = "t"}).digest);
    world_.Apply(DeleteRangeOp{{key}});
  }
  EXPECT_EQ(digests.size(), 2'000U);
}

TEST_F(StepsTest, APutKeepsTheDeadlineOfAKeyThatExistsAtItsStep) {
  for (const char* key : {"kept", "deleted"}) world_.Apply(PutOp{.key = key, .ttl_ms = 500});
  StepSender txn(&world_);
  txn.Write(DeleteRangeOp{{"deleted"}});
  txn.Write(PutOp{.key = "deleted", .create_only = true});
  for (const char* key : {"kept", "deleted", "new"})
    txn.Write(PutOp{.key = key, .value = "1", .ignore_lease = true});
  txn.Write(AddOp{.key = "kept", .delta = 2});
  world_.events.clear();
  ASSERT_EQ(txn.Commit(), "ok");
  ASSERT_EQ(world_.events.size(), 3U) << "a revision changes each key once";
  for (const Event& event : world_.events)
    EXPECT_EQ(event.kv.expires_at_ms != 0, event.kv.key == "kept");
  EXPECT_EQ(world_.Get("kept"), "3");
}

TEST_F(StepsTest, APreviewReportsARefusedWriteAndACompaction) {
  StepSender txn(&world_);
  txn.Write(UpdateOp{.table = "t", .id = "missing"});
  EXPECT_EQ(txn.TryRead(Get("k")).error, KvError::kRowNotFound);
  world_.Put("k", "v");
  world_.Apply(CompactOp{world_.store().state().revision});
  EXPECT_EQ(txn.TryRead(Get("k")).error, KvError::kCompacted);
}

TEST_F(StepsTest, AThousandLookUpsThatEachInsertFitTheDefaultBudget) {
  Steps steps;
  for (int i = 0; i < 1'000; ++i) {
    const std::string row = R"({"a":)" + std::to_string(i) + "}";
    steps.emplace_back(Where(row));
    steps.emplace_back(InsertOp{.table = "t", .value = row});
  }
  const auto apply = [&] {
    return world_
        .ApplyBytes(EncodeCommand({.operation = TxnOp{.success = steps, .mode = TxnMode::kSteps},
                                   .budget_bytes = 2 << 20}))
        .error;
  };
  EXPECT_EQ(apply(), KvError::kNone);
  steps.emplace_back(Get("k"));
  EXPECT_EQ(apply(), KvError::kTooManySteps);
}

TEST_F(StepsTest, AWorkerMayExtendOrFailItsTaskBeforeTheLoopFinishesIt) {
  for (const SettleAction action : {SettleAction::kExtend, SettleAction::kFail}) {
    world_.Apply(TxnOp{.success = {InsertOp{.table = "q", .value = "1", .is_task = true}}});
    const Outcome claimed = world_.Apply(TxnOp{.success = {ClaimOp{"q"}}});
    const auto task = std::get<ClaimResult>(std::get<TxnResult>(claimed.answer).results.at(0));
    auto repeated = std::get<ClaimResult>(
        std::get<TxnResult>(DecodeOutcome(EncodeOutcome(claimed))->answer).results.at(0));
    ASSERT_TRUE(ReadClaimedTask(*world_.store().view(), &repeated).ok());
    EXPECT_EQ(repeated, task) << "a retry in a session gets the same task";
    StepSender txn(&world_);
    txn.Write(SettleOp{"q", task.number, task.claim, action});
    txn.Write(AddOp{.key = "runs", .delta = 1});
    txn.Read(Get("runs"));
    txn.Write(SettleOp{"q", task.number, task.claim});
    EXPECT_EQ(txn.Commit(), "ok");
    EXPECT_EQ(StepSender(&world_).Read({.table = "q", .count_only = true}).count,
              action == SettleAction::kFail);
  }
}

TEST_F(StepsTest, OnlyAnExplicitRequestBringsADroppedIndexBack) {
  const TableOp drop{.action = TableAction::kDrop, .name = "t", .indexes = {{{"a"}}}};
  ASSERT_EQ(world_.Apply(drop).error, KvError::kNone);
  EXPECT_EQ(world_.Apply(drop).error, KvError::kNone);
  world_.Restart();
  Define(&world_);
  EXPECT_EQ(StepSender(&world_).TryRead(Where(R"({"a":1})")).error, KvError::kNoIndex);
  world_.Apply(TableOp{.name = "t", .indexes = drop.indexes, .revives = true});
  EXPECT_EQ(StepSender(&world_).TryRead(Where(R"({"a":1})")).error, KvError::kNone);
}

// The twin commits each write by itself, and answers the reads without any plan.
class RandomSteps : public StepsTest {
 protected:
  RandomSteps() { Define(&twin_); }

  std::string Value() { return prng_.OneIn(4) ? "null" : std::to_string(prng_.Below(3)); }
  std::string Id() { return std::string(1, static_cast<char>('a' + prng_.Below(ids_))); }
  RequestOp MakeWrite() {
    const std::string id = Id();
    const std::string row = R"({"a":)" + Value() + R"(,"b":)" + Value() + "}";
    const uint64_t kind = prng_.Below(7);
    if (kind == 0) return DeleteRangeOp{{(prng_.OneIn(2) ? "t/" : "n/") + id}};
    if (kind == 1) return AddOp{.key = "n/" + id, .delta = 1};
    if (kind == 2) return PutOp{.key = "n/" + id, .value = "5"};
    if (kind == 3) return PutOp{.key = "t/" + id, .value = row};
    if (twin_.store().view()->Get("t/" + id, twin_.store().state().revision)->has_value())
      return UpdateOp{.table = "t", .id = id, .set = R"({"a":)" + Value() + "}"};
    return InsertOp{.table = "t", .id = id, .value = row};
  }
  QueryOp MakeQuery() {
    const std::vector<QueryOp> kinds{Get("t/" + Id()),
                                     Get("n/" + Id()),
                                     {.keys = PrefixRange("n/")},
                                     {.table = "t"},
                                     {.table = "t", .order_by = "a"},
                                     Where(R"({"a":)" + Value() + "}"),
                                     Where(R"({"b":)" + Value() + "}")};
    QueryOp query = kinds[prng_.Below(kinds.size())];
    query.reverse = prng_.OneIn(2);
    query.limit = prng_.Below(3);
    query.count_only = prng_.OneIn(4);
    if (!query.table.empty() && prng_.OneIn(4)) query.fields = {"b"};
    return query;
  }
  static std::string Show(const QueryResult& result) {
    std::string text = std::to_string(result.count) + (result.cursor.empty() ? "" : " more");
    for (const KeyValue& row : result.rows) text += " " + row.key + "=" + row.value;
    return text;
  }
  static std::string ReadFrom(StoreWorld* world, const QueryOp& query) {
    return Show(LastQuery(*ReadTxn(*world->store().view(), {.success = {query}}, 0)));
  }

  Prng prng_{1};
  uint64_t ids_ = 6;
  StoreWorld twin_;
};

TEST_F(RandomSteps, EachReadSeesTheWritesBeforeIt) {
  for (int round = 0; round < 1'000; ++round) {
    StepSender txn(&world_);
    for (uint64_t steps = prng_.Between(1, 20); steps > 0; --steps) {
      if (prng_.OneIn(2)) {
        const QueryOp query = MakeQuery();
        ASSERT_EQ(Show(txn.Read(query)), ReadFrom(&twin_, query)) << round;
        continue;
      }
      const RequestOp write = MakeWrite();
      txn.Write(write);
      ASSERT_EQ(twin_.Apply(TxnOp{.success = {write}}).error, KvError::kNone);
    }
    ASSERT_EQ(txn.Commit(), "ok") << round;
    const QueryOp all{.keys = {{'\0'}, {'\0'}}};  // with the entries of the indexes
    ASSERT_EQ(ReadFrom(&world_, all), ReadFrom(&twin_, all)) << round;
  }
}

// With tiny blocks, a preview counts most rows without a walk, and walks the others.
TEST_F(RandomSteps, EachCountSeesTheWritesBeforeIt) {
  ids_ = 26;
  world_.sizes.block_keys_min = 2;
  world_.Restart();
  for (int round = 0; round < 400; ++round) {
    StepSender txn(&world_);
    for (uint64_t steps = prng_.Between(1, 30); steps > 0; --steps) {
      const RequestOp write = MakeWrite();
      txn.Write(write);
      ASSERT_EQ(twin_.Apply(TxnOp{.success = {write}}).error, KvError::kNone);
      QueryOp query = MakeQuery();
      query.count_only = true;
      query.limit = prng_.OneIn(4) ? prng_.Below(20) : 0;
      ASSERT_EQ(Show(txn.Read(query)), ReadFrom(&twin_, query)) << round;
    }
    ASSERT_EQ(txn.Commit(), "ok") << round;
  }
}

TEST_F(RandomSteps, ACountSeesThatItsTransactionHasDeletedARange) {
  ids_ = 26;
  for (int round = 0; round < 300; ++round) {
    for (int i = 0; i < 10; ++i) {
      const TxnOp write{.success = {MakeWrite()}};
      ASSERT_EQ(world_.Apply(write).error, twin_.Apply(write).error);
    }
    TxnOp txn{.success = {DeleteRangeOp{{"t/" + Id()}}, DeleteRangeOp{{"t/" + Id(), "t/" + Id()}},
                          PutOp{.key = "t/~", .value = R"({"a":)" + Value() + "}"}}};
    ASSERT_EQ(twin_.Apply(txn).error, KvError::kNone);
    QueryOp query = MakeQuery();
    query.count_only = true;
    query.limit = 0;
    txn.success.emplace_back(query);
    ASSERT_EQ(Show(LastQuery(world_.Apply(txn))), ReadFrom(&twin_, query)) << round;
  }
}

TEST_F(RandomSteps, ACommitSucceedsOnlyIfItsReadsAreStillTrue) {
  int conflicts = 0;
  for (int round = 0; round < 2'000; ++round) {
    StepSender txn(&world_);
    const RequestOp own = PutOp{.key = "t/" + Id(), .value = R"({"a":1,"b":1})"};
    const QueryOp query = MakeQuery();
    txn.Write(own);
    const std::string seen = Show(txn.Read(query));
    const TxnOp other{.success = {MakeWrite()}};
    ASSERT_EQ(world_.Apply(other).error, twin_.Apply(other).error);
    if (txn.Commit() != "ok") {
      ++conflicts;
      continue;
    }
    twin_.Apply(TxnOp{.success = {own}});
    ASSERT_EQ(seen, ReadFrom(&twin_, query)) << round;
  }
  EXPECT_GT(conflicts, 100);
  EXPECT_LT(conflicts, 1'000);
}

}  // namespace
}  // namespace keel::kv
