// Tests of tables, queues and the worker loop with real members.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <stdexcept>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#include "keel/asio.h"
#include "keel/json.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {
namespace {

struct Address {
  std::string city;
};
KEEL_JSON(Address, city)
struct Purchase {
  std::string user;
  int64_t cents = 0;
  Address address;
  std::optional<std::string> code;
  std::optional<Reference> gift_of;
  int unlisted = 0;
};
KEEL_JSON(Purchase, user, cents, address, code, gift_of, KEEL_NOT_STORED(unlisted))
struct Parcel {
  Reference order;
};
KEEL_JSON(Parcel, order)
struct Account {
  int8_t credit = 100;
  std::optional<int64_t> gift_of;
};
KEEL_JSON(Account, credit, gift_of)

constexpr std::chrono::minutes kLongWait{10};

class Tables : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(orders_.Create(kv_), Status());
    ASSERT_EQ(parcels_.Create(kv_, {.max_attempts = 2, .backoff = Milliseconds(1)}), Status());
  }
  [[nodiscard]] nlohmann::json Stored(const std::string& table, const KeyPart& id) const {
    const std::optional<KeyValue> row = kv_.Get(table + "/" + id.text()).value();
    return row ? nlohmann::json::parse(row->value) : nlohmann::json();
  }
  // Lets another worker take the task, as if the claim had ended.
  void EndClaim(const ClaimedTask<Parcel>& task) const {
    EXPECT_EQ(parcels_.Fail(kv_, task, "taken away"), Status());
  }
  Options CountingOptions() {
    Options options = LiveOptions();
    options.observer.on_log = [this](const LogRecord& entry) {
      if (entry.level != LogRecord::Level::kWarning) return;
      ++errors_;
      lost_claims_ += ErrorKindOf(entry.error) == ErrorKind::kClaimLost;
    };
    return options;
  }
  template <class Condition>
  static void WaitUntil(Condition condition) {
    while (!condition()) std::this_thread::sleep_for(Milliseconds(5));
  }

  const std::string prefix_ =
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/";
  std::atomic<int> errors_ = 0;
  std::atomic<int> lost_claims_ = 0;
  Client client_{CountingOptions()};
  const Kv kv_ = client_.WithPrefix(prefix_);
  const Table<Purchase> orders_{"orders",
                                {IndexOn(&Purchase::user, &Purchase::cents),
                                 UniqueIndexOn(&Purchase::code), IndexOn(&Purchase::gift_of)}};
  const Table<nlohmann::json> untyped_{"orders"};
  const Queue<Parcel> parcels_{"parcels"};
};

TEST_F(Tables, RowsAreInsertedUpdatedAndDeleted) {
  EXPECT_EQ(orders_.Insert(kv_, {"ann", INT64_MAX}).value(), 1);
  ASSERT_EQ(orders_.InsertWithId(kv_, "x", {"bob"}, {.ttl = kLongWait}), Status());
  EXPECT_TRUE(kv_.TimeToLive(orders_.KeyOf("x"))->left.has_value());
  const auto update = Expect(&Purchase::user, "ann")
                          .Expect(&Purchase::code, std::nullopt)
                          .Set(&Purchase::code, "c")
                          .Remove(&Purchase::address)
                          .Add(&Purchase::cents, -1);
  ASSERT_EQ(orders_.Update(kv_, 1, update), Status());
  EXPECT_EQ(Stored("orders", 1).dump(),
            R"({"cents":9223372036854775806,"code":"c","gift_of":null,"user":"ann"})");
  ASSERT_EQ(orders_.Delete(kv_, "x"), Status());
  const std::vector<Optional<Purchase>> rows = orders_.GetMany(kv_, {"x", 1}).value();
  ASSERT_EQ(rows.size(), 2U);
  EXPECT_FALSE(rows[0].has_value());
  EXPECT_EQ(rows[1].value().cents, INT64_MAX - 1);

  std::promise<int64_t> number;
  const Purchase third{"cy"};
  orders_.Insert(kv_, third, [&](Result<int64_t> got) { number.set_value(got.value()); });
  EXPECT_EQ(number.get_future().get(), 2);
  EXPECT_EQ(orders_.Get(kv_, 2).value().value().user, "cy");
}

