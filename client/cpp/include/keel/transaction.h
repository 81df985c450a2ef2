// Runs a function that reads and writes typed values as if no other client existed.
//
//   Status paid = Transact(kv, [&](Transaction& txn) -> Status {
//     KEEL_ASSIGN_OR_RETURN(Optional<int> balance, txn.Get<int>("balance/ann"));
//     if (balance.value_or(0) < price) return FailedPrecondition("not enough money");
//     txn.Put("balance/ann", *balance - price);
//     txn.Add("balance/shop", price);
//     return Status::Ok();
//   });
//
// All reads see the store at one revision, together with the transaction's own writes. The writes
// wait in memory. The commit sends them in one call, on condition that each read would still have
// the same result, so transactions are serializable. After a conflict, Transact() runs the function
// again. keel/table.h and keel/queue.h add tables and queues.
//
// One thread at a time may use a Transaction. It fails if a read or a write begins before the
// previous operation has ended.
#pragma once

#include <concepts>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/codec.h"
#include "keel/kv.h"

namespace keel {

// The end of a key: a text, or an integer, which is padded so that keys sort by it.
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

  [[nodiscard]] std::string text() const { return text_; }

 private:
  std::string text_;
};

namespace internal {

// These convert between the end of a row's key, its number, and the text of its id (RowId).
[[nodiscard]] std::optional<int64_t> KeyPartToNumber(std::string_view key_part);
[[nodiscard]] std::string KeyPartToId(std::string_view key_part);
[[nodiscard]] std::string IdToKeyPart(std::string_view id);
// Throws an Error if there is no number.
[[nodiscard]] int64_t RequireNumber(std::optional<int64_t> number, std::string_view id);

}  // namespace internal

template <class T>
struct Row {
  std::string id;  // the rest of the key after the listed prefix
  T value;

  // The id as a number. Throws an Error if it is none, or does not fit.
  [[nodiscard]] int64_t number() const {
    return internal::RequireNumber(internal::KeyPartToNumber(id), id);
  }
};

struct ListOptions {
  bool descending = false;  // numbered rows then come newest first
  uint64_t limit = 0;       // 0: no limit
};

// Says when the cluster deletes a key. Set at most one field. Without any, an existing key keeps
// its deadline or lease, and a new key stays for ever.
struct Expiry {
  std::optional<Milliseconds> ttl = {};  // counts from the commit; 0 or less means at once
  uint64_t expires_at_ms = 0;            // since 1970
  LeaseId lease = {};
  bool never = false;  // removes the deadline or lease
};

template <class T, bool kIsList>
class RowRead;

namespace internal {

class TableCalls;
struct TaskRun;

// Every read is a list of queries. It is an error if the caller's arguments are wrong.
using ReadRequest = Result<std::vector<QueryRequest>>;
struct ReadResult {
  std::vector<QueryResult> answers;  // one for each query
  std::vector<Number> inserts;       // all that the transaction has made so far
};

[[nodiscard]] std::vector<QueryRequest> QueriesForKeys(std::vector<std::string> keys);
[[nodiscard]] std::vector<QueryRequest> QueriesForList(const std::string& prefix,
                                                       const KeyPart& after,
                                                       const ListOptions& options);

template <class T>
Result<std::vector<Optional<T>>> DecodeValues(const ReadResult& read) {
  std::vector<Optional<T>> values;
  values.reserve(read.answers.size());
  for (const QueryResult& answer : read.answers) {
    values.emplace_back();
    if (answer.rows.empty()) continue;
    KEEL_ASSIGN_OR_RETURN(T value, DecodeValue<T>(answer.rows[0].key, answer.rows[0].value));
    values.back().emplace(std::move(value));
  }
  return values;
}
template <class T>
Result<Optional<T>> DecodeFirstValue(const ReadResult& read) {
  KEEL_ASSIGN_OR_RETURN(std::vector<Optional<T>> values, DecodeValues<T>(read));
  return std::move(values.front());
}

}  // namespace internal

