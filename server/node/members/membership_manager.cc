#include "server/node/members/membership_manager.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace keel::node {

namespace {

// A member and an operator may each send a change that is based on an old membership.
MemberInfo MergeChange(const MemberInfo& known, MemberInfo changed) {
  if (changed.peer_urls.empty()) changed.peer_urls = known.peer_urls;
  if (!known.key_hash.empty()) changed.key_hash = known.key_hash;
  if (!changed.name.empty() || known.name.empty()) return changed;
  MemberInfo moved = known;
  moved.peer_urls = std::move(changed.peer_urls);
  return moved;
}

}  // namespace

// ---- names and addresses ----

void MembershipManager::Update(const std::string& config_entry, Index known) {
  known_ = std::max(known_, known);
  logged_.erase(logged_.begin(), logged_.upper_bound(known_));
  must_publish_ = true;
  ConfigAndMembers decoded = DecodeConfigEntry(config_entry);
  if (!decoded.membership.has_value()) return;
  // The entry that removes a member still contains its name, so delete it here.
  decoded.membership->Prune(*decoded.config);
  membership_ = std::make_shared<const Membership>(std::move(*decoded.membership));
}

void MembershipManager::OnAppended(std::span<const raft::Entry> entries) {
  if (entries.empty()) return;
  const auto replaced = logged_.lower_bound(entries.front().index);
  must_publish_ |= replaced != logged_.end();
  logged_.erase(replaced, logged_.end());
  for (const raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kConfig || entry.index <= known_) continue;
    logged_[entry.index] = DecodeConfigEntry(entry.payload.view()).membership;
    must_publish_ = true;
  }
}

void MembershipManager::OnLogCleared() {
  logged_.clear();
  must_publish_ = true;
}

uint32_t MembershipManager::newest_version() const {
  uint32_t version = membership_->version().number;
  for (const auto& [index, logged] : logged_) {
    if (logged.has_value()) version = std::max(version, logged->version().number);
  }
  return version;
}

Index MembershipManager::KnownCommit() const {
  const Index previous_config = logged_.size() < 2 ? Index() : std::next(logged_.rbegin())->first;
  return std::max(options_.core->commit(), previous_config);
}

// A member whose URLs are being changed keeps the old ones too, because the change may need its
// acknowledgement before it has moved.
Membership MembershipManager::AllAddresses() const {
  Membership all = *membership_;
  for (const auto& [index, logged] : logged_) {
    if (!logged.has_value()) continue;
    for (const MemberInfo& member : logged->members()) {
      const MemberInfo* const known = all.Find(member.id);
      MemberInfo merged = known == nullptr ? member : *known;
      for (const std::string& url : member.peer_urls) {
        if (std::ranges::count(merged.peer_urls, url) == 0) merged.peer_urls.push_back(url);
      }
      all.Set(std::move(merged));
    }
  }
  return all;
}

void MembershipManager::Publish() {
  if (!options_.on_members) return;
  const std::shared_ptr<const raft::Config> config =
      options_.core->configs().At(options_.core->commit());
  if (config == published_config_ && !must_publish_) return;
  published_config_ = config;
  must_publish_ = false;
  options_.on_members(std::make_shared<const Membership>(AllAddresses()), config);
}

// ---- changes ----

void MembershipManager::Change(MemberChange change, ProposalDone done) {
  if (!accepts_) return std::move(done)(Dropped{DropReason::kShuttingDown});
  if (IsLeader()) return Propose(std::move(change), std::move(done));
  const NodeId leader = options_.core->leader();
  if (leader.IsNone()) {
    return std::move(done)(Dropped{DropReason::kConfigRefused, raft::ConfigRefusal::kNotLeader});
  }
  const uint64_t number = next_change_++;
  forwarded_[number] = {.leader = leader, .done = std::move(done)};
  options_.transport->Send(
      leader, Traffic::kBulk,
      MemberChangeRequest{.boot = options_.boot,
                          .sequence = number,
                          .ops = std::move(change.ops),
                          .members = Membership(std::move(change.members)).Encode(),
                          .claims = change.claims,
                          .version = change.version});
}

void MembershipManager::Propose(MemberChange change, ProposalDone done) {
  const raft::Raft& core = *options_.core;
  // Each config entry contains all names and addresses, so a change must start from the newest
  // ones.
  if (core.configs().current_index() > known_) {
    return std::move(done)(
        Dropped{DropReason::kConfigRefused, raft::ConfigRefusal::kChangePending});
  }
  Membership membership = *membership_;
  if (change.version > membership.version().number) {
    if (change.version != membership.version().number + 1 || !AllSupport(change.version)) {
      return std::move(done)(
          Dropped{DropReason::kConfigRefused, raft::ConfigRefusal::kVersionUnsupported});
    }
    membership.set_version(
        {.number = change.version, .program_version = options_.program_version.name});
  }
  for (MemberInfo& member : change.members) {
    const MemberInfo* known = membership.Find(member.id);
    if (change.claims && (known == nullptr || !known->name.empty())) {
      return std::move(done)(
          Dropped{DropReason::kConfigRefused, raft::ConfigRefusal::kIdUsedBefore});
    }
    membership.Set(known == nullptr ? std::move(member) : MergeChange(*known, std::move(member)));
  }
  const raft::ConfigRefusal refusal =
      CheckReconfig(options_.rules, core.config(), membership, change.ops,
                    [this](NodeId member) { return IsHealthy(member); });
  if (refusal != raft::ConfigRefusal::kNone) {
    return std::move(done)(Dropped{DropReason::kConfigRefused, refusal});
  }
  const uint64_t number = next_change_++;
  running_[number].done = std::move(done);
  options_.propose({.change = number,
                    .ops = std::move(change.ops),
                    .context = Payload::Of(membership.Encode())});
}

