#include "jepsen/checker/search/wgl.h"

#include <algorithm>
#include <utility>

#include "jepsen/checker/search/dominance_table.h"
#include "jepsen/checker/search/visited_set.h"

namespace keel::jepsen {
namespace {

constexpr size_t kShownStatesMax = 4;
// How many calls and replies the search looks ahead for reads that have become impossible.
constexpr size_t kEntriesAheadMax = 64;
constexpr size_t kReadsAheadMax = 4;

// A linked list of the calls and replies that are not yet in the order, by position. Removing a
// call or putting it back changes only four links. Entry 2i + 1 is call i, entry 2i + 2 is its
// reply, and entry 0 is the start.
class OpenEntries {
 public:
  explicit OpenEntries(std::span<const Operation> operations) : operations_(operations) {
    std::vector<std::pair<size_t, size_t>> places;
    for (size_t i = 0; i < operations.size(); i++) {
      if (operations[i].answered == kNever) continue;
      places.emplace_back(operations[i].called, 2 * i + 1);
      places.emplace_back(operations[i].answered, 2 * i + 2);
    }
    std::sort(places.begin(), places.end());
    next_.resize(2 * operations.size() + 1, kEnd);
    previous_.resize(2 * operations.size() + 1, 0);
    size_t last = 0;
    for (const auto& [place, entry] : places) {
      next_[last] = entry;
      previous_[entry] = last;
      last = entry;
    }
  }

  static constexpr size_t kEnd = static_cast<size_t>(-1);

  [[nodiscard]] size_t First() const { return next_[0]; }
  [[nodiscard]] size_t After(size_t entry) const { return next_[entry]; }
  [[nodiscard]] static bool IsCall(size_t entry) { return entry % 2 == 1; }
  [[nodiscard]] static size_t CallOf(size_t entry) { return (entry - 1) / 2; }
  [[nodiscard]] static size_t EntryOf(size_t call) { return 2 * call + 1; }

  void Take(size_t call) {
    Unlink(2 * call + 1);
    Unlink(2 * call + 2);
  }
  void PutBack(size_t call) {
    Link(2 * call + 2);
    Link(2 * call + 1);
  }

 private:
  void Unlink(size_t entry) {
    next_[previous_[entry]] = next_[entry];
    if (next_[entry] != kEnd) previous_[next_[entry]] = previous_[entry];
  }
  void Link(size_t entry) {
    next_[previous_[entry]] = entry;
    if (next_[entry] != kEnd) previous_[next_[entry]] = entry;
  }

  std::span<const Operation> operations_;
  std::vector<size_t> next_;
  std::vector<size_t> previous_;
};

// Equal calls without a reply. The search takes them in the order in which they were made.
struct CallGroup {
  std::vector<size_t> calls;
  size_t taken = 0;
};

// The next choice at one point of the search. The search first tries the calls with a reply and
// then the groups of calls without one.
struct Cursor {
  bool in_groups = false;
  size_t entry = 0;
  size_t scale = 0;
  size_t choice = 0;
};

struct Frame {
  size_t call;
  size_t choice;
  size_t scale;  // index of the group, for a call without a reply
  StateId before;
  bool is_final;  // the call is a read that fits, so the search needs no other choice at this point
};

class Search {
 public:
  Search(std::span<const Operation> operations, Model* model, const Limits& limits,
         bool looks_ahead)
      : operations_(operations),
        model_(model),
        limits_(limits),
        looks_ahead_(looks_ahead && model->LooksAhead()),
        entries_(operations),
        tried_(limits.cache_bytes_max) {
    std::vector<std::pair<uint32_t, size_t>> kinds;
    group_of_.resize(operations.size());
    is_taken_.resize(operations.size());
    for (size_t i = 0; i < operations.size(); i++) {
      if (IsAnswered(i)) {
        remaining_++;
      } else {
        kinds.emplace_back(model->Kind(i), i);
      }
    }
    std::sort(kinds.begin(), kinds.end());
    for (size_t i = 0; i < kinds.size(); i++) {
      if (i == 0 || kinds[i].first != kinds[i - 1].first) call_groups_.emplace_back();
      group_of_[kinds[i].second] = call_groups_.size() - 1;
      call_groups_.back().calls.push_back(kinds[i].second);
    }
    taken_counts_.resize(call_groups_.size());
    state_ = model->Initial();
  }