// Reads wait for their result, or take a completion token as their last argument (keel/async.h).
// Writes never wait; Commit() reports their errors, or an earlier read that depends on them. After
// a call to the cluster has failed, all later reads and the commit fail too. A transaction that
// writes can have 2,000 reads and writes together.
class Transaction {
 public:
  // The timeout of `kv` begins now, and limits all operations together.
  explicit Transaction(Kv kv);
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  // Returns a Result<Optional<T>>, which holds nothing if the key does not exist.
  template <class T = std::string, class Token = Blocking>
  auto Get(std::string key, Token&& token = {}) {
    return Fetch(internal::QueriesForKeys({std::move(key)}), internal::DecodeFirstValue<T>,
                 std::forward<Token>(token));
  }
  // Returns a Result<std::vector<Optional<T>>> in the order of the keys. One call reads up to
  // 2,000 of them.
  template <class T = std::string, class Token = Blocking>
  auto GetMany(std::vector<std::string> keys, Token&& token = {}) {
    return Fetch(internal::QueriesForKeys(std::move(keys)), internal::DecodeValues<T>,
                 std::forward<Token>(token));
  }
  // Returns a Result<std::vector<Row<T>>> with the keys below the prefix, in their order. A key
  // that another client adds to the listed part of the range, or deletes from it, is a conflict.
  template <class T = std::string, class Token = Blocking>
  auto List(const std::string& prefix, ListOptions options = {}, Token&& token = {}) {
    return ListAfter<T>(prefix, KeyPart(), options, std::forward<Token>(token));
  }
  template <class T = std::string, internal::TokenInsteadOf<ListOptions> Token>
  auto List(const std::string& prefix, Token&& token) {
    return List<T>(prefix, {}, std::forward<Token>(token));
  }
  // Like List(), but begins after the last id of the previous page, unless that is empty.
  template <class T = std::string, class Token = Blocking>
  auto ListAfter(const std::string& prefix, const KeyPart& after, ListOptions options,
                 Token&& token = {}) {
    const auto decode =
        [offset = prefix.size()](const internal::ReadResult& read) -> Result<std::vector<Row<T>>> {
      std::vector<Row<T>> rows;
      for (const KeyValue& kv : read.answers[0].rows) {
        KEEL_ASSIGN_OR_RETURN(T value, internal::DecodeValue<T>(kv.key, kv.value));
        rows.push_back(Row<T>{kv.key.substr(offset), std::move(value)});
      }
      return rows;
    };
    return Fetch(internal::QueriesForList(prefix, after, options), decode,
                 std::forward<Token>(token));
  }

  // Reads rows of several tables in one call. Returns a Result of a std::tuple, with the value of
  // each Table::ById() and Table::ByIds():
  //
  //   auto [shop, goods] = txn.Read(shops.ById(1, Select(&Shop::tax)), items.ByIds(ids)).value();
  template <class... T, bool... kIsList>
  auto Read(const RowRead<T, kIsList>&... reads) {
    return Read(std::tuple(reads...), Blocking());
  }
  // Before a token, the reads go into a tuple.
  template <class... Reads, class Token>
  auto Read(const std::tuple<Reads...>& reads, Token&& token) {
    using Values = std::tuple<typename Reads::Value...>;
    internal::ReadRequest request = std::vector<QueryRequest>();
    std::apply([&](const Reads&... read) { (read.AddQueries(*this, &request), ...); }, reads);
    const auto decode = [reads](const internal::ReadResult& result) -> Result<Values> {
      size_t next = 0;
      Status error;
      Values values = std::apply(
          [&](const Reads&... read) { return Values{read.Decode(result, &next, &error)...}; },
          reads);
      KEEL_RETURN_IF_ERROR(error);
      return values;
    };
    return Fetch(std::move(request), decode, std::forward<Token>(token));
  }

  template <class T>
  void Put(std::string key, const T& value, Expiry expiry = {}) {
    PutEncoded(std::move(key), Codec<std::decay_t<const T>>::Encode(value), expiry);
  }
  void Delete(std::string key);
  // Adds to a counter without reading it, so that many clients can do so without conflicts. Outside
  // the bounds the commit fails, and IsOutOfBounds() is true for its error. Conflicts are possible
  // again if the transaction also reads the counter.
  Number Add(std::string key, Delta delta, Bounds bounds = {});

  // Writes everything or nothing, and ends the transaction; ABORTED after a conflict. Transact()
  // calls it if the function has not.
  template <class Token = Blocking>
  auto Commit(Token&& token = {}) {
    return CommitFor([] { return Status(); }, std::forward<Token>(token));
  }

  // The revision of all reads; none before the first one. After a commit, that of the writes.
  [[nodiscard]] Revision revision() const;
  // True if the transaction has failed because keys have changed, or its revision was compacted.
  [[nodiscard]] bool has_conflict() const;
  // Forgets all reads and writes, and pauses, for another attempt after a conflict. Returns a
  // Status, which is DEADLINE_EXCEEDED if no time would be left.
  template <class Token = Blocking>
  auto Restart(Token&& token = {}) {
    const auto start = [state = state_](Done<Status> done) {
      return StartRestart(state, std::move(done));
    };
    return internal::Run<Status>(core(), start, std::forward<Token>(token));
  }

