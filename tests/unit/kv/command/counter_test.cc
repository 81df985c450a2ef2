// Tests of counters in the store. The model test covers their combinations.
#include "kv/command/counter.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/auth/key_set.h"
#include "kv/read/read_txn.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class CounterTest : public testing::Test {
 protected:
  using Ops = std::vector<RequestOp>;

  // A transaction that fails must not change the revision.
  Outcome Send(const Ops& ops, const Origin& origin = {}) {
    const Revision before = world_.store().state().revision;
    const Outcome outcome = world_.Apply(TxnOp{.success = ops}, origin);
    EXPECT_TRUE(outcome.error == KvError::kNone || outcome.revision == before);
    return outcome;
  }
  static AddOp Draw(int64_t delta = 1) { return {.key = "next", .delta = delta}; }
  static NestedTxn Nest(TxnOp txn) { return {{std::move(txn)}}; }
  KeyValue Stored(const std::string& key) {
    return world_.store().view()->Get(key, world_.store().state().revision)->value();
  }

  StoreWorld world_;
};

TEST_F(CounterTest, AMissingKeyCountsAsZeroAndBothBoundsAreIncluded) {
  const Outcome first = Send({AddOp{.key = "n", .delta = -3, .min = -3, .max = -3}});
  EXPECT_EQ(std::get<AddResult>(std::get<TxnResult>(first.answer).results.at(0)).value, -3);
  for (const int64_t delta : {-1, 1}) {
    const Outcome refused =
        Send({PutOp{.key = "order"}, AddOp{.key = "n", .delta = delta, .min = -3, .max = -3}});
    EXPECT_EQ(refused.error, KvError::kOutOfBounds);
    EXPECT_EQ(std::get<RefusedKey>(refused.answer).key, "n");
  }
  EXPECT_EQ(world_.Get("n"), "-3");
  EXPECT_EQ(world_.Get("order"), "(none)");
}

TEST_F(CounterTest, APutThatOnlyCreatesReplacesNothingAndTakesTheAddBack) {
  const std::vector<RequestOp> append{AddOp{.key = "n", .delta = 1},
                                      PutOp{.key = "row", .value = "new", .create_only = true}};
  EXPECT_EQ(Send(append).error, KvError::kNone);
  world_.Put("row", "old");
  const Outcome refused = Send(append);
  EXPECT_EQ(refused.error, KvError::kKeyExists);
  EXPECT_EQ(std::get<RefusedKey>(refused.answer).key, "row");
  EXPECT_EQ(world_.Get("row"), "old");
  EXPECT_EQ(world_.Get("n"), "1");
}

TEST_F(CounterTest, ReachesBothEndsOf64BitsButDoesNotWrap) {
  for (const int64_t end : {INT64_MIN, INT64_MAX}) {
    world_.Put("n", "0");
    EXPECT_EQ(Send({AddOp{.key = "n", .delta = end}}).error, KvError::kNone);
    EXPECT_EQ(Send({AddOp{.key = "n", .delta = end < 0 ? -1 : 1}}).error, KvError::kOverflow);
    EXPECT_EQ(world_.Get("n"), std::to_string(end));
  }
}

TEST_F(CounterTest, OnlyDigitsWithAnOptionalMinusSignAreANumber) {
  const TxnOp read{.compares = {{.keys = {.begin = "n"}, .target = CompareTarget::kNumber}}};
  for (const char* value :
       {"", "-", "+1", " 1", "1\n", "1.0", "0x1", "9223372036854775808", "000000000000000000001"}) {
    SCOPED_TRACE(value);
    world_.Put("n", value);
    EXPECT_EQ(Send({AddOp{.key = "n"}}).error, KvError::kNotANumber);
    const Outcome applied = world_.Apply(read);
    EXPECT_EQ(applied.error, KvError::kNotANumber);
    EXPECT_EQ(ReadTxn(*world_.store().view(), read, 0).value(), applied);
  }
  world_.Put("n", "-007");
  Send({AddOp{.key = "n", .delta = 10}});
  EXPECT_EQ(world_.Get("n"), "3");
}

TEST_F(CounterTest, KeepsTheLeaseOrTheDeadline) {
  world_.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  Send({PutOp{.key = "leased", .value = "1", .lease = LeaseId(1)},
        PutOp{.key = "expiring", .value = "1", .ttl_ms = 500}});
  world_.now_ms += 100;
  Send({AddOp{.key = "leased", .delta = 1}, AddOp{.key = "expiring", .delta = 1}});
  EXPECT_EQ(Stored("leased").lease, LeaseId(1));
  EXPECT_EQ(Stored("expiring").expires_at_ms, world_.now_ms + 400);
}

