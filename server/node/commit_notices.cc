#include "server/node/commit_notices.h"

#include <algorithm>
#include <variant>

namespace keel::node {

void CommitNotices::Send(raft::Message message) {
  if (const auto* append = std::get_if<raft::AppendRequest>(&message.body)) {
    if (append->is_commit_notice) return OnNotice(std::move(message));
    if (!append->entries.empty()) OnEntries(message.to, append->commit);
  } else if (const auto* reply = std::get_if<raft::ReadIndexReply>(&message.body)) {
    if (!reply->refused) Await(message.to, reply->index);
  }
  options_.send(std::move(message));
}

void CommitNotices::OnNotice(raft::Message notice) {
  Follower& follower = followers_[notice.to];
  follower.held = std::move(notice);
  if (!follower.noticed_us.has_value()) follower.noticed_us = options_.clock->MonotonicUs();
  if (follower.points < kPointsToHold || follower.awaited > follower.commit_sent) {
    return SendHeld(&follower);
  }
  if (!timer_.IsNone()) return;
  timer_ = options_.executor->PostAfter(options_.delay_us, [this] {
    timer_ = TimerId();
    for (auto& [id, each] : followers_) SendHeld(&each);
  });
}

void CommitNotices::OnEntries(NodeId to, Index commit) {
  Follower& follower = followers_[to];
  follower.held.reset();
  follower.commit_sent = commit;
  if (const std::optional<uint64_t> noticed_us = std::exchange(follower.noticed_us, {})) {
    const bool is_close = options_.clock->MonotonicUs() < *noticed_us + options_.delay_us;
    follower.points = std::clamp(follower.points + (is_close ? 1 : -kPointsToHold), 0, kPointsMax);
  }
  const bool holds_any = std::ranges::any_of(
      followers_, [](const auto& each) { return each.second.held.has_value(); });
  if (!holds_any && !timer_.IsNone()) options_.executor->Cancel(std::exchange(timer_, {}));
}

void CommitNotices::SendHeld(Follower* follower) {
  if (!follower->held.has_value()) return;
  follower->commit_sent = std::get<raft::AppendRequest>(follower->held->body).commit;
  options_.send(*std::move(follower->held));
  follower->held.reset();
}

void CommitNotices::Await(NodeId id, Index index) {
  Follower& follower = followers_[id];
  follower.awaited = std::max(follower.awaited, index);
  if (follower.awaited > follower.commit_sent) SendHeld(&follower);
}

void CommitNotices::Reset() {
  for (auto& [id, follower] : followers_) SendHeld(&follower);
  followers_.clear();
  options_.executor->Cancel(std::exchange(timer_, {}));
}

}  // namespace keel::node
