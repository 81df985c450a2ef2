#include "server/node/member_registration.h"

#include <utility>

namespace keel::node {

void MemberRegistration::Start() {
  options_.role->Post([this] { Poll(); });
}

void MemberRegistration::PollLater() {
  options_.role->PostAfter(options_.retry_us, [this] { Poll(); });
}

void MemberRegistration::Poll() {
  const NodeStatus status = options_.node->status();
  const MemberInfo* known = status.membership->Find(status.id);
  // Only a config entry brings the founders' version and addresses into the state, and so into
  // backups. It should come before the clients' writes, so a read waits for the first leader.
  const bool is_saved = !options_.node->core().configs().current_index().IsNone();
  if (known != nullptr && !known->name.empty() && !is_saved && !std::exchange(has_read_, true)) {
    return options_.node->Read(
        [this](const ReadOutcome&, const ReadTimes&) { options_.role->Post([this] { Poll(); }); });
  }
  // This member does not find itself in the membership yet, or there is no leader that could accept
  // a change.
  if (known == nullptr || status.leader.IsNone()) return PollLater();
  if (is_saved && known->name == options_.self.name &&
      known->client_urls == options_.self.client_urls &&
      (!known->key_hash.empty() || options_.self.key_hash.empty()) &&
      (!options_.has_moved || known->peer_urls == options_.self.peer_urls)) {
    done_ = true;
    return PublishPriority(status);
  }
  MemberInfo self = *known;
  self.peer_urls.clear();  // only operators change them, and this member may be behind
  if (options_.has_moved) self.peer_urls = options_.self.peer_urls;
  self.name = options_.self.name;
  self.reserved_name.clear();
  self.key_hash = options_.self.key_hash;
  self.client_urls = options_.self.client_urls;
  Publish(std::move(self), /*claims=*/known->name.empty());
}

void MemberRegistration::PublishPriority(const NodeStatus& status) {
  const raft::Member* self = status.committed_config->Find(status.id);
  if (self == nullptr) return;
  // A member that has just started may not know yet that a later change is committed.
  if (status.config != status.committed_config) return PollLater();
  if (self->priority == options_.priority) return;
  MemberChange change;
  change.ops.push_back(
      {.kind = raft::ConfigOpKind::kSetPriority, .id = status.id, .priority = options_.priority});
  options_.node->ChangeMembers(std::move(change), [this](const ProposalOutcome&) { PollLater(); });
}

void MemberRegistration::Publish(MemberInfo self, bool claims) {
  MemberChange change;
  change.claims = claims;
  if (std::exchange(self.votes_once_started, false)) {
    change.ops.push_back({.kind = raft::ConfigOpKind::kPromoteWhenCaughtUp, .id = self.id});
  }
  change.members.push_back(std::move(self));
  options_.node->ChangeMembers(std::move(change), [this](const ProposalOutcome& outcome) {
    const auto* dropped = std::get_if<Dropped>(&outcome);
    if (dropped == nullptr || dropped->config != raft::ConfigRefusal::kIdUsedBefore) {
      return PollLater();
    }
    // Another process has claimed the id, or this one has and the reply was lost.
    const NodeStatus status = options_.node->status();
    const MemberInfo* known = status.membership->Find(status.id);
    const bool taken =
        known != nullptr && !known->name.empty() && known->name != options_.self.name;
    if (taken && options_.on_taken) return options_.on_taken();
    PollLater();
  });
}

}  // namespace keel::node
