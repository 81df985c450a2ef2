#include "server/node/apply/voided_entries.h"

#include <algorithm>
#include <string>
#include <variant>

#include "kv/command/command.h"
#include "server/node/messages/envelope.h"

namespace keel::node {

namespace {

constexpr char kSeeVoiding[] = " (docs/reference/recovery.md, An entry that stops the members)";

bool IsListed(std::span<const raft::Position> list, const raft::Position& entry) {
  return std::ranges::find(list, entry) != list.end();
}

std::string FormatEntry(const raft::Position& entry) {
  return std::to_string(entry.index.value()) + ":" + std::to_string(entry.term.value());
}

}  // namespace

bool CarriesVoided(const raft::Message& message) {
  return std::holds_alternative<raft::AppendRequest>(message.body) ||
         std::holds_alternative<raft::HeartbeatRequest>(message.body) ||
         std::holds_alternative<raft::InstallSnapshot>(message.body);
}

void ReplaceVoided(std::span<const raft::Position> voided, std::span<raft::Entry> entries) {
  if (voided.empty()) return;
  for (raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kCommand) continue;
    if (!IsListed(voided, {entry.index, entry.term})) continue;
    Envelope envelope = DecodeEnvelope(entry.payload.view()).value_or(Envelope());
    const std::string command = kv::VoidCommand(envelope.command);
    envelope.command = command;
    entry.payload = EncodeEnvelopes({&envelope, 1}).front();
  }
}

Status VoidedEntries::Request(const raft::Position& entry, const raft::Log& log, bool is_config) {
  if (IsListed(list_, entry)) return {};
  const auto refuse = [&entry](const std::string& why) {
    return FailedPrecondition("--void-entry " + FormatEntry(entry) + ": " + why + kSeeVoiding);
  };
  const std::string check_numbers = ": compare the flag with event=apply_interrupted in the logs";
  const std::optional<Term> term = log.TermAt(entry.index);
  if (term.has_value() && *term != entry.term) {
    return refuse("this entry has term " + std::to_string(term->value()) + " in this member's log" +
                  check_numbers + ". If it is right, start this member without the flag");
  }
  if (entry.index <= std::max(progress_.applied, log.base().index)) {
    return refuse("this member has applied the entry, so no member may void it" + check_numbers +
                  ". If it is right, force a new cluster from this member");
  }
  if (!term.has_value()) {
    return refuse("this member's log ends at entry " + std::to_string(log.last().index.value()) +
                  check_numbers + ". If it is right, start this member without the flag");
  }
  // The first entry of a term is the leader's empty one.
  if (is_config || log.TermAt(entry.index.Prev()) != term) {
    return refuse(
        "this entry changes the members or begins a term, and only commands can be voided");
  }
  if (progress_.is_running() && progress_.last.index < entry.index) {
    return refuse("this member has stopped at the earlier entry " + FormatEntry(progress_.last) +
                  check_numbers);
  }
  requested_ = entry;
  return {};
}

bool VoidedEntries::Lead(const raft::Log& log) {
  const std::optional<raft::Position> entry = std::exchange(requested_, std::nullopt);
  if (!entry.has_value() || !log.Matches(*entry)) return false;
  list_.push_back(*entry);
  return true;
}

Result<bool> VoidedEntries::Follow(Term leader_term, const std::vector<raft::Position>& of_leader,
                                   const raft::Log& log, Index commit) {
  if (leader_term < leader_term_) return false;
  leader_term_ = leader_term;
  if (requested_.has_value() && !IsListed(of_leader, *requested_)) {
    return FailedPrecondition("--void-entry " + FormatEntry(*requested_) +
                              ": the leader does not void this entry: give it the same flag. If it "
                              "has applied the entry, "
                              "replace this member instead" +
                              kSeeVoiding);
  }
  requested_.reset();
  if (of_leader == list_) return false;
  // A committed entry may be on its way to the state machine.
  const auto has_passed = [&](const raft::Position& entry) {
    return entry.index <= std::max(commit, progress_.applied) &&
           log.TermAt(entry.index).value_or(entry.term) == entry.term;
  };
  for (const raft::Position& entry : of_leader) {
    if (IsListed(list_, entry) || !has_passed(entry)) continue;
    return DataLoss("the cluster has voided the entry " + FormatEntry(entry) +
                    ", but this member has applied it or begun to: if a restart does not help, "
                    "keep its directory, and replace the member" +
                    kSeeVoiding);
  }
  for (const raft::Position& entry : list_) {
    if (IsListed(of_leader, entry) || !has_passed(entry)) continue;
    return DataLoss("this member has voided the entry " + FormatEntry(entry) +
                    ", but the leader has not: replace this member" + kSeeVoiding);
  }
  list_ = of_leader;
  return true;
}

}  // namespace keel::node
