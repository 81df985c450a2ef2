// The ids and rows of keel/table.h, and the part of its calls that does not depend on the row type.
//
// Plain values; any thread may use them.
#pragma once

#include <concepts>
#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/query.h"
#include "keel/transaction.h"

namespace keel {

// The id of a row: a number, a text, or a Reference. A text such as "42" is that number. The id of
// a key with an unpadded number, "users/42", is "=42". Numbers have the range of int64_t, so a
// larger one is the text of its digits. The calls of a table refuse a negative number.
class RowId {
 public:
  // NOLINTBEGIN(google-explicit-constructor): callers pass texts, numbers and references directly.
  RowId(std::string_view text) : key_part_(internal::IdToKeyPart(text)) {}
  RowId(const std::string& text) : RowId(std::string_view(text)) {}
  RowId(const char* text) : RowId(std::string_view(text)) {}
  template <std::integral Integer>
  RowId(Integer number)
      : key_part_(internal::IdToKeyPart(std::to_string(+number))),
        is_negative_(std::cmp_less(+number, 0)) {}
  RowId(Reference insert) : reference_(std::move(insert)) {}
  // NOLINTEND(google-explicit-constructor)

  // Set if the id was made from a Reference. While that is pending, the others must not be called.
  [[nodiscard]] const std::optional<Reference>& reference() const { return reference_; }
  [[nodiscard]] std::string text() const { return internal::KeyPartToId(key_part()); }
  [[nodiscard]] bool is_number() const;
  [[nodiscard]] bool is_negative() const;
  // Throws an Error if the id is a text, because any number would name another row.
  [[nodiscard]] int64_t number() const;
  // Returns the end of the row's key.
  [[nodiscard]] std::string key_part() const;
  friend std::ostream& operator<<(std::ostream& out, const RowId& id) { return out << id.text(); }

 private:
  std::string key_part_;
  std::optional<Reference> reference_;
  bool is_negative_ = false;
};

template <class T>
struct TableRow {
  RowId id;
  T value;
  // The fields that refer to inserts of the running transaction. Only a member of the type
  // Reference can hold one, so an untyped row has the text "pending" in these fields.
  References references;

  [[nodiscard]] int64_t number() const { return id.number(); }
};

// A stored row that does not fit the row type. An update can repair it.
struct UnfitRow {
  RowId id;
  Status error;
};

template <class T>
struct RowPage {
  std::vector<TableRow<T>> rows;
  std::string cursor;                // letters and digits; empty on the last page
  std::vector<UnfitRow> unfit = {};  // only after Query::SkipUnfit(); they count for the limit
};

struct InsertOptions {
  std::optional<Milliseconds> ttl = {};  // the cluster deletes the row after this time
};

namespace internal {

// A row or the body of a task, as JSON with its pending references.
struct EncodedRow {
  Result<std::string> json;
  References references;
};
struct StoredRow {
  RowId id;
  std::string_view json;
  References references;
};

// Builds the steps of a table or a queue, and adds the writes to their transaction.
class TableCalls {
 public:
  explicit TableCalls(std::string name) : name_(std::move(name)) {}
  [[nodiscard]] const std::string& name() const { return name_; }

  [[nodiscard]] ReadRequest PlanGets(const Transaction& txn, const std::vector<RowId>& ids,
                                     const std::vector<std::string>& fields) const;
  [[nodiscard]] ReadRequest PlanQuery(const Transaction& txn, const QueryParts& query,
                                      bool count_only) const;
  // The rows refer to the text in `answer`.
  [[nodiscard]] std::vector<StoredRow> RowsOf(const QueryResult& answer,
                                              const std::vector<Number>& inserts) const;
  // Returns the error with the row in front, and with the row's key in its details.
  [[nodiscard]] Status NameRowIn(const Status& error, const RowId& id) const;

