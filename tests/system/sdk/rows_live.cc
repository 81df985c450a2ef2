// Tests that rows and values keep their types on their way through real members.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <map>
#include <memory_resource>
#include <string>
#include <vector>

#include "keel/asio.h"
#include "keel/json.h"
#include "keel/keel.h"
#include "tests/system/sdk/live_options.h"

namespace keel {
namespace {

enum class Progress : uint8_t { kNew, kPaid, kNameless };
KEEL_ENUM(Progress, {kNew, "new"}, {kPaid, "paid"})
struct SaleLine {
  std::string item;
};
KEEL_JSON(SaleLine, item)
struct Sale {
  Progress progress = Progress::kNew;
  std::chrono::sys_time<std::chrono::milliseconds> placed;
  std::optional<std::vector<std::byte>> token;
  std::optional<std::string> code;
  std::vector<SaleLine> lines;
};
KEEL_JSON(Sale, progress, placed, token, code, lines)

struct Celsius {
  int degrees = 0;
};

}  // namespace

template <>
struct Codec<Celsius> {
  static Result<Celsius> Decode(std::string_view bytes) {
    return Celsius{std::stoi(std::string(bytes))};
  }
};

namespace {

class Rows : public testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(sales_.Create(kv_), Status()); }
  [[nodiscard]] std::string IdsFoundBy(const Query<Sale>& query) const {
    std::string ids;
    for (const TableRow<Sale>& row : OrThrow(sales_.Query(kv_, query)).rows) ids += row.id.text();
    return ids;
  }

  Client client_{LiveOptions()};
  const Kv kv_ = client_.WithPrefix(
      std::string(testing::UnitTest::GetInstance()->current_test_info()->name()) + "/");
  const Table<Sale> sales_{"sales",
                           {IndexOn(&Sale::progress, &Sale::placed), UniqueIndexOn(&Sale::token),
                            UniqueIndexOn(&Sale::code, &Sale::progress)}};
};

