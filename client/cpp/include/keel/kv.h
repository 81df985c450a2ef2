// Keys and values: get, put, delete, counters, TTLs, transactions, compaction, lists by page.
//
// Kv is a view (keel/client.h). Each operation has a form that waits and one with a completion
// token (keel/async.h):
//   Result<PutResult> put = kv.Put({.key = "a", .value = "1"});
//   Result<PutResult> put = co_await kv.Put("a", "1", use_awaitable);
//
// Writes go through the client's session, so that the cluster executes each write once, however
// often a network failure or a change of leader makes the client send it. If a write cannot use a
// session, its outcome may stay unknown; IsOutcomeUnknown() recognises the Status of such a write.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/client.h"
#include "keel/requests.h"
#include "keel/table_requests.h"
#include "keel/txn.h"
#include "keel/types.h"

namespace keel::client {

class Pages;

class Kv {
 public:
  explicit Kv(const Client* client, ViewOptions options = {}) : view_(client, std::move(options)) {}

  // The key, or nothing if it does not exist.
  KEEL_CLIENT_OPERATION(Result<std::optional<KeyValue>>, Get, std::string);
  // The same for each of the keys, in their order and at one revision.
  KEEL_CLIENT_OPERATION(Result<std::vector<std::optional<KeyValue>>>, GetMany,
                        std::vector<std::string>);
  KEEL_CLIENT_OPERATION(Result<DeleteResult>, Delete, std::string);
  Result<PutResult> Put(std::string key, std::string value) const {
    return Put(PutRequest{.key = std::move(key), .value = std::move(value)});
  }
  template <class Token>
  auto Put(std::string key, std::string value, Token&& token) const {
    return Put(PutRequest{.key = std::move(key), .value = std::move(value)},
               std::forward<Token>(token));
  }

  KEEL_CLIENT_OPERATION(Result<GetResult>, Get, GetRequest);
  KEEL_CLIENT_OPERATION(Result<PutResult>, Put, PutRequest);
  KEEL_CLIENT_OPERATION(Result<DeleteResult>, Delete, DeleteRequest);
  KEEL_CLIENT_OPERATION(Result<AddResult>, Add, AddRequest);
  // NOT_FOUND if the key is gone.
  KEEL_CLIENT_OPERATION(Result<PutResult>, Renew, RenewKeyRequest);
  // The remaining time of a key, by the cluster's clock.
  KEEL_CLIENT_OPERATION(Result<TtlResult>, TimeToLive, std::string);
  KEEL_CLIENT_OPERATION(Result<SwapResult>, Swap, SwapRequest);
  KEEL_CLIENT_OPERATION(Result<TxnResult>, Commit, Txn);
  KEEL_CLIENT_OPERATION(Result<CompactResult>, Compact, CompactRequest);

  // keel/table.h and keel/queue.h have the typed forms of these three. The timeout limits each call
  // to the cluster, but not the wait for the indexes or for a task.
  Status CreateTable(const TableDefinition& table) const;
  Status DropIndex(const std::string& table, const TableIndex& index) const;
  // Cancelling ends the wait, but not a claim that was sent, so the result may still be a task.
  KEEL_CLIENT_OPERATION(Result<std::optional<StoredTask>>, Claim, ClaimRequest);

  // Returns the range as an input range (keel/pages.h), which fetches its pages when they are
  // needed, all at the same revision. The order of the keys can be ascending or descending.
  [[nodiscard]] Pages List(KeyRange range) const;
  [[nodiscard]] Pages List(GetRequest request, uint64_t page_size) const;

  // Returns the same view with another timeout.
  [[nodiscard]] Kv WithTimeout(Milliseconds timeout) const {
    Kv copy = *this;
    copy.view_.timeout = timeout;
    return copy;
  }
  [[nodiscard]] const View& view() const { return view_; }

 private:
  View view_;
};

}  // namespace keel::client
