// A table of the server (docs/reference/tables.md), whose rows are JSON objects of one C++ type.
//
//   const Table<Order> orders("orders", {IndexOn("user"), UniqueIndexOn("request")});
//   Status created = orders.Create(kv);
//
//   Result<int64_t> number = orders.Insert(kv, {.user = "ann", .item = "teapot"});
//   Result<RowPage<Order>> page = orders.Query(kv, {.equal = {{"user", "ann"}}, .limit = 20});
//
// The first argument of each call is a Kv or a Transaction. With a Kv the call takes effect at
// once; it waits, or takes a completion token after all other arguments. With a Transaction a write
// waits in memory, and the commit reports its error. Later reads of that transaction see it.
//
// If KEEL_JSON lists the fields of the type, a call with another field name, or with a value that
// does not fit its field, fails as kInvalidArgument before anything is sent.
//
// A Table is an immutable description, which any thread may use.
#pragma once

#include <algorithm>
#include <cstdint>
#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "keel/json.h"
#include "keel/table_row.h"
#include "keel/transaction.h"

namespace keel::client {

struct InsertOptions {
  std::optional<Milliseconds> ttl;  // the cluster deletes the row after this time
  References references;
};

// The row keeps all other fields, and its TTL.
struct RowUpdate {
  Fields expected;  // otherwise the update fails as kNotAsExpected; null means a missing field
  Fields set;
  std::vector<std::string> remove;
  std::vector<FieldAdd> add;
  References references;
};

// Without `equal` and `order_by`, a query lists the rows by their ids.
struct QueryOptions {
  Fields equal;          // the first fields of an index; null means a missing field
  std::string order_by;  // the next field of that index
  // Bounds for that field; null: none.
  nlohmann::json at_least;
  nlohmann::json above;
  nlohmann::json at_most;
  nlohmann::json below;
  bool descending = false;
  uint64_t limit = 0;  // 0: no limit
  std::string cursor;  // of the previous page
  // If not empty, the rows have only these fields, and a change of another one is no conflict.
  std::vector<std::string> fields;
  References references;  // further fields of `equal`
};

namespace internal {

// Unlike a Codec, this keeps the quotes of a string.
template <class T>
Result<std::string> EncodeJson(const T& value) {
  try {
    const nlohmann::json json = WriteJson(value);
    if (json.is_null()) return "null";
    return Codec<nlohmann::json>::Encode(json);
  } catch (const std::exception& error) {
    return InvalidArgument(std::string("the value cannot be written as JSON: ") + error.what());
  }
}

// Leaves `text` empty if there is no value.
template <class T>
Status EncodeIfGiven(const T& value, std::string* text) {
  if (value.empty()) return {};
  KEEL_ASSIGN_OR_RETURN(*text, EncodeJson(value));
  return {};
}

}  // namespace internal

template <class T>
class Table {
 public:
  explicit Table(std::string name, std::vector<TableIndex> indexes = {})
      : name_(std::move(name)), indexes_(std::move(indexes)) {}

  // Creates the table, or the indexes that it lacks, and waits until they are complete. An index
  // that was dropped stays so, with a warning on standard error. One that has failed is an error.
  Status Create(const Kv& kv) const { return Define(kv, {}); }
  // Like Create(), but also builds the indexes that were dropped or have failed.
  Status RebuildIndexes(const Kv& kv) const { return Define(kv, {.revive = true}); }
  // The index need not be one of those that this Table declares.
  Status DropIndex(const Kv& kv, const TableIndex& index) const {
    return kv.DropIndex(name_, index);
  }

  // Returns a Result<std::optional<T>>, which holds nothing if there is no such row. A field that
  // refers to an insert of the running transaction is 0; GetRow() has its Reference.
  template <class... Token>
  auto Get(Transaction& txn, const RowId& id, Token&&... token) const {
    const auto decode = [name =
                             name_](const internal::ReadResult& read) -> Result<std::optional<T>> {
      KEEL_ASSIGN_OR_RETURN(std::vector<std::optional<T>> values, DecodeValues(name, read));
      return std::move(values.front());
    };
    return txn.Read(MakeGets(txn, {id}, {}), decode, std::forward<Token>(token)...);
  }
  template <class... Token>
  auto Get(const Kv& kv, const RowId& id, Token&&... token) const {
    Transaction txn(kv);
    return Get(txn, id, std::forward<Token>(token)...);
  }