TEST_F(Tables, EachRefusalHasItsKind) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann"}).ok() && orders_.Insert(kv_, {"bob"}).ok());
  const auto update = [&](int id, const RowUpdate<Purchase>& change) {
    return ErrorKindOf(orders_.Update(kv_, id, change));
  };
  EXPECT_EQ(update(1, Set(&Purchase::code, "c")), ErrorKind::kNone);
  EXPECT_EQ(update(2, Set(&Purchase::code, "c")), ErrorKind::kAlreadyExists);
  EXPECT_EQ(update(3, Set(&Purchase::code, "d")), ErrorKind::kNotFound);
  EXPECT_EQ(update(1, Expect(&Purchase::user, "bob")), ErrorKind::kNotAsExpected);
  EXPECT_EQ(ErrorKindOf(untyped_.Update(kv_, 1, Set("user", 1.5))), ErrorKind::kInvalidArgument);
  const Status negative = orders_.Update(kv_, 1, Add(&Purchase::cents, -1, {.min = 0}));
  EXPECT_TRUE(IsOutOfBounds(negative, orders_.KeyOf(1))) << negative;
  EXPECT_EQ(ErrorKindOf(orders_.InsertWithId(kv_, 1, {})), ErrorKind::kAlreadyExists);
  EXPECT_EQ(ErrorKindOf(orders_.InsertWithId(kv_, "", {})), ErrorKind::kInvalidArgument);
  EXPECT_EQ(ErrorKindOf(orders_.Query(kv_, OrderBy(&Purchase::cents)).status()),
            ErrorKind::kInvalidArgument);
  EXPECT_EQ(ErrorKindOf(Table<Purchase>("none").Insert(kv_, {}).status()), ErrorKind::kNotFound);
  const Status twins = Table<Purchase>("orders", {UniqueIndexOn(&Purchase::cents)}).Create(kv_);
  EXPECT_EQ(ErrorKindOf(twins), ErrorKind::kInvalidArgument) << twins;
}

TEST_F(Tables, ModifyKeepsTheFieldsThatItsTypeLacks) {
  ASSERT_TRUE(kv_.Put("orders/a", R"({"user":"ann","vip":true,"address":{"zip":7}})").ok());
  const auto move = [](Purchase& order) { order.address.city = "Oslo"; };
  EXPECT_EQ(orders_.Modify(kv_, "a", move).value().user, "ann");
  EXPECT_EQ(Stored("orders", "a")["address"].dump(), R"({"city":"Oslo","zip":7})");
  EXPECT_EQ(Stored("orders", "a")["vip"], true);
  EXPECT_EQ(Stored("orders", "a")["user"], "ann");
  EXPECT_EQ(ErrorKindOf(orders_.Modify(kv_, "b", move).status()), ErrorKind::kNotFound);
}

TEST_F(Tables, AQueryHasBoundsAndPages) {
  for (const int cents : {50, 10, 40, 20, 30})
    ASSERT_TRUE(orders_.Insert(kv_, {"ann", cents}).ok());
  const auto query =
      Where(&Purchase::user, "ann").Above(&Purchase::cents, 10).Descending().Limit(3);
  std::string cursor;
  std::string numbers;
  do {
    const RowPage<Purchase> page = orders_.Query(kv_, query.After(cursor)).value();
    for (const TableRow<Purchase>& row : page.rows) numbers += std::to_string(row.number());
    numbers += ";";
    cursor = page.cursor;
  } while (!cursor.empty());
  EXPECT_EQ(numbers, "135;4;");
}

TEST_F(Tables, OnlyAChangeOfItsResultConflictsWithAQuery) {
  int runs = 0;
  const Result<size_t> seen = Transact(kv_, [&](Transaction& txn) -> Result<size_t> {
    KEEL_ASSIGN_OR_RETURN(const auto page, orders_.Query(txn, Where(&Purchase::user, "ann")));
    KEEL_RETURN_IF_ERROR(orders_.Insert(kv_, {++runs == 1 ? "ann" : "bob"}).status());
    orders_.Insert(txn, {"ann"});
    return page.rows.size();
  });
  EXPECT_EQ(seen.value(), 1U);
  EXPECT_EQ(runs, 2);
}

