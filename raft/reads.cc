// Serves linearizable reads without a log entry, by ReadIndex rounds (dissertation §6.4).
#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

void Raft::OnReadRequest(const ReadRequest& request) {
  if (role_ == Role::kLeader) return StartReadsAsLeader(id(), request.ids);
  ForwardReads(request.ids);
}

void Raft::OnReadIndexRequest(const Message& message, const ReadIndexRequest& request) {
  if (role_ == Role::kLeader) return StartReadsAsLeader(message.from, request.ids);
  Send(message.from, ReadIndexReply{.ids = request.ids, .refused = true});
}

size_t Raft::PendingReadCount() const { return held_.count + reads_.read_count(); }

void Raft::StartReadsAsLeader(NodeId requester, std::vector<ReadId> ids) {
  PendingReads reads{requester, std::move(ids), commit_};
  if (PendingReadCount() + reads.ids.size() > options_.reads_pending_max) {
    return RefuseReads(reads, ReadRefusal::kTooMany);
  }
  // Before the first commit of its term a leader does not know which entries are committed (etcd
  // 7331).
  if (commit_ < term_start_ && !KEEL_MUTANT(kReadBeforeNoop29)) {
    held_.count += reads.ids.size();
    held_.reads.push_back(std::move(reads));
    return;
  }
  reads_.Add(std::move(reads));
}

void Raft::ReleaseHeldReads() {
  if (commit_ < term_start_ || held_.reads.empty()) return;
  for (PendingReads& reads : held_.reads) {
    reads.index = commit_;
    reads_.Add(std::move(reads));
  }
  held_.reads.clear();
  held_.count = 0;
}

// Serves the reads whose broadcast, or a later one, a majority has confirmed. A joint config needs
// both majorities, because the old voters may elect a leader that has never heard of the change.
void Raft::ConfirmRounds() {
  const auto round_of = [this](NodeId voter) {
    if (voter == id()) return round_;
    const Progress* peer = Peer(voter);
    return peer != nullptr && peer->IsWhole() ? peer->liveness.round_acked() : 0;
  };
  const uint64_t confirmed = KEEL_MUTANT(kNewVotersConfirmRead) && config().IsJoint()
                                 ? MajorityValue(*config().LeaveJoint(), round_of)
                                 : MajorityValue(config(), round_of);
  read_scratch_.clear();
  reads_.Confirm(confirmed, &read_scratch_);
  for (const PendingReads& reads : read_scratch_) AnswerReads(reads, reads.index);
}

void Raft::AnswerReads(const PendingReads& reads, Index index) {
  if (KEEL_MUTANT(kReadWithoutIndex31)) index = Index();
  if (reads.requester != id()) {
    return Send(reads.requester, ReadIndexReply{.ids = reads.ids, .index = index});
  }
  for (const ReadId& read : reads.ids) out_->reads_ready.push_back({read, index});
}

void Raft::RefuseReads(const PendingReads& reads, ReadRefusal reason) {
  if (reads.requester != id()) {
    const bool too_many = reason == ReadRefusal::kTooMany;
    return Send(reads.requester,
                ReadIndexReply{.ids = reads.ids, .refused = true, .too_many = too_many});
  }
  for (const ReadId& read : reads.ids) out_->reads_refused.push_back({read, reason});
}

void Raft::ForwardReads(std::vector<ReadId> ids) {
  const bool is_full = forwarded_reads_.size() + ids.size() > options_.reads_pending_max;
  if (leader().IsNone() || is_full) {
    const ReadRefusal reason = is_full ? ReadRefusal::kTooMany : ReadRefusal::kNoLeader;
    return RefuseReads({id(), std::move(ids), Index()}, reason);
  }
  for (const ReadId& read : ids) forwarded_reads_.push_back({read, now_});
  Send(leader_, ReadIndexRequest{std::move(ids)});
}

// Accepts only replies to reads that this boot requested and that are still open. A reply to an
// earlier boot's read has an older index.
void Raft::OnReadIndexReply(const Message& message, const ReadIndexReply& reply) {
  if (message.from != leader_) return;
  for (const ReadId& answered : reply.ids) {
    const auto requested =
        std::find_if(forwarded_reads_.begin(), forwarded_reads_.end(), [&](const auto& read) {
          if (KEEL_MUTANT(kReadIdReused30)) return read.id.sequence == answered.sequence;
          return read.id == answered;
        });
    if (requested == forwarded_reads_.end()) continue;
    if (reply.refused) {
      const ReadRefusal reason =
          reply.too_many ? ReadRefusal::kTooMany : ReadRefusal::kLeaderChanged;
      out_->reads_refused.push_back({requested->id, reason});
    } else {
      out_->reads_ready.push_back({requested->id, reply.index});
    }
    forwarded_reads_.erase(requested);
  }
}

void Raft::DropForwardedReads(ReadRefusal reason) {
  for (const ForwardedRead& read : forwarded_reads_) {
    out_->reads_refused.push_back({read.id, reason});
  }
  forwarded_reads_.clear();
}

void Raft::ExpireForwardedReads() {
  const DurationMs timeout_ms = 2 * options_.election_timeout_ms;
  while (!forwarded_reads_.empty() && now_ >= forwarded_reads_.front().requested_at + timeout_ms) {
    out_->reads_refused.push_back({forwarded_reads_.front().id, ReadRefusal::kTimedOut});
    forwarded_reads_.pop_front();
  }
}

}  // namespace keel::raft