  Number Insert(Transaction& txn, const RowId* id, EncodedRow row, InsertOptions options) const;
  Number Update(Transaction& txn, const RowId& id, UpdateParts update, bool returns_row) const;
  // Writes the differences between the two rows.
  Status Replace(Transaction& txn, const RowId& id, EncodedRow before, EncodedRow after) const;
  void Delete(Transaction& txn, const RowId& id) const;
  Number Enqueue(Transaction& txn, EncodedRow body, Milliseconds delay) const;
  void Settle(Transaction& txn, SettleRequest request) const;

 private:
  // A pending reference becomes a pending id (api/keel/tables.proto).
  [[nodiscard]] static Result<std::string> ToKeyPart(const Transaction& txn, const RowId& id);

  std::string name_;
};

template <class Derived, class Base>
concept SubclassOf = std::derived_from<Derived, Base> && !std::same_as<Derived, Base>;

// An error in either one becomes that of the request.
void AppendQueries(const ReadRequest& more, ReadRequest* request);

template <class T>
EncodedRow EncodeRow(const T& row, References references = {}) {
  Result<std::string> json = EncodeJson(SourceOf(row), &references);
  return {std::move(json), std::move(references)};
}

template <class T>
Result<T> DecodeRow(const TableCalls& table, const StoredRow& row) {
  std::optional<T> value;
  const Status status = DecodeJson(row.json, TargetIn(&value), &row.references);
  if (!status.ok()) return table.NameRowIn(status, row.id);
  return std::move(*value);
}

template <class T>
Result<Optional<T>> DecodeFirstRow(const TableCalls& table, const QueryResult& answer,
                                   const std::vector<Number>& inserts) {
  const std::vector<StoredRow> rows = table.RowsOf(answer, inserts);
  if (rows.empty()) return std::nullopt;
  KEEL_ASSIGN_OR_RETURN(T value, DecodeRow<T>(table, rows[0]));
  return Optional<T>(std::in_place, std::move(value));
}

}  // namespace internal

// Names one row or a list of rows for Transaction::Read(). Table::ById() and ByIds() make it.
template <class T, bool kIsList>
class RowRead {
 public:
  // A missing row is std::nullopt.
  using Value = std::conditional_t<kIsList, std::vector<Optional<T>>, Optional<T>>;

  RowRead(internal::TableCalls table, std::vector<RowId> ids, std::vector<std::string> fields)
      : table_(std::move(table)), ids_(std::move(ids)), fields_(std::move(fields)) {}

 private:
  friend class Transaction;

  void AddQueries(const Transaction& txn, internal::ReadRequest* request) const {
    internal::AppendQueries(table_.PlanGets(txn, ids_, fields_), request);
  }
  // Takes the answers from `next` on, and keeps the first error.
  Value Decode(const internal::ReadResult& read, size_t* next, Status* error) const {
    std::vector<Optional<T>> values;
    while (values.size() < ids_.size()) {
      auto value = internal::DecodeFirstRow<T>(table_, read.answers[(*next)++], read.inserts);
      if (error->ok()) *error = value.status();
      values.push_back(value.ok() ? std::move(*value) : Optional<T>());
    }
    if constexpr (kIsList) {
      return values;
    } else {
      return std::move(values.front());
    }
  }

  internal::TableCalls table_;
  std::vector<RowId> ids_;
  std::vector<std::string> fields_;
};

// The row that an update of a transaction has left. Copies share it.
template <class T>
class UpdatedRow {
 public:
  UpdatedRow(internal::TableCalls table, RowId id, Number update)
      : table_(std::move(table)), id_(std::move(id)), update_(std::move(update)) {}

  // Returns an error unless the transaction has committed.
  [[nodiscard]] Result<T> value() const {
    if (!update_.state_->value.has_value()) {
      return FailedPrecondition("the updated row is not known before the commit: use Get() there");
    }
    return internal::DecodeRow<T>(table_, {id_, update_.state_->row, {}});
  }

 private:
  internal::TableCalls table_;
  RowId id_;
  Number update_;
};

}  // namespace keel
