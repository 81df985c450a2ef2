// The changes that a command will make unless it is refused, and the cost of its reads so far.
//
// The OperationApplier owns it, and lends it to the RowApplier. It belongs to the apply role and
// lives for one command.
#pragma once

#include <cstdint>
#include <list>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "kv/command/outcome.h"
#include "kv/store/txn_keys.h"

namespace keel::kv {

class WritePlan {
 public:
  struct Budget {
    uint64_t bytes = 0;  // see Command, like the next field
    bool is_trial = false;
  };
  WritePlan(PendingWrites* pending, const StoreState& state, const Budget& budget,
            const ReadView* view)
      : keys_(pending, state, budget.bytes, view), budget_(budget) {}

  // From now on a key may be written several times.
  void BeginSteps() { has_steps_ = true; }
  [[nodiscard]] bool has_steps() const { return has_steps_; }

  // The keys with all planned changes.
  [[nodiscard]] const TxnKeys& keys() const { return keys_; }
  [[nodiscard]] TxnKeys& keys() { return keys_; }
  using Change = std::variant<const PutOp*, std::vector<KeyRange>>;  // a put or a delete
  [[nodiscard]] const std::vector<Change>& changes() const { return changes_; }

  // Except in steps, a put after a put or a delete refuses the command, as in etcd.
  // `op` must outlive the plan, and must have its final value, lease and deadline.
  void Put(const PutOp* op);
  void Delete(const KeyRange& keys) { changes_.emplace_back(keys_.PlanDelete(keys)); }
  // Leaves only the net changes, after the last operation. Returns whether it has dropped a put.
  [[nodiscard]] bool KeepNetChanges();
  // Plans a put whose value the server has computed. A second one replaces the first.
  void PutComputed(PutOp op);
  // Plans a put that replaces any earlier put of its key.
  void Replace(PutOp op);
  // Keeps an operation for as long as the plan lives.
  [[nodiscard]] PutOp* Keep(PutOp op) { return &kept_.emplace_back(std::move(op)); }

  void Charge(uint64_t bytes) { spent_bytes_ += bytes; }
  [[nodiscard]] uint64_t spent_bytes() const { return spent_bytes_; }
  [[nodiscard]] bool IsOverBudget(uint64_t more_bytes = 0) const;
  void Refuse(Outcome refusal);
  [[nodiscard]] const std::optional<Outcome>& refusal() const { return refusal_; }
  [[nodiscard]] bool HasFailed() const { return refusal_.has_value() || IsOverBudget(); }

 private:
  TxnKeys keys_;
  const Budget budget_;
  std::vector<Change> changes_;
  std::list<PutOp> kept_;
  std::set<std::string_view> computed_;
  std::optional<Outcome> refusal_;
  uint64_t spent_bytes_ = 0;
  bool has_steps_ = false;
};

}  // namespace keel::kv