TEST_F(Tables, ModifyStoresADefaultThatTheRowLacks) {
  ASSERT_TRUE(kv_.Put("orders/a", R"({"user":"ann"})").ok());
  ASSERT_TRUE(orders_.Modify(kv_, "a", [](Purchase& order) { order.cents = 0; }).ok());
  EXPECT_EQ(Stored("orders", "a")["cents"], 0);
}

TEST_F(Tables, ReadsSeeTheUpdatesOfTheirTransaction) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann"}).ok());
  Transaction txn(kv_);
  EXPECT_EQ(orders_.Count(txn, Where(&Purchase::user, "bob")).value(), 0);
  const UpdatedRow<Purchase> first = orders_.UpdateAndGet(txn, 1, Set(&Purchase::user, "bob"));
  EXPECT_EQ(orders_.Count(txn, Where(&Purchase::user, "bob")).value(), 1);
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(orders_.Modify(txn, 1, [](Purchase& order) { ++order.cents; })->cents, i + 1);
  }
  EXPECT_EQ(txn.List<Purchase>("orders/").value().at(0).value.cents, 2);
  EXPECT_EQ(first.value().status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(Stored("orders", 1)["user"], "ann");
  ASSERT_EQ(txn.Commit(), Status());
  EXPECT_EQ(first.value()->user + std::to_string(first.value()->cents), "bob0");
  EXPECT_EQ(orders_.UpdateAndGet(kv_, 1, Add(&Purchase::cents, 1))->cents, 3);
  EXPECT_EQ(Table<Account>("orders").UpdateAndGet(kv_, 1, Add(&Account::credit, 1))->credit, 101);
}

TEST_F(Tables, ARefusedWriteFailsTheReadAfterItWithoutAnotherRun) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann"}).ok());
  int runs = 0;
  const Status status = Transact(kv_, [&](Transaction& txn) {
    ++runs;
    orders_.Update(txn, 1, Add(&Purchase::cents, -1, {.min = 0}));
    EXPECT_TRUE(orders_.Get(txn, 2).ok());
    EXPECT_TRUE(IsOutOfBounds(orders_.Get(txn, 1).status()));
  });
  EXPECT_TRUE(IsOutOfBounds(status, orders_.KeyOf(1))) << status;
  EXPECT_EQ(runs, 1);
}

TEST_F(Tables, APendingInsertHasItsReferenceAsItsId) {
  Transaction txn(kv_);
  const Reference order = orders_.Insert(txn, {"ann"});
  const Reference gift = orders_.Insert(txn, {.user = "bob", .gift_of = order});
  const Reference mistake = orders_.Insert(txn, {"cy"});
  EXPECT_EQ(orders_.Get(txn, order).value().value().cents, 0);
  orders_.Update(txn, order, Add(&Purchase::cents, 5));
  EXPECT_EQ(orders_.Get(txn, order).value().value().cents, 5);
  ASSERT_TRUE(orders_.Modify(txn, gift, [](Purchase& row) { row.cents = 7; }).ok());
  orders_.Delete(txn, mistake);
  EXPECT_FALSE(orders_.Get(txn, mistake).value().has_value());
  const RowPage<Purchase> gifts = orders_.Query(txn, Where(&Purchase::gift_of, order)).value();
  ASSERT_EQ(gifts.rows.size(), 1U);
  EXPECT_TRUE(gifts.rows[0].id.reference() == gift);
  EXPECT_TRUE(gifts.rows[0].references == (References{{"gift_of", order}}));
  EXPECT_TRUE(gifts.rows[0].value.gift_of == order);
  // A reader must not take the unknown number for 0.
  EXPECT_EQ(Table<Account>("orders").Get(txn, gift).status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(untyped_.Get(txn, gift).status().code(), Code::kFailedPrecondition);
  const TableRow<nlohmann::json> found =
      untyped_.Query(txn, Where("gift_of", order)).value().rows.at(0);
  EXPECT_EQ(found.value["gift_of"], "pending");
  EXPECT_TRUE(found.references.at("gift_of") == order);
  // This takes the number that the previews have used, which is no conflict.
  ASSERT_EQ(orders_.Insert(kv_, {"dee"}).value(), 1);
  ASSERT_EQ(txn.Commit(), Status());
  EXPECT_EQ(gifts.rows[0].id.text(), "3");
  EXPECT_EQ(Stored("orders", 3)["gift_of"], 2);
  EXPECT_EQ(Stored("orders", 3)["cents"], 7);
  EXPECT_EQ(orders_.Count(kv_).value(), 3);
  EXPECT_EQ(orders_.Get(kv_, order).value().value().cents, 5);
}

TEST_F(Tables, AReadOfSomeFieldsConflictsOnlyWithTheirChange) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann", 5}).ok());
  const auto commit_after = [&](const RowUpdate<Purchase>& other) {
    Transaction txn(kv_);
    const Purchase row = orders_.GetRow(txn, 1, Select(&Purchase::user)).value().value().value;
    EXPECT_EQ(row.user + std::to_string(row.cents), "ann0");
    EXPECT_EQ(untyped_.Query(txn, Query<Untyped>().Select("user"))->rows.at(0).value.size(), 1U);
    EXPECT_EQ(orders_.Update(kv_, 1, other), Status());
    txn.Put("done", 1);
    return txn.Commit().code();
  };
  EXPECT_EQ(commit_after(Add(&Purchase::cents, 1)), Code::kOk);
  EXPECT_EQ(commit_after(Set(&Purchase::user, "bob")), Code::kAborted);
}

