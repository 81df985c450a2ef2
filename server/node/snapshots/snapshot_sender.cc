#include "server/node/snapshots/snapshot_sender.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace keel::node {

void SnapshotSender::Want(const raft::SnapshotWanted& wanted,
                          std::shared_ptr<const kv::ReadView> view) {
  if (IsSendingTo(wanted.peer) || wanted_.contains(wanted.peer)) return;
  if (view->applied().IsNone() || view->applied() < wanted.at_least) {
    return options_.on_failed({wanted.peer});
  }
  wanted_.emplace(wanted.peer, std::move(view));
}

void SnapshotSender::BeginWanted(const raft::Raft& core) {
  for (auto it = wanted_.begin(); it != wanted_.end();) {
    const Index at = it->second->applied();
    if (at > core.applied()) {
      ++it;
      continue;
    }
    if (at < core.log().base().index) {
      options_.on_failed({it->first});
    } else {
      Begin(it->first, core.MetaAt(at), std::move(it->second));
    }
    it = wanted_.erase(it);
  }
}

void SnapshotSender::Begin(NodeId peer, const raft::SnapshotMeta& meta,
                           std::shared_ptr<const kv::ReadView> view) {
  Stream stream;
  stream.transfer = ++next_transfer_;
  stream.meta = meta;
  stream.reader = std::make_shared<kv::SnapshotReader>(
      std::move(view), kv::SnapshotReader::Options{.chunk_bytes = options_.chunk_bytes});
  stream.heard_ms = stream.progress_ms = options_.clock->MonotonicMs();
  stream.resend_wait_ms = options_.resume_ms;
  if (peer == verifies_for_) stream.verification = Verification::kRunning;
  streams_[peer] = std::move(stream);
  options_.on_progress(peer, meta.last.index);
  Pump(peer);
}

void SnapshotSender::Pump(NodeId peer) {
  const auto found = streams_.find(peer);
  if (found == streams_.end()) return;
  Stream& stream = found->second;
  if (stream.reading) return;
  if (stream.rewind_to != UINT64_MAX) {
    stream.next = std::exchange(stream.rewind_to, UINT64_MAX);
    stream.ended = false;
  }
  const bool awaits_acks = stream.verification != Verification::kRunning &&
                           stream.next >= stream.acknowledged + options_.chunks_in_flight_max;
  if (stream.ended || awaits_acks) return;
  stream.reading = true;
  const uint64_t now_us = options_.clock->MonotonicUs();
  stream.not_before_us = std::max(stream.not_before_us, now_us);
  const uint64_t wait_us = stream.not_before_us - now_us;
  options_.roles.node->PostAfter(wait_us, [this, peer, transfer = stream.transfer] {
    const auto current = streams_.find(peer);
    if (current != streams_.end() && current->second.transfer == transfer)
      ReadNext(peer, current->second);
  });
}

void SnapshotSender::ReadNext(NodeId peer, const Stream& stream) {
  options_.roles.transfer->Post([this, peer, transfer = stream.transfer, number = stream.next,
                                 reader = stream.reader] {
    Status status;
    if (reader->next_chunk() != number) status = reader->ResumeAt(number);
    Result<std::string> chunk = status.ok() ? reader->Next() : Result<std::string>(status);
    options_.roles.node->Post([this, peer, transfer, number, chunk = std::move(chunk)]() mutable {
      OnChunk(peer, transfer, number, std::move(chunk));
    });
  });
}

void SnapshotSender::OnChunk(NodeId peer, uint64_t transfer, uint64_t number,
                             Result<std::string> chunk) {
  const auto found = streams_.find(peer);
  if (found == streams_.end() || found->second.transfer != transfer) return;
  Stream& stream = found->second;
  stream.reading = false;
  if (!chunk.ok()) return Fail(peer);
  const bool is_verifying = stream.verification == Verification::kRunning;
  if (is_verifying) {
    stream.heard_ms = stream.progress_ms = options_.clock->MonotonicMs();
    options_.on_progress(peer, stream.meta.last.index);
  }
  if (chunk->empty()) {
    // The next progress request finds what the receiver lacks.
    if (is_verifying) stream.verification = Verification::kPassed;
    stream.ended = true;
    return Pump(peer);
  }
  // The pause counts from the start of the read, or the time for reading would lower the rate.
  stream.not_before_us += chunk->size() * 1'000'000 / std::max<uint64_t>(1, options_.bytes_per_s);
  stream.next = number + 1;
  if (is_verifying) return Pump(peer);
  options_.send(peer, {.transfer = transfer,
                       .last = stream.meta.last,
                       .number = number,
                       .bytes = Payload::Of(std::move(*chunk))});
  Pump(peer);
}

