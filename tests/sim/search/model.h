// The states of a cluster of three members, and the steps between them (README.md).
//
// The network keeps every message that was sent, and may deliver it at any time, any number of
// times, or never. So a state is the states of the members, the messages for each, the facts so
// far, and the choices that are used up. One thread.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/search/configuration.h"
#include "tests/sim/search/member_graph.h"
#include "tests/sim/search/small_set.h"

namespace keel::raft::search {

inline constexpr size_t kMembers = 3;

struct State {
  using Members = std::array<MemberGraph::StateId, kMembers>;

  Members members{};
  std::array<uint32_t, kMembers + 1> sets{};  // the inbox of each member, and then the facts
  uint32_t used_choices = 0;                  // one bit for each
};

struct Move {
  uint8_t member = 0;
  uint8_t choice = kNoChoice;
  uint16_t action = 0;

  static constexpr uint8_t kNoChoice = UINT8_MAX;
};

// One action of a run. The model also delivers messages that leave their receiver unchanged,
// without a move, because their replies can only add to what may happen later.
struct Performed {
  const Action* action = nullptr;
  bool is_needed = false;              // it is a move, or has added a fact
  std::vector<const Action*> enables;  // the deliveries of the messages that it was first to send
};

class Model {
 public:
  // Begins with the members 1, 2 and 3 of `cluster`, and the messages on its wire. Links that are
  // cut stay so.
  Model(Cluster& cluster, const std::vector<Choice>& choices);
  Model(const Model&) = delete;
  Model& operator=(const Model&) = delete;

  // These two append their actions to `run`, if it is not null. They stop at a violation.
  [[nodiscard]] State First(std::vector<Performed>* run = nullptr);
  [[nodiscard]] State After(const State& state, Move move, std::vector<Performed>* run = nullptr);
  // The rule that the last call of one of them has found broken, or "".
  [[nodiscard]] const std::string& violation() const { return violation_; }

  void ListMoves(const State& state, std::vector<Move>* moves);
  // Returns whether everything that can happen after `smaller` can happen after `larger` too.
  // Requires that their members are equal.
  [[nodiscard]] bool Covers(const State& larger, const State& smaller) const;

  [[nodiscard]] size_t member_state_count() const;

 private:
  static constexpr size_t kFacts = kMembers;  // the place of the facts among the sets
  using ActionId = MemberGraph::ActionId;

  struct Item {
    uint32_t set = 0;
    uint32_t number = 0;  // of a fact, or of the action that delivers a message

    friend auto operator<=>(const Item&, const Item&) = default;
  };
  struct NumberedEffects {
    std::vector<Item> items;
    std::string violation;

    friend auto operator<=>(const NumberedEffects&, const NumberedEffects&) = default;
  };
  struct Envelope {
    Term term;
    Term asks_vote_for;   // of a request for a vote or a pre-vote
    Term gives_vote_for;  // of a reply to one
  };
  struct MemberModel {
    MemberGraph graph;
    ActionId complete_write = 0;
    std::map<NodeId, ActionId> suspect;        // by the leader
    std::map<std::string, ActionId> messages;  // by their bytes
    std::vector<Envelope> envelopes;           // by the action that delivers the message
    std::map<Index, ActionId> reads;           // by what they must see
  };
  // A state while a step changes it.
  struct Draft {
    State::Members members;
    std::array<SmallSet, kMembers + 1> sets;
    std::vector<Item> to_deliver;
    std::vector<Performed>* run = nullptr;
  };

  [[nodiscard]] uint32_t Number(const Effects& effects);
  [[nodiscard]] Item Number(const Message& message);
  [[nodiscard]] Item Number(const Fact& fact);
  [[nodiscard]] ActionId ReadAction(MemberModel& member, ActionId read, const SmallSet& facts);
  [[nodiscard]] MemberGraph::Edge Follow(Draft& draft, Item action, bool is_move);
  void AddEffects(Draft& draft, uint32_t effects);
  void DeliverWithoutChange(Draft& draft);
  void QueueInbox(Draft& draft, uint32_t member);

  const std::set<Link> cut_links_;
  std::deque<MemberModel> members_;
  std::vector<Move> choices_;  // a move for each action of each choice
  std::vector<uint32_t> first_effects_;
  std::vector<Fact> facts_;
  std::map<Fact, uint32_t> fact_numbers_;
  std::vector<NumberedEffects> effects_;
  std::map<NumberedEffects, uint32_t> effect_numbers_;
  SetTable sets_;
  std::string violation_;
};

}  // namespace keel::raft::search