TEST_F(Tables, OneReadReturnsTheRowsOfSeveralTablesWithTheirTypes) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann", 5}).ok());
  Transaction txn(kv_);
  const Reference own = orders_.Insert(txn, {.user = "bob", .gift_of = orders_.Insert(txn, {})});
  const auto reads = std::tuple(untyped_.ById(1, Select("cents")), orders_.ByIds({own, 9, 1}));
  const auto [narrow, rows] = txn.Read(reads, boost::asio::use_future).get().value();
  EXPECT_EQ(narrow.value().dump(), R"({"cents":5})");
  ASSERT_EQ(rows.size(), 3U);
  EXPECT_EQ(rows[0].value().user + rows[2].value().user, "bobann");
  EXPECT_FALSE(rows[1].has_value());
  EXPECT_EQ(txn.Read(orders_.ById(1), untyped_.ById(own)).status().code(),
            Code::kFailedPrecondition);
}

TEST_F(Tables, NullFindsTheRowsThatLackAField) {
  for (const char* row : {"{}", R"({"gift_of":null})", R"({"gift_of":1})"}) {
    ASSERT_TRUE(untyped_.Insert(kv_, nlohmann::json::parse(row)).ok());
  }
  EXPECT_EQ(orders_.Count(kv_, Where(&Purchase::gift_of, std::nullopt)).value(), 2);
}

// tests/system/sdk/compile_errors_test.py has the mistakes that the compiler finds.
TEST_F(Tables, OtherMistakesInFieldsAreRefusedBeforeTheyAreSent) {
  // The server would say that there is no such table.
  const Table<Purchase> none("none");
  const auto update = [&](const RowUpdate<Purchase>& change) {
    return none.Update(kv_, 1, change);
  };
  const auto query = [&](const Query<Purchase>& given) { return none.Query(kv_, given).status(); };
  const auto unlisted = &Purchase::unlisted;
  for (const Status& status :
       {Table<Purchase>("none", {UniqueIndexOn(unlisted)}).Create(kv_), update(Set(unlisted, 1)),
        update(Expect(unlisted, 1)), update(Remove(unlisted)), update(Add(unlisted, 1)),
        query(Where(unlisted, 1)), query(OrderBy(unlisted)),
        query(Query<Purchase>().Select(unlisted)),
        none.GetRow(kv_, 1, Select(unlisted)).status()}) {
    EXPECT_TRUE(status.message().ends_with("the members that KEEL_JSON stores")) << status;
  }
  for (const Status& status :
       {update(Set(&Purchase::cents, UINT64_MAX)), update(Set(&Purchase::user, "\xff")),
        query(Where(&Purchase::user, "ann").Where(&Purchase::user, "bob")),
        query(OrderBy(&Purchase::user).Below(&Purchase::cents, 1)),
        Table<Account>("none").Update(kv_, 1, Set(&Account::credit, 128))}) {
    EXPECT_EQ(status.code(), Code::kInvalidArgument) << status;
  }
  EXPECT_EQ(ErrorKindOf(update(Set(&Purchase::code, std::nullopt))), ErrorKind::kNotFound);
}