 private:
  friend class Kv;
  friend class KvOrTransaction;
  friend class internal::TableCalls;
  friend struct internal::TaskRun;
  template <class T>
  friend class Queue;
  template <class T>
  friend class Table;
  struct State;
  class AsyncRun;
  using Rows = Result<internal::ReadResult>;

  explicit Transaction(std::shared_ptr<State> state) : state_(std::move(state)) {}
  // This is the transaction of a task. It may run for any time, so the timeout of `kv` begins
  // only at its first conflict. Its commit finishes the task.
  Transaction(Kv kv, SettleRequest finish);

  // `decode` turns a ReadResult into a Result. With a token, the operation shares the state, so it
  // may outlive the Transaction. It cannot be copied, because a second run would only repeat the
  // answer of the first.
  template <class Decode, class Token>
  auto Fetch(internal::ReadRequest request, Decode decode, Token&& token) {
    using Answer = std::invoke_result_t<Decode&, const internal::ReadResult&>;
    if constexpr (internal::IsBlocking<Token>) {
      const Rows rows = ReadStored(request);
      return rows.ok() ? decode(*rows) : Answer(rows.status());
    } else {
      auto start = [state = std::make_unique<std::shared_ptr<State>>(state_), decode,
                    request = std::move(request)](Done<Answer> done) mutable {
        return StartRead(std::move(*state), std::move(request),
                         [decode, done = std::move(done)](const Rows& rows) mutable {
                           done(rows.ok() ? decode(*rows) : Answer(rows.status()));
                         });
      };
      return internal::Initiate<Answer>(&core(), std::move(start), std::forward<Token>(token));
    }
  }
  // Commits, and returns the Status or the Result of `value()`.
  template <class Value, class Token>
  auto CommitFor(Value value, Token&& token) {
    using Answer = std::invoke_result_t<Value&>;
    if constexpr (internal::IsBlocking<Token>) {
      Status status = CommitNow();
      return status.ok() ? value() : Answer(std::move(status));
    } else {
      auto start = [state = std::make_unique<std::shared_ptr<State>>(state_),
                    value](Done<Answer> done) {
        return StartCommit(std::move(*state),
                           [value, done = std::move(done)](Status status) mutable {
                             done(status.ok() ? value() : Answer(std::move(status)));
                           });
      };
      return internal::Initiate<Answer>(&core(), std::move(start), std::forward<Token>(token));
    }
  }
  [[nodiscard]] const Dispatcher& core() const;
  Rows ReadStored(const internal::ReadRequest& request);
  Status CommitNow();
  static Operation StartRead(std::shared_ptr<State> state, internal::ReadRequest request,
                             Done<Rows> done);
  static Operation StartCommit(std::shared_ptr<State> state, Done<Status> done);
  static Operation StartRestart(const std::shared_ptr<State>& state, Done<Status> done);
  void PutEncoded(std::string key, Result<std::string> value, Expiry expiry);
  // Adds a write. An error fails the transaction.
  Number Log(Result<Txn::Step> step);
  // Returns how many inserts of this run precede that of the reference.
  [[nodiscard]] Result<uint32_t> FindInsert(const Reference& reference) const;
  [[nodiscard]] Result<std::vector<FieldReference>> FindInserts(const References& references) const;

  const std::shared_ptr<State> state_;
};

// The first argument of a read of a table: a Transaction, or a Kv, which gets a transaction for
// this read alone.
class KvOrTransaction {
 public:
  // NOLINTBEGIN(google-explicit-constructor): callers pass either one directly.
  KvOrTransaction(const Kv& kv) : txn_(kv) {}
  KvOrTransaction(Transaction& txn) : txn_(txn.state_) {}
  // NOLINTEND(google-explicit-constructor)

  Transaction* operator->() const { return &txn_; }
  Transaction& operator*() const { return txn_; }

 private:
  mutable Transaction txn_;
};

