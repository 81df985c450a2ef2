// Declares the keys, the access and the cost of each operation, and the rules of each command.
//
// Permissions, alarms, budgets, the admission of writes and the audit log all follow from these
// declarations, which are in traits.cc. An operation without one does not compile. The functions
// are pure, and allocate nothing: the traits point into the operation, which must outlive them.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <variant>

#include "kv/command/command.h"
#include "kv/command/outcome.h"

namespace keel::kv {

// The keys that an operation may touch.
class NamedKeys {
 public:
  [[nodiscard]] static NamedKeys None() { return NamedKeys(Kind::kNone); }
  [[nodiscard]] static NamedKeys Key(std::string_view key);
  [[nodiscard]] static NamedKeys Range(const KeyRange& keys);
  [[nodiscard]] static NamedKeys AllRows(std::string_view table);
  [[nodiscard]] static NamedKeys Row(std::string_view table, std::string_view id);
  [[nodiscard]] static NamedKeys NumberedRow(std::string_view table, uint64_t number);

  [[nodiscard]] bool IsNone() const { return kind_ == Kind::kNone; }
  [[nodiscard]] bool IsInTable() const { return kind_ != Kind::kNone && kind_ != Kind::kPlain; }
  [[nodiscard]] bool IsSingle() const { return kind_ != Kind::kAllRows && end_.empty(); }
  [[nodiscard]] std::string_view table() const { return table_; }
  // Returns the first key, or in a table the id that the client has written.
  [[nodiscard]] std::string_view name() const { return name_; }
  [[nodiscard]] KeyRange ToRange() const;

 private:
  enum class Kind : uint8_t { kNone, kPlain, kAllRows, kRow, kNumberedRow };
  explicit NamedKeys(Kind kind, std::string_view table = {}) : kind_(kind), table_(table) {}

  Kind kind_;
  std::string_view table_;
  std::string_view name_;
  std::string_view end_;
  uint64_t number_ = 0;
};

// Every effect but kNone needs permission to write, and an entry in the log. The effect of an
// operation must not depend on its fields, because it chooses a lane before they are read.
enum class Effect : uint8_t {
  kNone,
  kDelete,
  kChange,  // it may put keys, but a full store takes it, so that a queue can drain
  kPut,     // a full store refuses it
};

// The stored data that an operation writes again, although the request does not contain it.
enum class Rewritten : uint8_t { kNothing, kRow, kValue };

// The traits of a compare, or of an operation on keys. The keys must be named, and the access is
// the widest one unless a declaration says otherwise.
struct OpTraits {
  NamedKeys keys;
  const TxnOp* nested = nullptr;  // its parts have traits of their own

  // ---- access ----
  bool reads = true;  // the sender learns about the stored data, and needs permission to read
  Effect effect = Effect::kPut;
  LeaseId lease = {};    // to which it attaches its key
  bool is_step = false;  // it may be a step (TxnMode)
  // It begins a TTL, a delay or a claim, which a slow time would shorten.
  bool counts_from_now = false;

  // ---- cost ----
  Revision revision = {};       // the earlier revision that it reads as a part of a command
  bool walks = false;           // it may pass any number of keys
  bool parses_row = false;      // it parses the one row that it names
  bool returns_data = false;    // the reply has stored data, which a session must keep
  std::string_view value = {};  // the new value, which may need index entries
  Rewritten rewritten = Rewritten::kNothing;

  [[nodiscard]] bool Writes() const { return effect != Effect::kNone; }
  [[nodiscard]] bool Puts() const { return effect == Effect::kPut; }
  [[nodiscard]] bool PutsPlainKey() const { return Puts() && !keys.IsInTable(); }
  [[nodiscard]] bool WalksOldRevision() const { return walks && !revision.IsNone(); }
};

// Says how repeating a command makes the store grow, apart from the keys that it puts.
enum class Growth : uint8_t { kNone, kRefusedWhenFull, kPausedWhenFull, kAlsoWhenFull };

// The states that refuse all other commands.
struct AllowedStates {
  bool fenced = false;
  bool corrupt = false;
  bool standby = false;
};

template <class Answer>
[[nodiscard]] bool HoldsAnswer(const OutcomeValue& answer) {
  return std::holds_alternative<Answer>(answer);
}

// The traits of a command. Unless it says otherwise, only root may send it to a normal cluster.
struct CommandTraits {
  // ---- keys ----
  std::optional<OpTraits> op = {};
  const TxnOp* txn = nullptr;
  std::span<const LeaseId> revoked_leases = {};  // their keys are deleted
  std::string_view new_name = {};                // of a record, which is limited like a key

  // ---- access ----
  bool is_for_every_user = false;  // any user with the permissions for those keys may send it
  AllowedStates allowed = {};
  // Unless it writes keys, it need not wait until a second voter could keep it.
  bool is_expendable = false;

  // ---- cost ----
  Growth growth = Growth::kNone;
  bool builds_index = false;
  bool needs_engine = false;  // the earlier commands of its batch must be in the engine
  uint64_t revisions_max = 1;

  bool (*is_answer)(const OutcomeValue&) = HoldsAnswer<std::monostate>;
};

[[nodiscard]] OpTraits TraitsOfCompare(const Compare& compare);
[[nodiscard]] OpTraits TraitsOfOp(const RequestOp& op);
[[nodiscard]] CommandTraits TraitsOfCommand(const Operation& operation);

// These two call `visit` with the traits of each compare and each operation on keys, in both
// branches and in all nested transactions.
template <class Visitor>
void ForEachPart(const TxnOp& txn, const Visitor& visit) {
  for (const Compare& compare : txn.compares) visit(TraitsOfCompare(compare));
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      const OpTraits traits = TraitsOfOp(op);
      if (traits.nested != nullptr) ForEachPart(*traits.nested, visit);
      if (!traits.keys.IsNone()) visit(traits);
    }
  }
}
template <class Visitor>
void ForEachPart(const CommandTraits& command, const Visitor& visit) {
  if (command.op.has_value()) visit(*command.op);
  if (command.txn != nullptr) ForEachPart(*command.txn, visit);
}

// `matches` is a function of OpTraits, or one of their members.
template <class TxnOrCommand, class Matches>
[[nodiscard]] bool AnyPart(const TxnOrCommand& whole, const Matches& matches) {
  bool any = false;
  ForEachPart(whole, [&](const OpTraits& part) { any = any || std::invoke(matches, part); });
  return any;
}

}  // namespace keel::kv
