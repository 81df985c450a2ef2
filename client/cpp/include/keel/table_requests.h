// The requests for tables and queues as the API has them (api/keel/tables.proto), with JSON as
// text. Most programs use keel/table.h and keel/queue.h instead.
//
// Plain values without Protobuf; any thread may use them.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "keel/types.h"

namespace keel {

// ---- definitions ----

struct TableIndex {
  std::vector<std::string> fields = {};  // one to three
  bool unique = false;
};

// 0 keeps the queue's present value, or else its default.
struct QueueSettings {
  int64_t max_attempts = 0;              // then a task becomes a dead letter; 36, about a day
  std::chrono::milliseconds backoff{0};  // after the first failure; it doubles up to an hour; 1 s
};

struct TableDefinition {
  std::string name = {};
  std::vector<TableIndex> indexes = {};
  std::optional<QueueSettings> queue = {};  // if set, this is a queue
  bool revive = false;  // also build those of the indexes that were dropped, or have failed
};

struct DropIndexRequest {
  std::string table = {};
  TableIndex index = {};
};

// ---- steps of a Txn ----

// Sets a field to the number that an earlier insert of the same Txn has given its row.
struct FieldReference {
  std::string field;
  uint32_t insert = 0;  // counts the inserts that have run, from 0

  friend auto operator<=>(const FieldReference&, const FieldReference&) = default;
};

struct InsertRequest {
  std::string table = {};
  std::string value = {};
  std::string id = {};  // empty: the row gets the next number
  std::vector<FieldReference> references = {};
  std::optional<std::chrono::milliseconds> ttl = {};
};
// Also the result of an EnqueueRequest.
struct InsertResult {
  Header header;
  int64_t number = 0;
};

// A missing field counts as 0. The transaction fails unless the sum is within the bounds.
struct FieldAdd {
  std::string field = {};
  int64_t delta = 1;
  std::optional<int64_t> min = {};
  std::optional<int64_t> max = {};
  int64_t initial = 0;  // of a missing field; a typed Table takes the default of its member
};
struct UpdateRequest {
  std::string table = {};
  std::string id = {};
  std::string expected = {};
  std::string set = {};
  std::string base = {};  // if not empty, only the differences between it and `set` are written
  std::vector<std::string> remove = {};
  std::vector<FieldAdd> add = {};
  std::vector<FieldReference> references = {};
  bool returns_row = false;
};
struct UpdateResult {
  Header header;
  std::string value;  // the new row, if the request has asked for it
};

struct QueryRequest {
  std::string table = {};
  std::optional<KeyRange> range = {};  // if set, the query reads these keys instead of a table
  std::string equal = {};
  std::string order_by = {};
  std::string at_least = {};
  std::string above = {};
  std::string at_most = {};
  std::string below = {};
  bool descending = false;
  uint64_t limit = 0;
  std::string cursor = {};
  Revision revision = {};                       // none: the newest
  std::vector<FieldReference> references = {};  // further fields of `equal`
  std::vector<std::string> fields = {};         // if not empty, the rows have only these
  bool count_only = false;
  std::optional<uint64_t> digest = {};  // in Txn::Mode::kSteps: only check that the result has it
  bool is_row = false;  // `range` is the key of a row, which may have a pending id or fields

  friend auto operator<=>(const QueryRequest&, const QueryRequest&) = default;
};
struct QueryResult {
  Header header;
  std::vector<KeyValue> rows;
  std::string cursor;  // empty on the last page
  uint64_t digest = 0;
  int64_t count = 0;  // for count_only
  // The fields that refer to inserts of the same Txn, by the position of their row.
  std::map<size_t, std::vector<FieldReference>> pending_fields;
};

struct EnqueueRequest {
  std::string queue = {};
  std::string body = {};
  std::vector<FieldReference> references = {};
  std::chrono::milliseconds delay{0};
};

struct SettleRequest {
  enum class Action : uint8_t { kFinish, kExtend, kFail, kRetry, kRelease };

  std::string queue = {};
  int64_t number = 0;
  int64_t claim = 0;
  Action action = Action::kFinish;
  std::chrono::milliseconds duration{0};  // for kExtend; 0: 30 s
  std::string error = {};                 // for kFail
};
struct SettleResult {
  Header header;
  bool is_dead = false;  // the task has become a dead letter
};

// ---- claims ----

struct ClaimOptions {
  // The claim ends after this time, unless it is extended.
  std::chrono::milliseconds duration{30'000};
  // How long to wait for a task if none is due.
  std::chrono::milliseconds timeout{0};
};
struct ClaimRequest {
  std::string queue = {};
  ClaimOptions options = {};
};

template <class Body>
struct ClaimedTask {
  int64_t number = 0;
  Body body;
  int64_t attempts = 0;  // including this one
  int64_t claim = 0;     // identifies this claim
  std::string error;     // of the last attempt that has failed
};
using StoredTask = ClaimedTask<std::string>;

}  // namespace keel
