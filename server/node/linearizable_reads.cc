#include "server/node/linearizable_reads.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace keel::node {

std::optional<raft::ReadId> LinearizableReads::Add(ReadDone done, uint64_t now_ms, ReadWait wait) {
  if (size() >= options_.reads_max) {
    std::move(done)(raft::ReadRefusal::kTooMany, {.requested_ms = now_ms});
    return std::nullopt;
  }
  return RequestIndex({.done = std::move(done), .times = {.requested_ms = now_ms}, .wait = wait});
}

raft::ReadId LinearizableReads::RequestIndex(PendingRead read) {
  const uint64_t sequence = next_sequence_++;
  pending_.emplace(sequence, std::move(read));
  return {.node = options_.self, .boot = options_.boot, .sequence = sequence};
}

void LinearizableReads::NoteIndexed(PendingRead* read, uint64_t now_ms) {
  read->times.indexed_ms = now_ms;
  if (now_ms >= read->times.requested_ms + options_.slow_index_ms) ++slow_count_;
}

void LinearizableReads::OnReady(const raft::ReadReady& ready, uint64_t now_ms) {
  const auto found = pending_.find(ready.id.sequence);
  if (found == pending_.end()) return;
  NoteIndexed(&found->second, now_ms);
  found->second.times.index = ready.index;
  const Index awaited = found->second.wait == ReadWait::kForState ? ready.index : Index();
  waiting_.emplace(awaited, std::move(found->second));
  pending_.erase(found);
}

bool LinearizableReads::OnRefused(const raft::ReadRefused& refused, uint64_t now_ms) {
  const auto found = pending_.find(refused.id.sequence);
  if (found == pending_.end()) return false;
  PendingRead read = std::move(found->second);
  pending_.erase(found);
  if (refused.reason == raft::ReadRefusal::kTooMany || IsLate(read, now_ms)) {
    NoteIndexed(&read, now_ms);
    ++failed_count_;
    std::move(read.done)(refused.reason, read.times);
    return false;
  }
  refused_.push_back(std::move(read));
  return refused_.size() == 1;
}

std::vector<raft::ReadId> LinearizableReads::RetryRefused() {
  std::vector<raft::ReadId> new_ids;
  for (PendingRead& read : refused_) new_ids.push_back(RequestIndex(std::move(read)));
  refused_.clear();
  return new_ids;
}

void LinearizableReads::EndRefused(uint64_t now_ms) {
  for (PendingRead& read : std::exchange(refused_, {})) {
    NoteIndexed(&read, now_ms);
    ++failed_count_;
    std::move(read.done)(raft::ReadRefusal::kNoLeader, read.times);
  }
}

void LinearizableReads::OnApplied(const std::shared_ptr<const kv::ReadView>& view,
                                  uint64_t now_ms) {
  while (!waiting_.empty() &&
         (waiting_.begin()->first <= view->applied() || KEEL_MUTANT(kReadsAtOnce31))) {
    PendingRead read = std::move(waiting_.begin()->second);
    waiting_.erase(waiting_.begin());
    read.times.applied_ms = now_ms;
    if (read.wait == ReadWait::kForState && !has_succeeded_) has_succeeded_ = true;
    std::move(read.done)(view, read.times);
  }
}

void LinearizableReads::Expire(uint64_t now_ms) {
  constexpr uint64_t kPollEveryMs = 500;
  if (now_ms < expired_ms_ + kPollEveryMs) return;
  expired_ms_ = now_ms;
  std::vector<std::pair<uint64_t, PendingRead>> ended;
  for (auto it = pending_.begin(); it != pending_.end();) {
    if (!IsLate(it->second, now_ms)) {
      ++it;
      continue;
    }
    NoteIndexed(&it->second, now_ms);
    ++failed_count_;
    ended.emplace_back(it->first, std::move(it->second));
    it = pending_.erase(it);
  }
  std::sort(ended.begin(), ended.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  for (auto it = waiting_.begin(); it != waiting_.end();) {
    if (!IsLate(it->second, now_ms)) {
      ++it;
      continue;
    }
    ended.emplace_back(0, std::move(it->second));
    it = waiting_.erase(it);
  }
  for (auto& [sequence, read] : ended) {
    std::move(read.done)(raft::ReadRefusal::kTimedOut, read.times);
  }
}

void LinearizableReads::Shutdown() {
  std::vector<std::pair<uint64_t, ReadDone>> ended;
  for (auto& [sequence, read] : pending_) ended.emplace_back(sequence, std::move(read.done));
  std::stable_sort(ended.begin(), ended.end(),
                   [](const auto& a, const auto& b) { return a.first < b.first; });
  for (PendingRead& read : refused_) ended.emplace_back(next_sequence_, std::move(read.done));
  for (auto& [index, read] : waiting_) ended.emplace_back(0, std::move(read.done));
  pending_.clear();
  refused_.clear();
  waiting_.clear();
  for (auto& [sequence, done] : ended) std::move(done)(raft::ReadRefusal::kNoLeader, {});
}

}  // namespace keel::node
