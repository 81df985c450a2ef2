// The model of a whole key-value store whose replies contain revisions. Every write takes a new,
// higher revision, and a read sees the store at one revision.
//
// Revisions may be missing from the history, because other clients also write, but they never
// decrease. A write of unknown outcome has either a revision at which a read has shown its value,
// or a revision that no reply has shown. The model counts the latter, because they need free
// revisions between the known ones.
#include <limits>
#include <map>
#include <set>
#include <unordered_map>

#include "jepsen/checker/search/model.h"

namespace keel::jepsen {
namespace {

enum class StoreAction : uint8_t { kRead, kWrite, kCompareAndSet };

// The mod revision of a write whose revision no reply has shown.
constexpr int64_t kUnseen = -1;
// The revision of the store before the first reply with a revision.
constexpr int64_t kBeforeAll = std::numeric_limits<int64_t>::min() / 2;

struct StoreCall {
  StoreAction action = StoreAction::kRead;
  bool is_answered = false;
  bool is_delete = false;
  size_t key = 0;
  int64_t value = 0;  // 0 means nil
  int64_t before = 0;
  std::optional<int64_t> revision;
  std::optional<int64_t> mod;
  uint32_t kind = 0;
  std::vector<int64_t> seen_at;  // revisions at which reads have shown the value of this write
};

// A state is {revision, number of writes since then without a known revision, value and mod
// revision of each key}.
using State = std::vector<int64_t>;

class StoreModel final : public Model {
 public:
  Status Add(const Operation& operation) {
    StoreCall call;
    call.is_answered = operation.outcome == Outcome::kOk;
    call.key = KeyId(operation.key.value_or(Value()));
    call.revision = operation.revisions.store;
    call.mod = operation.revisions.mod;
    if (operation.f == "get" || operation.f == "read" || FoundNothing(operation)) {
      call.action = StoreAction::kRead;
      call.value = FoundNothing(operation) ? 0 : ValueId(operation.output);
    } else if (operation.f == "put" || operation.f == "write") {
      call.action = StoreAction::kWrite;
      call.value = ValueId(operation.input);
    } else if (operation.f == "delete") {
      call.action = StoreAction::kWrite;
      call.is_delete = true;
    } else if (operation.f == "cas" && operation.input.IsPair()) {
      call.action = StoreAction::kCompareAndSet;
      call.before = ValueId(operation.input.items[0]);
      call.value = ValueId(operation.input.items[1]);
    } else {
      return BadOperation(operation,
                          "with revisions the model kv supports :get (:read), :put (:write), "
                          ":delete and :cas with the value [old new]");
    }
    call.kind = KindOf(call);
    calls_.push_back(std::move(call));
    return {};
  }

  // Collects the revisions that reads have shown for writes of unknown outcome. Call this after the
  // last Add.
  void Finish() {
    for (StoreCall& write : calls_) {
      if (write.is_answered || write.value == 0) continue;
      std::set<int64_t> seen_at;
      for (const StoreCall& read : calls_) {
        if (read.action == StoreAction::kRead && read.key == write.key &&
            read.value == write.value && read.mod.value_or(0) > 0) {
          seen_at.insert(*read.mod);
        }
      }
      write.seen_at.assign(seen_at.begin(), seen_at.end());
    }
  }

  StateId Initial() override {
    State state(2 + 2 * key_ids_.size(), 0);
    state[0] = kBeforeAll;
    return Intern(state);
  }

  void Step(StateId state, size_t index, std::vector<StateId>* next) override {
    const StoreCall& call = calls_[index];
    State now = states_[state];
    int64_t& value = now[2 + 2 * call.key];
    int64_t& mod = now[3 + 2 * call.key];
    const int64_t last_used = now[0] + now[1];
    if (call.action == StoreAction::kRead) {
      const bool is_late = call.revision && *call.revision < last_used;
      const bool is_other = call.mod.value_or(0) > 0 && call.value != 0 && *call.mod != mod;
      if (is_late || is_other || value != call.value) return;
      if (call.revision) Settle(*call.revision, &now);
      next->push_back(Intern(now));
      return;
    }
    if (call.action == StoreAction::kCompareAndSet && value != call.before) return;
    if (call.is_answered) {
      if (!call.revision || *call.revision <= last_used) return;
      value = call.value;
      mod = call.value == 0 ? 0 : *call.revision;
      Settle(*call.revision, &now);
      next->push_back(Intern(now));
      return;
    }
    if (call.is_delete && value == 0) return;  // a delete of a missing key has no effect
    value = call.value;
    for (const int64_t seen : call.seen_at) {
      if (seen <= last_used) continue;
      mod = seen;
      State then = now;
      Settle(seen, &then);
      next->push_back(Intern(then));
    }
    mod = call.value == 0 ? 0 : kUnseen;
    now[1]++;
    next->push_back(Intern(now));
  }

  uint32_t Kind(size_t call) const override { return calls_[call].kind; }
  bool IsRead(size_t call) const override { return calls_[call].action == StoreAction::kRead; }
  // A revision depends on all earlier writes.
  bool DependsOn(size_t /*a*/, size_t b) const override {
    return calls_[b].action != StoreAction::kRead;
  }
  std::string Show(StateId state) const override {
    if (states_[state][0] == kBeforeAll) return "the store has no revision yet";
    return "the store is at revision " + std::to_string(states_[state][0]);
  }
  size_t memory_bytes() const override { return states_.size() * (160 + 32 * key_ids_.size()); }

 private:
  // Returns whether the operation is a delete that returned 0. It deleted nothing, so it counts as
  // a read of a missing key.
  static bool FoundNothing(const Operation& operation) {
    return operation.f == "delete" && operation.outcome == Outcome::kOk &&
           operation.output.IsInteger() && operation.output.integer == 0;
  }

  static void Settle(int64_t revision, State* state) {
    (*state)[0] = revision;
    (*state)[1] = 0;
  }

  size_t KeyId(const Value& key) {
    return key_ids_.try_emplace(key.Canonical(), key_ids_.size()).first->second;
  }
  int64_t ValueId(const Value& value) {
    if (value.IsNil()) return 0;
    const auto next = static_cast<int64_t>(value_ids_.size()) + 1;
    return value_ids_.try_emplace(value.Canonical(), next).first->second;
  }
  uint32_t KindOf(const StoreCall& call) {
    const auto next = static_cast<uint32_t>(kinds_.size());
    return kinds_
        .try_emplace({static_cast<int64_t>(call.action), static_cast<int64_t>(call.key), call.value,
                      call.before},
                     next)
        .first->second;
  }
  StateId Intern(const State& state) {
    const auto id = static_cast<StateId>(states_.size());
    const auto [found, is_new] = ids_.try_emplace(state, id);
    if (is_new) states_.push_back(state);
    return found->second;
  }

  std::vector<StoreCall> calls_;
  std::unordered_map<std::string, size_t> key_ids_;
  std::unordered_map<std::string, int64_t> value_ids_;
  std::map<std::vector<int64_t>, uint32_t> kinds_;
  std::vector<State> states_;
  std::map<State, StateId> ids_;
};

}  // namespace

Result<std::unique_ptr<Model>> MakeStoreModel(std::span<const Operation> operations,
                                              const ModelOptions& /*options*/) {
  auto model = std::make_unique<StoreModel>();
  for (const Operation& operation : operations) {
    KEEL_RETURN_IF_ERROR(model->Add(operation));
  }
  model->Finish();
  return std::unique_ptr<Model>(std::move(model));
}

}  // namespace keel::jepsen