TEST_F(CounterTest, ConditionsSeeTheOldNumberAndRangesTheNewOne) {
  const Compare is_zero{.keys = {.begin = "next"}, .target = CompareTarget::kNumber};
  const Outcome outcome = Send({Draw(), RangeRequest{.keys = {.begin = "next"}},
                                Nest({.compares = {is_zero}, .success = {PutOp{.key = "old"}}})});
  const auto& results = std::get<TxnResult>(outcome.answer).results;
  EXPECT_EQ(std::get<RangeResult>(results.at(1)).kvs.at(0).value, "1");
  EXPECT_EQ(world_.Get("old"), "");
}

TEST_F(CounterTest, ATransactionCannotAlsoPutOrDeleteACounter) {
  const std::vector<Ops> duplicates = {{Draw(), PutOp{.key = "next"}},
                                       {DeleteRangeOp{{"next"}}, Draw()},
                                       {Draw(), Nest({.success = {DeleteRangeOp{{"n", "o"}}}})}};
  for (size_t i = 0; i < duplicates.size(); ++i) {
    EXPECT_EQ(Send(duplicates[i]).error, KvError::kDuplicateKey) << i;
  }
  EXPECT_EQ(Send({Draw(), DeleteRangeOp{{"n", "next"}}}).error, KvError::kNone);
}

TEST_F(CounterTest, RepeatedAddsMakeOneVersionAndEachHasItsBounds) {
  const AddOp take{.key = "next", .delta = -2, .min = 0};
  EXPECT_EQ(Send({Draw(3), take, take, Draw(9)}).error, KvError::kOutOfBounds);
  EXPECT_EQ(Send({Draw(5), take, Nest({.success = {take}})}).error, KvError::kNone);
  EXPECT_EQ(std::pair(Stored("next").value, Stored("next").version),
            std::pair(std::string("1"), 1ul));
}

TEST_F(CounterTest, AnAddNeedsThePermissionToReadAndToWrite) {
  const auto grant = [](PermissionKind kind, const KeyRange& keys) {
    return AuthOp{
        .action = AuthAction::kRoleGrantPermission, .role = "r", .permission = {kind, keys}};
  };
  for (const AuthOp& op :
       std::vector<AuthOp>{{.action = AuthAction::kUserAdd, .user = "root"},
                           {.action = AuthAction::kUserGrantRole, .user = "root", .role = "root"},
                           {.action = AuthAction::kUserAdd, .user = "ann"},
                           {.action = AuthAction::kRoleAdd, .role = "r"},
                           grant(PermissionKind::kReadWrite, {"next"}),
                           grant(PermissionKind::kRead, {"readable"}),
                           grant(PermissionKind::kWrite, {"writable"}),
                           {.action = AuthAction::kUserGrantRole, .user = "ann", .role = "r"},
                           {.action = AuthAction::kEnable}}) {
    ASSERT_EQ(world_.Apply(op).error, KvError::kNone);
  }
  const Origin ann{.user = "ann", .auth_revision = world_.store().auth().revision()};
  for (const char* key : {"readable", "writable"}) {
    // The bounds are broken too, but that must tell the user nothing.
    const AddOp add{.key = key, .min = 1};
    EXPECT_EQ(Send({add}, ann).error, KvError::kPermissionDenied) << key;
  }
  EXPECT_EQ(Send({Draw()}, ann).error, KvError::kNone);
}

TEST_F(CounterTest, AFullStoreRefusesAnAdd) {
  world_.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace});
  EXPECT_EQ(Send({Draw()}).error, KvError::kNoSpace);
}

TEST_F(CounterTest, ARetryGetsItsFirstNumberOrRefusalEvenAfterARestart) {
  world_.Apply(SessionOpenOp{SessionId(1)});
  const TxnOp txn{.success = {AddOp{.key = "n", .delta = 1, .max = 1}}};
  const Outcome added = world_.Apply(txn, {.session = SessionId(1), .sequence = 1});
  const Outcome refused = world_.Apply(txn, {.session = SessionId(1), .sequence = 2});
  EXPECT_EQ(refused.error, KvError::kOutOfBounds);
  world_.Put("n", "0");
  world_.Restart();
  EXPECT_EQ(world_.Apply(txn, {.session = SessionId(1), .sequence = 1}), added);
  EXPECT_EQ(world_.Apply(txn, {.session = SessionId(1), .sequence = 2}), refused);
  EXPECT_EQ(world_.Get("n"), "0");
}

TEST(KeySetOverlap, NeedsOneCommonKey) {
  const KeySet set(std::vector<KeyRange>{{"b", "d"}, {"x"}});
  for (const KeyRange& keys : {KeyRange{"a", "c"}, KeyRange{"c"}, KeyRange{"e", "y"}}) {
    EXPECT_TRUE(set.Overlaps(keys)) << keys.begin;
  }
  for (const KeyRange& keys : {KeyRange{"a", "b"}, KeyRange{"d", "x"}, KeyRange{"y"}}) {
    EXPECT_FALSE(set.Overlaps(keys)) << keys.begin;
  }
}

}  // namespace
}  // namespace keel::kv
