// Tests of tables, queues and the worker loop with real members.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "keel/keel.h"
#include "keel/queue.h"
#include "keel/table.h"
#include "tests/system/sdk/live_options.h"

namespace keel::client {
namespace {

struct Address {
  std::string city;
};
KEEL_JSON(Address, city)
struct Purchase {
  std::string user;
  int64_t cents = 0;
  Address address;
};
KEEL_JSON(Purchase, user, cents, address)
struct Parcel {
  int64_t order = 0;
};
KEEL_JSON(Parcel, order)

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
  template <class Condition>
  static void WaitUntil(Condition condition) {
    while (!condition()) std::this_thread::sleep_for(Milliseconds(5));
  }

  const std::string prefix_ =
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/";
  Client client_{LiveOptions()};
  const Kv kv_{&client_, {.prefix = prefix_}};
  const Table<Purchase> orders_{"orders", {IndexOn("user", "cents"), UniqueIndexOn("code")}};
  const Queue<Parcel> parcels_{"parcels"};
};

TEST_F(Tables, RowsAreInsertedUpdatedAndDeleted) {
  EXPECT_EQ(orders_.Insert(kv_, {"ann", INT64_MAX}).value(), 1);
  ASSERT_EQ(orders_.InsertWithId(kv_, "x", {"bob"}, {.ttl = kLongWait}), Status());
  EXPECT_TRUE(kv_.TimeToLive(orders_.KeyOf("x"))->left.has_value());
  const RowUpdate update{.expected = {{"user", "ann"}, {"code", nullptr}},
                         .set = {{"code", "c"}},
                         .remove = {"address"},
                         .add = {{.field = "cents", .delta = -1}}};
  ASSERT_EQ(orders_.Update(kv_, 1, update), Status());
  EXPECT_EQ(Stored("orders", 1).dump(), R"({"cents":9223372036854775806,"code":"c","user":"ann"})");
  ASSERT_EQ(orders_.Delete(kv_, "x"), Status());
  const std::vector<std::optional<Purchase>> rows = orders_.GetMany(kv_, {"x", 1}).value();
  ASSERT_EQ(rows.size(), 2U);
  EXPECT_FALSE(rows[0].has_value());
  EXPECT_EQ(rows[1].value().cents, INT64_MAX - 1);

  std::promise<int64_t> number;
  orders_.Insert(kv_, {"cy"}, {}, [&](Result<int64_t> got) { number.set_value(got.value()); });
  EXPECT_EQ(number.get_future().get(), 2);
  EXPECT_EQ(orders_.Get(kv_, 2).value().value().user, "cy");
}

TEST_F(Tables, EachRefusalHasItsKind) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann"}).ok() && orders_.Insert(kv_, {"bob"}).ok());
  const auto update = [&](int id, const RowUpdate& change) {
    return ErrorKindOf(orders_.Update(kv_, id, change));
  };
  EXPECT_EQ(update(1, {.set = {{"code", "c"}}}), ErrorKind::kNone);
  EXPECT_EQ(update(2, {.set = {{"code", "c"}}}), ErrorKind::kAlreadyExists);
  EXPECT_EQ(update(3, {.set = {{"code", "d"}}}), ErrorKind::kNotFound);
  EXPECT_EQ(update(1, {.expected = {{"user", "bob"}}}), ErrorKind::kNotAsExpected);
  EXPECT_EQ(update(1, {.set = {{"user", 1.5}}}), ErrorKind::kInvalidArgument);
  const Status negative = orders_.Update(kv_, 1, {.add = {{"cents", -1, 0}}});
  EXPECT_TRUE(IsOutOfBounds(negative, orders_.KeyOf(1))) << negative;
  EXPECT_EQ(ErrorKindOf(orders_.InsertWithId(kv_, 1, {})), ErrorKind::kAlreadyExists);
  EXPECT_EQ(ErrorKindOf(orders_.InsertWithId(kv_, "", {})), ErrorKind::kInvalidArgument);
  EXPECT_EQ(ErrorKindOf(orders_.Query(kv_, {.order_by = "typo"}).status()),
            ErrorKind::kInvalidArgument);
  EXPECT_EQ(ErrorKindOf(Table<Purchase>("none").Insert(kv_, {}).status()), ErrorKind::kNotFound);
  const Status twins = Table<Purchase>("orders", {UniqueIndexOn("cents")}).Create(kv_);
  EXPECT_EQ(ErrorKindOf(twins), ErrorKind::kInvalidArgument) << twins;
}

