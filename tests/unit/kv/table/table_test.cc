// Tests single rules of tables and queues. The model covers their combinations.
#include "kv/table/table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/table_prefixes.h"
#include "kv/read/read_txn.h"
#include "kv/read/table_report.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/kv/table_model.h"

namespace keel::kv {
namespace {

TEST(TableModel, TheStoreAgreesWithIt) {
  for (uint64_t seed = 1; seed <= 4; ++seed)
    EXPECT_EQ(CompareTablesWithModel(seed, 1'500), "") << seed;
}

class TableTest : public testing::Test {
 protected:
  TableTest() {
    world_.Apply(TableOp{.name = "t", .indexes = {{{"user"}}, {{"mail"}, true}}});
    world_.Apply(TableOp{.name = "q", .is_queue = true, .attempts_max = 1});
  }

  // Returns "ok", or the error with its details. A refusal must change nothing.
  std::string Try(Operation operation, const Origin& origin = {}) {
    const Revision before = world_.store().state().revision;
    last_ = world_.Apply(std::move(operation), origin);
    if (last_.error == KvError::kNone) return "ok";
    EXPECT_EQ(last_.revision, before);
    const auto* refused = std::get_if<RefusedKey>(&last_.answer);
    return std::string(KvErrorText(last_.error)) + (refused ? ": " + refused->details : "");
  }
  std::string Run(std::vector<RequestOp> ops, const Origin& origin = {}) {
    return Try(TxnOp{.success = std::move(ops)}, origin);
  }
  template <class Type>
  Type Last() {
    return std::get<Type>(std::get<TxnResult>(last_.answer).results.back());
  }
  Table Defined(const std::string& name = "t") {
    return ReadTable(*world_.store().view(), name, world_.store().state().revision)->value();
  }
  uint64_t CountEntries() {
    const KeyRange entries = PrefixRange(std::string(kTablesPrefix) + "index/");
    return world_.store().view()->Range({.keys = entries, .count_only = true})->count;
  }
  int Step() {
    int steps = 0;
    for (; world_.store().view()->has_table_work(); ++steps) {
      world_.Apply(TableOp{.action = TableAction::kStep});
      world_.Restart();
    }
    return steps;
  }
  static InsertOp Insert(const std::string& value) { return {.table = "t", .value = value}; }
  static InsertOp Enqueue(const std::string& body) {
    return {.table = "q", .value = body, .is_task = true};
  }
  static auto Has(const std::string& text) { return testing::HasSubstr(text); }

  StoreWorld world_;
  Outcome last_;
};

TEST_F(TableTest, ALongIdIsRefusedAndFailsANewIndex) {
  const std::string id(512, 'i');
  EXPECT_EQ(Try(PutOp{.key = "t/" + id, .value = R"({"user":1})"}), "ok");
  EXPECT_THAT(Try(PutOp{.key = "t/i" + id, .value = R"({"user":1})"}), Has("id of a row"));
  EXPECT_EQ(Try(PutOp{.key = "new/i" + id, .value = R"({"user":1})"}), "ok");
  world_.Apply(TableOp{.name = "new", .indexes = {{{"user"}}}});
  EXPECT_THAT(Defined("new").indexes.front().failure, Has("id of a row"));
}

TEST_F(TableTest, AnEntryOfAnIndexIsNeverALongKey) {
  const std::string row = R"({"user":")" + std::string(500, 'u') + R"("})";
  EXPECT_EQ(Try(PutOp{.key = "t/" + std::string(458, 'i'), .value = row}), "ok");
  EXPECT_THAT(Try(PutOp{.key = "t/" + std::string(459, 'i'), .value = row}), Has("960 bytes"));
}

TEST_F(TableTest, AValueThatDoesNotFitIsRefusedWithItsField) {
  for (const std::string& value : {std::string("1.5"), std::string("[]"), std::string("1e2"),
                                   "\"" + std::string(513, 'x') + "\""}) {
    EXPECT_THAT(Try(PutOp{.key = "t/a", .value = "{\"user\":" + value + "}"}),
                Has("field \"user\""));
  }
  EXPECT_THAT(Try(PutOp{.key = "t/a", .value = "text"}), Has("no JSON object"));
  EXPECT_THAT(Try(PutOp{.key = "t/", .value = "{}"}), Has("needs an id"));
  EXPECT_THAT(Run({AddOp{.key = "t/a", .delta = 1}}), Has("no JSON object"));
  EXPECT_THAT(Try(PutOp{.key = "q/" + IdOfNumber(1), .value = R"({"body":1})"}), Has("due_ms"));
  EXPECT_THAT(Run({Enqueue("{")}), Has("must be JSON"));
  EXPECT_EQ(Try(PutOp{.key = "t.other", .value = "text"}), "ok");
}

TEST_F(TableTest, InsertsNumberRowsWithoutGapsAndOthersReferToThem) {
  InsertOp task = Enqueue(R"({"kind":"ship"})");
  task.references = {{"order", 1}};
  EXPECT_THAT(Run({Insert("{}"), task}), Has("must refer to an earlier insert"));
  EXPECT_EQ(Run({Insert("{}"), Insert("{}"), task, ClaimOp{"q"}}), "ok");
  EXPECT_EQ(Run({ClaimOp{"q"}}), "ok");
  EXPECT_EQ(Last<ClaimResult>().body, R"({"kind":"ship","order":2})");
  for (const std::string& id : {IdOfNumber(3), IdOfNumber(70), std::string("05x")})
    world_.Put("t/" + id, "{}");
  EXPECT_EQ(Run({Insert("{}")}), "ok");
  EXPECT_EQ(Last<InsertResult>().number, 71u) << "imported rows must not be replaced";
  EXPECT_THAT(Run({InsertOp{.table = "t", .id = "05x", .value = "{}"}}), Has("already exists"));
  world_.Put(CounterKey("t"), std::to_string(INT64_MAX));
  EXPECT_THAT(Run({Insert("{}")}), Has("overflow"));
}

TEST_F(TableTest, AnUpdateKeepsUnknownFieldsAndTheDeadline) {
  world_.Apply(PutOp{.key = "t/a",
                     .value = R"({"state":"new","price":1.10,"to":{"city":"x","zip":7},"old":1})",
                     .ttl_ms = 500});
  const UpdateOp pay{.table = "t",
                     .id = "a",
                     .expected = R"({"state":"\u006eew","paid":null})",
                     .set = R"({"state":"paid","to":{"city":"y"},"zero":0})",
                     .base = R"({"state":"new","to":{"city":"x"},"zero":0,"old":1})"};
  const UpdateOp count{.table = "t", .id = "a", .add = {{"n", 2, 0, 4}}, .returns_row = true};
  EXPECT_EQ(Run({pay, count, count}), "ok");
  EXPECT_EQ(Last<UpdateResult>().value,
            R"({"state":"paid","price":1.10,"to":{"city":"y","zip":7},"zero":0,"n":4})");
  EXPECT_THAT(Run({pay}), Has("expected value: field \"state\""));
  EXPECT_THAT(Run({count}), Has("outside its bounds: field \"n\", value 4, delta 2, max 4"));
  EXPECT_EQ(world_.store().view()->Get("t/a", last_.revision)->value().expires_at_ms, 1'500u);
}

TEST_F(TableTest, AChangedListKeepsUnknownFieldsOrIsRefused) {
  // The program does not know the field "x". Single quotes stand for double ones.
  struct Case {
    std::string stored, before, after, wanted;
  };
  const std::string stored = R"( {'id':'a,]\'','x':1.0} , {'x':2, 'id':'b'})";
  const std::string a = R"({'id':'a,]\''})";
  const std::string known = a + ",{'id':'b'}";
  const std::string refused = "refused";
  for (const Case& one : std::vector<Case>{
           {stored, known, "7," + known + ",8", R"(7,{'id':'a,]\'','x':1.0},{'x':2, 'id':'b'},8)"},
           {stored, known, "{'id':'b'}", "{'x':2, 'id':'b'}"},
           {stored, known, "", ""},
           {"{'id':1,'x':1}", "{'id':1,'n':0}", "{'id':1,'n':0}", "{'id':1,'x':1,'n':0}"},
           {stored, known, a + ",{'id':'b','n':1}",
            R"({'id':'a,]\'','x':1.0},{'x':2,'id':'b','n':1})"},
           {stored, known, a + ",{'id':'c'}", refused},
           {stored, known, "{'id':'c'}", refused},
           {stored, known, "{'id':'b'}," + a, refused},
           {stored, known, "{'id':'b'},7," + a, refused},
           {stored, "{'id':'b'}," + a, a, refused},
           {"{'id':1,'x':1},{'id':1,'x':2}", "{'id':1},{'id':1}", "{'id':1}", refused},
           {"{'id':1,'n':1},{'n':2,'id':2}", "{'n':2,'id':2},{'n':1,'id':1}", "8,9", "8,9"},
           {"'user','admin'", "'admin','user'", "'user'", "'user'"}}) {
    const auto row = [](std::string list) {
      std::ranges::replace(list, '\'', '"');
      return R"({"list":[)" + list + "]}";
    };
    world_.Apply(PutOp{.key = "t/x", .value = row(one.stored)});
    const std::string said = Run({UpdateOp{.table = "t",
                                           .id = "x",
                                           .set = row(one.after),
                                           .base = row(one.before),
                                           .returns_row = true}});
    if (one.wanted == refused) {
      EXPECT_THAT(said, Has("could lose them")) << one.after;
    } else {
      ASSERT_EQ(said, "ok") << one.after;
      EXPECT_EQ(Last<UpdateResult>().value, row(one.wanted));
    }
  }
}

TEST_F(TableTest, ATransactionSwapsUniqueValuesButChangesNoKeyInTwoWays) {
  EXPECT_EQ(Run({Insert(R"({"mail":"a"})"), Insert(R"({"mail":"b"})")}), "ok");
  const UpdateOp first{.table = "t", .id = IdOfNumber(1), .set = R"({"mail":"b"})"};
  const UpdateOp second{.table = "t", .id = IdOfNumber(2), .set = R"({"mail":"a"})"};
  EXPECT_THAT(Run({first}), Has("unique index: field \"mail\""));
  EXPECT_EQ(Run({first, second}), "ok");
  const PutOp put{.key = "t/" + first.id, .value = "{}"};
  const DeleteRangeOp all{.keys = RowsOf("t")};
  for (const std::vector<RequestOp>& ops : std::vector<std::vector<RequestOp>>{
           {first, put},
           {put, first},
           {first, all, InsertOp{.table = "t", .id = first.id, .value = "{}"}},
           {all, Insert("{}")},
           {Insert("{}"), PutOp{.key = CounterKey("t"), .value = "0"}}}) {
    EXPECT_THAT(Run(ops), Has("duplicate key"));
  }
}

TEST_F(TableTest, ADeleteTakesBackAnEarlierWriteOfARowWithItsEntries) {
  const auto nested = [](RequestOp op) { return NestedTxn{{TxnOp{.success = {std::move(op)}}}}; };
  const auto put = [&](const std::string& key) {
    return nested(PutOp{.key = key, .value = R"({"mail":"b","user":1})"});
  };
  const auto remove = [&](const std::string& key) { return nested(DeleteRangeOp{{key}}); };
  world_.Put("t/old", R"({"mail":"a"})");
  const uint64_t entries = CountEntries();
  // The rows that are taken back do not occupy the unique value.
  EXPECT_EQ(Run({put("t/old"), put("t/new"), put("t/kept"), remove("t/old"), remove("t/new")}),
            "ok");
  EXPECT_EQ(Try(PutOp{.key = "t/kept", .value = R"({"mail":"a"})"}), "ok");
  EXPECT_EQ(CountEntries(), entries);
  const UpdateOp update{.table = "t", .id = "kept", .set = R"({"mail":"c"})"};
  EXPECT_EQ(Run({update, Insert(R"({"mail":"d"})"), DeleteRangeOp{RowsOf("t")}}), "ok");
  EXPECT_EQ(CountEntries(), 0u);
  EXPECT_EQ(world_.store().view()->Range({.keys = RowsOf("t")})->count, 0u);
}

TEST_F(TableTest, ClientsCannotChangeEntriesButCanDeleteEverything) {
  world_.sizes.step_changes_max = 8;
  world_.Restart();
  for (int i = 0; i < 50; ++i) Run({Insert(R"({"user":"ann"})"), Enqueue("1")});
  EXPECT_THAT(Try(PutOp{.key = DefinitionKey("t")}), Has("only the server"));
  EXPECT_THAT(Try(DeleteRangeOp{.keys = PrefixRange(kTablesPrefix)}), Has("only the server"));
  EXPECT_EQ(CountEntries(), 150u);
  EXPECT_EQ(Try(DeleteRangeOp{.keys = {{'\0'}, {'\0'}}}), "ok");
  EXPECT_EQ(std::get<DeleteRangeResult>(last_.answer).deleted, 102u) << "rows, tasks and counters";
  EXPECT_EQ(world_.store().state().live_keys, 2u) << "the definitions";
}

TEST_F(TableTest, AnIndexIsBuiltInStepsAndFailsWithTheNamesOfDuplicates) {
  for (int i = 0; i < 1'000; ++i) Run({Insert("{\"code\":" + std::to_string(i % 999) + "}")});
  const TableOp create{.name = "t", .indexes = {{{"code"}, true}}};
  const QueryOp query{.table = "t", .equal = R"({"code":5})"};
  EXPECT_EQ(Try(create), "ok");
  EXPECT_THAT(Run({query}), Has("still being built"));
  EXPECT_THAT(Run({Insert(R"({"code":1})")}), Has("unique index"));
  EXPECT_GE(Step(), 4);
  EXPECT_THAT(Defined().indexes.back().failure,
              Has("\"t/" + IdOfNumber(1) + "\" and \"t/" + IdOfNumber(1'000) + "\""));
  EXPECT_EQ(CountEntries(), 2'000u) << "those of the other two indexes";
  world_.Apply(DeleteRangeOp{.keys = {.begin = "t/" + IdOfNumber(1)}});
  EXPECT_EQ(Try(create), "ok");
  EXPECT_EQ(Defined().indexes.back().state, IndexState::kFailed);
  EXPECT_EQ(Try(TableOp{.name = "t", .indexes = create.indexes, .revives = true}), "ok");
  Step();
  EXPECT_EQ(Run({query}), "ok");
  EXPECT_THAT(Last<QueryResult>().rows, testing::SizeIs(1));
  const Revision built = last_.revision;
  EXPECT_EQ(world_.Apply(create).revision, built) << "a second create writes nothing";
  EXPECT_EQ(Try(TableOp{.action = TableAction::kDrop, .name = "t"}), "ok");
  Step();
  EXPECT_EQ(CountEntries(), 0u);
  EXPECT_EQ(world_.Get("t/" + IdOfNumber(2)), R"({"code":1})");
  QueryOp earlier = query;
  earlier.revision = built;
  EXPECT_EQ(ReadTxn(*world_.store().view(), {.success = {earlier}}, 0)->error, KvError::kNone);
}

TEST_F(TableTest, WrongDefinitionsAndQueriesAreRefused) {
  for (const char* name : {"", "a b", "a/", "t/inner", "__keel", "__keel/x"})
    EXPECT_THAT(Try(TableOp{.name = name}), Has("invalid request")) << name;
  EXPECT_EQ(Try(TableOp{.name = "shop/orders"}), "ok");
  EXPECT_THAT(Try(TableOp{.name = "shop"}), Has("within another"));
  EXPECT_THAT(Try(TableOp{.name = "q"}), Has("is a queue"));
  EXPECT_THAT(Try(TableOp{.name = "t", .indexes = {{{"a", "b", "c", "d"}}}}), Has("one to three"));
  EXPECT_THAT(Run({QueryOp{.table = "none"}}), Has("no such table"));
  EXPECT_THAT(Run({QueryOp{.table = "t", .equal = R"({"other":1})"}}), Has("no complete index"));
  EXPECT_THAT(Run({QueryOp{.table = "t", .equal = R"({"user":1.5})"}}), Has("needs a string"));
  EXPECT_THAT(Run({QueryOp{.table = "q", .equal = R"({"due_ms":null})"}}), Has("needs a string"));
  EXPECT_THAT(Run({QueryOp{.table = "t", .cursor = Hex("secret/")}}), Has("another query"));
  EXPECT_THAT(Run({QueryOp{.table = "t", .cursor = "t/1"}}), Has("another query"));
}

TEST_F(TableTest, ABoundMatchesOnlyValuesOfItsType) {
  for (const char* user : {"true", "1", "2", "3", "\"a\""})
    Run({Insert("{\"user\":" + std::string(user) + "}")});
  const auto count = [this](std::vector<QueryBound> bounds) {
    Run({QueryOp{.table = "t", .order_by = "user", .bounds = std::move(bounds)}});
    return Last<QueryResult>().rows.size();
  };
  EXPECT_EQ(count({}), 5u);
  EXPECT_EQ(count({{"2", false, true}}), 2u);
  EXPECT_EQ(count({{"2", false, false}}), 1u);
  EXPECT_EQ(count({{"2", true, true}}), 2u);
  EXPECT_EQ(count({{"2", true, false}}), 1u);
  EXPECT_EQ(count({{"2", true, false}, {"\"\"", false, true}}), 0u);
}

TEST_F(TableTest, FailingTasksBecomeDeadLettersAndBlockNoOthers) {
  for (int i = 0; i < 50; ++i) Run({Enqueue("\"poison\"")});
  for (int i = 0; i < 50; ++i) Run({ClaimOp{"q", 100}});
  world_.now_ms += 200;
  Run({Enqueue("\"good\"")});
  for (int i = 0; i < 4; ++i) Run({ClaimOp{"q"}});  // each buries 16
  const ClaimResult good = Last<ClaimResult>();
  EXPECT_EQ(good.body, "\"good\"");
  EXPECT_EQ(Run({SettleOp{"q", 7, {}, SettleAction::kRetry}}), "ok");
  const TableCounts counts = *CountTable(*world_.store().view(), Defined("q"), world_.now_ms + 5);
  EXPECT_EQ(std::tuple(counts.ready, counts.later, counts.dead, counts.oldest_ms),
            std::tuple(1u, 1u, 49u, 5u));
  world_.Apply(AlarmOp{.raise = true, .member = NodeId(1)});
  EXPECT_THAT(Run({Enqueue("1")}), Has("space exceeded"));
  EXPECT_EQ(Run({SettleOp{"q", good.number, good.claim}}), "ok");
  EXPECT_THAT(Run({SettleOp{"q", good.number, good.claim}}), Has("has ended"));
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(Run({ClaimOp{"q"}}), "ok");
    const ClaimResult task = Last<ClaimResult>();
    EXPECT_EQ(std::pair(task.number, task.attempts), std::pair(7UL, 1UL));
    EXPECT_EQ(Run({SettleOp{"q", 7, task.claim, SettleAction::kExtend}}), "ok");
    EXPECT_EQ(Run({SettleOp{"q", 7, task.claim, SettleAction::kRelease}}), "ok");
    EXPECT_THAT(Run({SettleOp{"q", 7, task.claim, SettleAction::kRelease}}), Has("has ended"));
  }
}

TEST_F(TableTest, ByDefaultAQueueTriesForADay) {
  constexpr uint64_t kHourMs = 3'600'000;
  world_.Apply(TableOp{.name = "mails", .is_queue = true});
  ASSERT_EQ(Run({InsertOp{.table = "mails", .value = "1", .is_task = true}}), "ok");
  const uint64_t began_ms = world_.now_ms;
  while (CountTable(*world_.store().view(), Defined("mails"), world_.now_ms)->dead == 0) {
    const std::string row =
        world_.store().view()->Range({.keys = PrefixRange("mails/")})->kvs.at(0).value;
    world_.now_ms = std::stoull(std::string(JsonFields::Parse(row)->Get(kDueField)));
    ASSERT_EQ(Run({ClaimOp{"mails"}}), "ok");
    ASSERT_EQ(Run({SettleOp{"mails", 1, Last<ClaimResult>().claim, SettleAction::kFail}}), "ok");
  }
  EXPECT_EQ((world_.now_ms - began_ms) / kHourMs, 24u);
}

TEST_F(TableTest, OneClaimBuriesOnlyOneLargeTask) {
  const std::string task =
      R"({"attempts":1,"due_ms":0,"body":")" + std::string(1'000'000, 'x') + "\"}";
  for (uint64_t number = 1; number <= 3; ++number)
    ASSERT_EQ(Try(PutOp{.key = RowKey("q", IdOfNumber(number)), .value = task}), "ok");
  ASSERT_EQ(Run({Enqueue("1")}), "ok");
  for (const uint64_t number : {0, 0, 0, 4}) {
    ASSERT_EQ(Run({ClaimOp{.queue = "q"}}), "ok");
    EXPECT_EQ(Last<ClaimResult>().number, number);
  }
}

TEST_F(TableTest, ATransactionMayFinishItsTaskTwice) {
  ASSERT_EQ(Run({Enqueue("1")}), "ok");
  ASSERT_EQ(Run({ClaimOp{.queue = "q"}}), "ok");
  const SettleOp finish{"q", 1, Last<ClaimResult>().claim, SettleAction::kFinish};
  EXPECT_THAT(Run({finish, SettleOp{"q", 1, Revision(1), SettleAction::kFinish}}),
              Has("has ended"));
  EXPECT_EQ(Run({finish, finish}), "ok");
  EXPECT_THAT(Run({finish, finish}), Has("has ended"));
}

TEST_F(TableTest, RowsWithoutTheirCounterKeepTheNumbersOfDeletedOnesUnused) {
  ASSERT_EQ(Try(PutOp{.key = RowKey("t", IdOfNumber(5)), .value = "{}"}), "ok");
  ASSERT_EQ(Run({Insert("{}")}), "ok");
  EXPECT_EQ(Last<InsertResult>().number, 6U);
}

TEST_F(TableTest, AQueueWhoseIndexHasFailedTakesNoTask) {
  ASSERT_EQ(Try(PutOp{.key = "jobs/readme", .value = "no task"}), "ok");
  world_.Apply(TableOp{.name = "jobs", .is_queue = true});
  Step();
  EXPECT_THAT(Run({InsertOp{.table = "jobs", .value = "1", .is_task = true}}),
              Has("no complete index"));
}

TEST_F(TableTest, PermissionsAreThoseOfTheRows) {
  Run({Insert("{}")});
  const auto auth = [this](AuthAction action, const std::string& name, Permission permission = {}) {
    world_.Apply(AuthOp{.action = action, .user = name, .role = name, .permission = permission});
  };
  for (const char* name : {"root", "reader", "writer"}) {
    for (const AuthAction action :
         {AuthAction::kUserAdd, AuthAction::kRoleAdd, AuthAction::kUserGrantRole}) {
      auth(action, name);
    }
  }
  auth(AuthAction::kRoleGrantPermission, "reader", {PermissionKind::kRead, RowsOf("t")});
  auth(AuthAction::kRoleGrantPermission, "writer", {PermissionKind::kWrite, RowsOf("t")});
  auth(AuthAction::kEnable, "");
  const Revision now = world_.store().auth().revision();
  const Origin reader{.user = "reader", .auth_revision = now};
  const Origin writer{.user = "writer", .auth_revision = now};
  EXPECT_EQ(Run({QueryOp{.table = "t", .order_by = "user"}}, reader), "ok");
  EXPECT_EQ(Run({Insert(R"({"user":1})")}, writer), "ok");
  EXPECT_THAT(Run({QueryOp{.table = "t"}}, writer), Has("permission denied"));
  EXPECT_THAT(Run({Insert("{}")}, reader), Has("permission denied"));
  for (const Origin& origin : {reader, writer}) {
    for (const RequestOp& op :
         std::vector<RequestOp>{UpdateOp{.table = "t", .id = IdOfNumber(1)}, Enqueue("1"),
                                ClaimOp{"q"}, SettleOp{"q", 1}}) {
      EXPECT_THAT(Run({op}, origin), Has("permission denied"));
    }
    EXPECT_THAT(Try(TableOp{.action = TableAction::kDrop, .name = "t"}, origin), Has("denied"));
  }
  // Only a plain index is the matter of those who write the rows.
  const auto drop = [&](std::vector<IndexShape> indexes) {
    return Try(TableOp{.action = TableAction::kDrop, .name = "t", .indexes = std::move(indexes)},
               {.user = "writer", .auth_revision = world_.store().auth().revision()});
  };
  const auto grant = [&](const KeyRange& keys) {
    world_.Apply(AuthOp{.action = AuthAction::kRoleGrantPermission,
                        .role = "writer",
                        .permission = {PermissionKind::kReadWrite, keys}},
                 {.user = "root", .auth_revision = world_.store().auth().revision()});
  };
  grant(RowsOf("t"));
  EXPECT_EQ(drop({{{"user"}}}), "ok");
  EXPECT_THAT(drop({{{"mail"}, true}}), Has("denied"));
  EXPECT_THAT(drop({}), Has("denied"));
  grant({.begin = DefinitionKey("t")});
  EXPECT_EQ(drop({{{"mail"}, true}}), "ok");
}

TEST_F(TableTest, AStandbyCopiesEntriesAndBuildsThemAgainOnlyAfterEtcd) {
  Run({Insert(R"({"user":"ann"})"), Insert(R"({"user":"bob"})")});
  world_.Apply(DeleteRangeOp{.keys = {.begin = "t/" + IdOfNumber(2)}});
  for (const bool is_from_etcd : {false, true}) {
    SourceUpdate update{.after = Revision(1),
                        .through = world_.store().state().revision,
                        .is_loading = true,
                        .is_from_etcd = is_from_etcd};
    for (const Event& event : world_.events) update.changes.push_back(event.kv);
    if (is_from_etcd) {
      const Revision at = update.through = update.through.Next();
      update.changes.push_back({"t/late", R"({"user":"ann"})", at, at, 1});
    }
    StoreWorld standby;
    ASSERT_EQ(standby.Apply(EncodeUpdate(update, SIZE_MAX).front()).error, KvError::kNone);
    standby.Apply(
        EncodeUpdate({.after = update.through, .through = update.through}, SIZE_MAX).front());
    ASSERT_EQ(standby.Apply(PromoteOp()).error, KvError::kNone);
    EXPECT_EQ(standby.store().view()->has_table_work(), is_from_etcd);
    while (standby.store().view()->has_table_work())
      standby.Apply(TableOp{.action = TableAction::kStep});
    standby.Put("t/new", R"({"user":"ann"})");
    last_ = standby.Apply(TxnOp{.success = {QueryOp{.table = "t", .equal = R"({"user":"ann"})"}}});
    EXPECT_THAT(Last<QueryResult>().rows, testing::SizeIs(is_from_etcd ? 3 : 2));
  }
}

TEST_F(TableTest, NoTaskIsAcceptedThatAClaimWouldBreak) {
  const std::string key = "q/" + IdOfNumber(9);
  const std::string body = "\"" + std::string(kRowBytesMax - 2, 'x') + "\"";
  EXPECT_THAT(Try(PutOp{.key = key, .value = R"({"body":1,"due_ms":0,"x":1})"}),
              Has("field \"x\""));
  EXPECT_THAT(Run({Enqueue("[" + body + "]")}), Has("field \"body\""));
  EXPECT_EQ(Run({Enqueue(body)}), "ok");
  EXPECT_EQ(Run({ClaimOp{"q"}}), "ok");
  EXPECT_EQ(
      Run({SettleOp{"q", 1, last_.revision, SettleAction::kFail, 0, std::string(9'000, '\1')}}),
      "ok");
}

TEST_F(TableTest, ACounterAndAnInsertShareATransaction) {
  const AddOp take{.key = "stock", .delta = -1, .min = -1};
  EXPECT_EQ(Run({take, Insert("{}")}), "ok");
  EXPECT_THAT(Run({Insert("{}"), take}), Has("outside its bounds"));
}

TEST_F(TableTest, LargeRowsCountInTheBudgetsOfMergesAndExpiries) {
  std::string wide = R"({"a":{"0":0)";
  for (int i = 1; i < 50'000; ++i) wide += ",\"" + std::to_string(i) + "\":0";
  for (int i = 0; i < 30; ++i)
    world_.Apply(PutOp{.key = "t/" + std::to_string(i), .value = wide + "}}", .ttl_ms = 1});
  const UpdateOp merge{.table = "t", .id = "0", .set = R"({"a":{"z":1}})", .base = R"({"a":{}})"};
  const Command command{.operation = TxnOp{.success = {merge}}, .budget_bytes = 20 * wide.size()};
  EXPECT_EQ(world_.ApplyBytes(EncodeCommand(command)).error, KvError::kOverBudget);
  world_.now_ms += 10;
  EXPECT_LT(std::get<DeleteRangeResult>(world_.Apply(ExpireKeysOp()).answer).deleted, 30u);
}

// These prices are part of the log's format, like those in budget_test.cc.
TEST_F(TableTest, ThePricesAreFrozen) {
  Run({Insert(R"({"user":"ann","mail":"a"})"), Enqueue("1")});
  std::vector<uint64_t> prices;
  for (const RequestOp& op : std::vector<RequestOp>{
           Insert(R"({"user":"ann","mail":"b"})"),
           UpdateOp{.table = "t", .id = IdOfNumber(1), .set = R"({"user":"bob"})"},
           QueryOp{.table = "t", .equal = R"({"user":"ann"})"}, ClaimOp{"q"}}) {
    Command command{.operation = TxnOp{.success = {op}}, .budget_bytes = 1};
    while (world_.ApplyBytes(EncodeCommand(command)).error == KvError::kOverBudget)
      ++command.budget_bytes;
    prices.push_back(command.budget_bytes);
  }
  EXPECT_THAT(prices, testing::ElementsAre(400, 449, 747, 596));
}

}  // namespace
}  // namespace keel::kv