  // Returns a Result<std::optional<TableRow<T>>>. If `fields` is not empty, the others keep their
  // defaults, and their change is no conflict.
  template <class... Token>
  auto GetRow(Transaction& txn, const RowId& id, const std::vector<std::string>& fields = {},
              Token&&... token) const {
    const auto decode =
        [name = name_](const internal::ReadResult& read) -> Result<std::optional<TableRow<T>>> {
      if (read.answers[0].rows.empty()) return std::nullopt;
      return std::move(DecodeRows(name, read.answers[0], read.inserts).front());
    };
    return txn.Read(MakeGets(txn, {id}, fields), decode, std::forward<Token>(token)...);
  }
  template <class... Token>
  auto GetRow(const Kv& kv, const RowId& id, const std::vector<std::string>& fields = {},
              Token&&... token) const {
    Transaction txn(kv);
    return GetRow(txn, id, fields, std::forward<Token>(token)...);
  }

  // Returns a Result<std::vector<std::optional<T>>> in the order of the ids, read at one revision.
  template <class... Token>
  auto GetMany(Transaction& txn, const std::vector<RowId>& ids, Token&&... token) const {
    const auto decode = [name = name_](const auto& read) { return DecodeValues(name, read); };
    return txn.Read(MakeGets(txn, ids, {}), decode, std::forward<Token>(token)...);
  }
  template <class... Token>
  auto GetMany(const Kv& kv, const std::vector<RowId>& ids, Token&&... token) const {
    Transaction txn(kv);
    return GetMany(txn, ids, std::forward<Token>(token)...);
  }

  // Returns a Result<RowPage<T>>. In a transaction, a change of that page is a conflict.
  template <class... Token>
  auto Query(Transaction& txn, const QueryOptions& options, Token&&... token) const {
    const auto decode = [name = name_](const internal::ReadResult& read) -> Result<RowPage<T>> {
      return RowPage<T>{.rows = DecodeRows(name, read.answers[0], read.inserts),
                        .cursor = read.answers[0].cursor};
    };
    return txn.Read(MakeQuery(txn, options, {}), decode, std::forward<Token>(token)...);
  }
  template <class... Token>
  auto Query(const Kv& kv, const QueryOptions& options, Token&&... token) const {
    Transaction txn(kv);
    return Query(txn, options, std::forward<Token>(token)...);
  }

  // Returns a Result<int64_t> with the number of rows that Query() would find, without reading
  // them. In a transaction, a change of that number is a conflict.
  template <class... Token>
  auto Count(Transaction& txn, const QueryOptions& options = {}, Token&&... token) const {
    const auto decode = [](const auto& read) { return Result<int64_t>(read.answers[0].count); };
    return txn.Read(MakeQuery(txn, options, {.count_only = true}), decode,
                    std::forward<Token>(token)...);
  }
  template <class... Token>
  auto Count(const Kv& kv, const QueryOptions& options = {}, Token&&... token) const {
    Transaction txn(kv);
    return Count(txn, options, std::forward<Token>(token)...);
  }

  // Gives the row the next number: 1, 2, 3 and so on, without gaps. This has no conflicts.
  Reference Insert(Transaction& txn, const T& row, const InsertOptions& options = {}) const {
    return Reference(txn.Log(MakeInsert(txn, std::nullopt, row, options)));
  }
  // Returns a Result<int64_t> with the number.
  template <class... Token>
  auto Insert(const Kv& kv, const T& row, const InsertOptions& options = {},
              Token&&... token) const {
    Transaction txn(kv);
    return txn.CommitFor<int64_t>(Insert(txn, row, options).number_, std::forward<Token>(token)...);
  }

  // Fails as kAlreadyExists if a row has this id.
  void InsertWithId(Transaction& txn, const RowId& id, const T& row,
                    const InsertOptions& options = {}) const {
    txn.Log(MakeInsert(txn, id, row, options));
  }
  template <class... Token>
  auto InsertWithId(const Kv& kv, const RowId& id, const T& row, const InsertOptions& options = {},
                    Token&&... token) const {
    Transaction txn(kv);
    InsertWithId(txn, id, row, options);
    return txn.Commit(std::forward<Token>(token)...);
  }

  // Fails as kNotFound if there is no such row. This has no conflicts.
  void Update(Transaction& txn, const RowId& id, const RowUpdate& update) const {
    txn.Log(MakeUpdate(txn, id, update, {}));
  }
  template <class... Token>
  auto Update(const Kv& kv, const RowId& id, const RowUpdate& update, Token&&... token) const {
    Transaction txn(kv);
    Update(txn, id, update);
    return txn.Commit(std::forward<Token>(token)...);
  }