bool MembershipManager::IsHealthy(NodeId member) const {
  const auto& peers = options_.core->peers();
  const auto found = std::ranges::find(peers, member, &raft::Progress::id);
  if (found == peers.end()) return member == options_.core->id();
  return found->liveness.IsRecentlyActive() && found->IsWhole();
}

// Only a running process counts: a member that is down may come back with an older program.
bool MembershipManager::AllSupport(uint32_t version) const {
  return version <= options_.program_version.version_max &&
         std::ranges::all_of(options_.core->peers(), [&](const raft::Progress& peer) {
           const auto known = versions_max_.find(peer.id);
           return peer.liveness.IsRecentlyActive() && known != versions_max_.end() &&
                  known->second >= version;
         });
}

void MembershipManager::OnRequest(NodeId from, const MemberChangeRequest& request) {
  auto send_reply = [this, from,
                     reply = MemberChangeReply{.boot = request.boot, .sequence = request.sequence}](
                        const ProposalOutcome& outcome) mutable {
    if (const auto* applied = std::get_if<Applied>(&outcome)) {
      reply.outcome = MemberChangeReply::Outcome::kApplied;
      reply.position = {applied->index, applied->term};
    } else if (const auto* dropped = std::get_if<Dropped>(&outcome)) {
      const bool refused = dropped->reason == DropReason::kConfigRefused;
      reply.outcome =
          refused ? MemberChangeReply::Outcome::kRefused : MemberChangeReply::Outcome::kSuperseded;
      reply.refusal = dropped->config;
    }
    options_.transport->Send(from, Traffic::kBulk, reply);
  };
  const std::optional<Membership> members = Membership::Decode(request.members);
  if (!accepts_ || !IsLeader() || !members.has_value()) {
    return send_reply(Dropped{DropReason::kConfigRefused, raft::ConfigRefusal::kNotLeader});
  }
  Propose({.ops = request.ops,
           .members = members->members(),
           .claims = request.claims,
           .version = request.version},
          std::move(send_reply));
}

void MembershipManager::OnReply(const MemberChangeReply& reply) {
  const auto found = forwarded_.find(reply.sequence);
  if (reply.boot != options_.boot || found == forwarded_.end()) return;
  ProposalDone done = std::move(found->second.done);
  forwarded_.erase(found);
  switch (reply.outcome) {
    case MemberChangeReply::Outcome::kApplied:
      return std::move(done)(Applied{.index = reply.position.index, .term = reply.position.term});
    case MemberChangeReply::Outcome::kRefused:
      return std::move(done)(Dropped{DropReason::kConfigRefused, reply.refusal});
    case MemberChangeReply::Outcome::kSuperseded:
      return std::move(done)(Dropped{DropReason::kSuperseded});
    case MemberChangeReply::Outcome::kUnknown:
      return std::move(done)(Unknown{UnknownReason::kTimedOut});
  }
}

void MembershipManager::OnResult(const raft::ConfigChangeResult& result) {
  const auto found = running_.find(result.change);
  if (found == running_.end()) return;
  if (result.refusal == raft::ConfigRefusal::kNone) {
    found->second.position = {result.index, result.term};
    return;
  }
  ProposalDone done = std::move(found->second.done);
  running_.erase(found);
  std::move(done)(Dropped{DropReason::kConfigRefused, result.refusal});
}

void MembershipManager::OnLeaderLost(NodeId leader, UnknownReason reason) {
  std::map<uint64_t, ForwardedChange> ended;
  for (auto it = forwarded_.begin(); it != forwarded_.end();) {
    const auto next = std::next(it);
    if (it->second.leader == leader) ended.insert(forwarded_.extract(it));
    it = next;
  }
  for (auto& [number, change] : ended) std::move(change.done)(Unknown{reason});
}

// A change has succeeded when its entry is applied, and has failed when another entry was applied
// at its index.
void MembershipManager::Settle() {
  for (auto it = running_.begin(); it != running_.end();) {
    const raft::Position position = it->second.position;
    if (position.index.IsNone() || position.index > options_.core->applied()) {
      ++it;
      continue;
    }
    ProposalDone done = std::move(it->second.done);
    it = running_.erase(it);
    const std::optional<Term> term = options_.core->log().TermAt(position.index);
    if (!term.has_value()) {
      std::move(done)(Unknown{UnknownReason::kReplacedBySnapshot});
    } else if (*term == position.term) {
      std::move(done)(Applied{.index = position.index, .term = position.term});
    } else {
      std::move(done)(Dropped{DropReason::kSuperseded});
    }
  }
}

void MembershipManager::Shutdown() {
  const Unknown outcome{UnknownReason::kShuttingDown};
  for (auto& [number, change] : std::exchange(forwarded_, {})) std::move(change.done)(outcome);
  for (auto& [number, change] : std::exchange(running_, {})) std::move(change.done)(outcome);
}

}  // namespace keel::node