TEST_F(Tables, ASumMustFitIntoItsMember) {
  const Table<Account> accounts("orders");
  ASSERT_TRUE(accounts.Insert(kv_, {}).ok());
  EXPECT_TRUE(IsOutOfBounds(accounts.Update(kv_, 1, Add(&Account::credit, 28))));
  EXPECT_EQ(accounts.UpdateAndGet(kv_, 1, Add(&Account::credit, 27))->credit, 127);
}

TEST_F(Tables, AListOfKeysRefusesARowThatHasNoNumberYet) {
  Transaction txn(kv_);
  orders_.Insert(txn, {"ann"});
  EXPECT_EQ(txn.List("orders/").status().code(), Code::kInvalidArgument);
}

TEST_F(Tables, AWorkerMayOutliveItsClient) {
  auto client = std::make_unique<Client>(LiveOptions());
  const QueueWorker worker = parcels_.Work(client->WithPrefix(kv_.view().prefix),
                                           [](const auto& /*task*/, Transaction& /*txn*/) {});
  client.reset();
}

TEST_F(Tables, ModifyCanSetAndClearAReferenceToANewRow) {
  Transaction txn(kv_);
  const Reference first = orders_.Insert(txn, {"ann"});
  const Reference second = orders_.Insert(txn, {.user = "bob", .gift_of = first});
  ASSERT_TRUE(orders_.Modify(txn, first, [&](Purchase& row) { row.gift_of = second; }).ok());
  ASSERT_TRUE(orders_.Modify(txn, second, [](Purchase& row) { row.gift_of.reset(); }).ok());
  ASSERT_EQ(txn.Commit(), Status());
  EXPECT_EQ(Stored("orders", 1)["gift_of"], 2);
  EXPECT_EQ(Stored("orders", 2)["gift_of"], nullptr);
}

TEST_F(Tables, EachRowIsFoundByTheTextOfItsId) {
  ASSERT_TRUE(orders_.Insert(kv_, {PadNumber(1)}).ok());
  for (const std::string key : {"042", "1", "9223372036854775808", "=1", "=x"}) {
    ASSERT_TRUE(kv_.Put("orders/" + key, R"({"user":")" + key + R"("})").ok());
  }
  std::string ids;
  const RowPage<Purchase> page = orders_.Query(kv_, {}).value();
  for (const TableRow<Purchase>& row : page.rows) {
    ids += row.id.text() + ":" + (row.id.is_number() ? std::to_string(row.number()) : "") + " ";
    EXPECT_EQ(orders_.Get(kv_, row.id.text()).value().value().user, row.value.user);
  }
  EXPECT_EQ(ids, "1:1 042: =1: 9223372036854775808: ==1: =x: ");
}

TEST_F(Tables, ANegativeNumberIsNoId) {
  ASSERT_TRUE(orders_.InsertWithId(kv_, "-5", {"ann"}).ok());
  EXPECT_EQ(ErrorKindOf(orders_.Get(kv_, -5).status()), ErrorKind::kInvalidArgument);
  EXPECT_EQ(ErrorKindOf(orders_.InsertWithId(kv_, -5, {"bob"})), ErrorKind::kInvalidArgument);
  EXPECT_EQ(ErrorKindOf(orders_.Delete(kv_, Reference(-5))), ErrorKind::kInvalidArgument);
  EXPECT_FALSE(RowId("-18446744073709551611").is_number());
}

