// A table of the server (docs/reference/tables.md), whose rows are JSON objects of one C++ type.
//
//   const Table<Order> orders("orders", {IndexOn(&Order::user), UniqueIndexOn(&Order::request)});
//   Status created = orders.Create(client);
//
//   Result<int64_t> number = orders.Insert(client, {.user = "ann", .item = "teapot"});
//   Result<RowPage<Order>> page = orders.Query(client, Where(&Order::user, "ann").Limit(20));
//
// The first argument of each call is a Kv, such as the Client, or a Transaction. With a Kv the call
// takes effect at once. With a Transaction a write waits in memory, and the commit reports its
// error. Later reads of that transaction see it. Each call that waits can take a completion token
// instead (keel/async.h). keel/query.h has the indexes, queries and updates.
//
// A Table is an immutable description, which any thread may use.
#pragma once

#include <concepts>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/query.h"
#include "keel/table_row.h"
#include "keel/transaction.h"

namespace keel {

template <class T>
class Table {
 public:
  // The type whose members name the fields.
  using Fields = std::conditional_t<internal::ListsFields<T>, T, Untyped>;

  explicit Table(std::string name, const std::vector<RowIndex<Fields>>& indexes = {})
      : calls_(std::move(name)) {
    for (const RowIndex<Fields>& index : indexes) indexes_.push_back(index.parts());
  }

  // ---- indexes; each call returns a Status ----

  // Creates the table, or the indexes that it lacks, and waits until they are complete. An index
  // that was dropped stays so, with a warning on standard error. One that has failed is an error.
  template <class Token = Blocking>
  auto Create(const Kv& kv, Token&& token = {}) const {
    const TableDefinition table{.name = name(), .indexes = indexes_};
    return kv.CreateTable(table, std::forward<Token>(token));
  }
  // Like Create(), but also builds the indexes that were dropped or have failed.
  template <class Token = Blocking>
  auto RebuildIndexes(const Kv& kv, Token&& token = {}) const {
    const TableDefinition table{.name = name(), .indexes = indexes_, .revive = true};
    return kv.CreateTable(table, std::forward<Token>(token));
  }
  // The index need not be one of those that this Table declares. If the type no longer has its
  // field, name that by text: IndexOn("user").
  template <class Row, class Token = Blocking>
  auto DropIndex(const Kv& kv, const RowIndex<Row>& index, Token&& token = {}) const {
    const DropIndexRequest drop{name(), index.parts()};
    return kv.DropIndex(drop, std::forward<Token>(token));
  }

  // ---- reads ----

  // Returns a Result<Optional<T>>, which holds nothing if there is no such row. A field that
  // refers to an insert of the running transaction can be read only into a Reference.
  template <class Token = Blocking>
  auto Get(const KvOrTransaction& from, const RowId& id, Token&& token = {}) const {
    const auto decode = [calls = calls_](const internal::ReadResult& read) {
      return internal::DecodeFirstRow<T>(calls, read.answers[0], read.inserts);
    };
    return from->Fetch(calls_.PlanGets(*from, {id}, {}), decode, std::forward<Token>(token));
  }

