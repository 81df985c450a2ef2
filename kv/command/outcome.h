// The outcome of a command, and the encoding in which a session keeps it for a retry. All types are
// plain values.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "kv/command/error.h"
#include "kv/command/table_ops.h"
#include "kv/command/types.h"

namespace keel::kv {

struct PutResult {
  std::optional<KeyValue> previous;
  friend bool operator==(const PutResult&, const PutResult&) = default;
};

struct DeleteRangeResult {
  uint64_t deleted = 0;
  std::vector<KeyValue> previous;
  friend bool operator==(const DeleteRangeResult&, const DeleteRangeResult&) = default;
};

struct AddResult {
  int64_t value = 0;
  friend bool operator==(const AddResult&, const AddResult&) = default;
};

struct TxnResult;
struct NestedTxnResult {
  std::vector<TxnResult> txn;
};
using OpResult = std::variant<RangeResult, PutResult, DeleteRangeResult, NestedTxnResult, AddResult,
                              InsertResult, UpdateResult, QueryResult, ClaimResult, SettleResult>;

struct TxnResult {
  bool succeeded = false;
  std::vector<OpResult> results;
};
[[nodiscard]] bool operator==(const TxnResult& a, const TxnResult& b);
[[nodiscard]] inline bool operator==(const NestedTxnResult& a, const NestedTxnResult& b) {
  return a.txn == b.txn;
}

struct LeaseResult {
  LeaseId id;
  uint64_t ttl_s = 0;
  friend bool operator==(const LeaseResult&, const LeaseResult&) = default;
};

// The answer that goes with an error about one key.
struct RefusedKey {
  std::string key;  // the beginning of a long one
  std::string details = {};
  std::string index = {};  // the fields of a violated unique index, separated by commas
  friend bool operator==(const RefusedKey&, const RefusedKey&) = default;
};

// std::monostate means that the command returns nothing but success or an error.
using OutcomeValue =
    std::variant<std::monostate, PutResult, DeleteRangeResult, TxnResult, LeaseResult, RefusedKey>;

struct Outcome {
  KvError error = KvError::kNone;
  Revision revision;  // the store's revision after the command
  OutcomeValue answer;
  // Keys are missing from the answer, because no client waits for it on this member, or because the
  // member has built too many large answers at once. Not encoded.
  bool is_partial = false;
  friend bool operator==(const Outcome&, const Outcome&) = default;
};

[[nodiscard]] Outcome RefuseForKey(KvError error, std::string_view key,
                                   std::string_view details = {});

[[nodiscard]] std::string EncodeOutcome(const Outcome& outcome);
[[nodiscard]] std::optional<Outcome> DecodeOutcome(std::string_view bytes);

}  // namespace keel::kv
