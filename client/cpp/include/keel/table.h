// A table stores rows of one C++ type by their ids, and keeps indexes of them.
//
//   const Table<User> users("users", {{"email", &User::email, kUnique}});
//   const Table<Order> orders("orders", {{"user", &Order::user}});
//
//   Result<Number> placed = Transact(kv, [&](Transaction& txn) {
//     txn.Add("stock/teapot", -1, {.min = 0});
//     return orders.Append(txn, {.user = "ann", .item = "teapot"});
//   });
//
// Rows and index entries are ordinary keys, which one transaction writes together:
//
//   users/ID               a row
//   users.email/VALUE      an entry of a unique index; its value is the id
//   orders.user/VALUE/ID   an entry of another index; its value is the id
//   orders.counter         the last id that Append() has used
//
// The server knows nothing of tables, so all programs that write a table must declare the same
// indexes. A Table is an immutable description, which any thread may use. Its reads wait or take a
// completion token, as those of a Transaction do.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "keel/codec.h"
#include "keel/transaction.h"

namespace keel::client {

enum class Uniqueness : uint8_t { kNotUnique, kUnique };
// If two rows would have the same value in a unique index, the commit fails with ALREADY_EXISTS.
inline constexpr Uniqueness kUnique = Uniqueness::kUnique;

template <class T>
struct TableIndex {
  std::string name;
  // A field of T, or a function of the row, that gives a text or an integer. A row for which it
  // gives an empty text is not in the index. It may run on the client's I/O thread.
  std::function<KeyPart(const T&)> value;
  Uniqueness uniqueness = Uniqueness::kNotUnique;
};

namespace internal {

// Returns `name` without a slash at its end.
[[nodiscard]] std::string TrimTableName(std::string name);
// Returns the key of an entry in a unique index, or the prefix of the entries in another index.
[[nodiscard]] std::string IndexKey(std::string_view table, std::string_view index,
                                   const KeyPart& value, Uniqueness uniqueness);

}  // namespace internal

template <class T>
class Table {
 public:
  explicit Table(std::string name, std::vector<TableIndex<T>> indexes = {})
      : name_(internal::TrimTableName(std::move(name))),
        indexes_(std::make_shared<const std::vector<TableIndex<T>>>(std::move(indexes))) {}

  // Returns a Result<std::optional<T>>, which holds nothing if there is no such row.
  template <class... Token>
  auto Get(Transaction& txn, const KeyPart& id, Token&&... token) const {
    return txn.Get<T>(KeyOf(id), std::forward<Token>(token)...);
  }
  // Returns a Result<std::vector<Row<T>>>, in the order of the ids.
  template <class... Token>
  auto List(Transaction& txn, ListOptions options = {}, Token&&... token) const {
    return txn.List<T>(name_ + "/", std::move(options), std::forward<Token>(token)...);
  }
  // Returns a Result<std::optional<Row<T>>> with the first row that has this value in the index.
  template <class... Token>
  auto FindBy(Transaction& txn, std::string_view index, const KeyPart& value,
              Token&&... token) const {
    return txn.Read(MakeQuery(index, value, {.limit = 1}), internal::DecodeFirstRow<T>,
                    std::forward<Token>(token)...);
  }
  // Returns a Result<std::vector<Row<T>>> with the rows that have this value in the index, in the
  // order of their ids.
  template <class... Token>
  auto ListBy(Transaction& txn, std::string_view index, const KeyPart& value,
              ListOptions options = {}, Token&&... token) const {
    return txn.Read(MakeQuery(index, value, std::move(options)), internal::DecodeRows<T>,
                    std::forward<Token>(token)...);
  }

  // Creates or replaces a row. Its entries expire with it, so a Put() with a TTL renews them all.
  void Put(Transaction& txn, const KeyPart& id, const T& row, Expiry expiry = {}) const {
    txn.PutRow(KeyOf(id), Codec<T>::Encode(row), expiry, IndexesOf(id));
  }
  // Creates a row whose id is the next number: 1, 2, 3 and so on, without gaps. This reads nothing,
  // except for unique indexes, so it has no conflicts. If a row already has that number, the commit
  // fails with ALREADY_EXISTS.
  Number Append(Transaction& txn, const T& row, Expiry expiry = {}) const {
    Number number = txn.Add(name_ + ".counter", 1);
    const KeyPart id = number.text();
    txn.PutRow(KeyOf(id), Codec<T>::Encode(row), expiry, IndexesOf(id), /*is_appended=*/true);
    return number;
  }
  void Delete(Transaction& txn, const KeyPart& id) const {
    txn.DeleteRow(KeyOf(id), IndexesOf(id));
  }

  // The key of a row, for watches and for Kv::TimeToLive().
  [[nodiscard]] std::string KeyOf(const KeyPart& id) const { return name_ + "/" + id.text(); }

 private:
  [[nodiscard]] internal::Query MakeQuery(std::string_view index_name, const KeyPart& value,
                                          ListOptions options) const {
    for (const TableIndex<T>& index : *indexes_) {
      if (index.name != index_name) continue;
      return {.key = internal::IndexKey(name_, index.name, value, index.uniqueness),
              .is_prefix = index.uniqueness != kUnique,
              .options = std::move(options),
              .rows_prefix = name_ + "/"};
    }
    return {.error = InvalidArgument("the table '" + name_ + "' has no index '" +
                                     std::string(index_name) + "': declare it in the Table")};
  }

  [[nodiscard]] internal::RowIndexes IndexesOf(const KeyPart& id) const {
    if (indexes_->empty()) return {};
    return {.id = id.text(), .find_entries = [table = *this, id](std::string_view stored) {
              return table.FindEntries(id, stored);
            }};
  }

  [[nodiscard]] Result<std::vector<internal::IndexEntry>> FindEntries(
      const KeyPart& id, std::string_view stored) const {
    KEEL_ASSIGN_OR_RETURN(const T row, Codec<T>::Decode(stored));
    std::vector<internal::IndexEntry> entries;
    for (const TableIndex<T>& index : *indexes_) {
      if (!index.value) return InvalidArgument("the index '" + index.name + "' needs a field");
      const KeyPart value = index.value(row);
      if (value.text().empty()) continue;
      const bool is_unique = index.uniqueness == kUnique;
      std::string key = internal::IndexKey(name_, index.name, value, index.uniqueness);
      if (!is_unique) key += id.text();
      entries.push_back({.key = std::move(key), .is_unique = is_unique});
    }
    return entries;
  }

  std::string name_;
  std::shared_ptr<const std::vector<TableIndex<T>>> indexes_;
};

}  // namespace keel::client