TEST_F(Rows, AQueryTakesAnEnumAndARangeOfTimes) {
  const std::chrono::sys_days day = std::chrono::year(2024) / 5 / 6;
  for (const int ms : {1'500, 1'000, 0, -1}) {
    ASSERT_TRUE(sales_.Insert(kv_, {.placed = day + Milliseconds(ms)}).ok());
  }
  ASSERT_TRUE(
      kv_.Put("sales/x", R"({"progress":"new","placed":"2024-05-06T02:00:01.2+02:00"})").ok());
  const auto fresh = Where(&Sale::progress, Progress::kNew);
  EXPECT_EQ(IdsFoundBy(fresh.OrderBy(&Sale::placed)), "432x1");
  EXPECT_EQ(
      IdsFoundBy(fresh.AtLeast(&Sale::placed, day).Below(&Sale::placed, day + Milliseconds(1'500))),
      "32x");
  EXPECT_EQ(IdsFoundBy(fresh.Above(&Sale::placed, day + std::chrono::nanoseconds(1'000))), "2x1");

  const auto pay = Expect(&Sale::placed, day + Milliseconds(1'200))
                       .Set(&Sale::progress, Progress::kPaid)
                       .Set(&Sale::placed, day);
  ASSERT_EQ(sales_.Update(kv_, "x", pay), Status());
  EXPECT_EQ(IdsFoundBy(Where(&Sale::progress, Progress::kPaid)), "x");
  EXPECT_EQ(OrThrow(kv_.Get<std::string>("sales/x")),
            R"({"progress":"paid","placed":"2024-05-06T00:00:00Z"})");
  EXPECT_EQ(sales_.Insert(kv_, {.progress = Progress::kNameless}).status().code(),
            Code::kInvalidArgument);
}

TEST_F(Rows, AnErrorNamesTheViolatedIndex) {
  const std::vector token{std::byte{0xff}};
  ASSERT_TRUE(sales_.InsertWithId(kv_, 7, {.token = token, .code = "c"}).ok());
  EXPECT_EQ(IdsFoundBy(Where(&Sale::token, token)), "7");
  EXPECT_EQ(DetailsOf(sales_.Insert(kv_, {.token = token}).status()).index, "token");
  const Status twin = Transact(kv_, [&](Transaction& txn) { sales_.Insert(txn, {.code = "c"}); });
  EXPECT_EQ(DetailsOf(twin).index, "code,progress");
  const ErrorDetails same_id = DetailsOf(sales_.InsertWithId(kv_, 7, {}));
  EXPECT_EQ(same_id.kind, ErrorKind::kAlreadyExists);
  EXPECT_EQ(same_id.index, "");
}

TEST_F(Rows, ARowThatDoesNotFitFailsItsQueryUnlessItIsSkipped) {
  ASSERT_TRUE(kv_.Put(sales_.KeyOf(1), R"({"lines":[{"item":null}]})").ok());
  ASSERT_TRUE(sales_.InsertWithId(kv_, 2, {}).ok());
  const Status error = sales_.Query(kv_, {}).status();
  EXPECT_TRUE(error.message().starts_with("the row '1' of the table 'sales'")) << error;
  EXPECT_EQ(DetailsOf(error).key, sales_.KeyOf(1));
  EXPECT_EQ(sales_.Get(kv_, 1).status(), error);
  EXPECT_EQ(sales_.GetRow(kv_, 1).status(), error);

  const auto skipping = Query<Sale>().SkipUnfit().Limit(1);
  const RowPage<Sale> page = OrThrow(sales_.Query(kv_, skipping));
  EXPECT_TRUE(page.rows.empty());
  ASSERT_EQ(page.unfit.size(), 1U);
  EXPECT_EQ(page.unfit[0].error, error);
  EXPECT_EQ(IdsFoundBy(skipping.After(page.cursor)), "2");

  std::vector<SaleLine> lines{{"teapot"}};
  EXPECT_EQ(sales_.Update(kv_, page.unfit[0].id, Set(&Sale::lines, std::move(lines))), Status());
  EXPECT_EQ(IdsFoundBy({}), "12");
}

TEST_F(Rows, ATaskThatDoesNotFitFailsItsClaim) {
  const Queue<SaleLine> lines("lines");
  ASSERT_EQ(lines.Create(kv_), Status());
  const Queue<std::map<std::string, int>> counts("lines");
  ASSERT_TRUE(counts.Enqueue(kv_, {{"item", 1}}).ok());
  const Status error = lines.Claim(kv_, {.timeout = std::chrono::minutes(10)}).status();
  EXPECT_TRUE(error.message().starts_with("the body of task 1")) << error;
}

TEST_F(Rows, ALoopOutlivesATemporaryResult) {
  const std::string item(100, 'x');
  ASSERT_TRUE(sales_.Insert(kv_, {.lines = {{item}}}).ok());
  std::string items;
  for (const SaleLine& line : OrThrow(sales_.Get(kv_, 1)).value().lines) items += line.item;
  for (const SaleLine& line : (**sales_.Get(kv_, 1)).lines) items += line.item;
  EXPECT_EQ(items, item + item);
  static_assert(std::same_as<decltype(OrThrow(sales_.Get(kv_, 1)).value()), Sale>);
  static_assert(std::same_as<decltype(**kv_.Get("k")), KeyValue>);
  static_assert(std::same_as<decltype(OrThrow(kv_.Commit(Txn())).Get(0)), GetResult>);
  const Optional<Sale> missing = OrThrow(sales_.Get(kv_, 2));
  EXPECT_THROW((void)missing->lines.size(), Error);
}

TEST_F(Rows, AnIdBeyondInt64IsTheTextOfItsDigits) {
  for (const uint64_t id : {uint64_t{1} << 63, UINT64_MAX}) {
    ASSERT_EQ(sales_.InsertWithId(kv_, id, {}), Status());
    EXPECT_EQ(IdsFoundBy({}), std::to_string(id));
    const TableRow<Sale> row = OrThrow(sales_.GetRow(kv_, std::to_string(id))).value();
    EXPECT_THROW((void)row.number(), Error);
    ASSERT_EQ(sales_.Delete(kv_, id), Status());
    EXPECT_EQ(IdsFoundBy({}), "");
  }
}

TEST_F(Rows, AKeyTakesAndReturnsAnyValue) {
  ASSERT_TRUE(kv_.Put("stock", 0).ok());
  EXPECT_EQ(OrThrow(kv_.Add("stock", 2)).value, 2);
  EXPECT_EQ(OrThrow(kv_.Get<int>("stock")), 2);
  EXPECT_EQ(OrThrow(kv_.GetMany<int>({"none", "stock"})), (std::vector<Optional<int>>{{}, 2}));
  EXPECT_EQ(OrThrow(kv_.Get<bool>("none")), std::nullopt);

  const SaleLine line{"cup"};
  ASSERT_TRUE(kv_.Put("line", line, {.ttl = std::chrono::hours(1)}).ok());
  EXPECT_EQ(OrThrow(kv_.Get<SaleLine>("line")).value().item, "cup");
  EXPECT_EQ(kv_.Get<int>("line").status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(kv_.GetMany<int>({"stock", "line"}).status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(kv_.Put("line", Progress::kNameless).status().code(), Code::kInvalidArgument);
}

TEST_F(Rows, EveryKindOfStringIsText) {
  struct Name : std::string {};
  OrThrow(kv_.Put("derived", Name{"ann"}));
  OrThrow(kv_.Put("list", std::vector<std::pmr::string>{"bob"}));
  EXPECT_EQ(OrThrow(kv_.Get<std::string>("derived")), "ann");
  EXPECT_EQ(OrThrow(kv_.Get<std::pmr::string>("derived")), "ann");
  EXPECT_EQ(OrThrow(kv_.Get<std::string>("list")), R"(["bob"])");
}

TEST_F(Rows, AnEnumKeepsItsNameInADocument) {
  const nlohmann::json row = {{"progress", Progress::kPaid}};
  EXPECT_EQ(row.dump(), R"({"progress":"paid"})");
  EXPECT_EQ(row["progress"].get<Progress>(), Progress::kPaid);
}

TEST_F(Rows, AMissingOneOfManyThrows) {
  OrThrow(kv_.Put("two", 2));
  std::vector<Optional<int>> found = OrThrow(kv_.GetMany<int>({"two", "none"}));
  EXPECT_THROW((void)*found[1], Error);
}

TEST_F(Rows, TheNumberOfAWriteThatWasNotCommittedIsAnError) {
  Number sold;
  const Status status = Transact(kv_, [&](Transaction& txn) {
    sold = txn.Add("sold", 1);
    txn.Add("stock", -1, {.min = 0});
  });
  ASSERT_TRUE(IsOutOfBounds(status));
  EXPECT_THROW((void)sold.value(), Error);
}

TEST_F(Rows, ASecondBoundOfOneKindIsRefused) {
  const auto twice =
      OrderBy(&SaleLine::item).AtLeast(&SaleLine::item, "b").AtLeast(&SaleLine::item, "a");
  const Status refused = Table<SaleLine>("lines").Query(kv_, twice).status();
  EXPECT_NE(refused.message().find("given twice"), std::string::npos) << refused;
}

TEST_F(Rows, AWorkerMayStopItself) {
  const Queue<SaleLine> queue("stops");
  OrThrow(queue.Create(kv_));
  std::atomic<bool> has_returned = false;
  QueueWorker worker = queue.Work(kv_, [&](const ClaimedTask<SaleLine>&, Transaction&) {
    worker.Stop();
    has_returned = true;
    has_returned.notify_all();
  });
  const SaleLine line{"cup"};
  OrThrow(queue.Enqueue(kv_, line));
  has_returned.wait(false);
}

// The library's own statics may not exist yet when these are made.
const KeyRange kEarlyRange = KeyRange::From("a");
const bool kThrowsEarly = [] {
  try {
    return Result<bool>(NotFound("none")).value();
  } catch (const Error&) {
    return true;
  }
}();
TEST(BeforeMain, RangesAndResultsWork) { EXPECT_TRUE(kEarlyRange.Contains("z") && kThrowsEarly); }

TEST_F(Rows, ACodecThatThrowsFailsOnlyItsRead) {
  ASSERT_TRUE(kv_.Put("weather", "warm").ok());
  EXPECT_EQ(kv_.Get<Celsius>("weather").status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(Cache(kv_).Get<Celsius>("weather").status().code(), Code::kFailedPrecondition);
}

}  // namespace
}  // namespace keel