  // Returns a Result<Optional<TableRow<T>>>, with all fields or those of a Select().
  template <class Token = Blocking>
  auto GetRow(const KvOrTransaction& from, const RowId& id, const Selection<Fields>& fields = {},
              Token&& token = {}) const {
    const auto decode =
        [calls = calls_](const internal::ReadResult& read) -> Result<Optional<TableRow<T>>> {
      if (read.answers[0].rows.empty()) return std::nullopt;
      KEEL_ASSIGN_OR_RETURN(RowPage<T> page, DecodePage(calls, read, /*skips_unfit=*/false));
      return std::move(page.rows.front());
    };
    return from->Fetch(calls_.PlanGets(*from, {id}, fields.parts()), decode,
                       std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<Selection<Fields>> Token>
  auto GetRow(const KvOrTransaction& from, const RowId& id, Token&& token) const {
    return GetRow(from, id, {}, std::forward<Token>(token));
  }

  // Returns a Result<std::vector<Optional<T>>> in the order of the ids, read at one revision.
  template <class Token = Blocking>
  auto GetMany(const KvOrTransaction& from, const std::vector<RowId>& ids,
               Token&& token = {}) const {
    const auto decode =
        [calls = calls_](const internal::ReadResult& read) -> Result<std::vector<Optional<T>>> {
      std::vector<Optional<T>> values;
      for (const QueryResult& answer : read.answers) {
        KEEL_ASSIGN_OR_RETURN(auto value, internal::DecodeFirstRow<T>(calls, answer, read.inserts));
        values.push_back(std::move(value));
      }
      return values;
    };
    return from->Fetch(calls_.PlanGets(*from, ids, {}), decode, std::forward<Token>(token));
  }

  // These two name rows for Transaction::Read(), with all fields or those of a Select().
  [[nodiscard]] RowRead<T, false> ById(const RowId& id,
                                       const Selection<Fields>& fields = {}) const {
    return {calls_, {id}, fields.parts()};
  }
  [[nodiscard]] RowRead<T, true> ByIds(std::vector<RowId> ids,
                                       const Selection<Fields>& fields = {}) const {
    return {calls_, std::move(ids), fields.parts()};
  }

  // Returns a Result<RowPage<T>>. A row that does not fit into T fails it, unless the query has
  // SkipUnfit(). In a transaction, a change of that page is a conflict.
  template <class Token = Blocking>
  auto Query(const KvOrTransaction& from, const keel::Query<Fields>& query,
             Token&& token = {}) const {
    const auto decode = [calls = calls_, skips_unfit = query.parts().skips_unfit](
                            const internal::ReadResult& read) {
      return DecodePage(calls, read, skips_unfit);
    };
    return from->Fetch(calls_.PlanQuery(*from, query.parts(), /*count_only=*/false), decode,
                       std::forward<Token>(token));
  }

  // Returns a Result<int64_t> with the number of rows that Query() would find, without reading
  // them. In a transaction, a change of that number is a conflict.
  template <class Token = Blocking>
  auto Count(const KvOrTransaction& from, const keel::Query<Fields>& query = {},
             Token&& token = {}) const {
    const auto decode = [](const internal::ReadResult& read) {
      return Result<int64_t>(read.answers[0].count);
    };
    return from->Fetch(calls_.PlanQuery(*from, query.parts(), /*count_only=*/true), decode,
                       std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<keel::Query<Fields>> Token>
  auto Count(const KvOrTransaction& from, Token&& token) const {
    return Count(from, {}, std::forward<Token>(token));
  }

  // ---- writes; with a Kv, they return a Status unless they say otherwise ----

  // Gives the row the next number: 1, 2, 3 and so on, without gaps. This has no conflicts.
  Reference Insert(Transaction& txn, const T& row, InsertOptions options = {}) const {
    return Reference(calls_.Insert(txn, nullptr, internal::EncodeRow(row), options));
  }
  // A row of a derived type would lose its own members.
  Reference Insert(Transaction&, const internal::SubclassOf<T> auto&,
                   InsertOptions = {}) const = delete;
  void InsertWithId(Transaction&, const RowId&, const internal::SubclassOf<T> auto&,
                    InsertOptions = {}) const = delete;
  // An untyped row has no members of the type Reference, so these set its fields.
  Reference Insert(Transaction& txn, const T& row, InsertOptions options,
                   References references) const
    requires std::same_as<Fields, Untyped>
  {
    return Reference(
        calls_.Insert(txn, nullptr, internal::EncodeRow(row, std::move(references)), options));
  }
  // Returns a Result<int64_t> with the number.
  template <class Token = Blocking, std::convertible_to<T> Given = T>
  auto Insert(const Kv& kv, Given&& row, InsertOptions options = {}, Token&& token = {}) const {
    internal::CheckTemporary<Given, Token>();
    Transaction txn(kv);
    const auto number = [insert = Insert(txn, row, options)] {
      return Result<int64_t>(insert.number());
    };
    return txn.CommitFor(number, std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<InsertOptions> Token, std::convertible_to<T> Given = T>
  auto Insert(const Kv& kv, Given&& row, Token&& token) const {
    return Insert(kv, std::forward<Given>(row), {}, std::forward<Token>(token));
  }

  // Fails as kAlreadyExists if a row has this id.
  void InsertWithId(Transaction& txn, const RowId& id, const T& row,
                    InsertOptions options = {}) const {
    calls_.Insert(txn, &id, internal::EncodeRow(row), options);
  }
  void InsertWithId(Transaction& txn, const RowId& id, const T& row, InsertOptions options,
                    References references) const
    requires std::same_as<Fields, Untyped>
  {
    calls_.Insert(txn, &id, internal::EncodeRow(row, std::move(references)), options);
  }
  template <class Token = Blocking, std::convertible_to<T> Given = T>
  auto InsertWithId(const Kv& kv, const RowId& id, Given&& row, InsertOptions options = {},
                    Token&& token = {}) const {
    internal::CheckTemporary<Given, Token>();
    Transaction txn(kv);
    InsertWithId(txn, id, row, options);
    return txn.Commit(std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<InsertOptions> Token, std::convertible_to<T> Given = T>
  auto InsertWithId(const Kv& kv, const RowId& id, Given&& row, Token&& token) const {
    return InsertWithId(kv, id, std::forward<Given>(row), {}, std::forward<Token>(token));
  }

  // Fails as kNotFound if there is no such row. This has no conflicts.
  void Update(Transaction& txn, const RowId& id, const RowUpdate<Fields>& update) const {
    calls_.Update(txn, id, update.parts(), /*returns_row=*/false);
  }
  template <class Token = Blocking, class Given = RowUpdate<Fields>>
  auto Update(const Kv& kv, const RowId& id, Given&& update, Token&& token = {}) const {
    CheckUpdate<Given, Token>();
    Transaction txn(kv);
    Update(txn, id, update);
    return txn.Commit(std::forward<Token>(token));
  }

  // Like Update(), but also returns the new row. With a Kv, that is a Result<T>.
  UpdatedRow<T> UpdateAndGet(Transaction& txn, const RowId& id,
                             const RowUpdate<Fields>& update) const {
    return {calls_, id, calls_.Update(txn, id, update.parts(), /*returns_row=*/true)};
  }
  template <class Token = Blocking, class Given = RowUpdate<Fields>>
  auto UpdateAndGet(const Kv& kv, const RowId& id, Given&& update, Token&& token = {}) const {
    CheckUpdate<Given, Token>();
    Transaction txn(kv);
    return txn.CommitFor([row = UpdateAndGet(txn, id, update)] { return row.value(); },
                         std::forward<Token>(token));
  }

  // Reads the row, lets `change(T&)` change it, and writes the differences and the fields that the
  // row lacks. So the row keeps the fields that T lacks. `change` returns nothing or a Status.
  // Returns a Result<T> with the changed row. With a Kv this is a Transact(), so `change` runs
  // again after a conflict. A token works as it does there.
  template <class Change, class Token = Blocking>
  auto Modify(const Kv& kv, const RowId& id, Change&& change, Token&& token = {}) const {
    internal::CheckTemporary<Change, Token>();
    auto modify = PlanModify(id, std::forward<Change>(change), token);
    return Transact(kv, modify, std::forward<Token>(token));
  }
  template <class Change, class Token = Blocking>
  auto Modify(Transaction& txn, const RowId& id, Change&& change, Token&& token = {}) const {
    internal::CheckTemporary<Change, Token>();
    auto modify = PlanModify(id, std::forward<Change>(change), token);
    if constexpr (internal::IsBlocking<Token>) {
      return modify(txn);
    } else if constexpr (internal::TokenFor<Token, Result<T>>) {
      return internal::CallsOf<Token>::Spawn(modify(txn), std::forward<Token>(token));
    } else {
      internal::RefuseToken<Result<T>, Token>();
    }
  }

  // Does nothing if there is no such row.
  void Delete(Transaction& txn, const RowId& id) const { calls_.Delete(txn, id); }
  template <class Token = Blocking>
  auto Delete(const Kv& kv, const RowId& id, Token&& token = {}) const {
    Transaction txn(kv);
    Delete(txn, id);
    return txn.Commit(std::forward<Token>(token));
  }

  [[nodiscard]] const std::string& name() const { return calls_.name(); }
  // The key of a row, for watches, Kv::Renew() and Kv::TimeToLive().
  [[nodiscard]] std::string KeyOf(const RowId& id) const { return name() + "/" + id.key_part(); }

 private:
  // Returns a function of a Transaction, which is a coroutine unless the token is Blocking.
  template <class Change, class Token>
  auto PlanModify(const RowId& id, Change change, const Token& token) const {
    static_assert(std::is_invocable_v<Change&, T&> && !std::is_invocable_v<Change&, T>,
                  "the function must take the row as `T&` or `auto&`, or it changes only a copy");
    using Traits = internal::FunctionTraits<Change, Blocking, T>;
    constexpr bool kFits = Traits::kFits && std::same_as<typename Traits::Answer, Status>;
    static_assert(kFits || !Traits::kIsCallable,
                  "the function of Modify() must return nothing or a Status");
    auto write = [calls = calls_, id, shared = std::make_shared<Change>(std::move(change))](
                     Transaction& txn, Result<Optional<T>> read) -> Result<T> {
      KEEL_ASSIGN_OR_RETURN(std::optional<T> row, std::move(read));
      if (!row.has_value()) return calls.NameRowIn(NotFound("the row does not exist"), id);
      internal::EncodedRow before = internal::EncodeRow(*row);
      if constexpr (kFits) KEEL_RETURN_IF_ERROR(internal::CallForResult<Status>(*shared, *row));
      KEEL_RETURN_IF_ERROR(calls.Replace(txn, id, std::move(before), internal::EncodeRow(*row)));
      return std::move(*row);
    };
    if constexpr (internal::IsBlocking<Token> || !internal::IsKnownToken<Token>) {
      return [this, id, write](Transaction& txn) { return write(txn, Get(txn, id)); };
    } else {
      using Calls = internal::CallsOf<Token>;
      return [table = *this, id, write, inner = Calls::ThrowingToken(token)](Transaction& txn) {
        return internal::Coroutines<Calls>::template ReadAndThen<Result<T>>(&txn, table, id, write,
                                                                            inner);
      };
    }
  }

  static Result<RowPage<T>> DecodePage(const internal::TableCalls& calls,
                                       const internal::ReadResult& read, bool skips_unfit) {
    RowPage<T> page{.rows = {}, .cursor = read.answers[0].cursor};
    for (internal::StoredRow& row : calls.RowsOf(read.answers[0], read.inserts)) {
      References references = row.references;
      if constexpr (internal::JsonDocument<T>) row.references.clear();
      Result<T> value = internal::DecodeRow<T>(calls, row);
      if (!value.ok()) {
        if (!skips_unfit) return value.status();
        page.unfit.push_back({row.id, value.status()});
        continue;
      }
      if constexpr (internal::JsonDocument<T>) {
        for (const auto& [field, reference] : references) (*value)[field] = "pending";
      }
      page.rows.push_back({std::move(row.id), std::move(*value), std::move(references)});
    }
    return page;
  }

  // Only the operation knows whether an update may be part of a co_await expression.
  template <class Given, class Token>
  static constexpr void CheckUpdate() {
    if constexpr (std::same_as<Given, RowUpdate<Fields, true>>)
      internal::CheckTemporary<Given, Token>();
  }

  internal::TableCalls calls_;
  std::vector<TableIndex> indexes_;
};

}  // namespace keel
