// Reads the result of a query in small steps, from a view or within a command.
//
// It borrows the source and the query. One thread at a time may use it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "kv/command/outcome.h"
#include "kv/index/key_source.h"
#include "kv/table/row_changes.h"
#include "kv/table/table.h"

namespace keel::kv {

class QueryReader {
 public:
  // A condition needs only the digest.
  enum class Wanted : uint8_t { kRows, kDigest };
  QueryReader(const KeySource& source, const QueryOp& query, Wanted wanted)
      : source_(source), query_(query), wanted_(wanted) {}

  // Handles at most one row, and returns the number of bytes that it has read. Requires !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return done_; }
  // These two require done().
  [[nodiscard]] const std::optional<Outcome>& refusal() const { return refusal_; }
  [[nodiscard]] QueryResult TakeResult() { return std::move(result_); }

 private:
  Status Begin();
  // Chooses the index, and returns the keys to walk.
  [[nodiscard]] MaybeRefusal FindKeys(KeyRange* keys);
  [[nodiscard]] MaybeRefusal FindEntries(const JsonFields& equal, KeyRange* keys);

  const KeySource& source_;
  const QueryOp& query_;
  const Wanted wanted_;
  const Revision at_ = query_.revision.IsNone() ? source_.revision() : query_.revision;
  Table table_;
  const TableIndex* index_ = nullptr;  // null: the rows are read by their ids
  std::unique_ptr<KeyCursor> cursor_;
  uint64_t count_ = 0;
  std::string last_key_;
  QueryResult result_;
  std::optional<Outcome> refusal_;
  bool done_ = false;
};

}  // namespace keel::kv
