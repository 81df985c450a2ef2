// The part of a host that schedules the core's I/O: disk, network, snapshots, state machine and
// replies.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "tests/sim/raft/host.h"

namespace keel::sim {

namespace {

// How many snapshots each of the two lists of a host keeps.
constexpr size_t kImagesKept = 4;
constexpr Micros kDegradedWriteMax = 6'500 * kMillisecond;

void Keep(std::vector<KvImagePtr>* images, KvImagePtr image) {
  if (images->size() == kImagesKept) images->erase(images->begin());
  images->push_back(std::move(image));
}

KvImagePtr FindImage(const std::vector<KvImagePtr>& images, const raft::Position& last) {
  for (auto image = images.rbegin(); image != images.rend(); ++image) {
    if ((*image)->meta.last == last) return *image;
  }
  return nullptr;
}

}  // namespace

void Host::OnWriteWaiting(const raft::Persist& write) {
  if (write.snapshot.has_value()) {
    installing_.push_back(FindImage(incoming_, write.snapshot->last));
    KEEL_CHECK(installing_.back() != nullptr)
        << "the core installed a snapshot that this host has not received";
    world_->phases->Begin(Phase::kSnapshotInstalled, slot_);
  }
  const Micros degraded =
      std::min((now() - degrading_.since) * degrading_.percent / 100, kDegradedWriteMax);
  const Micros done_at = now() + disk_extra_ + degraded + world_->profile->disk_write.Pick(prng_);
  disk_busy_until_ = std::max(disk_busy_until_, done_at);
  Schedule(EventKind::kDiskDone, disk_busy_until_ - now());
}

void Host::OnDiskDone() {
  // The disk checks again soon, because a stall may end early.
  if (disk_stalled_until_ > now()) return Schedule(EventKind::kDiskDone, 5 * kMillisecond);
  CompleteWrite();
}

void Host::InstallSnapshot(const raft::SnapshotMeta&) {
  saved_.Replace(std::move(installing_.front()));
  installing_.pop_front();
  state_ = saved_.image()->state;
  world_->phases->End(Phase::kSnapshotInstalled, slot_);
  // The snapshot covers these writes, but does not say whether their entries were the committed
  // ones.
  while (!pending_writes_.empty() && pending_writes_.front().index <= applied()) {
    world_->answers->OnWriteUnknown(pending_writes_.front().op);
    pending_writes_.pop_front();
  }
}

void Host::Send(raft::Message message) {
  const auto to = static_cast<Slot>(message.to.value() - 1);
  world_->trace->Mix(message.term.value() << 16 | uint64_t{to} << 8 | message.body.index());
  if (std::holds_alternative<raft::InstallSnapshot>(message.body)) {
    return StreamSnapshot(std::move(message));
  }
  world_->network->Send(now(), slot_, to, {std::move(message), nullptr});
}

void Host::StreamSnapshot(raft::Message message) {
  const NodeId peer = message.to;
  const auto to = static_cast<Slot>(peer.value() - 1);
  const auto& install = std::get<raft::InstallSnapshot>(message.body);
  KvImagePtr image = FindImage(outgoing_, install.meta.last);
  const Micros stream = world_->profile->stream.Pick(prng_);
  const uint64_t key = (uint64_t{slot_} << 16) | peer.value();
  world_->phases->Begin(Phase::kSnapshotSent, key);
  const bool breaks = image == nullptr || prng_.OneIn(8) || world_->network->IsCut(slot_, to);
  const bool leaves =
      !breaks &&
      world_->network->Send(now(), slot_, to, {std::move(message), std::move(image)}, stream);
  if (!leaves) Schedule(EventKind::kSnapshotBroke, stream, peer.value());
}

void Host::OnDeliver(uint64_t place) {
  Network::Flight flight = world_->network->Take(place);
  if (flight.image != nullptr) {
    world_->phases->End(Phase::kSnapshotSent,
                        ((flight.message.from.value() - 1) << 16) | id().value());
    Keep(&incoming_, std::move(flight.image));
  }
  Feed(std::move(flight.message));
}

void Host::OnSnapshotWanted(const raft::SnapshotWanted& wanted) {
  Schedule(EventKind::kSnapshotMade, 1 + prng_.Below(5 * kMillisecond), wanted.peer.value());
}

void Host::KeepSnapshot(const raft::SnapshotMeta& meta) {
  Keep(&outgoing_, std::make_shared<const KvImage>(KvImage{meta, state_}));
}

void Host::OnEntriesWanted(const raft::EntriesWanted& wanted) {
  fetches_.push_back(wanted);
  Schedule(EventKind::kFetched, world_->profile->disk_write.Pick(prng_), fetches_.size() - 1);
}

void Host::OnFetched(uint64_t place) {
  const raft::EntriesWanted wanted = fetches_[place];
  if (place + 1 == fetches_.size()) fetches_.pop_back();
  FetchEntries(wanted);
}

void Host::BeginFlush(Flush flush) {
  const std::optional<raft::SnapshotMeta> meta = DescribeState();
  if (!meta.has_value()) return;
  flush.image = std::make_shared<const KvImage>(KvImage{*meta, state_});
  if (flush.compacts) world_->phases->Begin(Phase::kCompaction, slot_);
  flushes_.push_back(std::move(flush));
  Schedule(EventKind::kFlushDone, 2 * kMillisecond + disk_extra_);
}

void Host::CompactNow(uint64_t keeps) {
  BeginFlush({.compacts = true, .spares_streams = false, .keeps = keeps});
}

void Host::OnFlushDue() {
  const Index base = core().log().base().index;
  const bool is_long = state_.applied().index > base + world_->profile->compact_after;
  BeginFlush({.compacts = is_long, .keeps = world_->profile->compact_keeps});
  Schedule(EventKind::kFlush, world_->profile->flush_every.Pick(prng_));
}

void Host::OnFlushDone() {
  const Flush flush = std::move(flushes_.front());
  flushes_.pop_front();
  saved_.Save(flush.image);
  if (flush.compacts) Compact(flush);
}

// Returns the last index of the oldest snapshot that is being sent, or the index after the log if
// none is.
Index Host::LowestStreamed() const {
  Index lowest = core().log().last().index.Next();
  for (const raft::Progress& peer : core().peers()) {
    if (peer.snapshot.offer) lowest = std::min(lowest, peer.snapshot.offer->last.index);
  }
  return lowest;
}

void Host::Compact(const Flush& flush) {
  world_->phases->End(Phase::kCompaction, slot_);
  const Index saved = saved_.image()->meta.last.index;
  const Index upto = Index(saved.value() > flush.keeps ? saved.value() - flush.keeps : 0);
  CompactLog(flush.spares_streams ? std::min(upto, LowestStreamed()) : upto);
}

void Host::OnApplyWaiting() {
  if (is_applying_) return;
  is_applying_ = true;
  Schedule(EventKind::kApply, world_->profile->apply.Pick(prng_));
}

void Host::OnApply() {
  if (apply_stalled_until_ > now()) return Schedule(EventKind::kApply, 5 * kMillisecond);
  is_applying_ = false;
  ApplyCommitted(SIZE_MAX);
}

void Host::Apply(const raft::Entry& entry) {
  if (entry.index != applied().Next()) {
    checker().Report("applied-without-gap", id(),
                     "entry " + std::to_string(entry.index.value()) +
                         " was applied directly after entry " + std::to_string(applied().value()));
  }
  const KvState::Result result = state_.Apply(entry);
  world_->answers->OnApplied(id(), entry, state_);
  while (!pending_writes_.empty() && pending_writes_.front().index <= entry.index) {
    const PendingWrite write = pending_writes_.front();
    pending_writes_.pop_front();
    const bool is_it = write.index == entry.index && write.term == entry.term;
    is_it ? world_->answers->OnWritten(write.op, entry.index, result)
          : world_->answers->OnWriteRefused(write.op);
  }
}

void Host::Propose(const std::vector<Command>& commands) {
  raft::Propose propose{.batch = ++batch_};
  std::vector<OpId> ops;
  for (const Command& command : commands) {
    propose.payloads.push_back(Encode(command));
    ops.push_back(command.op);
  }
  proposed_.push_back(std::move(ops));
  Feed(std::move(propose));
}

void Host::Answer(const raft::ProposalResult& result) {
  const std::vector<OpId> ops = std::move(proposed_.front());
  proposed_.pop_front();
  for (size_t i = 0; i < ops.size(); ++i) {
    if (i >= result.accepted) {
      world_->answers->OnWriteRefused(ops[i]);
      continue;
    }
    // New entries replaced the old ones at these indexes. Another member may still have the old
    // ones, so their outcome is unknown.
    while (!pending_writes_.empty() && pending_writes_.back().index >= result.first + i) {
      world_->answers->OnWriteUnknown(pending_writes_.back().op);
      pending_writes_.pop_back();
    }
    pending_writes_.push_back({ops[i], result.first + i, result.term});
  }
}

void Host::Read(const std::vector<ReadRequested>& reads) {
  raft::ReadRequest request;
  for (const ReadRequested& read : reads) {
    reads_.push_back({read.op, read.key});
    request.ids.push_back({id(), disk().boot(), reads_.size()});
  }
  Feed(std::move(request));
}

void Host::AnswerRead(const raft::ReadReady& ready) {
  PendingRead& read = reads_[ready.id.sequence - 1];
  if (!std::exchange(read.is_open, false)) return;
  world_->answers->OnRead(read.op, applied(), state_.At(read.key));
}

void Host::RefuseRead(const raft::ReadRefused& refused) {
  PendingRead& read = reads_[refused.id.sequence - 1];
  if (std::exchange(read.is_open, false)) world_->answers->OnReadRefused(read.op);
}

void Host::Change(uint64_t change, std::vector<raft::ConfigOp> ops) {
  Feed(raft::ChangeConfig{.change = change, .ops = std::move(ops), .context = {}});
}

void Host::Transfer(NodeId target) { Feed(raft::TransferLeadership{target}); }

// Called at a crash: ends all open requests, because their clients will get no reply.
void Host::GiveUpEverything() {
  for (const std::vector<OpId>& ops : proposed_) {
    for (OpId op : ops) world_->answers->OnWriteRefused(op);
  }
  proposed_.clear();
  for (const PendingWrite& write : pending_writes_) world_->answers->OnWriteUnknown(write.op);
  pending_writes_.clear();
  for (const PendingRead& read : reads_) {
    if (read.is_open) world_->answers->OnReadRefused(read.op);
  }
  reads_.clear();
}

}  // namespace keel::sim
