#include "tests/sim/search/machine.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/check.h"

namespace keel::raft::search {

namespace {

// Each copy of a forwarded read starts a round of heartbeats, so without a limit there would be no
// last state. Further copies are lost.
constexpr uint64_t kForwardedReadsMax = 2;

template <class Agrees>
bool HasMajority(const Config& config, const Agrees& agrees) {
  const auto ballot = [&](NodeId voter) { return agrees(voter) ? Ballot::kYes : Ballot::kNo; };
  return CountVotes(config, ballot) == VoteResult::kWon;
}

bool IsOnDisk(const Disk& disk, Index index, std::optional<Term> term) {
  return index <= disk.base().last.index || (term.has_value() && disk.TermAt(index) == term);
}

}  // namespace

Machine::Machine(const Node& node, Instant now, Effects* effects)
    : now_(now),
      core_(CopyWithoutTrace(node.core())),
      disk_(node.disk()),
      state_(node.state.covers),
      read_count_(node.read_sequence) {
  KEEL_CHECK(node.to_apply().empty() && node.entries_wanted.empty() &&
             node.snapshots_wanted.empty() && core_->role() != Role::kCandidate)
      << "a search cannot begin with a candidate, or with work that waits: add `settle`";
  for (const auto& [after, messages] : node.delayed()) Delay(after, messages);
  for (const Progress& peer : core_->peers()) acknowledged_[peer.id] = peer.CountedMatch();
  const Vote& vote = disk_.vote();
  if (!vote.candidate.IsNone()) CheckVoteSent(vote.term, vote.candidate);
  if (core_->role() == Role::kLeader) {
    effects_.facts.push_back({Fact::Kind::kElected, core_->term(), core_->log().last().index,
                              NodeId(), core_->id().value()});
  }
  ReportLog();
  ReportCommitted(Index());
  *effects = std::exchange(effects_, {});
}

Effects Machine::Perform(const Action& action) {
  std::visit([this](const auto& effect) { Handle(effect); }, action.effect);
  while (effects_.violation.empty() && WorkOnce()) {
  }
  CheckDisk();
  return std::exchange(effects_, {});
}

std::string Machine::Fingerprint() const {
  std::string bytes;
  const auto add = [&](const auto&... values) { (Encode(values, &bytes), ...); };
  add(*core_, state_, disk_.base(), disk_.vote().term.value(), disk_.vote().candidate.value(),
      uint64_t{disk_.is_damaged()}, disk_.entries().size(), disk_.waiting().size(), read_count_,
      forwarded_read_count_);
  for (const Entry& entry : disk_.entries()) add(entry);
  for (const Persist& write : disk_.waiting()) {
    add(write);
    const auto found = delayed_.find(write.id);
    add(found == delayed_.end() ? 0 : found->second.size());
    if (found == delayed_.end()) continue;
    for (const auto& [encoded, message] : found->second) bytes += encoded;
  }
  add(snapshots_wanted_.size(), voters_.size(), acknowledged_.size(), must_see_.size());
  for (const auto& [peer, at_least] : snapshots_wanted_) add(peer.value(), at_least.value());
  for (const NodeId voter : voters_) add(voter.value());
  for (const auto& [peer, match] : acknowledged_) add(peer.value(), match.value());
  for (const auto& [sequence, index] : must_see_) add(sequence, index.value());
  return bytes;
}

// ---- actions ----

void Machine::Handle(const Event& event) {
  if (const auto* message = std::get_if<Message>(&event)) {
    if (std::holds_alternative<ReadIndexRequest>(message->body) && core_->role() == Role::kLeader) {
      if (forwarded_read_count_ == kForwardedReadsMax) return;
      ++forwarded_read_count_;
    }
    RecordSupport(*message);
  }
  if (const auto* compact = std::get_if<Compact>(&event)) {
    const Index index = std::min({compact->index, state_.last.index, disk_.last()});
    if (index <= core_->log().base().index || index > core_->applied()) return;
    if (index <= disk_.base().last.index) return;
    disk_.CompactTo(core_->MetaAt(index));
    return Step(Compact{index});
  }
  Step(event);
}

void Machine::Handle(Timer timer) {
  if (MakeDue(*core_, timer)) Step(Tick{});
}

void Machine::Handle(CompleteWrite) {
  const Persist done = disk_.CompleteNext();
  if (done.snapshot.has_value()) {
    Require(done.snapshot->last.index >= state_.last.index,
            "installs a snapshot older than its state");
    state_ = *done.snapshot;
  }
  if (const auto messages = delayed_.extract(done.id)) {
    for (const auto& [encoded, message] : messages.mapped()) Send(message);
  }
  Step(PersistDone{done.id});
}

void Machine::Handle(const Restart& restart) {
  disk_.Crash(nullptr, {});
  if (restart.disk == DiskCondition::kDamaged) {
    disk_.LoseEntriesFrom(std::max(restart.lost_from, disk_.base().last.index.Next()),
                          /*is_marked=*/true);
  }
  if (restart.disk == DiskCondition::kWiped) disk_.Wipe();
  if (restart.disk == DiskCondition::kWiped || restart.disk == DiskCondition::kStateLost) {
    state_ = {};
  }
  if (disk_.last() < state_.last.index) disk_.BeginLogAfter(state_);
  Options options = core_->options();
  options.boot = options.boot.Next();
  core_.emplace(options, disk_.Restore(state_.last.index, options.cache_bytes_max));
  delayed_.clear();
  snapshots_wanted_.clear();
  read_count_ = 0;
  must_see_.clear();
  Step(Tick{});
}

void Machine::Handle(const StartRead& read) {
  must_see_[++read_count_] = read.must_see;
  Step(ReadRequest{{{core_->id(), core_->options().boot, read_count_}}});
}

// ---- the driver ----

void Machine::Step(const Event& event) {
  const bool led = core_->role() == Role::kLeader;
  const Term term = core_->term();
  const Index commit = core_->commit();
  const std::shared_ptr<const Config> config = core_->configs().current_ptr();
  const Input input{now_, event};
  Output out;
  core_->Step({&input, 1}, out);
  core_->CheckInvariants();

  const bool leads = core_->role() == Role::kLeader;
  if (leads && !led) CheckElected();
  // A leader that commits its own removal steps down in the same step.
  if (led && core_->term() == term) CheckCommitted(commit, *config);
  Require(core_->commit() >= commit, "takes back its commit index");
  ReportCommitted(commit);
  if (!out.persist.entries.empty()) ReportLog();
  if (core_->role() != Role::kCandidate || core_->term() != term) voters_.clear();
  if (!leads) acknowledged_.clear();
  HandleOutput(out);
}

void Machine::HandleOutput(Output& out) {
  if (out.persist.snapshot.has_value()) to_apply_.clear();
  if (!out.persist.IsEmpty()) disk_.Queue(std::move(out.persist));
  for (const Message& message : out.send_now) Send(message);
  Delay(out.after, out.send_after_persist);
  std::ranges::move(out.committed, std::back_inserter(to_apply_));
  std::ranges::move(out.entries_wanted, std::back_inserter(entries_wanted_));
  std::ranges::move(out.snapshots_wanted, std::back_inserter(snapshots_wanted_));
  for (const ReadReady& read : out.reads_ready) {
    const auto open = must_see_.find(read.id.sequence);
    Require(open != must_see_.end(), "answers a read that is not open");
    Require(open == must_see_.end() || read.index >= open->second,
            "answers a read with an old state");
    must_see_.erase(read.id.sequence);
  }
  for (const ReadRefused& read : out.reads_refused) must_see_.erase(read.id.sequence);
  for (const Notice& notice : out.notices) {
    if (notice.kind == NoticeKind::kDamaged) disk_.SetDamaged(true);
    if (notice.kind == NoticeKind::kHealed) disk_.SetDamaged(false);
  }
}

// Two equal messages are worth no more than one, since the network repeats messages anyway.
void Machine::Delay(PersistId after, const std::vector<Message>& messages) {
  for (const Message& message : messages) {
    std::string encoded;
    Encode(message, &encoded);
    delayed_[after].emplace(std::move(encoded), message);
  }
}

void Machine::Send(const Message& message) {
  Require(IsWellFormed(message), "sends a malformed message");
  if (const auto* request = std::get_if<VoteRequest>(&message.body)) {
    if (!request->pre) CheckVoteSent(request->for_term, message.from);
  } else if (const auto* reply = std::get_if<VoteReply>(&message.body)) {
    if (reply->granted && !reply->pre) CheckVoteSent(reply->for_term, message.to);
  } else if (const auto* ack = std::get_if<AppendReply>(&message.body)) {
    if (ack->success) CheckAcknowledgementSent(message.term, ack->match);
  }
  effects_.sent.push_back(message);
}

// Works in the order of Cluster::Settle, so that a scenario repeats the same steps.
bool Machine::WorkOnce() {
  if (!to_apply_.empty()) {
    const Entry entry = to_apply_.front();
    to_apply_.erase(to_apply_.begin());
    Apply(entry);
    return true;
  }
  if (!entries_wanted_.empty()) {
    const EntriesWanted wanted = entries_wanted_.front();
    entries_wanted_.erase(entries_wanted_.begin());
    Step(
        EntriesFetched{wanted.peer, wanted.first, disk_.Read(wanted.first, wanted.size_bytes_max)});
    return true;
  }
  const Index applied = state_.last.index;
  const auto wanted = std::ranges::find_if(
      snapshots_wanted_, [&](const SnapshotWanted& one) { return one.at_least <= applied; });
  if (wanted == snapshots_wanted_.end()) return false;
  const NodeId peer = wanted->peer;
  snapshots_wanted_.erase(wanted);
  const bool has_state =
      !applied.IsNone() && applied <= core_->applied() && applied >= core_->log().base().index;
  Step(has_state ? Event(SnapshotReady{peer, core_->MetaAt(applied)}) : SnapshotFailed{peer});
  return true;
}

void Machine::Apply(const Entry& entry) {
  Require(entry.index == state_.last.index.Next(), "skips or repeats an entry in its state");
  Require(IsOnDisk(disk_, entry.index, entry.term), "applies an entry before its disk holds it");
  state_.last = {entry.index, entry.term};
  if (entry.kind == EntryKind::kConfig) state_.config = Config::Decode(entry.payload.view()).config;
  Step(Applied{entry.index});
}

// ---- the rules ----

void Machine::RecordSupport(const Message& message) {
  if (message.term != core_->term()) return;
  const auto* vote = std::get_if<VoteReply>(&message.body);
  if (vote != nullptr && vote->granted && !vote->pre) voters_.insert(message.from);
  const auto* ack = std::get_if<AppendReply>(&message.body);
  if (ack != nullptr && ack->success) {
    acknowledged_[message.from] = std::max(acknowledged_[message.from], ack->match);
  }
}

void Machine::CheckElected() {
  const auto has_voted = [&](NodeId voter) {
    return voter == core_->id() ? disk_.vote() == core_->vote() : voters_.contains(voter);
  };
  Require(HasMajority(core_->config(), has_voted), "leads without the votes of a majority");
  effects_.facts.push_back({Fact::Kind::kElected, core_->term(), core_->log().last().index.Prev(),
                            NodeId(), core_->id().value()});
}

void Machine::CheckCommitted(Index commit_before, const Config& config) {
  const Index commit = core_->commit();
  if (commit == commit_before) return;
  const auto holds = [&](NodeId voter) {
    if (voter == core_->id()) return IsOnDisk(disk_, commit, core_->log().TermAt(commit));
    const auto found = acknowledged_.find(voter);
    return found != acknowledged_.end() && found->second >= commit;
  };
  Require(HasMajority(config, holds), "commits an entry that no majority has acknowledged");
}

void Machine::CheckDisk() {
  const Durability& durable = core_->durability();
  // A snapshot that is still being written may have taken the entry, and its term, out of memory.
  const bool has_entry =
      durable.index() < core_->log().base().index
          ? durable.index() <= disk_.last()
          : IsOnDisk(disk_, durable.index(), core_->log().TermAt(durable.index()));
  Require(durable.vote() == disk_.vote() && has_entry,
          "counts something as durable that its disk does not hold");
  Require(disk_.Defect().empty(), "writes a log that it could not start from");
  Require(disk_.HasWaiting() || disk_.last() == core_->log().last().index,
          "has another log on its disk than in its memory");
}

void Machine::CheckVoteSent(Term term, NodeId candidate) {
  Require(disk_.vote().term > term || disk_.vote() == Vote{term, candidate},
          "sends a vote before it is durable");
  effects_.facts.push_back({Fact::Kind::kVote, term, Index(), core_->id(), candidate.value()});
}

void Machine::CheckAcknowledgementSent(Term term, Index match) {
  Require(match <= disk_.last(), "acknowledges an entry before it is durable");
  const std::optional<Term> held = disk_.TermAt(match);
  if (!held.has_value() || match.IsNone()) return;
  effects_.facts.push_back({Fact::Kind::kLeaderLog, term, match, NodeId(), held->value()});
}

void Machine::ReportLog() {
  const Log& log = core_->log();
  for (Index index = log.base().index; index <= log.last().index; index = index.Next()) {
    if (index.IsNone()) continue;
    const Term term = *log.TermAt(index);
    if (core_->role() == Role::kLeader) {
      effects_.facts.push_back(
          {Fact::Kind::kLeaderLog, core_->term(), index, NodeId(), term.value()});
    }
    if (!log.IsCached(index)) continue;
    std::string content;
    Encode(log.TermAt(index.Prev())->value(), &content);
    Encode(log.At(index), &content);
    effects_.facts.push_back(
        {Fact::Kind::kEntry, term, index, NodeId(), std::hash<std::string>()(content)});
  }
}

void Machine::ReportCommitted(Index after) {
  for (Index index = after.Next(); index <= core_->commit(); index = index.Next()) {
    const std::optional<Term> term = core_->log().TermAt(index);
    if (!term.has_value()) continue;
    effects_.facts.push_back(
        {Fact::Kind::kCommitted, core_->term(), index, NodeId(), term->value()});
  }
}

void Machine::Require(bool holds, std::string_view otherwise) {
  if (holds || !effects_.violation.empty()) return;
  effects_.violation = "member " + std::to_string(core_->id().value()) + " ";
  effects_.violation += otherwise;
}

}  // namespace keel::raft::search