  // Like Update(), but also returns the new row. With a Kv, that is a Result<T>.
  UpdatedRow<T> UpdateAndGet(Transaction& txn, const RowId& id, const RowUpdate& update) const {
    return {name_, id, txn.Log(MakeUpdate(txn, id, update, {.returns_row = true}))};
  }
  template <class... Token>
  auto UpdateAndGet(const Kv& kv, const RowId& id, const RowUpdate& update,
                    Token&&... token) const {
    Transaction txn(kv);
    return txn.CommitFor<T>(UpdateAndGet(txn, id, update), std::forward<Token>(token)...);
  }

  // Reads the row, lets `change(T&)` change it, and writes the differences and the fields that
  // the row lacks. So the row keeps the fields that T lacks. `change` returns nothing or a Status.
  // Returns the changed row.
  template <class Change>
  Result<T> Modify(Transaction& txn, const RowId& id, Change change) const {
    KEEL_ASSIGN_OR_RETURN(std::optional<T> row, Get(txn, id));
    UpdateRequest update{.table = name_};
    KEEL_ASSIGN_OR_RETURN(update.id, ToKeyPart(txn, id));
    if (!row.has_value()) {
      return internal::NameKeyIn(NotFound("the row does not exist"), name_ + "/" + update.id);
    }
    KEEL_ASSIGN_OR_RETURN(update.base, Codec<T>::Encode(*row));
    if constexpr (std::is_void_v<std::invoke_result_t<Change&, T&>>) {
      change(*row);
    } else {
      KEEL_RETURN_IF_ERROR(change(*row));
    }
    KEEL_ASSIGN_OR_RETURN(update.set, Codec<T>::Encode(*row));
    txn.Log(std::move(update));
    return Result<T>(std::move(*row));
  }
  // This is a Transact(), so `change` runs again after a conflict.
  template <class Change>
  Result<T> Modify(const Kv& kv, const RowId& id, Change change) const {
    return Transact(kv, [&](Transaction& txn) { return Modify(txn, id, change); });
  }

  // Does nothing if there is no such row.
  void Delete(Transaction& txn, const RowId& id) const {
    const Result<std::string> key_part = ToKeyPart(txn, id);
    key_part.ok() ? txn.Delete(name_ + "/" + *key_part) : (void)txn.Log(key_part.status());
  }
  template <class... Token>
  auto Delete(const Kv& kv, const RowId& id, Token&&... token) const {
    Transaction txn(kv);
    Delete(txn, id);
    return txn.Commit(std::forward<Token>(token)...);
  }

  // The key of a row, for watches, Kv::Renew() and Kv::TimeToLive().
  [[nodiscard]] std::string KeyOf(const RowId& id) const { return name_ + "/" + id.key_part(); }

 private:
  Status Define(const Kv& kv, TableDefinition table) const {
    for (const TableIndex& index : indexes_) KEEL_RETURN_IF_ERROR(CheckNames(index.fields));
    table.name = name_;
    table.indexes = indexes_;
    return kv.CreateTable(table);
  }

  static Status CheckNames(const std::vector<std::string>& fields) {
    for (const std::string& name : fields) KEEL_RETURN_IF_ERROR(internal::CheckFieldName<T>(name));
    return {};
  }

  // A reference becomes a pending id (api/keel/tables.proto).
  static Result<std::string> ToKeyPart(const Transaction& txn, const RowId& id) {
    if (!id.reference_.has_value()) return id.key_part_;
    KEEL_ASSIGN_OR_RETURN(const uint32_t insert, txn.FindInsert(*id.reference_));
    return '\0' + std::to_string(insert);
  }

  [[nodiscard]] Result<Txn::Step> MakeInsert(const Transaction& txn, const std::optional<RowId>& id,
                                             const T& row, const InsertOptions& options) const {
    InsertRequest insert{.table = name_, .ttl = options.ttl};
    if (id.has_value()) {
      KEEL_ASSIGN_OR_RETURN(insert.id, ToKeyPart(txn, *id));
      if (insert.id.empty())
        return InvalidArgument("the id of a new row of '" + name_ + "' is empty");
    }
    KEEL_RETURN_IF_ERROR(internal::CheckReferences<T>(options.references));
    KEEL_ASSIGN_OR_RETURN(insert.references, txn.FindInserts(options.references));
    KEEL_ASSIGN_OR_RETURN(insert.value, Codec<T>::Encode(row));
    return Txn::Step(std::move(insert));
  }

