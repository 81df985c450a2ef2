// Runs read-only transactions on a view, without a log entry.
//
// The outcome is the one that a logged transaction would have at the view's revision. Reads of the
// view may block for the disk. Any thread may call ReadTxn; one at a time may use a TxnReader.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/read/range_reader.h"
#include "kv/read/read_view.h"
#include "kv/table/query_reader.h"

namespace keel::kv {

// Requires that SummarizeReads(txn).only is true and that ValidateTxn accepts the transaction. If
// the keys and values of the result exceed `bytes_max`, the transaction is refused and never cut
// short; 0 means no limit.
[[nodiscard]] Result<Outcome> ReadTxn(const ReadView& view, const TxnOp& txn, uint64_t bytes_max);

// Evaluates one compare in steps. It borrows the source and the compare.
class CompareReader {
 public:
  CompareReader(const KeySource& source, const Compare& compare)
      : source_(source), compare_(compare) {}

  // Handles at most one key, and returns the number of bytes that it has read. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return done_; }
  // Requires done().
  [[nodiscard]] bool holds() const { return holds_; }
  // Requires done(). It is set if a value that is compared as a number is none.
  [[nodiscard]] const std::optional<Outcome>& refusal() const { return refusal_; }

 private:
  const KeySource& source_;
  const Compare& compare_;
  std::unique_ptr<KeyCursor> cursor_;
  uint64_t count_ = 0;  // the keys so far
  std::optional<Outcome> refusal_;
  bool holds_ = false;
  bool done_ = false;
};

// Does the work of ReadTxn in steps. It borrows the view and the transaction.
//
// Because the data cannot change meanwhile, each compare can be evaluated when it is reached, and
// errors need not be found before the first operation.
class TxnReader {
 public:
  TxnReader(const ReadView& view, const TxnOp& txn, uint64_t bytes_max);

  // Handles at most one key, and returns the number of bytes that it has read. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return open_.empty(); }
  // Returns whether the last step has only started reads of the disk.
  [[nodiscard]] bool awaits_disk() const {
    return has_started_gets_ || (query_.has_value() && query_->awaits_disk());
  }
  // Requires done().
  [[nodiscard]] Outcome TakeOutcome() { return std::move(outcome_); }
  [[nodiscard]] size_t held_bytes() const {
    return held_bytes_ + (range_.has_value() ? range_->held_bytes() : 0) +
           (query_.has_value()
                ? query_->result_bytes() + query_->result().rows.size() * sizeof(KeyValue)
                : 0);
  }

 private:
  struct OpenTxn {
    const TxnOp* txn = nullptr;
    size_t next_compare = 0;
    size_t started_count = 0;  // the operations whose reads of the disk have been started
    TxnResult result = {.succeeded = true, .results = {}};
  };

  // Returns whether any of the gets among the operations is not cached.
  [[nodiscard]] bool StartGets(std::span<const RequestOp> ops) const;
  [[nodiscard]] Result<size_t> StepCompare(OpenTxn* open);
  [[nodiscard]] Result<size_t> StepRange(const RangeRequest& request, OpenTxn* open);
  [[nodiscard]] Result<size_t> StepQuery(const QueryOp& query, OpenTxn* open);
  void Refuse(Outcome refusal);
  void Close();

  const ReadView& view_;
  const uint64_t bytes_max_;
  std::vector<OpenTxn> open_;  // the transaction, and the nested ones that have begun
  std::optional<CompareReader> compare_;
  std::optional<RangeCollector> range_;
  std::optional<QueryReader> query_;
  // Totals of the finished ranges and queries.
  uint64_t result_bytes_ = 0;
  size_t held_bytes_ = 0;
  bool has_started_gets_ = false;
  Outcome outcome_;
};

}  // namespace keel::kv
