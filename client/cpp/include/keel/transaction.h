// Runs a function that reads and writes typed values as if no other client existed.
//
//   Status paid = Transact(kv, [&](Transaction& txn) -> Status {
//     KEEL_ASSIGN_OR_RETURN(std::optional<int> balance, txn.Get<int>("balance/ann"));
//     if (balance.value_or(0) < price) return FailedPrecondition("not enough money");
//     txn.Put("balance/ann", *balance - price);
//     txn.Add("balance/shop", price);
//     return Status::Ok();
//   });
//
// All reads see the store at one revision, together with the transaction's own writes. The writes
// wait in memory. The commit sends them in one call, on condition that nothing that was read has
// changed, so transactions are serializable. After such a conflict, Transact() runs the function
// again. keel/table.h adds tables with indexes, and keel/async_transact.h is for coroutines.
//
// One thread at a time may use a Transaction, for one operation at a time.
#pragma once

#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/numbers.h"
#include "keel/codec.h"
#include "keel/kv.h"
#include "keel/sharded_kv.h"

namespace keel::client {

// An id, or a value in an index: a text, or an integer, which is padded so that keys sort by it.
class KeyPart {
 public:
  KeyPart() = default;
  // NOLINTBEGIN(google-explicit-constructor): callers pass texts and numbers directly.
  KeyPart(std::string text) : text_(std::move(text)) {}
  KeyPart(std::string_view text) : text_(text) {}
  KeyPart(const char* text) : text_(text) {}
  template <std::integral Integer>
  KeyPart(Integer number) : text_(PadNumber(static_cast<uint64_t>(number))) {
    if (std::cmp_less(+number, 0)) text_.insert(text_.begin(), '-');
  }
  // NOLINTEND(google-explicit-constructor)

  [[nodiscard]] const std::string& text() const { return text_; }

 private:
  std::string text_;
};

template <class T>
struct Row {
  std::string id;  // the rest of the key after the listed prefix
  T value;

  // The id as a number; 0 if it is none.
  [[nodiscard]] int64_t number() const {
    // KeyPart writes a negative number as its two's complement, so that it sorts correctly.
    if (id.size() > kNumberDigits && id.front() == '-') {
      return static_cast<int64_t>(ParseNumber<uint64_t>(id.substr(1)).value_or(0));
    }
    return ParseNumber<int64_t>(id).value_or(0);
  }
};

struct ListOptions {
  bool descending = false;  // numbered rows then come newest first
  uint64_t limit = 0;       // 0: no limit
  KeyPart after;            // the last id of the previous page
};

// Says when the cluster deletes a key. Set at most one field. Without any, an existing key keeps
// its deadline or lease, and a new key stays for ever.
struct Expiry {
  std::optional<Milliseconds> ttl;  // counts from the commit; 0 or less means at once
  uint64_t expires_at_ms = 0;       // since 1970
  LeaseId lease;
  bool never = false;  // removes the deadline or lease
};

// Limits for the new value of a counter, both included.
struct Bounds {
  std::optional<int64_t> min;
  std::optional<int64_t> max;
};

namespace internal {

struct NumberState {
  std::string placeholder;  // empty until somebody asks for it
  std::optional<int64_t> value;
  bool was_read_early = false;
};

// The requests that the templates pass to the compiled code.
struct Query {
  std::string key;
  bool is_prefix = false;
  ListOptions options;
  // If set, the values that are found are ids, and the result has the rows with this prefix.
  std::optional<std::string> rows_prefix;
  Status error;  // if the caller's arguments are wrong
};
struct StoredRow {
  std::string key;
  Row<std::string> row;
};
using StoredRows = Result<std::vector<StoredRow>>;
struct IndexEntry {
  std::string key;
  bool is_unique = false;
};
struct RowIndexes {
  std::string id;
  // Returns the entries of the row, given its stored value. Empty if the table has no indexes.
  std::function<Result<std::vector<IndexEntry>>(std::string_view value)> find_entries;
};

template <class T>
Result<std::vector<Row<T>>> DecodeRows(StoredRows stored) {
  KEEL_RETURN_IF_ERROR(stored.status());
  std::vector<Row<T>> rows;
  rows.reserve(stored->size());
  for (StoredRow& each : *stored) {
    KEEL_ASSIGN_OR_RETURN(T value, DecodeValue<T>(each.key, each.row.value));
    rows.push_back(Row<T>{std::move(each.row.id), std::move(value)});
  }
  return rows;
}
template <class T>
Result<std::optional<Row<T>>> DecodeFirstRow(StoredRows stored) {
  KEEL_ASSIGN_OR_RETURN(std::vector<Row<T>> rows, DecodeRows<T>(std::move(stored)));
  if (rows.empty()) return std::optional<Row<T>>();
  return std::optional<Row<T>>(std::move(rows.front()));
}
template <class T>
Result<std::optional<T>> DecodeFirstValue(StoredRows stored) {
  KEEL_ASSIGN_OR_RETURN(std::vector<Row<T>> rows, DecodeRows<T>(std::move(stored)));
  if (rows.empty()) return std::optional<T>();
  return std::optional<T>(std::in_place, std::move(rows.front().value));
}

}  // namespace internal

// The new value of a counter, which the cluster computes during the commit. Copies share it.
class Number {
 public:
  // The value after the commit. Before it, this returns 0 and makes the commit fail, so that the
  // wrong number is never stored.
  [[nodiscard]] int64_t value() const;
  // The number for use in keys and values of the same transaction. Until the commit this is a
  // placeholder, which then becomes the padded digits. A transaction can use 8 numbers in this way.
  [[nodiscard]] std::string text() const;

 private:
  friend class Transaction;

