#include "tests/sim/search/model.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace keel::raft::search {

namespace {

uint8_t PlaceOf(NodeId id) {
  KEEL_CHECK(id.value() >= 1 && id.value() <= kMembers) << "the members must be 1, 2 and 3";
  return static_cast<uint8_t>(id.value() - 1);
}

}  // namespace

Model::Model(Cluster& cluster, const std::vector<Choice>& choices)
    : cut_links_(cluster.wire().cut_links()) {
  std::vector<Effects> first(kMembers);
  for (uint64_t number = 1; number <= kMembers; ++number) {
    const NodeId id(number);
    const std::string name = std::to_string(number);
    Machine machine(cluster.node(id), cluster.now(), &first[PlaceOf(id)]);
    MemberModel& member = members_.emplace_back(MemberModel{MemberGraph(
        std::move(machine), [this](const Effects& effects) { return Number(effects); })});
    member.complete_write = member.graph.AddAction({id, CompleteWrite{}, "persist " + name});
    for (uint64_t leader = 1; leader <= kMembers; ++leader) {
      member.suspect[NodeId(leader)] =
          member.graph.AddAction({id, PeerLost{.peer = NodeId(leader), .refused = true},
                                  "lost " + std::to_string(leader) + " of " + name + " refused"});
    }
  }
  KEEL_CHECK(choices.size() <= 32) << "a state has 32 bits for the choices";
  for (size_t choice = 0; choice < choices.size(); ++choice) {
    for (const Action& action : choices[choice]) {
      const uint8_t member = PlaceOf(action.member);
      choices_.push_back({member, static_cast<uint8_t>(choice),
                          static_cast<uint16_t>(members_[member].graph.AddAction(action))});
    }
  }
  std::ranges::copy(cluster.wire().messages(), std::back_inserter(first[0].sent));
  for (const Effects& effects : first) first_effects_.push_back(Number(effects));
}

size_t Model::member_state_count() const {
  size_t count = 0;
  for (const MemberModel& member : members_) count += member.graph.state_count();
  return count;
}

// ---- numbers for effects, messages and facts ----

uint32_t Model::Number(const Effects& effects) {
  NumberedEffects numbered{.violation = effects.violation};
  for (const Message& message : effects.sent) {
    if (!cut_links_.contains({message.from, message.to})) numbered.items.push_back(Number(message));
  }
  for (const Fact& fact : effects.facts) numbered.items.push_back(Number(fact));
  const auto [found, is_new] =
      effect_numbers_.try_emplace(numbered, static_cast<uint32_t>(effects_.size()));
  if (is_new) effects_.push_back(std::move(numbered));
  return found->second;
}

Model::Item Model::Number(const Message& message) {
  MemberModel& receiver = members_[PlaceOf(message.to)];
  std::string bytes;
  Encode(message, &bytes);
  const auto [found, is_new] = receiver.messages.try_emplace(std::move(bytes));
  if (is_new) {
    const ActionId action = found->second = receiver.graph.AddAction({message.to, message, ""});
    KEEL_CHECK(action < SmallSet::kCapacity) << "too many messages: make the configuration smaller";
    const auto* request = std::get_if<VoteRequest>(&message.body);
    const auto* reply = std::get_if<VoteReply>(&message.body);
    receiver.envelopes.resize(action + 1);
    receiver.envelopes[action] = {message.term, request == nullptr ? Term() : request->for_term,
                                  reply == nullptr ? Term() : reply->for_term};
  }
  return {PlaceOf(message.to), found->second};
}

Model::Item Model::Number(const Fact& fact) {
  const auto [found, is_new] =
      fact_numbers_.try_emplace(fact, static_cast<uint32_t>(facts_.size()));
  if (is_new) facts_.push_back(fact);
  KEEL_CHECK(found->second < SmallSet::kCapacity)
      << "too many facts: make the configuration smaller";
  return {kFacts, found->second};
}

// ---- moves ----

void Model::ListMoves(const State& state, std::vector<Move>* moves) {
  moves->clear();
  for (uint8_t place = 0; place < kMembers; ++place) {
    MemberModel& member = members_[place];
    const MemberGraph::StateId now = state.members[place];
    const auto add = [&](ActionId action) {
      moves->push_back({.member = place, .action = static_cast<uint16_t>(action)});
    };
    const MemberGraph::Summary summary = member.graph.summary(now);
    bool has_vote_request = false;
    sets_[state.sets[place]].ForEach([&](ActionId delivery) {
      has_vote_request |= member.envelopes[delivery].asks_vote_for > summary.stored_term;
      if (member.graph.Follow(now, delivery).to != now) add(delivery);
    });
    if (summary.has_waiting_write) add(member.complete_write);
    // A follower grants no vote until it suspects its leader, which it may do at any moment.
    if (has_vote_request && !summary.follows.IsNone()) add(member.suspect.at(summary.follows));
  }
  for (Move move : choices_) {
    if ((state.used_choices >> move.choice & 1) != 0) continue;
    move.action = static_cast<uint16_t>(
        ReadAction(members_[move.member], move.action, sets_[state.sets[kFacts]]));
    moves->push_back(move);
  }
}