  [[nodiscard]] Result<Txn::Step> MakeUpdate(const Transaction& txn, const RowId& id,
                                             const RowUpdate& from, UpdateRequest update) const {
    KEEL_RETURN_IF_ERROR(internal::CheckConditions<T>(from.expected));
    for (const auto& [name, value] : from.set)
      KEEL_RETURN_IF_ERROR(internal::CheckField<T>(name, value));
    KEEL_RETURN_IF_ERROR(CheckNames(from.remove));
    update.add = from.add;
    for (FieldAdd& add : update.add) {
      KEEL_RETURN_IF_ERROR(internal::CheckField<T>(add.field, 1));
      add.initial = internal::FindDefault<T>(add.field).value_or(add.initial);
    }
    KEEL_RETURN_IF_ERROR(internal::CheckReferences<T>(from.references));
    update.table = name_;
    update.remove = from.remove;
    KEEL_ASSIGN_OR_RETURN(update.id, ToKeyPart(txn, id));
    KEEL_ASSIGN_OR_RETURN(update.references, txn.FindInserts(from.references));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.expected, &update.expected));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.set, &update.set));
    return Txn::Step(std::move(update));
  }

  [[nodiscard]] internal::ReadRequest MakeGets(const Transaction& txn,
                                               const std::vector<RowId>& ids,
                                               const std::vector<std::string>& fields) const {
    KEEL_RETURN_IF_ERROR(CheckNames(fields));
    std::vector<QueryRequest> queries;
    for (const RowId& id : ids) {
      KEEL_ASSIGN_OR_RETURN(const std::string key_part, ToKeyPart(txn, id));
      queries.push_back({.range = KeyRange::One(name_ + "/" + key_part), .fields = fields});
    }
    return queries;
  }

  [[nodiscard]] internal::ReadRequest MakeQuery(const Transaction& txn, const QueryOptions& from,
                                                QueryRequest query) const {
    KEEL_RETURN_IF_ERROR(internal::CheckConditions<T>(from.equal));
    KEEL_RETURN_IF_ERROR(internal::CheckReferences<T>(from.references));
    KEEL_RETURN_IF_ERROR(CheckNames(from.fields));
    // A cursor often comes from a URL, and Protobuf takes only UTF-8.
    if (!std::ranges::all_of(from.cursor, [](unsigned char c) { return c < 0x80; })) {
      return InvalidArgument("invalid cursor: use that of the previous page");
    }
    query.table = name_;
    query.order_by = from.order_by;
    query.descending = from.descending;
    query.limit = from.limit;
    query.cursor = from.cursor;
    query.fields = from.fields;
    KEEL_ASSIGN_OR_RETURN(query.references, txn.FindInserts(from.references));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.equal, &query.equal));
    for (const auto& [bound, text] :
         {std::pair(&from.at_least, &query.at_least), std::pair(&from.above, &query.above),
          std::pair(&from.at_most, &query.at_most), std::pair(&from.below, &query.below)}) {
      KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(*bound, text));
      if (from.order_by.empty()) continue;
      KEEL_RETURN_IF_ERROR(internal::CheckConditions<T>({{from.order_by, *bound}}));
    }
    return std::vector{std::move(query)};
  }

  static std::vector<TableRow<T>> DecodeRows(const std::string& table, const QueryResult& answer,
                                             const std::vector<Number>& inserts) {
    std::vector<TableRow<T>> rows;
    for (const KeyValue& kv : answer.rows) {
      const std::string key_part = kv.key.substr(table.size() + 1);
      RowId id = internal::KeyPartToId(key_part);
      if (key_part.starts_with('\0')) {
        const size_t insert = ParseNumber<size_t>(key_part.substr(1)).value_or(SIZE_MAX);
        if (insert < inserts.size()) id = Reference(inserts[insert]);
      }
      rows.push_back({.id = id, .value = internal::DecodeRow<T>(table, id, kv.value)});
    }
    for (const auto& [row, fields] : answer.pending_fields) {
      for (const auto& [field, insert] : fields) {
        if (row >= rows.size() || insert >= inserts.size()) continue;
        rows[row].references[field] = Reference(inserts[insert]);
      }
    }
    return rows;
  }

  static Result<std::vector<std::optional<T>>> DecodeValues(const std::string& table,
                                                            const internal::ReadResult& read) {
    std::vector<std::optional<T>> values;
    for (const QueryResult& answer : read.answers) {
      values.emplace_back();
      if (answer.rows.empty()) continue;
      KEEL_ASSIGN_OR_RETURN(T value, std::move(DecodeRows(table, answer, read.inserts)[0].value));
      values.back().emplace(std::move(value));
    }
    return values;
  }

  std::string name_;
  std::vector<TableIndex> indexes_;
};

}  // namespace keel::client