TEST_F(Tables, OnlyARebuildRevivesADroppedOrFailedIndex) {
  ASSERT_EQ(orders_.DropIndex(kv_, UniqueIndexOn(&Purchase::code)), Status());
  testing::internal::CaptureStderr();
  const Client without_observer(LiveOptions());
  EXPECT_EQ(orders_.Create(without_observer.WithPrefix(prefix_)), Status());
  EXPECT_NE(testing::internal::GetCapturedStderr().find("code of 'orders' was dropped"),
            std::string::npos);
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(orders_.Insert(kv_, {.code = "c"}).ok());
  const Status failed = orders_.RebuildIndexes(kv_);
  EXPECT_TRUE(failed.message().ends_with("call RebuildIndexes()")) << failed;
  ASSERT_EQ(orders_.Delete(kv_, 2), Status());
  EXPECT_EQ(orders_.Create(kv_), failed);
  ASSERT_EQ(orders_.RebuildIndexes(kv_), Status());
  EXPECT_EQ(ErrorKindOf(orders_.Insert(kv_, {.code = "c"}).status()), ErrorKind::kAlreadyExists);
}

TEST_F(Tables, APendingReferenceWorksOnlyInItsOwnTransaction) {
  const Result<Reference> order = Transact(kv_, [&](Transaction& txn) {
    orders_.InsertWithId(txn, "first", {"ann"});
    parcels_.Enqueue(txn, {});
    const Reference row = orders_.Insert(txn, {"ann"});
    orders_.Insert(txn, {.user = "bob", .gift_of = row});
    parcels_.Enqueue(txn, {row});
    return row;
  });
  EXPECT_EQ(order.value().number(), 1);
  EXPECT_EQ(Stored("orders", 2)["gift_of"], 1);
  EXPECT_EQ(Stored("parcels", 2)["body"]["order"], 1);
  Transaction other(kv_);
  const Status stale = orders_.Update(kv_, 1, Set(&Purchase::gift_of, orders_.Insert(other, {})));
  EXPECT_EQ(stale.code(), Code::kInvalidArgument) << stale;
  const Status early =
      Transact(kv_, [&](Transaction& txn) { txn.Put("n", orders_.Insert(txn, {}).number()); });
  EXPECT_EQ(early.code(), Code::kFailedPrecondition) << early;
}

TEST_F(Tables, AClaimWaitsForATaskAndCanBeLost) {
  EXPECT_FALSE(parcels_.Claim(kv_, {.timeout = Milliseconds(20)}).value().has_value());
  std::promise<ClaimedTask<Parcel>> claimed;
  parcels_.Claim(kv_, {.duration = kLongWait, .timeout = kLongWait},
                 [&](auto task) { claimed.set_value(task.value().value()); });
  EXPECT_EQ(parcels_.Enqueue(kv_, {7}).value(), 1);
  const ClaimedTask<Parcel> first = claimed.get_future().get();
  EXPECT_EQ(first.body.order.number(), 7);
  EXPECT_EQ(parcels_.Extend(kv_, first, kLongWait), Status());
  EndClaim(first);
  const ClaimedTask<Parcel> second = parcels_.Claim(kv_, {kLongWait, kLongWait}).value().value();
  EXPECT_EQ(second.attempts, 2);
  EXPECT_EQ(second.error, "taken away");
  EXPECT_EQ(ErrorKindOf(parcels_.Finish(kv_, first)), ErrorKind::kClaimLost);
  EXPECT_EQ(parcels_.Finish(kv_, second), Status());
}

TEST_F(Tables, AWorkerFailsATaskUntilItIsADeadLetter) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann"}).ok());
  for (const int order : {1, 2, 1}) ASSERT_TRUE(parcels_.Enqueue(kv_, {order}).ok());
  const auto ship = [&](const ClaimedTask<Parcel>& task, Transaction& txn) {
    orders_.Update(txn, task.body.order, Add(&Purchase::cents, 1));
    if (task.attempts == 1) throw std::runtime_error("not yet \xff");
  };
  const QueueWorker worker = parcels_.Work(kv_, ship, {.workers = 3});
  WaitUntil([&] { return Stored("parcels", 2)["dead_ms"].is_number(); });
  EXPECT_NE(Stored("parcels", 2).dump().find("the row does not exist"), std::string::npos);
  ASSERT_TRUE(orders_.Insert(kv_, {"bob"}).ok());
  ASSERT_EQ(parcels_.Retry(kv_, 2), Status());
  WaitUntil([&] { return kv_.Get(KeyRange::Prefix("parcels/"))->kvs.empty(); });
  EXPECT_EQ(Stored("orders", 1)["cents"], 2);
  EXPECT_EQ(Stored("orders", 2)["cents"], 1);
}

