// The reads and writes of one attempt of a transaction (keel/transaction.h), without any I/O.
//
// Writes go into a log, from which each operation computes the pending changes anew. An operation
// that needs a key which has not been fetched yet notes that, and goes on as if the key were
// missing. Its result is then worthless: the caller fetches all noted keys together, and runs the
// operation again. One thread at a time may use a Workspace.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "keel/transaction.h"

namespace keel::client {

class Workspace {
 public:
  // Without a value, this deletes the key.
  void LogPut(std::string key, std::optional<std::string> value, Expiry expiry);
  // Logs an Add or a write to a table or a queue. `number` gets its result at the commit.
  void LogStep(Txn::Step step, std::shared_ptr<internal::NumberState> number);
  // Returns how many inserts precede the one with this number; nothing if it is not in the log.
  [[nodiscard]] std::optional<uint32_t> FindInsert(const internal::NumberState* number) const;
  [[nodiscard]] bool has_writes() const { return !log_.empty(); }

  // The results of these two count only if needs_fetch() is false afterwards.
  [[nodiscard]] Result<internal::StoredRows> Read(const internal::ReadRequest& request);
  [[nodiscard]] Result<Txn> PlanCommit();

  [[nodiscard]] bool needs_fetch() const { return !wanted_.empty() || wanted_query_.has_value(); }
  // Returns a transaction that makes the next of the wanted reads.
  [[nodiscard]] Txn PlanFetch(size_t reads_max);
  void OnFetched(const TxnResult& result);
  void OnCommitted(const TxnResult& result);

  // Forgets everything but the ranges that were read, which the first fetch then reads together.
  void Restart();
  [[nodiscard]] Revision revision() const { return revision_; }

 private:
  struct Write {
    KeyRange range;  // one key, or a whole table if the server chooses the key
    // ---- a put or a delete ----
    std::optional<std::string> value;
    Expiry expiry;
    // ---- any other write ----
    std::optional<Txn::Step> step;
    std::shared_ptr<internal::NumberState> number;
    int64_t sum = 0;                 // of an Add that the client has computed
    std::optional<size_t> position;  // in the commit, if the server runs the step
  };
  // The beginning and the end of a range, the limit, and whether the order is descending.
  using ReadId = std::tuple<std::string, std::string, uint64_t, bool>;
  struct Fetched {
    std::vector<KeyValue> kvs;
    bool is_used = false;  // the commit depends on it
  };
  // The change of one key after all its puts, deletes and local Adds.
  struct Pending {
    std::optional<std::string> value;
    Expiry expiry;
    const Write* last = nullptr;
  };
  using Changes = std::map<std::string, Pending>;

  const std::vector<KeyValue>& Fetch(const ReadId& id);
  // Returns the stored version of a key, or null.
  const KeyValue* FetchKey(const std::string& key);

  // Returns whether the client computes the result of the write, and not the server.
  [[nodiscard]] bool IsLocal(const Write& write) const;
  [[nodiscard]] Status AddLocally(bool is_first, Write* write, Pending* pending);
  [[nodiscard]] Result<Changes> ApplyLog();
  // Makes the Adds within the range local. Fails if only the server knows a row within it.
  [[nodiscard]] Status PrepareRead(const KeyRange& range);
  [[nodiscard]] Result<internal::StoredRows> ReadKeys(const std::vector<std::string>& keys);
  [[nodiscard]] Result<internal::StoredRows> List(const std::string& prefix,
                                                  const ListOptions& options);
  [[nodiscard]] Result<internal::StoredRows> RunQuery(const QueryRequest& query);
  [[nodiscard]] Txn::Step PlanWrite(const std::string& key, Pending pending, bool may_nest);
  [[nodiscard]] std::vector<Compare> PlanConditions() const;

  std::deque<Write> log_;
  // The keys that are put or deleted, or read after an Add. The client computes their Adds.
  std::set<std::string> local_keys_;
  Revision revision_;
  std::map<ReadId, Fetched> reads_;
  std::deque<ReadId> wanted_;
  size_t fetching_ = 0;  // so many of the first wanted reads are in flight
  std::vector<ReadId> earlier_reads_;
  std::vector<std::pair<QueryRequest, QueryResult>> queries_;
  std::optional<QueryRequest> wanted_query_;
};

}  // namespace keel::client
