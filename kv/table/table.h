// The definition of a table or a queue, and the keys of its index entries. docs/design/tables.md
// has the design. These are plain values and pure functions. Their limits decide what a command
// does, so they are part of the log's format.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "kv/command/outcome.h"
#include "kv/command/table_ops.h"
#include "kv/index/key_source.h"
#include "kv/table/json.h"

namespace keel::kv {

inline constexpr std::string_view kDroppedPrefix = "__keel/tables/dropped/";
inline constexpr size_t kRowBytesMax = size_t{1} << 20;
// A step that builds indexes ends when it has read this many bytes of rows.
inline constexpr size_t kTableStepBytes = size_t{1} << 20;
// In the budget of a command, parsing a byte costs as much as copying this many.
inline constexpr uint64_t kParseCostBytes = 4;

// The fields of a task. It has either a time at which it is due, or one at which it has died.
inline constexpr char kBodyField[] = "body";
inline constexpr char kDueField[] = "due_ms";
inline constexpr char kDeadField[] = "dead_ms";
inline constexpr char kAttemptsField[] = "attempts";
inline constexpr char kClaimField[] = "claim";
inline constexpr char kErrorField[] = "error";
inline constexpr size_t kTaskErrorBytesMax = 1'000;

[[nodiscard]] std::string CounterKey(std::string_view table);
[[nodiscard]] std::string EntriesPrefix(std::string_view index_id);
// Returns 0 unless the id is a padded number.
[[nodiscard]] uint64_t NumberOfId(std::string_view id);
// Returns whether the key ends with a slash and a pending id (api/keel/tables.proto).
[[nodiscard]] bool HasPendingId(std::string_view key);
inline constexpr char kPendingIdAdvice[] =
    "a reference is an id only in its own table and transaction: store it in a field instead";
// Returns `field "NAME"`, for the details of an error.
[[nodiscard]] std::string NameField(std::string_view field);

// Appends bytes that sort like the value, and are no prefix of those of another value. Returns
// false unless it is a string, an integer, a boolean or null. Two times are equal if they are the
// same instant (sortable_time.h).
[[nodiscard]] bool AppendSortable(std::string_view value, std::string* out);

struct IndexEntry {
  std::string key;
  // If not 0, no other entry may begin with these first bytes of the key.
  size_t unique_bytes = 0;
};

enum class IndexState : uint8_t { kReady = 0, kBuilding = 1, kFailed = 2 };

struct TableIndex {
  IndexShape shape;
  std::string id;  // never used twice
  IndexState state = IndexState::kBuilding;
  std::string built_until;  // the rows with lower ids have their entries
  uint64_t rows_done = 0;
  std::string failure;
  bool is_sparse = false;  // it lacks the rows without its first field

  // Returns nothing if the row is not in the index, and INVALID_ARGUMENT if a field does not fit.
  [[nodiscard]] Result<std::optional<IndexEntry>> EntryOf(const JsonFields& row,
                                                          std::string_view row_id) const;
  // Takes the key of an entry. The result is empty if that is none.
  [[nodiscard]] std::string_view RowIdIn(std::string_view key) const;
  // Returns the integer in the first field, for the index of a queue.
  [[nodiscard]] uint64_t TimeIn(std::string_view key) const;
  // Returns `field "a"`, or `field "a" with field "b"`.
  [[nodiscard]] std::string NameFields() const;
  friend bool operator==(const TableIndex&, const TableIndex&) = default;
};

struct Table {
  std::string name;
  std::vector<TableIndex> indexes;
  bool is_queue = false;
  uint64_t attempts_max = 36;  // with this backoff, the last attempt comes after a day
  uint64_t backoff_ms = 1'000;
  std::vector<IndexShape> dropped = {};  // the newest ones, which only an explicit request revives

  [[nodiscard]] std::string_view IdIn(std::string_view row_key) const {
    return row_key.substr(name.size() + 1);
  }
  // Returns INVALID_ARGUMENT if the value cannot be a row, whatever the indexes are.
  [[nodiscard]] Result<JsonFields> ParseRow(const KeyValueView& row) const;
  // Returns the keys of the entries that a stored row has, or will get when an index is built.
  [[nodiscard]] std::vector<std::string> EntriesOf(const KeyValueView& row) const;
  // Returns the complete index on this one field, or null.
  [[nodiscard]] const TableIndex* FindIndex(std::string_view field) const;

  // Adds what a kCreate asks for. New indexes get ids from the revision. Returns INVALID_ARGUMENT
  // if the request is wrong.
  Status Extend(const TableOp& op, Revision revision);
  void RemoveIndex(const IndexShape& shape);
  // Lets the index at this position begin again, without any entries.
  void RestartIndex(size_t position, Revision revision);

  [[nodiscard]] std::string Encode() const;
  // Takes the key and value of a definition. Returns nothing if they are none, as they may be if
  // they were copied from etcd.
  [[nodiscard]] static std::optional<Table> Decode(const KeyValueView& definition);
  friend bool operator==(const Table&, const Table&) = default;
};

[[nodiscard]] Result<std::optional<Table>> ReadTable(const KeySource& source, std::string_view name,
                                                     Revision at);
// Returns all of them, ordered by name.
[[nodiscard]] Result<std::vector<Table>> ReadTables(KeyCursor* definitions);

}  // namespace keel::kv