void SnapshotSender::OnAck(NodeId peer, const SnapshotAck& ack) {
  const auto found = streams_.find(peer);
  if (found == streams_.end() || found->second.transfer != ack.transfer) return;
  Stream& stream = found->second;
  if (stream.verification == Verification::kRunning) return;
  stream.heard_ms = options_.clock->MonotonicMs();
  if (ack.refused) return Fail(peer, /*is_refused=*/true);
  // A receiver that crashes again and again makes no progress, and must not keep the log for ever.
  if (ack.chunk_count > stream.acknowledged_max) {
    stream.acknowledged_max = ack.chunk_count;
    stream.progress_ms = stream.heard_ms;
    options_.on_progress(peer, stream.meta.last.index);
  }
  if (ack.complete) {
    const raft::SnapshotMeta meta = stream.meta;
    streams_.erase(found);
    ++counts_[peer].arrived;
    return options_.on_arrived(peer, meta);
  }
  if (ack.chunk_count > stream.acknowledged) {
    stream.resend_wait_ms = options_.resume_ms;
    stream.resend_at_ms = 0;
  }
  stream.acknowledged = ack.chunk_count;
  if (ack.misses_chunks && stream.heard_ms >= stream.resend_at_ms) {
    stream.rewind_to = std::min(ack.received_count, stream.next);
    stream.resend_at_ms = stream.heard_ms + stream.resend_wait_ms;
    stream.resend_wait_ms = std::min(2 * stream.resend_wait_ms, options_.resend_wait_ms_max);
  }
  Pump(peer);
}

void SnapshotSender::VerifyFor(NodeId peer) {
  verifies_for_ = peer;
  const auto found = streams_.find(peer);
  if (found == streams_.end() || found->second.verification != Verification::kNone) return;
  Stream& stream = found->second;
  stream.verification = Verification::kRunning;
  stream.acknowledged_max = stream.resend_at_ms = 0;  // the member will begin again
  stream.ended = false;
  Pump(peer);
}

NodeId SnapshotSender::verified() const {
  const auto found = streams_.find(verifies_for_);
  const bool has_passed =
      found != streams_.end() && found->second.verification == Verification::kPassed;
  return has_passed ? verifies_for_ : NodeId();
}

void SnapshotSender::RunPeriodicTasks() {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  FailStalled(options_.give_up_ms, Index(UINT64_MAX));
  for (auto& [peer, stream] : streams_) {
    if (now_ms >= stream.heard_ms + options_.resume_ms) {
      stream.heard_ms = now_ms;
      options_.send(peer,
                    {.transfer = stream.transfer, .last = stream.meta.last, .number = stream.next});
    }
  }
}

void SnapshotSender::FailStalled(uint64_t stalled_ms, Index before) {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  std::vector<NodeId> stalled;
  for (const auto& [peer, stream] : streams_) {
    const bool is_stalled = now_ms >= stream.progress_ms + stalled_ms;
    if (is_stalled && stream.meta.last.index < before) stalled.push_back(peer);
  }
  for (const NodeId peer : stalled) Fail(peer);
}

void SnapshotSender::Fail(NodeId peer, bool is_refused) {
  streams_.erase(peer);
  ++counts_[peer].failed;
  options_.on_failed({peer, is_refused});
}

std::map<NodeId, SnapshotSender::Counts> SnapshotSender::counts() const {
  std::map<NodeId, Counts> counts = counts_;
  for (const auto& [peer, stream] : streams_) counts[peer].is_under_way = true;
  return counts;
}

}  // namespace keel::node