namespace internal {

// Maps the result of a program's function to that of Transact(). Any other type could be another
// library's error, which must not pass for a success, so its Type is void.
template <class Returned>
struct TransactResultOf {
  using Type =
      std::conditional_t<std::same_as<Returned, Reference> || std::same_as<Returned, Number>,
                         Result<Returned>, void>;
};
template <class T>
struct TransactResultOf<Result<T>> {
  using Type = Result<T>;
};
template <class Returned>
  requires std::is_void_v<Returned> || std::same_as<Returned, Status>
struct TransactResultOf<Returned> {
  using Type = Status;
};

template <class Token, class Returned>
concept TokenCanAwait =
    !IsBlocking<Token> && (!IsKnownToken<Token> || CallsOf<Token>::template kCanAwait<Returned>);

// Describes a function of the program, and refuses one that cannot run with the token. Unless
// kFits is true, the caller must not compile a call, so that there is only one error.
template <class Function, class Token, class... Arguments>
struct FunctionTraits {
  static constexpr bool kIsCallable = std::is_invocable_v<Function&, Arguments&...>;
  using Returned = std::remove_cvref_t<typename std::conditional_t<
      kIsCallable, std::invoke_result<Function&, Arguments&...>, std::type_identity<void>>::type>;
  using Answer = typename TransactResultOf<typename Awaited<Returned>::Type>::Type;
  static constexpr bool kFits =
      kIsCallable && (!IsAwaitable<Returned> || TokenCanAwait<Token, Returned>);

  static void Check() {
    static_assert(kIsCallable,
                  "the function must take (Transaction&), or in Work() "
                  "(const ClaimedTask<T>&, Transaction&)");
    static_assert(kFits || !kIsCallable,
                  "this function is a coroutine: pass a completion token last, which is one of "
                  "Asio's for an asio::awaitable, and a keel::Scheduler for any other");
  }
};

// Takes the place of a function that was refused.
inline constexpr auto kDoNothing = [](const auto&... /*arguments*/) {};

// Calls a function of the program that may also return nothing.
template <class Answer, class Function, class... Arguments>
Answer CallForResult(Function& function, Arguments&... arguments) {
  if constexpr (std::is_void_v<std::invoke_result_t<Function&, Arguments&...>>) {
    function(arguments...);
    return Answer();
  } else {
    return function(arguments...);
  }
}

template <class Answer, class Function>
Answer RepeatUntilCommitted(Transaction& txn, Function& function) {
  while (true) {
    try {
      Answer result = CallForResult<Answer>(function, txn);
      const Status committed = result.ok() ? txn.Commit() : Status();
      if (!txn.has_conflict() && committed.ok()) return result;
      if (!txn.has_conflict()) return committed;
    } catch (...) {
      // The function may have turned the error of a conflict into an exception.
      if (!txn.has_conflict()) throw;
    }
    KEEL_RETURN_IF_ERROR(txn.Restart());
  }
}

}  // namespace internal

// Calls `function(txn)` and commits its writes, unless it returns an error or throws. After a
// conflict it pauses and calls the function again, until the timeout of `kv`. So the function
// should change nothing outside the transaction. It is never repeated after a commit that may have
// succeeded: IsOutcomeUnknown() is true for that error.
//
// If the function returns nothing or a Status, Transact() returns a Status. If it returns a
// Result<T>, or the Reference or Number of a write, Transact() returns a Result of that. Any other
// type does not compile.
//
// With a token, the function runs on the handler's executor or through the Scheduler. If it reads,
// it should be a coroutine that yields one of these types, and passes a token to each read. A token
// that gets a Result gets the function's exception as a failed one.
template <class Function, class Token = Blocking>
auto Transact(const Kv& kv, Function&& function, Token&& token = {}) {
  using Traits = internal::FunctionTraits<Function, Token, Transaction>;
  using Answer = typename Traits::Answer;
  if constexpr (!Traits::kFits || std::is_void_v<Answer>) {
    Traits::Check();
    static_assert(!Traits::kFits,
                  "the function must return nothing, a Status or a Result: declare a value as "
                  "`-> keel::Result<T>`, and turn another library's error into a Status");
    return Transact(kv, internal::kDoNothing, std::forward<Token>(token));
  } else if constexpr (internal::IsBlocking<Token>) {
    Transaction txn(kv);
    return internal::RepeatUntilCommitted<Answer>(txn, function);
  } else if constexpr (internal::TokenFor<Token, Answer>) {
    internal::CheckTemporary<Function, Token>();
    using Calls = internal::CallsOf<Token>;
    return Calls::Spawn(internal::Coroutines<Calls>::template Transact<Answer>(
                            Kv(internal::InCurrentTrace(kv.view())),
                            std::forward<Function>(function), Calls::ThrowingToken(token)),
                        std::forward<Token>(token));
  } else {
    internal::RefuseToken<Answer, Token>();
  }
}

}  // namespace keel
