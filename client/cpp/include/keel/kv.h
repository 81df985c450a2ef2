// Keys and values: get, put, delete, counters, TTLs, transactions, compaction, lists by page.
//
//   Result<PutResult> put = client.Put("login/f3a9", "ann", {.ttl = 30min});
//   Result<Optional<int>> stock = client.Get<int>("stock");
//   const Kv shop = client.WithPrefix("shop/").WithTimeout(2s);
//   AddResult left = co_await shop.Add("stock", -1, {.min = 0}, use_awaitable);
//
// A Kv is a small value that refers to a Client, and applies the same options to all its calls. Any
// thread may use it. Each operation waits, or takes a completion token last (keel/async.h).
//
// Writes go through the client's session, so that the cluster executes each write once, however
// often a network failure or a change of leader makes the client send it. If a write cannot use a
// session, its outcome may stay unknown; IsOutcomeUnknown() recognises the Status of such a write.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/codec.h"
#include "keel/requests.h"
#include "keel/table_requests.h"
#include "keel/txn.h"
#include "keel/types.h"
#include "keel/view.h"

namespace keel {

class Client;
class Pages;

class Kv {
 public:
  explicit Kv(View view) : view_(std::move(view)) {}
  // The Client must outlive the Kv.
  Kv(const Client&& client) = delete;

  // ---- copies with another option ----

  // Appends to the prefix that goes before every key, and before the names of tables and locks.
  [[nodiscard]] Kv WithPrefix(std::string_view prefix) const;
  // Limits each operation with all its retries; 0 means no limit.
  [[nodiscard]] Kv WithTimeout(Milliseconds timeout) const;
  [[nodiscard]] Kv WithReadMode(ReadMode mode) const;
  // Every call goes to this target, and fails if the target cannot be reached.
  [[nodiscard]] Kv WithTarget(Target target) const;
  // The history shows the note beside each write. It is UTF-8 text of at most 1,024 bytes.
  [[nodiscard]] Kv WithNote(std::string_view note) const;
  // The calls join the trace of this W3C header, whatever ClientObserver::traceparent returns.
  [[nodiscard]] Kv WithTraceParent(std::string_view header) const;
  [[nodiscard]] const View& view() const { return view_; }

  // ---- reads ----

