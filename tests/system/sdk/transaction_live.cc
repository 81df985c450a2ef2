// Tests of counters, TTLs, transactions and the cache with real members.
#include <gtest/gtest.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdlib>
#include <future>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "api/mvccpb/kv.pb.h"
#include "keel/asio.h"
#include "keel/json.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {

namespace {

constexpr std::chrono::hours kFarTtl{10};

template <class T>
std::string IdsOf(const Result<std::vector<Row<T>>>& rows) {
  if (!rows.ok()) return rows.status().ToString();
  std::string ids;
  for (const Row<T>& row : *rows)
    ids += row.id.size() >= kNumberDigits ? std::to_string(row.number()) : row.id;
  return ids;
}

class Transactions : public testing::Test {
 protected:
  void Fill(std::string_view letters) const {
    for (const char letter : letters) ASSERT_TRUE(kv_.Put(std::string("k/") + letter, "1").ok());
  }
  [[nodiscard]] std::map<std::string, KeyValue> Stored() const {
    std::map<std::string, KeyValue> all;
    for (const Result<KeyValue>& kv : kv_.List(KeyRange::All())) all[kv->key] = *kv;
    return all;
  }
  [[nodiscard]] std::string StoredKeys() const {
    std::string keys;
    for (const auto& [key, kv] : Stored()) keys += key + " ";
    return keys;
  }
  // Returns whether `other`, which runs between a list and the commit, is a conflict.
  [[nodiscard]] bool Disturbs(const ListOptions& options, const Txn::Step& other) const {
    Transaction txn(kv_);
    EXPECT_TRUE(txn.List("k/", options).ok());
    EXPECT_TRUE(kv_.Commit(Txn().Then(other)).ok());
    txn.Put("result", "x");
    const Status status = txn.Commit();
    EXPECT_EQ(status.code(), txn.has_conflict() ? Code::kAborted : Code::kOk) << status;
    return txn.has_conflict();
  }