TEST_F(Tables, ModifyKeepsTheFieldsThatItsTypeLacks) {
  ASSERT_TRUE(kv_.Put("orders/a", R"({"user":"ann","vip":true,"address":{"zip":7}})").ok());
  const auto move = [](Purchase& order) { order.address.city = "Oslo"; };
  EXPECT_EQ(orders_.Modify(kv_, "a", move).value().user, "ann");
  EXPECT_EQ(Stored("orders", "a").dump(),
            R"({"address":{"city":"Oslo","zip":7},"user":"ann","vip":true})");
  EXPECT_EQ(ErrorKindOf(orders_.Modify(kv_, "b", move).status()), ErrorKind::kNotFound);
}

TEST_F(Tables, AQueryHasBoundsAndPages) {
  for (const int cents : {50, 10, 40, 20, 30})
    ASSERT_TRUE(orders_.Insert(kv_, {"ann", cents}).ok());
  QueryOptions query{
      .equal = {{"user", "ann"}}, .order_by = "cents", .above = 10, .descending = true, .limit = 3};
  std::string numbers;
  do {
    const RowPage<Purchase> page = orders_.Query(kv_, query).value();
    for (const Row<Purchase>& row : page.rows) numbers += std::to_string(row.number());
    numbers += ";";
    query.cursor = page.cursor;
  } while (!query.cursor.empty());
  EXPECT_EQ(numbers, "135;4;");
}

TEST_F(Tables, OnlyAChangeOfItsResultConflictsWithAQuery) {
  int runs = 0;
  const Result<size_t> seen = Transact(kv_, [&](Transaction& txn) -> Result<size_t> {
    KEEL_ASSIGN_OR_RETURN(const auto page, orders_.Query(txn, {.equal = {{"user", "ann"}}}));
    KEEL_RETURN_IF_ERROR(orders_.Insert(kv_, {++runs == 1 ? "ann" : "bob"}).status());
    orders_.Insert(txn, {"ann"});
    return page.rows.size();
  });
  EXPECT_EQ(seen.value(), 1U);
  EXPECT_EQ(runs, 2);
}

TEST_F(Tables, AReadAfterAWriteIsRefused) {
  ASSERT_TRUE(orders_.Insert(kv_, {"ann"}).ok());
  Transaction txn(kv_);
  orders_.Update(txn, 1, {.set = {{"user", "bob"}}});
  EXPECT_TRUE(orders_.Get(txn, 2).ok());
  for (const Status& status : {orders_.Get(txn, 1).status(), orders_.Query(txn, {}).status(),
                               txn.List("orders/").status()}) {
    EXPECT_EQ(status.code(), Code::kInvalidArgument) << status;
  }
  EXPECT_EQ(txn.Commit(), Status());
}

TEST_F(Tables, AReferenceWorksOnlyInItsOwnTransaction) {
  const Result<Reference> order = Transact(kv_, [&](Transaction& txn) {
    orders_.InsertWithId(txn, "first", {"ann"});
    parcels_.Enqueue(txn, {});
    const Reference row = orders_.Insert(txn, {"ann"});
    orders_.Insert(txn, {"bob"}, {.references = {{"gift_of", row}}});
    parcels_.Enqueue(txn, {}, {.references = {{"order", row}}});
    return row;
  });
  EXPECT_EQ(order.value().number(), 1);
  EXPECT_EQ(Stored("orders", 2)["gift_of"], 1);
  EXPECT_EQ(Stored("parcels", 2)["body"]["order"], 1);
  const Status stale = orders_.Update(kv_, 1, {.references = {{"order", *order}}});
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
  EXPECT_EQ(first.body.order, 7);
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
    orders_.Update(txn, task.body.order, {.add = {{"cents"}}});
    if (task.attempts == 1) throw std::runtime_error("not yet \xff");
  };
  const QueueWorker worker = parcels_.Work(kv_, ship, {.workers = 3, .on_error = [](auto) {}});
  WaitUntil([&] { return Stored("parcels", 2)["dead_ms"].is_number(); });
  EXPECT_NE(Stored("parcels", 2).dump().find("the row does not exist"), std::string::npos);
  ASSERT_TRUE(orders_.Insert(kv_, {"bob"}).ok());
  ASSERT_EQ(parcels_.Retry(kv_, 2), Status());
  WaitUntil([&] { return kv_.Get({.range = KeyRange::Prefix("parcels/")})->kvs.empty(); });
  EXPECT_EQ(Stored("orders", 1)["cents"], 2);
  EXPECT_EQ(Stored("orders", 2)["cents"], 1);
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
  std::atomic<int> lost = 0;
  const auto note = [&](const Status& error) {
    lost += ErrorKindOf(error) == ErrorKind::kClaimLost;
  };
  QueueWorker worker = parcels_.Work(kv_, count, {.claim = Milliseconds(6'000), .on_error = note});
  WaitUntil([&] { return Stored("parcels", 1).is_null(); });
  worker.Stop();
  EXPECT_EQ(lost, 1);
  EXPECT_EQ(kv_.Get("done").value().value().value, "1");
}

}  // namespace
}  // namespace keel::client