  // Returns a Result<Optional<T>>, which holds nothing if the key does not exist. Get<int>()
  // decodes the value (keel/codec.h), and a plain Get() returns the KeyValue.
  template <class T = KeyValue, class Token = Blocking,
            std::convertible_to<std::string> Key = std::string>
  auto Get(Key&& key, Token&& token = {}) const {
    return Call(std::forward<Token>(token), &Kv::StartGetAs<T>,
                std::string(std::forward<Key>(key)));
  }
  // Returns a Result<std::vector<Optional<T>>> in the order of the keys, read at one revision.
  template <class T = KeyValue, class Token = Blocking>
  auto GetMany(std::vector<std::string> keys, Token&& token = {}) const {
    return Call(std::forward<Token>(token), &Kv::StartGetManyAs<T>, std::move(keys));
  }
  KEEL_OPERATION(Result<GetResult>, Get, GetRequest);
  template <class Token = Blocking>
  auto Get(KeyRange range, GetOptions options, Token&& token = {}) const {
    return Get(GetRequest(std::move(range), options), std::forward<Token>(token));
  }
  // Returns the range as an input range (keel/pages.h), which fetches its pages when they are
  // needed, all at the same revision. The order of the keys can be ascending or descending.
  [[nodiscard]] Pages List(GetRequest request, uint64_t page_size = 1'000) const;
  // Returns the remaining time of a key, by the cluster's clock.
  KEEL_OPERATION(Result<TtlResult>, TimeToLive, std::string);

  // ---- writes ----

  // Stores a text, a number, a struct or any other value with a codec. Returns a Result<PutResult>.
  template <class Token = Blocking, class Given = std::string>
  auto Put(std::string key, Given&& value, PutOptions options = {}, Token&& token = {}) const {
    using Value = std::decay_t<const std::remove_reference_t<Given>>;
    if constexpr (internal::Text<Value>) {
      return Call(std::forward<Token>(token), &Kv::StartPut,
                  PutRequest(std::move(key), std::string(std::forward<Given>(value)), options));
    } else {
      internal::CheckTemporary<Given, Token>();
      return Call(std::forward<Token>(token), &Kv::StartPutEncoded,
                  PlanPut(std::move(key), Codec<Value>::Encode(value), options));
    }
  }
  template <internal::TokenInsteadOf<PutOptions> Token, class Given = std::string>
  auto Put(std::string key, Given&& value, Token&& token) const {
    return Put(std::move(key), std::forward<Given>(value), {}, std::forward<Token>(token));
  }

  KEEL_OPERATION(Result<DeleteResult>, Delete, std::string);
  KEEL_OPERATION(Result<DeleteResult>, Delete, DeleteRequest);
  template <class Token = Blocking>
  auto Delete(KeyRange range, DeleteOptions options, Token&& token = {}) const {
    return Delete(DeleteRequest(std::move(range), options), std::forward<Token>(token));
  }

  // Adds to the decimal number in a key, which keeps its lease or deadline. A missing key counts as
  // 0. Returns a Result<AddResult>.
  template <class Token = Blocking>
  auto Add(std::string key, Delta delta, Bounds bounds = {}, Token&& token = {}) const {
    return Call(std::forward<Token>(token), &Kv::StartAdd,
                AddRequest(std::move(key), delta, bounds));
  }
  template <internal::TokenInsteadOf<Bounds> Token>
  auto Add(std::string key, Delta delta, Token&& token) const {
    return Add(std::move(key), delta, {}, std::forward<Token>(token));
  }

  // Gives a key a new TTL, which must be positive, and keeps its value. Returns a
  // Result<PutResult>, which is NOT_FOUND if the key is gone.
  template <class Token = Blocking>
  auto Renew(std::string key, Milliseconds ttl, Token&& token = {}) const {
    return Call(std::forward<Token>(token), &Kv::StartRenew,
                PutRequest(std::move(key), "", {.ttl = ttl}));
  }

  // Puts the value, or deletes the key if there is none, on condition that the key was last changed
  // at the revision `expected`. Revision() means that it must not exist. Returns a
  // Result<SwapResult>.
  template <class Token = Blocking>
  auto Swap(std::string key, Revision expected, std::optional<std::string> value,
            SwapOptions options = {}, Token&& token = {}) const {
    return Call(std::forward<Token>(token), &Kv::StartSwap,
                PlanSwap(std::move(key), expected, std::move(value), options));
  }
  template <internal::TokenInsteadOf<SwapOptions> Token>
  auto Swap(std::string key, Revision expected, std::optional<std::string> value,
            Token&& token) const {
    return Swap(std::move(key), expected, std::move(value), {}, std::forward<Token>(token));
  }

  KEEL_OPERATION(Result<TxnResult>, Commit, Txn);
  KEEL_OPERATION(Result<CompactResult>, Compact, CompactRequest);

  // keel/table.h and keel/queue.h have the typed forms of these three. The timeout limits each call
  // to the cluster, but not the wait for the indexes or for a task.
  KEEL_OPERATION(Status, CreateTable, TableDefinition);
  KEEL_OPERATION(Status, DropIndex, DropIndexRequest);
  // Cancelling ends the wait, but not a claim that was sent, so the result may still be a task.
  KEEL_OPERATION(Result<Optional<StoredTask>>, Claim, ClaimRequest);

  Operation StartGet(std::string key, Done<Result<Optional<KeyValue>>> done) const;
  Operation StartGetMany(std::vector<std::string> keys,
                         Done<Result<std::vector<Optional<KeyValue>>>> done) const;
  Operation StartPut(PutRequest request, Done<Result<PutResult>> done) const;
  Operation StartAdd(AddRequest request, Done<Result<AddResult>> done) const;

 private:
  template <class Token, class Request, class Answer>
  auto Call(Token&& token, Operation (Kv::*method)(Request, Done<Answer>) const,
            Request request) const {
    auto start = [self = *this, method, owned = std::move(request)](Done<Answer> done) mutable {
      return (self.*method)(std::move(owned), std::move(done));
    };
    return internal::Run<Answer>(*view_.core, std::move(start), std::forward<Token>(token));
  }
  template <class T>
  Operation StartGetAs(std::string key, Done<Result<Optional<T>>> done) const {
    if constexpr (std::same_as<T, KeyValue>) {
      return StartGet(std::move(key), std::move(done));
    } else {
      return StartGet(std::move(key), [done = std::move(done)](const auto& found) mutable {
        done(found.ok() ? internal::DecodeIfFound<T>(*found) : found.status());
      });
    }
  }
  template <class T>
  Operation StartGetManyAs(std::vector<std::string> keys,
                           Done<Result<std::vector<Optional<T>>>> done) const {
    if constexpr (std::same_as<T, KeyValue>) {
      return StartGetMany(std::move(keys), std::move(done));
    } else {
      return StartGetMany(std::move(keys), [done = std::move(done)](const auto& found) mutable {
        if (!found.ok()) return done(found.status());
        std::vector<Optional<T>> values;
        for (const Optional<KeyValue>& each : *found) {
          Result<Optional<T>> value = internal::DecodeIfFound<T>(each);
          if (!value.ok()) return done(value.status());
          values.push_back(std::move(*value));
        }
        done(std::move(values));
      });
    }
  }
  struct EncodedPut {
    PutRequest request;
    Status error;  // of the codec
  };
  [[nodiscard]] static EncodedPut PlanPut(std::string key, Result<std::string> value,
                                          PutOptions options);
  Operation StartPutEncoded(EncodedPut put, Done<Result<PutResult>> done) const;
  Operation StartRenew(PutRequest request, Done<Result<PutResult>> done) const;
  [[nodiscard]] static Txn PlanSwap(std::string key, Revision expected,
                                    std::optional<std::string> value, SwapOptions options);
  Operation StartSwap(Txn txn, Done<Result<SwapResult>> done) const;

  View view_;
};

}  // namespace keel
