#include "tests/sim/search/search.h"

#include <algorithm>
#include <bit>
#include <cstdio>
#include <deque>
#include <optional>
#include <unordered_map>

#include "base/check.h"
#include "tests/sim/search/model.h"
#include "tests/sim/search/scenario_writer.h"

namespace keel::raft::search {

namespace {

constexpr size_t kStatesPerReport = 5'000'000;

class BreadthFirst {
 public:
  explicit BreadthFirst(const Configuration& configuration)
      : configuration_(configuration),
        model_(ScenarioWriter(configuration).cluster(), configuration.choices) {}

  SearchResult Run();
  void PrintRunToFailedCheck(const char* message);

 private:
  static constexpr uint32_t kNone = UINT32_MAX;

  struct Visit {
    State state;
    uint32_t parent = kNone;
    Move move;                      // it leads from the parent to this state
    uint32_t same_members = kNone;  // the next visit in a list of those with equal members
    bool is_needless = false;       // a state of the same depth covers it
  };

  void Expand();
  void Add(const State& state);
  // Returns the moves to the state that is being expanded, and the move that is being tried.
  [[nodiscard]] std::vector<Move> Path() const;
  void RepeatPath();

  const Configuration& configuration_;
  Model model_;
  std::deque<Visit> visits_;  // in the order of their depth
  std::unordered_map<State::Members, uint32_t, HashOfBytes> by_members_;
  uint32_t current_ = kNone;
  std::optional<Move> move_;
  uint32_t next_depth_begins_ = 0;
  uint32_t effective_choices_ = 0;  // one bit for each choice that has changed a member
  std::vector<Move> moves_;
  std::optional<std::vector<Performed>> run_;  // the actions of the path, once it is repeated
};

SearchResult BreadthFirst::Run() {
  SearchResult result;
  Add(model_.First());
  for (uint32_t next = 0; next < visits_.size() && model_.violation().empty(); ++next) {
    if (next == next_depth_begins_) next_depth_begins_ = static_cast<uint32_t>(visits_.size());
    if (visits_[next].is_needless) continue;
    current_ = next;
    Expand();
    if (++result.states % kStatesPerReport == 0) {
      std::fprintf(stderr, "%s: %zu states so far, at depth %zu; %zu wait\n",
                   configuration_.name.c_str(), result.states, Path().size(),
                   visits_.size() - next);
    }
  }
  result.member_states = model_.member_state_count();
  result.moves = Path().size();
  result.violation = model_.violation();
  const auto idle = static_cast<size_t>(std::countr_one(effective_choices_));
  if (idle < configuration_.choices.size()) {
    result.idle_choice = configuration_.choices[idle].front().command;
  }
  RepeatPath();
  result.scenario =
      ScenarioWriter(configuration_)
          .Write(result.violation.empty() ? "The farthest state" : result.violation, *run_);
  return result;
}

void BreadthFirst::Expand() {
  const State state = visits_[current_].state;
  model_.ListMoves(state, &moves_);
  for (const Move move : moves_) {
    move_ = move;
    const State next = model_.After(state, move);
    if (!model_.violation().empty()) return;
    if (next.members != state.members) effective_choices_ |= next.used_choices ^ state.used_choices;
    Add(next);
  }
  move_.reset();
}

// A list holds no state that another one in it covers.
void BreadthFirst::Add(const State& state) {
  uint32_t& first = by_members_.try_emplace(state.members, kNone).first->second;
  for (uint32_t* link = &first; *link != kNone;) {
    Visit& known = visits_[*link];
    if (model_.Covers(known.state, state)) return;
    if (model_.Covers(state, known.state)) {
      known.is_needless = *link >= next_depth_begins_;
      *link = known.same_members;
    } else {
      link = &known.same_members;
    }
  }
  visits_.push_back({state, current_, move_.value_or(Move()), first});
  first = static_cast<uint32_t>(visits_.size() - 1);
}

std::vector<Move> BreadthFirst::Path() const {
  std::vector<Move> path;
  if (move_.has_value()) path.push_back(*move_);
  for (uint32_t at = current_; at != kNone && at != 0; at = visits_[at].parent) {
    path.push_back(visits_[at].move);
  }
  std::ranges::reverse(path);
  return path;
}

void BreadthFirst::RepeatPath() {
  State state = model_.First(&run_.emplace());
  for (const Move move : Path()) state = model_.After(state, move, &*run_);
}

// The repetition fails the same CHECK. That calls this function again, now with the whole run.
void BreadthFirst::PrintRunToFailedCheck(const char* message) {
  if (!run_.has_value()) return RepeatPath();
  SetCheckFailureHook(nullptr);
  std::fputs(ScenarioWriter(configuration_).Write(message, *run_).c_str(), stdout);
  std::fflush(stdout);
}

BreadthFirst* running_search = nullptr;

}  // namespace

SearchResult Search(const Configuration& configuration) {
  BreadthFirst search(configuration);
  running_search = &search;
  SetCheckFailureHook([](const char* message) { running_search->PrintRunToFailedCheck(message); });
  SearchResult result = search.Run();
  SetCheckFailureHook(nullptr);
  running_search = nullptr;
  return result;
}

}  // namespace keel::raft::search