  std::shared_ptr<internal::NumberState> state_ = std::make_shared<internal::NumberState>();
};

// The keys on which a transaction works. With a ShardedKv, they must all be in one group.
using AnyKv = std::variant<Kv, ShardedKv>;

// Reads wait for their result, or take a completion token as their last argument (keel/async.h).
// Writes never wait; Commit() reports their errors. After a call to the cluster has failed, all
// later reads and the commit fail too.
class Transaction {
 public:
  // The timeout of `kv` begins now, and limits all operations together.
  explicit Transaction(AnyKv kv);
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  // Returns a Result<std::optional<T>>, which holds nothing if the key does not exist.
  template <class T = std::string, class... Token>
  auto Get(std::string key, Token&&... token) {
    return Read({.key = std::move(key)}, internal::DecodeFirstValue<T>,
                std::forward<Token>(token)...);
  }
  // Returns a Result<std::vector<Row<T>>> with the keys below the prefix, in their order. A key
  // that another client adds to the listed part of the range, or deletes from it, is a conflict.
  template <class T = std::string, class... Token>
  auto List(std::string prefix, ListOptions options = {}, Token&&... token) {
    return Read({.key = std::move(prefix), .is_prefix = true, .options = std::move(options)},
                internal::DecodeRows<T>, std::forward<Token>(token)...);
  }

  template <class T>
  void Put(std::string key, const T& value, Expiry expiry = {}) {
    PutRow(std::move(key), Codec<std::decay_t<const T>>::Encode(value), expiry, {});
  }
  void Delete(std::string key) { DeleteRow(std::move(key), {}); }
  // Adds to a counter without reading it, so that many clients can do so without conflicts. Outside
  // the bounds the commit fails, and IsOutOfBounds() is true for its error. Conflicts are possible
  // again if the transaction changes the counter twice, or reads it or keys that it has numbered.
  Number Add(std::string key, int64_t delta, Bounds bounds = {});

  // Writes everything or nothing, and ends the transaction; ABORTED after a conflict. Transact()
  // calls it if the function has not.
  Status Commit();
  template <class Token>
  auto Commit(Token&& token) {
    return internal::Initiate<Status>(
        [this](Done<Status> done) { return StartCommit(std::move(done)); },
        std::forward<Token>(token));
  }

  // The revision of all reads; none before the first one. After a commit, that of the writes.
  [[nodiscard]] Revision revision() const;
  // True if the transaction has failed because keys have changed, or its revision was compacted.
  [[nodiscard]] bool has_conflict() const;
  // Forgets all reads and writes, for another attempt. Returns how long the caller should pause
  // first, or DEADLINE_EXCEEDED if no time would be left.
  [[nodiscard]] Result<Milliseconds> Restart();

 private:
  template <class T>
  friend class Table;
  struct State;
  class AsyncRun;

  template <class Answer>
  Answer Read(internal::Query query, Answer (*decode)(internal::StoredRows)) {
    return decode(ReadStored(query));
  }
  template <class Answer, class Token>
  auto Read(internal::Query query, Answer (*decode)(internal::StoredRows), Token&& token) {
    return internal::Initiate<Answer>(
        [this, decode, query = std::move(query)](Done<Answer> done) mutable {
          return StartRead(std::move(query),
                           [decode, done = std::move(done)](internal::StoredRows rows) mutable {
                             done(decode(std::move(rows)));
                           });
        },
        std::forward<Token>(token));
  }
  internal::StoredRows ReadStored(const internal::Query& query);
  Operation StartRead(internal::Query query, Done<internal::StoredRows> done);
  Operation StartCommit(Done<Status> done);
  void PutRow(std::string key, Result<std::string> value, Expiry expiry,
              internal::RowIndexes indexes, bool is_appended = false);
  void DeleteRow(std::string key, internal::RowIndexes indexes);

  const std::shared_ptr<State> state_;
};

namespace internal {

template <class Returned>
struct TransactResultOf {
  using Type = Result<Returned>;
};
template <class T>
struct TransactResultOf<Result<T>> {
  using Type = Result<T>;
};
template <>
struct TransactResultOf<Status> {
  using Type = Status;
};
template <>
struct TransactResultOf<void> {
  using Type = Status;
};

}  // namespace internal

// Calls `function(txn)` and commits its writes, unless it returns an error or throws. After a
// conflict it pauses and calls the function again, until the timeout of `kv`. So the function
// should change nothing outside the transaction. It is never repeated after a commit that may have
// succeeded: IsOutcomeUnknown() is true for that error.
//
// If the function returns nothing or a Status, Transact() returns a Status. If it returns a T or a
// Result<T>, Transact() returns a Result<T>.
template <class Function>
auto Transact(AnyKv kv, Function function) ->
    typename internal::TransactResultOf<std::invoke_result_t<Function&, Transaction&>>::Type {
  using Returned = std::invoke_result_t<Function&, Transaction&>;
  static_assert(
      !requires { typename Returned::executor_type; },
      "for a coroutine, use AsyncTransact() of <keel/async_transact.h>");
  Transaction txn(std::move(kv));
  while (true) {
    try {
      if constexpr (std::is_void_v<Returned>) {
        function(txn);
        Status committed = txn.Commit();
        if (!txn.has_conflict()) return committed;
      } else {
        typename internal::TransactResultOf<Returned>::Type result = function(txn);
        const Status committed = result.ok() ? txn.Commit() : Status();
        if (!txn.has_conflict() && committed.ok()) return result;
        if (!txn.has_conflict()) return committed;
      }
    } catch (...) {
      // The function may have turned the error of a conflict into an exception.
      if (!txn.has_conflict()) throw;
    }
    KEEL_ASSIGN_OR_RETURN(const Milliseconds pause, txn.Restart());
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace keel::client