  SearchResult Run() {
    Cursor cursor = Beginning();
    while (remaining_ > 0) {
      if (TryFrom(cursor)) {
        cursor = Beginning();
        if (IsOutOfBounds()) return Finish(Verdict::kUnknown);
        continue;
      }
      do {
        if (stack_.empty()) return Finish(Verdict::kNotLinearizable);
      } while (!GoBack(&cursor));
    }
    return Finish(Verdict::kLinearizable);
  }

 private:
  [[nodiscard]] bool IsAnswered(size_t call) const { return operations_[call].answered != kNever; }

  [[nodiscard]] Cursor Beginning() const { return {.entry = entries_.First()}; }

  bool TryFrom(Cursor cursor) {
    if (!cursor.in_groups) {
      size_t entry = cursor.entry;
      for (; OpenEntries::IsCall(entry); entry = entries_.After(entry)) {
        if (Try(OpenEntries::CallOf(entry), std::exchange(cursor.choice, 0))) return true;
      }
    }
    size_t answer = entries_.First();
    while (OpenEntries::IsCall(answer)) answer = entries_.After(answer);
    const size_t first_answered = (answer - 2) / 2;
    const size_t bound = operations_[first_answered].answered;
    for (size_t i = cursor.scale; i < call_groups_.size(); i++) {
      const size_t choice = std::exchange(cursor.choice, 0);
      if (call_groups_[i].taken == call_groups_[i].calls.size()) continue;
      const size_t call = call_groups_[i].calls[call_groups_[i].taken];
      if (operations_[call].called < bound && Try(call, choice)) return true;
    }
    NoteBlocked(first_answered);
    return false;
  }

  // Adds the call to the order. Returns false if its result is impossible here or if the search has
  // already tried everything that follows.
  bool Try(size_t call, size_t first_choice) {
    next_states_.clear();
    model_->Step(state_, call, &next_states_);
    const std::vector<StateId> choices =
        next_states_.size() > 1 ? next_states_ : std::vector<StateId>();
    const size_t count = next_states_.size();
    const StateId only = count == 1 ? next_states_[0] : 0;
    for (size_t choice = first_choice; choice < count; choice++) {
      const StateId next = count == 1 ? only : choices[choice];
      const bool changes_nothing = next == state_;
      if (!IsAnswered(call) && changes_nothing) continue;
      if (IsPreviousUseless(call, next)) continue;
      if (!changes_nothing && StrandsARead(call, next)) continue;
      SetFingerprint set = set_;
      if (IsAnswered(call)) set.Toggle(call);
      if (IsTried(call, set, next)) continue;
      set_ = set;
      stack_.push_back({.call = call,
                        .choice = choice,
                        .scale = group_of_[call],
                        .before = state_,
                        .is_final = changes_nothing && model_->IsRead(call)});
      state_ = next;
      is_taken_[call] = true;
      if (IsAnswered(call)) {
        entries_.Take(call);
        remaining_--;
      } else {
        call_groups_[group_of_[call]].taken++;
        taken_counts_[group_of_[call]]++;
      }
      return true;
    }
    return false;
  }

  // Returns whether the previous call, whose outcome is unknown, was unnecessary for this one. The
  // order is then also possible without it.
  bool IsPreviousUseless(size_t call, StateId next) {
    if (stack_.empty() || IsAnswered(stack_.back().call)) return false;
    if (!IsAnswered(call) && group_of_[call] == stack_.back().scale) return false;
    next_states_.clear();
    model_->Step(stack_.back().before, call, &next_states_);
    return std::find(next_states_.begin(), next_states_.end(), next) != next_states_.end();
  }

  // Returns whether the search has already tried this state with the same calls. If not, it
  // remembers the state.
  bool IsTried(size_t call, const SetFingerprint& set, StateId next) {
    if (call_groups_.empty()) return !tried_.Insert(set.With(next));
    if (IsAnswered(call)) return !dominance_table_.Insert(set.With(next), taken_counts_);
    DominanceTable::Counts counts = taken_counts_;
    counts[group_of_[call]]++;
    return !dominance_table_.Insert(set.With(next), counts);
  }

  [[nodiscard]] size_t TriedCount() const {
    return call_groups_.empty() ? tried_.count() : dominance_table_.count();
  }