  const std::string prefix_ =
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/";
  Client client_{LiveOptions()};
  const Kv kv_ = client_.WithPrefix(prefix_);
};

TEST_F(Transactions, ListsGoInBothDirectionsAndRefuseOtherOrders) {
  Fill("abcde");
  GetRequest request(KeyRange::All(), {.order = GetRequest::Order::kDescend});
  std::string keys;
  for (const Result<KeyValue>& kv : kv_.List(request, 2)) keys += kv->key.back();
  EXPECT_EQ(keys, "edcba");
  Pages empty = kv_.List(request, 0);
  EXPECT_EQ(empty.Next().status().code(), Code::kInvalidArgument);
  request.order_by = GetRequest::Target::kMod;
  Pages refused = kv_.List(request, 2);
  EXPECT_EQ((*refused.begin()).status().code(), Code::kInvalidArgument);
}

TEST_F(Transactions, MistakesOfTheCallerAreErrors) {
  EXPECT_TRUE(TxnResult().Get(3).kvs.empty());
  EXPECT_TRUE(kv_.WithTimeout(Milliseconds::max()).Put("k", "no number").ok());
  EXPECT_EQ(kv_.WithTimeout(Milliseconds(-1)).Get("k").status().code(), Code::kDeadlineExceeded);
  EXPECT_EQ(Maintenance(client_).Snapshot({}).code(), Code::kInvalidArgument);
  EXPECT_EQ(Elections(client_).Observe("e", {}).code(), Code::kInvalidArgument);
  EXPECT_EQ(History(client_).VisitChanges({}, {}).status().code(), Code::kInvalidArgument);
  std::promise<Status> inner;
  kv_.Get("k", [&](const auto& /*found*/) { inner.set_value(kv_.Get("k").status()); });
  EXPECT_EQ(inner.get_future().get().code(), Code::kFailedPrecondition);
  Transaction txn(kv_);
  EXPECT_EQ(txn.Get<int>("k").status().code(), Code::kFailedPrecondition);
  EXPECT_TRUE(txn.Commit().ok());
  txn.Put("late", 1);
  EXPECT_EQ(txn.Commit().code(), Code::kFailedPrecondition);
}

TEST_F(Transactions, ReadsSeeOneRevisionAndOwnWrites) {
  Fill("abcd");
  Transaction txn(kv_);
  ASSERT_TRUE(txn.Get("k/a").ok());
  Fill("z");
  txn.Delete("k/a");
  txn.Delete("k/d");
  txn.Put("k/e", 5);
  txn.Add("k/b", 2);
  EXPECT_EQ(IdsOf(txn.List("k/")), "bce");
  EXPECT_EQ(IdsOf(txn.List("k/", {.limit = 2})), "bc");
  EXPECT_EQ(IdsOf(txn.List("k/", {.descending = true, .limit = 2})), "ec");
  EXPECT_EQ(IdsOf(txn.ListAfter("k/", "e", {.descending = true, .limit = 1})), "c");
  EXPECT_EQ(txn.Get<int>("k/b").value(), 3);
  EXPECT_EQ(txn.Get<int>("k/a").value(), std::nullopt);
  EXPECT_EQ(txn.Commit().code(), Code::kAborted);
}

TEST_F(Transactions, OnlyChangesInTheListedPartOfARangeAreConflicts) {
  const auto remove = [](const char* key) { return DeleteRequest(KeyRange::One(key)); };
  EXPECT_TRUE(Disturbs({}, PutRequest("k/a", "")));
  Fill("cegik");
  EXPECT_TRUE(Disturbs({}, remove("k/k")));
  EXPECT_FALSE(Disturbs({.limit = 2}, PutRequest("k/d", "")));
  EXPECT_TRUE(Disturbs({.limit = 2}, remove("k/c")));
  EXPECT_FALSE(Disturbs({.descending = true, .limit = 2}, remove("k/e")));
  EXPECT_TRUE(Disturbs({.descending = true, .limit = 2}, remove("k/g")));
  EXPECT_TRUE(Disturbs({.descending = true, .limit = 2}, PutRequest("k/z", "")));
}

TEST_F(Transactions, TheFunctionRunsAgainAfterAConflictOrACompaction) {
  Fill("a");
  int runs = 0;
  const Result<int> sum = Transact(kv_, [&](Transaction& txn) -> Result<int> {
    KEEL_ASSIGN_OR_RETURN(const std::optional<int> a, txn.Get<int>("k/a"));
    if (++runs <= 2) {
      KEEL_ASSIGN_OR_RETURN(const PutResult put, kv_.Put("k/a", std::to_string(10 * runs)));
      if (runs == 2) {
        KEEL_RETURN_IF_ERROR(kv_.Compact({put.header.revision}).status());
        KEEL_RETURN_IF_ERROR(txn.Get("k/other").status());
      }
    }
    txn.Put("k/a", *a + 1);
    return *a + 1;
  });
  EXPECT_EQ(sum.value_or(0), 21) << sum.status();
  EXPECT_EQ(runs, 3);
}

TEST_F(Transactions, EndlessConflictsEndAtTheTimeoutAndAnErrorWritesNothing) {
  const Status endless = Transact(kv_.WithTimeout(Milliseconds(100)), [&](Transaction& txn) {
    (void)txn.Get("k/a");
    Fill("a");
    txn.Put("never", 1);
  });
  EXPECT_EQ(endless.code(), Code::kDeadlineExceeded) << endless;
  const Status refused = Transact(kv_, [](Transaction& txn) {
    txn.Put("never", 1);
    return Aborted("the function's own error");
  });
  EXPECT_EQ(refused, Aborted("the function's own error"));
  EXPECT_EQ(StoredKeys(), "k/a ");
}

TEST_F(Transactions, ConcurrentOrdersSellExactlyTheStock) {
  ASSERT_TRUE(kv_.Put("stock", "9").ok());
  const auto buy = [&] {
    while (true) {
      const Result<Number> placed = Transact(kv_, [&](Transaction& txn) {
        txn.Add("stock", -1, {.min = 0});
        return txn.Add("sold", 1);
      });
      if (IsOutOfBounds(placed.status(), "stock")) return;
      ASSERT_TRUE(placed.ok()) << placed.status();
      EXPECT_GT(placed->value(), 0);
    }
  };
  std::thread other(buy);
  buy();
  other.join();
  Transaction txn(kv_);
  EXPECT_EQ(txn.Get<int>("sold").value(), 9);
  EXPECT_EQ(txn.Get<int>("stock").value(), 0);
}

TEST_F(Transactions, ManyKeysAreReadInTheirOrder) {
  Fill("ab");
  std::vector<std::string> keys = {"k/b"};
  for (int i = 0; i < 4500; ++i) keys.push_back("none/" + std::to_string(i));
  keys.emplace_back("k/a");
  const std::vector<Optional<KeyValue>> found = kv_.GetMany(keys).value();
  ASSERT_EQ(found.size(), keys.size());
  EXPECT_EQ(found.front().value().key + found.back().value().key, "k/bk/a");
  EXPECT_FALSE(found[1].has_value());
  Transaction txn(kv_);
  txn.Delete("k/b");
  txn.Add("k/a", 1);
  EXPECT_EQ(txn.GetMany<int>({"k/b", "k/a"}).value(), (std::vector<Optional<int>>{{}, 2}));
  EXPECT_EQ(txn.GetMany<int>(keys).value().back(), 2);
}

TEST_F(Transactions, MayHaveAThousandReadsAndAThousandWrites) {
  std::vector<std::string> keys;
  for (int i = 0; i < 1000; ++i) keys.push_back("k/" + std::to_string(i));
  Transaction txn(kv_);
  ASSERT_TRUE(txn.GetMany(keys).ok());
  for (const std::string& key : keys) txn.Put(key, 1);
  EXPECT_EQ(txn.Commit(), Status());
  EXPECT_EQ(Stored().size(), keys.size());
}

TEST_F(Transactions, ANumberThatIsReadBeforeTheCommitFailsIt) {
  const Status refused =
      Transact(kv_, [](Transaction& txn) { txn.Put("copy", txn.Add("n", 1).value()); });
  EXPECT_EQ(refused.code(), Code::kFailedPrecondition) << refused;
  EXPECT_EQ(StoredKeys(), "");
}

TEST_F(Transactions, JsonThatIsNestedTooDeeplyIsAnError) {
  ASSERT_TRUE(kv_.Put("deep", std::string(500'000, '[') + std::string(500'000, ']')).ok());
  Transaction txn(kv_);
  EXPECT_EQ(txn.Get<nlohmann::json>("deep").status().code(), Code::kFailedPrecondition);
  txn.Put("copy", nlohmann::json::parse(txn.Get("deep").value().value()));
  EXPECT_EQ(txn.Commit().code(), Code::kInvalidArgument);
}

TEST_F(Transactions, NegativeIdsSortFirstAndKeepTheirValue) {
  Transaction txn(kv_);
  for (const int id : {3, -1, -20}) txn.Put("k/" + KeyPart(id).text(), id);
  EXPECT_EQ(IdsOf(txn.List("k/")), "-20-13");
}

TEST_F(Transactions, ACounterCanBeChangedSeveralTimes) {
  const auto add_twice = [](Transaction& txn) {
    txn.Add("n", 5);
    return txn.Add("n", 2);
  };
  EXPECT_EQ(Transact(kv_, add_twice).value().value(), 7);
  const auto add_around_a_put = [](Transaction& txn) {
    txn.Add("n", 1);
    txn.Put("n", 2);
    return txn.Add("n", 10);
  };
  EXPECT_EQ(Transact(kv_, add_around_a_put).value().value(), 12);
}

TEST_F(Transactions, UpdatesKeepTheLease) {
  const LeaseId lease = Leases(client_).Grant({.ttl = kFarTtl}).value().id;
  for (const char* key : {"blind", "read"}) {
    ASSERT_TRUE(kv_.Put(key, "1", {.lease = lease}).ok());
  }
  const Status status = Transact(kv_, [](Transaction& txn) {
    txn.Put("blind", 2);
    txn.Put("read", txn.Get<int>("read").value().value() + 1);
  });
  ASSERT_EQ(status, Status());
  for (const auto& [key, kv] : Stored()) EXPECT_TRUE(kv.value == "2" && kv.lease == lease) << key;
}

boost::asio::awaitable<Result<int64_t>> RaiseVersion(Transaction& txn) {
  auto found = co_await txn.Get<mvccpb::KeyValue>("message", boost::asio::use_awaitable);
  mvccpb::KeyValue message = found.value_or(mvccpb::KeyValue());
  message.set_version(message.version() + 1);
  txn.Put("message", message);
  co_return message.version();
}

TEST_F(Transactions, CoroutinesLoseNoUpdateOfAProtobufMessage) {
  boost::asio::io_context context;
  int64_t sum = 0;
  const auto add = [&](const std::exception_ptr&, int64_t version) { sum += version; };
  for (int i = 0; i < 4; ++i)
    co_spawn(context, Transact(kv_, RaiseVersion, boost::asio::use_awaitable), add);
  context.run();
  EXPECT_EQ(sum, 1 + 2 + 3 + 4);
}

TEST_F(Transactions, TheCacheForgetsChangedValues) {
  const Cache cache(client_.WithPrefix(prefix_ + "k/"));
  EXPECT_EQ(cache.Get<int>("a").value(), std::nullopt);
  Fill("a");
  EXPECT_EQ(cache.Get<int>("a").value(), 1);
  EXPECT_EQ(cache.Get<int>("a").value(), 1);
  EXPECT_EQ(cache.hits(), 1U);
  ASSERT_TRUE(kv_.Put("k/a", "2").ok());
  while (cache.Get<int>("a").value() != 2) std::this_thread::sleep_for(Milliseconds(5));
}

TEST_F(Transactions, RepeatedAddsReadNothing) {
  Transaction txn(kv_);
  const Number first = txn.Add("sold", 2);
  txn.Add("sold", -1);
  EXPECT_EQ(IdsOf(txn.List("k/")), "");
  ASSERT_TRUE(kv_.Add("sold", 1).ok());
  ASSERT_EQ(txn.Commit(), Status());
  EXPECT_EQ(first.value(), 3);
  EXPECT_TRUE(kv_.Commit(Txn().If(NumberOf("sold") > -1, NumberOf("sold") == 2))->succeeded);
  const Status full = kv_.Add("sold", 1, {.max = 2}).status();
  EXPECT_TRUE(IsOutOfBounds(full, "sold")) << full;
  EXPECT_FALSE(IsOutOfBounds(full, "old"));
}

TEST_F(Transactions, ATtlOfZeroDoesNotMakeAKeyPermanent) {
  ASSERT_TRUE(kv_.Put("login", "", {.ttl = Milliseconds(0)}).ok());
  while (!Stored().empty()) std::this_thread::sleep_for(Milliseconds(20));
}

TEST_F(Transactions, APutKeepsOrChangesTheDeadline) {
  const auto deadline_after = [&](Expiry expiry) {
    EXPECT_EQ(Transact(kv_, [&](Transaction& txn) { txn.Put("k", 1, expiry); }), Status());
    return Stored()["k"].expires_at_ms;
  };
  const uint64_t first = deadline_after({.ttl = kFarTtl});
  EXPECT_NE(first, 0U);
  EXPECT_EQ(deadline_after({}), first);
  EXPECT_GT(deadline_after({.ttl = 2 * kFarTtl}), first);
  EXPECT_EQ(deadline_after({.never = true}), 0U);
  deadline_after({.ttl = Milliseconds(0)});
  while (!Stored().empty()) std::this_thread::sleep_for(Milliseconds(20));
}

TEST_F(Transactions, DeadlinesCanBeReadAndRenewedAndSurviveSwapAndUndo) {
  const Result<PutResult> put = kv_.Put("k", "1", {.ttl = kFarTtl});
  ASSERT_TRUE(put.ok()) << put.status();
  const uint64_t deadline_ms = Stored()["k"].expires_at_ms;
  ASSERT_TRUE(kv_.Swap("k", put->header.revision, "2")->swapped);
  EXPECT_EQ(Stored()["k"].expires_at_ms, deadline_ms);
  ASSERT_TRUE(kv_.Put("k", "3").ok());
  EXPECT_FALSE(kv_.TimeToLive("k")->left.has_value());
  const History history(kv_);
  const UndoRequest undo{.range = KeyRange::All(), .to = Moment::AtRevision(put->header.revision)};
  ASSERT_EQ(history.Undo(history.PlanUndo(undo).value()).status, Status());
  EXPECT_EQ(Stored()["k"].expires_at_ms, deadline_ms);
  ASSERT_TRUE(kv_.Renew("k", 2 * kFarTtl).ok());
  EXPECT_TRUE(kv_.TimeToLive("k")->left > kFarTtl);
  EXPECT_EQ(kv_.Renew("k", {}).status().code(), Code::kInvalidArgument);
  EXPECT_EQ(kv_.Renew("gone", kFarTtl).status().code(), Code::kNotFound);
}

TEST_F(Transactions, MayListManyKeysAndSetTtls) {
  for (int half = 0; half < 2; ++half) {
    const Status filled = Transact(kv_, [&](Transaction& txn) {
      for (int i = 0; i < 70; ++i) txn.Put("k/" + std::to_string(70 * half + i), i);
    });
    ASSERT_EQ(filled, Status());
  }
  const Status listed =
      Transact(kv_, [&](Transaction& txn) { txn.Put("count", txn.List("k/").value().size()); });
  EXPECT_EQ(listed, Status());
  const Status put = Transact(kv_, [](Transaction& txn) { txn.Put("a", 1, {.ttl = kFarTtl}); });
  EXPECT_EQ(put, Status());
}

// The suite passes members that require a certificate, and their CA.
TEST(RefusedCertificate, FailsACallAndAWatchWithoutATimeout) {
  Options options = LiveOptions();
  options.timeout = Milliseconds(0);
  const char* const ca = std::getenv("KEEL_CA");
  options.tls = TlsOptions{.trusted_ca_file = ca == nullptr ? "KEEL_CA is not set" : ca};
  const Client client(std::move(options));
  Watcher watcher(client, {.range = KeyRange::All()});
  for (const Status& status :
       {client.Put("k", "v").status(), client.Get("k").status(), watcher.Next().status()}) {
    EXPECT_NE(status.message().find("requires a certificate"), std::string_view::npos) << status;
    EXPECT_FALSE(IsOutcomeUnknown(status));
  }
}

}  // namespace
}  // namespace keel
