// The operations on tables and queues, and their results. docs/reference/tables.md has their rules,
// and api/keel/tables.proto describes the fields. All types are plain values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kv/command/types.h"

namespace keel::kv {

inline constexpr std::string_view kDefinedPrefix = "__keel/tables/defined/";
[[nodiscard]] inline std::string DefinitionKey(std::string_view table) {
  return std::string(kDefinedPrefix).append(table);
}
// Returns the keys of the rows.
[[nodiscard]] inline KeyRange RowsOf(const std::string& table) { return PrefixRange(table + '/'); }
[[nodiscard]] inline std::string RowKey(const std::string& table, std::string_view id) {
  return (table + '/').append(id);
}
// Pads the number, so that ids sort like their numbers.
[[nodiscard]] inline std::string IdOfNumber(uint64_t number) {
  const std::string digits = std::to_string(number);
  return std::string(20 - digits.size(), '0') + digits;
}

// ---- a command of its own ----

struct IndexShape {
  std::vector<std::string> fields;
  bool is_unique = false;
  friend bool operator==(const IndexShape&, const IndexShape&) = default;
};

// The leader proposes kStep, which builds or deletes a part of any index, and has no other field.
enum class TableAction : uint8_t { kCreate = 0, kDrop = 1, kStep = 2 };
struct TableOp {
  TableAction action = TableAction::kCreate;
  std::string name;
  std::vector<IndexShape> indexes;  // kDrop without any drops the table
  bool is_queue = false;
  uint64_t attempts_max = 0;
  uint64_t backoff_ms = 0;
  bool revives = false;  // kCreate also builds the indexes that were dropped or have failed
  friend bool operator==(const TableOp&, const TableOp&) = default;
};

// ---- parts of a transaction ----

struct Reference {
  std::string field;
  uint64_t insert = 0;
  friend bool operator==(const Reference&, const Reference&) = default;
};

// Also enqueues a task, whose body is `value`.
struct InsertOp {
  std::string table;
  std::string id;  // empty: the next number
  std::string value;
  std::vector<Reference> references;
  bool is_task = false;
  uint64_t after_ms = 0;  // the row expires then, or the task is due
  friend bool operator==(const InsertOp&, const InsertOp&) = default;
};

struct FieldAdd {
  std::string field;
  int64_t delta = 0;
  int64_t min = INT64_MIN;
  int64_t max = INT64_MAX;
  int64_t initial = 0;  // of a missing field
  friend bool operator==(const FieldAdd&, const FieldAdd&) = default;
};

struct UpdateOp {
  std::string table;
  std::string id;
  // These three are JSON objects, or empty.
  std::string expected;
  std::string set;
  std::string base;
  std::vector<std::string> remove;
  std::vector<FieldAdd> add;
  std::vector<Reference> references;
  bool returns_row = false;
  friend bool operator==(const UpdateOp&, const UpdateOp&) = default;
};

struct QueryBound {
  std::string value;  // JSON
  bool is_upper = false;
  bool is_included = false;
  friend bool operator==(const QueryBound&, const QueryBound&) = default;
};

struct QueryOp {
  std::string table;
  std::string equal;  // a JSON object, or empty
  std::string order_by;
  std::vector<QueryBound> bounds;
  bool reverse = false;
  uint64_t limit = 0;
  std::string cursor;
  Revision revision;
  KeyRange keys = {};  // instead of a table
  std::vector<Reference> references = {};
  std::vector<std::string> fields = {};
  bool count_only = false;
  bool is_check = false;  // the result must have `digest`
  uint64_t digest = 0;
  ReadEffort effort = ReadEffort::kWait;  // for a single key; not encoded
  bool is_row = false;                    // only a preview needs it, so it is not encoded either

  // Returns the keys that the query may show.
  [[nodiscard]] KeyRange range() const { return table.empty() ? keys : RowsOf(table); }
  friend bool operator==(const QueryOp&, const QueryOp&) = default;
};

struct ClaimOp {
  std::string queue;
  uint64_t duration_ms = 0;
  friend bool operator==(const ClaimOp&, const ClaimOp&) = default;
};

[[nodiscard]] inline uint64_t ClaimMs(uint64_t duration_ms) {
  return duration_ms == 0 ? 30'000 : duration_ms;
}

enum class SettleAction : uint8_t { kFinish, kExtend, kFail, kRetry, kRelease };
struct SettleOp {
  std::string queue;
  uint64_t number = 0;
  Revision claim;
  SettleAction action = SettleAction::kFinish;
  uint64_t duration_ms = 0;
  std::string error;
  friend bool operator==(const SettleOp&, const SettleOp&) = default;
};

// ---- results ----

struct InsertResult {
  uint64_t number = 0;
  friend bool operator==(const InsertResult&, const InsertResult&) = default;
};

struct UpdateResult {
  std::string value;
  friend bool operator==(const UpdateResult&, const UpdateResult&) = default;
};

struct PendingField {
  uint64_t row = 0;
  Reference reference;
  friend bool operator==(const PendingField&, const PendingField&) = default;
};

struct QueryResult {
  std::vector<KeyValue> rows;
  std::string cursor;
  uint64_t digest = 0;
  uint64_t count = 0;
  std::vector<PendingField> pending_fields = {};
  friend bool operator==(const QueryResult&, const QueryResult&) = default;
};

// The body and the error are not encoded, so a session can keep the claim of any task. After a
// retry they are read from its row.
struct ClaimResult {
  uint64_t number = 0;  // 0: no task was due
  std::string body;
  uint64_t attempts = 0;
  Revision claim;
  std::string error;
  std::string queue = {};
  friend bool operator==(const ClaimResult&, const ClaimResult&) = default;
};

struct SettleResult {
  bool is_dead = false;
  friend bool operator==(const SettleResult&, const SettleResult&) = default;
};

}  // namespace keel::kv