  // Returns whether one of the next reads could never return its result after this call.
  bool StrandsARead(size_t call, StateId next) {
    if (!looks_ahead_) return false;
    size_t reads = 0;
    size_t entry = entries_.First();
    for (size_t seen = 0; seen < kEntriesAheadMax && entry != OpenEntries::kEnd; seen++) {
      const size_t read = OpenEntries::CallOf(entry);
      if (OpenEntries::IsCall(entry) && read != call && model_->IsRead(read)) {
        if (!model_->MayLeadTo(next, read) && !MayBeOverwritten(call, read)) {
          // this read contributes to the failure, so it counts for the counterexample
          NoteBlocked(read);
          return true;
        }
        if (++reads == kReadsAheadMax) break;
      }
      entry = entries_.After(entry);
    }
    return false;
  }

  // Returns whether a remaining call other than `call` may still make the read possible.
  bool MayBeOverwritten(size_t call, size_t read) {
    if (enabling_.empty()) enabling_.resize(operations_.size());
    auto& calls = enabling_[read];
    if (!calls) {
      calls.emplace();
      for (size_t i = 0; i < operations_.size(); i++) {
        if (operations_[i].called > operations_[read].answered) break;
        if (model_->MayEnable(i, read)) calls->push_back(i);
      }
    }
    return std::any_of(calls->rbegin(), calls->rend(),
                       [&](size_t i) { return i != call && !is_taken_[i]; });
  }

  // Removes the last call from the order. Returns false if there is no other choice at that point.
  bool GoBack(Cursor* cursor) {
    const Frame frame = stack_.back();
    stack_.pop_back();
    state_ = frame.before;
    is_taken_[frame.call] = false;
    if (IsAnswered(frame.call)) set_.Toggle(frame.call);
    if (IsAnswered(frame.call)) {
      entries_.PutBack(frame.call);
      remaining_++;
      *cursor = {.entry = OpenEntries::EntryOf(frame.call), .choice = frame.choice + 1};
      return !frame.is_final;
    }
    call_groups_[frame.scale].taken--;
    taken_counts_[frame.scale]--;
    *cursor = {.in_groups = true, .scale = frame.scale, .choice = frame.choice + 1};
    return true;
  }

  void NoteBlocked(size_t call) {
    if (blocked_ == kNever || operations_[call].answered > operations_[blocked_].answered) {
      blocked_ = call;
      blocked_states_.clear();
    }
    if (call != blocked_ || blocked_states_.size() >= kShownStatesMax) return;
    if (std::find(blocked_states_.begin(), blocked_states_.end(), state_) ==
        blocked_states_.end()) {
      blocked_states_.push_back(state_);
    }
  }

  bool IsOutOfBounds() {
    const size_t bytes = tried_.bytes() + dominance_table_.bytes() + model_->memory_bytes();
    if (tried_.is_full() || bytes > limits_.cache_bytes_max) {
      reason_ = "the search has used all its memory (raise --cache-mb)";
      return true;
    }
    if (TriedCount() % 1024 == 0 && std::chrono::steady_clock::now() > limits_.deadline) {
      reason_ = "the search has used all its time (raise --seconds)";
      return true;
    }
    return false;
  }

  SearchResult Finish(Verdict verdict) {
    SearchResult result;
    result.verdict = verdict;
    result.tried_count = TriedCount();
    result.reason = reason_;
    if (verdict == Verdict::kLinearizable) {
      for (const Frame& frame : stack_) result.order.push_back(frame.call);
    } else if (blocked_ != kNever) {
      result.blocked = blocked_;
      for (const StateId state : blocked_states_) result.states.push_back(model_->Show(state));
    }
    return result;
  }

  std::span<const Operation> operations_;
  Model* model_;
  Limits limits_;
  bool looks_ahead_;
  OpenEntries entries_;
  VisitedSet tried_;
  DominanceTable dominance_table_;
  DominanceTable::Counts taken_counts_;
  std::vector<CallGroup> call_groups_;
  std::vector<size_t> group_of_;
  std::vector<bool> is_taken_;
  // The calls that may make each read possible in any state. They are computed when first needed.
  std::vector<std::optional<std::vector<size_t>>> enabling_;
  std::vector<Frame> stack_;
  std::vector<StateId> next_states_;
  StateId state_ = 0;
  SetFingerprint set_;
  size_t remaining_ = 0;
  size_t blocked_ = kNever;
  std::vector<StateId> blocked_states_;
  std::string reason_;
};

}  // namespace

SearchResult SearchOrder(std::span<const Operation> operations, Model* model,
                         const Limits& limits) {
  return Search(operations, model, limits, true).Run();
}

SearchResult SearchOrderPlainly(std::span<const Operation> operations, Model* model,
                                const Limits& limits) {
  return Search(operations, model, limits, false).Run();
}

}  // namespace keel::jepsen
