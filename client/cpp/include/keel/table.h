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
// waits in memory, and the commit reports its error. There, read a row or query its table before
// you update the row or insert into the table.
//
// A Table is an immutable description, which any thread may use.
#pragma once

#include <cstdint>
#include <exception>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/json.h"
#include "keel/transaction.h"

namespace keel::client {

// Top-level fields with their values: {{"status", "paid"}, {"cents", 3200}}.
using Fields = std::map<std::string, nlohmann::json>;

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
  Fields equal;          // the first fields of an index
  std::string order_by;  // the next field of that index
  // Bounds for that field; null: none.
  nlohmann::json at_least;
  nlohmann::json above;
  nlohmann::json at_most;
  nlohmann::json below;
  bool descending = false;
  uint64_t limit = 0;  // 0: no limit
  std::string cursor;  // of the previous page
};

template <class T>
struct RowPage {
  std::vector<Row<T>> rows;
  std::string cursor;  // empty on the last page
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

template <class T>
Result<RowPage<T>> DecodePage(Result<StoredRows> stored) {
  KEEL_RETURN_IF_ERROR(stored.status());
  std::string cursor = std::move(stored->cursor);
  KEEL_ASSIGN_OR_RETURN(std::vector<Row<T>> rows, DecodeRows<T>(std::move(stored)));
  return RowPage<T>{.rows = std::move(rows), .cursor = std::move(cursor)};
}

}  // namespace internal

template <class T>
class Table {
 public:
  explicit Table(std::string name, std::vector<TableIndex> indexes = {})
      : name_(std::move(name)), indexes_(std::move(indexes)) {}

  // Creates the table, or the indexes that it lacks, and waits until they are complete.
  Status Create(const Kv& kv) const { return kv.CreateTable({.name = name_, .indexes = indexes_}); }

  // Returns a Result<std::optional<T>>, which holds nothing if there is no such row.
  template <class... Token>
  auto Get(Transaction& txn, const KeyPart& id, Token&&... token) const {
    return txn.Get<T>(KeyOf(id), std::forward<Token>(token)...);
  }
  template <class... Token>
  auto Get(const Kv& kv, const KeyPart& id, Token&&... token) const {
    Transaction txn(kv);
    return Get(txn, id, std::forward<Token>(token)...);
  }

  // Returns a Result<std::vector<std::optional<T>>> in the order of the ids, read at one revision.
  template <class... Token>
  auto GetMany(Transaction& txn, const std::vector<KeyPart>& ids, Token&&... token) const {
    std::vector<std::string> keys;
    keys.reserve(ids.size());
    for (const KeyPart& id : ids) keys.push_back(KeyOf(id));
    return txn.GetMany<T>(std::move(keys), std::forward<Token>(token)...);
  }
  template <class... Token>
  auto GetMany(const Kv& kv, const std::vector<KeyPart>& ids, Token&&... token) const {
    Transaction txn(kv);
    return GetMany(txn, ids, std::forward<Token>(token)...);
  }

  // Returns a Result<RowPage<T>>. In a transaction, a change of that page is a conflict.
  template <class... Token>
  auto Query(Transaction& txn, const QueryOptions& options, Token&&... token) const {
    return txn.Read(internal::ReadRequest{.query = MakeQuery(options)}, internal::DecodePage<T>,
                    std::forward<Token>(token)...);
  }
  template <class... Token>
  auto Query(const Kv& kv, const QueryOptions& options, Token&&... token) const {
    Transaction txn(kv);
    return Query(txn, options, std::forward<Token>(token)...);
  }

  // Gives the row the next number: 1, 2, 3 and so on, without gaps. This has no conflicts.
  Reference Insert(Transaction& txn, const T& row, const InsertOptions& options = {}) const {
    return Reference(txn.Log(MakeInsert("", row, options), options.references));
  }
  // Returns a Result<int64_t> with the number.
  template <class... Token>
  auto Insert(const Kv& kv, const T& row, const InsertOptions& options = {},
              Token&&... token) const {
    Transaction txn(kv);
    return txn.CommitFor(Insert(txn, row, options).number_, std::forward<Token>(token)...);
  }