// Returns `action`, or for a read its variant that must see what is committed now.
Model::ActionId Model::ReadAction(MemberModel& member, ActionId action, const SmallSet& facts) {
  if (!std::holds_alternative<StartRead>(member.graph.action(action).effect)) return action;
  Index committed;
  facts.ForEach([&](uint32_t number) {
    const Fact& fact = facts_[number];
    if (fact.kind == Fact::Kind::kCommitted) committed = std::max(committed, fact.index);
  });
  const auto [found, is_new] = member.reads.try_emplace(committed);
  if (is_new) {
    Action read = member.graph.action(action);
    read.effect = StartRead{committed};
    found->second = member.graph.AddAction(std::move(read));
  }
  return found->second;
}

// ---- steps ----

State Model::First(std::vector<Performed>* run) {
  violation_.clear();
  Draft draft{};
  for (const uint32_t effects : first_effects_) AddEffects(draft, effects);
  draft.run = run;
  DeliverWithoutChange(draft);
  State first;
  for (size_t i = 0; i < first.sets.size(); ++i) first.sets[i] = sets_.Intern(draft.sets[i]);
  return first;
}

State Model::After(const State& state, Move move, std::vector<Performed>* run) {
  violation_.clear();
  Draft draft{.members = state.members, .run = run};
  for (size_t i = 0; i < state.sets.size(); ++i) draft.sets[i] = sets_[state.sets[i]];
  draft.members[move.member] = Follow(draft, {move.member, move.action}, /*is_move=*/true).to;
  QueueInbox(draft, move.member);
  DeliverWithoutChange(draft);

  State next = state;
  next.members = draft.members;
  if (move.choice != Move::kNoChoice) next.used_choices |= uint32_t{1} << move.choice;
  for (size_t i = 0; i < next.sets.size(); ++i) {
    if (draft.sets[i] != sets_[state.sets[i]]) next.sets[i] = sets_.Intern(draft.sets[i]);
  }
  return next;
}

// Adds the effects of the action to the draft, unless it is no move and would change the member.
MemberGraph::Edge Model::Follow(Draft& draft, Item action, bool is_move) {
  MemberGraph& graph = members_[action.set].graph;
  // The action is noted first, because the core may fail a CHECK in it.
  if (draft.run != nullptr) draft.run->push_back({&graph.action(action.number), is_move});
  const MemberGraph::Edge edge = graph.Follow(draft.members[action.set], action.number);
  if (is_move || edge.to == draft.members[action.set]) AddEffects(draft, edge.effects);
  return edge;
}

void Model::AddEffects(Draft& draft, uint32_t number) {
  const NumberedEffects& effects = effects_[number];
  if (!effects.violation.empty()) violation_ = effects.violation;
  for (const Item item : effects.items) {
    SmallSet& set = draft.sets[item.set];
    if (set.Has(item.number)) continue;
    if (item.set == kFacts) {
      set.ForEach([&](uint32_t other) {
        if (violation_.empty()) violation_ = Contradiction(facts_[item.number], facts_[other]);
      });
      if (draft.run != nullptr) draft.run->back().is_needed = true;
    } else {
      draft.to_deliver.push_back(item);
      if (draft.run != nullptr) {
        draft.run->back().enables.push_back(&members_[item.set].graph.action(item.number));
      }
    }
    set.Add(item.number);
  }
}

void Model::QueueInbox(Draft& draft, uint32_t member) {
  draft.sets[member].ForEach(
      [&](uint32_t action) { draft.to_deliver.push_back({member, action}); });
}

// A message of an earlier term than its receiver has stored, or a vote of a campaign that is over,
// is delivered in this way one last time, and then forgotten. Otherwise two states would differ for
// ever by their history.
void Model::DeliverWithoutChange(Draft& draft) {
  std::vector<Item> outdated;
  for (size_t next = 0; next < draft.to_deliver.size() && violation_.empty(); ++next) {
    const Item message = draft.to_deliver[next];
    const MemberModel& receiver = members_[message.set];
    const MemberGraph::StateId state = draft.members[message.set];
    if (Follow(draft, message, /*is_move=*/false).to != state) continue;
    const Envelope& envelope = receiver.envelopes[message.number];
    const MemberGraph::Summary& summary = receiver.graph.summary(state);
    const Term term = summary.stored_term;
    const bool is_old_vote = !envelope.gives_vote_for.IsNone() &&
                             std::max(envelope.gives_vote_for, envelope.term) <= term;
    // A candidate may yet take an old reply for one to its new leadership.
    const bool is_old = envelope.term < term || is_old_vote;
    if (is_old && !summary.campaigns) outdated.push_back(message);
  }
  for (const Item message : outdated) draft.sets[message.set].Remove(message.number);
}

bool Model::Covers(const State& larger, const State& smaller) const {
  if ((larger.used_choices & ~smaller.used_choices) != 0) return false;
  for (size_t i = 0; i < larger.sets.size(); ++i) {
    const bool is_same = larger.sets[i] == smaller.sets[i];
    if (!is_same && !sets_[larger.sets[i]].Includes(sets_[smaller.sets[i]])) return false;
  }
  return true;
}

}  // namespace keel::raft::search
