// Reads the result of a query in small steps, from a view or within a command.
//
// It borrows the source and the query. One thread at a time may use it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "kv/command/outcome.h"
#include "kv/index/key_source.h"
#include "kv/table/own_inserts.h"
#include "kv/table/table.h"

namespace keel::kv {

// The writes of a transaction before its query. The source must show them, with entries for their
// rows.
struct OwnWrites {
  OwnInserts* inserts = nullptr;                       // null: there are none
  std::function<bool(std::string_view)> changes = {};  // whether the key is put or deleted
  // The stored and the provisional entries of the rows that are put or deleted. Without them, a
  // count must walk.
  const std::set<std::string>* entries = nullptr;
};

// So many reads of the disk are started together.
inline constexpr size_t kRowsAheadMax = 64;

// With this limit, the reader ends the page when its rows have cost kQueryPageBytes.
inline constexpr uint64_t kLimitBySize = UINT64_MAX;
// This is far below the smallest limit of a reply, even with one more row of the largest size.
inline constexpr size_t kQueryPageBytes = size_t{4} << 20;

class QueryReader {
 public:
  // With the effort kSearch, a row that is not cached takes one more step, which starts the reads
  // of the next rows. A command must not use that, because it pays for each step.
  QueryReader(const KeySource& source, const QueryOp& query, OwnWrites own = {},
              ReadEffort effort = ReadEffort::kWait)
      : source_(source), query_(query), own_(std::move(own)), effort_(effort) {}

  // Handles at most one row, and returns the cost of that in bytes. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return done_; }
  // Returns whether the last step has only started reads of the disk.
  [[nodiscard]] bool awaits_disk() const { return awaits_disk_; }
  // Returns the size of the rows so far. A check keeps none.
  [[nodiscard]] size_t result_bytes() const { return result_bytes_; }
  [[nodiscard]] const QueryResult& result() const { return result_; }
  // These two require done().
  [[nodiscard]] const std::optional<Outcome>& refusal() const { return refusal_; }
  [[nodiscard]] QueryResult TakeResult() { return std::move(result_); }

 private:
  [[nodiscard]] Result<size_t> Begin();
  // Chooses the index, and returns the keys to walk.
  [[nodiscard]] MaybeRefusal FindKeys(KeyRange* keys);
  [[nodiscard]] MaybeRefusal FindEntries(const JsonFields& equal, KeyRange* keys);
  [[nodiscard]] Result<CountedKeys> Count(const KeyRange& keys) const;
  [[nodiscard]] bool IsOwn(std::string_view key) const { return own_.changes && own_.changes(key); }
  [[nodiscard]] bool NeedsValue(std::string_view key) const;
  [[nodiscard]] bool IsPageFull() const;
  [[nodiscard]] Result<size_t> TakeCurrent();
  [[nodiscard]] size_t StartReads();
  [[nodiscard]] size_t AddRow(KeyValue row);
  [[nodiscard]] uint64_t DigestWith(std::string_view bytes) const;
  [[nodiscard]] uint64_t FinalDigest(const std::string& cursor) const;
  void AddToDigest(std::string_view bytes) { result_.digest = DigestWith(bytes); }
  size_t End();

  const KeySource& source_;
  const QueryOp& query_;
  const OwnWrites own_;
  const ReadEffort effort_;
  const Revision at_ = query_.revision.IsNone() ? source_.revision() : query_.revision;
  const std::set<std::string_view> fields_{query_.fields.begin(), query_.fields.end()};
  Table table_;
  const TableIndex* index_ = nullptr;  // null: the rows are read by their keys
  std::vector<KeyRange> ranges_;       // that are still to be walked
  std::unique_ptr<KeyCursor> cursor_;
  KeyRange walked_;             // by the cursor
  uint64_t started_count_ = 0;  // the reads of the rows up to this count have been started
  bool awaits_disk_ = false;
  uint64_t count_ = 0;
  size_t page_bytes_ = 0;  // the cost of the rows so far
  std::string last_key_;
  QueryResult result_;
  size_t result_bytes_ = 0;
  std::optional<Outcome> refusal_;
  bool has_begun_ = false;
  bool done_ = false;
};

}  // namespace keel::kv