  // Fails as kAlreadyExists if a row has this id.
  void InsertWithId(Transaction& txn, const KeyPart& id, const T& row,
                    const InsertOptions& options = {}) const {
    if (id.text().empty()) {
      txn.Log(InvalidArgument("the id of a new row of '" + name_ + "' is empty"));
    } else {
      txn.Log(MakeInsert(id.text(), row, options), options.references);
    }
  }
  template <class... Token>
  auto InsertWithId(const Kv& kv, const KeyPart& id, const T& row,
                    const InsertOptions& options = {}, Token&&... token) const {
    Transaction txn(kv);
    InsertWithId(txn, id, row, options);
    return txn.Commit(std::forward<Token>(token)...);
  }

  // Fails as kNotFound if there is no such row. This has no conflicts.
  void Update(Transaction& txn, const KeyPart& id, const RowUpdate& update) const {
    txn.Log(MakeUpdate(id, update), update.references);
  }
  template <class... Token>
  auto Update(const Kv& kv, const KeyPart& id, const RowUpdate& update, Token&&... token) const {
    Transaction txn(kv);
    Update(txn, id, update);
    return txn.Commit(std::forward<Token>(token)...);
  }

  // Reads the row, lets `change(T&)` change it, and writes only the differences. So the row keeps
  // the fields that T lacks. `change` returns nothing or a Status. Returns the changed row.
  template <class Change>
  Result<T> Modify(Transaction& txn, const KeyPart& id, Change change) const {
    KEEL_ASSIGN_OR_RETURN(std::optional<T> row, Get(txn, id));
    if (!row.has_value()) return internal::NameKeyIn(NotFound("the row does not exist"), KeyOf(id));
    UpdateRequest update{.table = name_, .id = id.text()};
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
  Result<T> Modify(const Kv& kv, const KeyPart& id, Change change) const {
    return Transact(kv, [&](Transaction& txn) { return Modify(txn, id, change); });
  }

  // Does nothing if there is no such row.
  void Delete(Transaction& txn, const KeyPart& id) const { txn.Delete(KeyOf(id)); }
  template <class... Token>
  auto Delete(const Kv& kv, const KeyPart& id, Token&&... token) const {
    Transaction txn(kv);
    Delete(txn, id);
    return txn.Commit(std::forward<Token>(token)...);
  }

  // The key of a row, for watches, Kv::Renew() and Kv::TimeToLive().
  [[nodiscard]] std::string KeyOf(const KeyPart& id) const { return name_ + "/" + id.text(); }

 private:
  [[nodiscard]] Result<Txn::Step> MakeInsert(std::string id, const T& row,
                                             const InsertOptions& options) const {
    InsertRequest insert{.table = name_, .id = std::move(id), .ttl = options.ttl};
    KEEL_ASSIGN_OR_RETURN(insert.value, Codec<T>::Encode(row));
    return Txn::Step(std::move(insert));
  }

  [[nodiscard]] Result<Txn::Step> MakeUpdate(const KeyPart& id, const RowUpdate& from) const {
    UpdateRequest update{.table = name_, .id = id.text(), .remove = from.remove, .add = from.add};
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.expected, &update.expected));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.set, &update.set));
    return Txn::Step(std::move(update));
  }

  [[nodiscard]] Result<QueryRequest> MakeQuery(const QueryOptions& from) const {
    QueryRequest query{.table = name_,
                       .order_by = from.order_by,
                       .descending = from.descending,
                       .limit = from.limit,
                       .cursor = from.cursor};
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.equal, &query.equal));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.at_least, &query.at_least));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.above, &query.above));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.at_most, &query.at_most));
    KEEL_RETURN_IF_ERROR(internal::EncodeIfGiven(from.below, &query.below));
    return query;
  }

  std::string name_;
  std::vector<TableIndex> indexes_;
};

}  // namespace keel::client
