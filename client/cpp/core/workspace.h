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
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "keel/transaction.h"

namespace keel::client {

// Adds advice to the error for a row that Table::Append would replace.
[[nodiscard]] Status ExplainTakenNumber(const Status& exists);

class Workspace {
 public:
  struct Write {
    std::string key;
    std::optional<std::string> value;  // nothing for a delete and for an Add
    Expiry expiry;
    internal::RowIndexes indexes;
    bool is_appended = false;  // the key must not exist

    // ---- only for an Add ----
    std::shared_ptr<internal::NumberState> number;
    int64_t delta = 0;
    Bounds bounds;
    // The client reads the counter and adds to it, because it needs the sum before the commit.
    bool is_local = false;
    int64_t sum = 0;
  };

  void Log(Write write) { log_.push_back(std::move(write)); }
  [[nodiscard]] bool has_writes() const { return !log_.empty(); }

  // The results of these two count only if needs_fetch() is false afterwards.
  [[nodiscard]] internal::StoredRows Read(const internal::Query& query);
  [[nodiscard]] Result<Txn> PlanCommit();

  [[nodiscard]] bool needs_fetch() const { return !wanted_.empty(); }
  // Returns a transaction that reads the next of the wanted ranges.
  [[nodiscard]] Txn PlanFetch();
  void OnFetched(const TxnResult& result);
  void OnCommitted(const TxnResult& result);

  // Makes further commits use only what etcd has. Returns false if they already do.
  bool FallBackToEtcd() { return !std::exchange(is_etcd_, true); }
  // Makes the client compute all numbers. Returns false if it already does.
  bool ResolveNumbers();
  // Forgets everything but the ranges that were read, which the first fetch then reads together.
  void Restart();
  [[nodiscard]] Revision revision() const { return revision_; }

 private:
  // The beginning and the end of a range, the limit, and whether the order is descending.
  using ReadId = std::tuple<std::string, std::string, uint64_t, bool>;
  // Says whether the commit depends on a read.
  enum class Use : uint8_t {
    kNone,
    // A row that was found through an index. Every write of a row also writes its entries, so the
    // condition on the entries covers it.
    kIndexed,
    kDirect,
  };
  struct Fetched {
    std::vector<KeyValue> kvs;
    Use use = Use::kNone;
  };
  // The change of one key after all writes.
  struct Pending {
    std::optional<std::string> value;
    Expiry expiry;
    Write* add = nullptr;  // an Add that is left to the server
    const internal::RowIndexes* indexes = nullptr;
    bool must_be_new = false;  // the key must not exist before the transaction
  };
  using Changes = std::map<std::string, Pending>;

  const std::vector<KeyValue>& Fetch(const ReadId& id, Use use);
  // Returns the stored version of a key, or null.
  const KeyValue* FetchKey(const std::string& key, Use use = Use::kDirect);

  [[nodiscard]] size_t FindPlaceholder(std::string_view text) const;
  [[nodiscard]] std::string FillInSums(std::string text) const;
  void MakeNumbersLocal();
  [[nodiscard]] Status AddLocally(const std::string& key, bool is_first, Write* add,
                                  Pending* pending);
  [[nodiscard]] Result<Changes> ApplyLog();
  // Returns whether the entries of a row depend on a number that only the server would know.
  [[nodiscard]] bool IndexesNumber(const Pending& row) const;
  void KeepExpiry(const std::string& key, Expiry* expiry);
  [[nodiscard]] Status DeleteOldEntries(const Changes& rows, Changes* entries);
  [[nodiscard]] Status PutNewEntries(bool checks_unique, Changes* rows, Changes* entries);
  [[nodiscard]] Result<Changes> ComputeChanges(bool checks_unique);
  // Computes the changes so that all keys and values within the range are known.
  [[nodiscard]] Result<Changes> ComputeChangesFor(const KeyRange& range);
  [[nodiscard]] std::map<std::string, std::string> Merge(const Changes& changes,
                                                         const KeyRange& range,
                                                         const ListOptions& options, Use use);
  [[nodiscard]] Txn::Step PlanWrite(const std::string& key, Pending pending, bool may_nest);
  [[nodiscard]] std::vector<Compare> PlanConditions(Use use_min) const;

  std::deque<Write> log_;
  std::vector<Write*> numbers_;  // the Adds with a placeholder
  Revision revision_;
  std::map<ReadId, Fetched> reads_;
  std::deque<ReadId> wanted_;
  size_t fetching_ = 0;  // so many of the first wanted reads are in flight
  std::vector<ReadId> earlier_reads_;
  bool is_etcd_ = false;
};

}  // namespace keel::client