TEST_F(Tables, OnlyTheTimeoutLimitsTheConflictsOfATask) {
  ASSERT_TRUE(parcels_.Enqueue(kv_, {1}).ok());
  std::atomic<int> runs = 0;
  const auto conflict = [&](const ClaimedTask<Parcel>& /*task*/, Transaction& txn) {
    txn.Put("seen", txn.Get("hot").value().value_or(""));
    if (++runs <= 101) (void)kv_.Put("hot", "changed");
  };
  const QueueWorker worker = parcels_.Work(kv_.WithTimeout(kLongWait), conflict);
  WaitUntil([&] { return Stored("parcels", 1).is_null(); });
  EXPECT_EQ(errors_, 0);
}

TEST_F(Tables, AWorkerCommitsItsWritesWithAFailOrAnExtend) {
  ASSERT_TRUE(parcels_.Enqueue(kv_, {}).ok());
  const auto run = [&](const ClaimedTask<Parcel>& task, Transaction& txn) {
    txn.Add("runs", 1);
    task.attempts == 1 ? parcels_.Fail(txn, task, "later") : parcels_.Extend(txn, task, kLongWait);
  };
  const QueueWorker worker = parcels_.Work(kv_, run);
  WaitUntil([&] { return Stored("parcels", 1).is_null() || errors_ > 0; });
  EXPECT_EQ(errors_, 0);
  EXPECT_EQ(kv_.Get("runs").value().value().value, "2");
}

TEST_F(Tables, AWorkerThatStopsLeavesNoTaskClaimed) {
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(parcels_.Enqueue(kv_, {}).ok());
  for (int round = 0; round < 5; ++round) {
    std::atomic<bool> has_run = false;
    const auto run = [&](const auto& /*task*/, Transaction& /*txn*/) { has_run = true; };
    const QueueWorker worker = parcels_.Work(kv_, run, {.workers = 4, .claim = kLongWait});
    WaitUntil([&] { return has_run || Table<nlohmann::json>("parcels").Count(kv_).value() == 0; });
  }
  for (const Result<KeyValue>& task : kv_.List(KeyRange::Prefix("parcels/"))) {
    EXPECT_EQ(nlohmann::json::parse(task->value).value("attempts", 0), 0) << task->value;
  }
}

TEST_F(Tables, AWorkerReportsAMissingQueueOnceAndGoesOn) {
  const Queue<Parcel> late("late");
  const auto run = [](const auto& /*task*/, Transaction& /*txn*/) {};
  const QueueWorker worker = late.Work(kv_, run);
  WaitUntil([&] { return errors_ > 0; });
  ASSERT_EQ(late.Create(kv_), Status());
  ASSERT_TRUE(late.Enqueue(kv_, {}).ok());
  WaitUntil([&] { return Stored("late", 1).is_null(); });
  EXPECT_EQ(errors_, 1);
}

TEST_F(Tables, AWorkerExtendsItsClaimAndReportsALostOne) {
  ASSERT_TRUE(parcels_.Enqueue(kv_, {}).ok());
  const auto count = [&](const ClaimedTask<Parcel>& task, Transaction& txn) {
    txn.Add("done", 1);
    if (task.attempts > 1) return;
    const nlohmann::json claimed = Stored("parcels", 1);
    WaitUntil([&] { return Stored("parcels", 1)["due_ms"] > claimed["due_ms"]; });
    EndClaim(task);
  };
  QueueWorker worker = parcels_.Work(kv_, count, {.claim = Milliseconds(6'000)});
  WaitUntil([&] { return Stored("parcels", 1).is_null(); });
  worker.Stop();
  EXPECT_EQ(lost_claims_, 1);
  EXPECT_EQ(kv_.Get("done").value().value().value, "1");
}

}  // namespace
}  // namespace keel
