#include "tests/support/raft/driver.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"

namespace keel::raft {

Driver::Driver(NodeId id, Disk disk, ClusterChecker* checker)
    : id_(id), checker_(checker), disk_(std::move(disk)) {}

// ---- start, crash and faults of the disk ----

void Driver::StartCore(const Options& options, const SnapshotMeta& state, TraceSink* sink) {
  KEEL_CHECK(!IsUp()) << "member " << HexNumber(id_.value()) << " is already running";
  if (disk_.last() < state.last.index) {
    disk_.BeginLogAfter(state);
    checker_->OnDiskReplaced(id_, state.last);
  }
  disk_.SetBoot(options.boot);
  core_ = std::make_unique<Raft>(options, disk_.Restore(state.last.index, options.cache_bytes_max),
                                 sink);
  checker_->OnStart(*core_);
}

void Driver::StopCore(Prng* prng) {
  KEEL_CHECK(IsUp()) << "member " << HexNumber(id_.value()) << " is not running";
  disk_.Crash(prng, [this](const Persist& done) { OnDurable(done); });
  checker_->OnStop(id_);
  core_.reset();
  inputs_.clear();
  delayed_.clear();
  to_apply_.clear();
  reads_.clear();
}

void Driver::LoseEntriesFrom(Index from, bool is_marked) {
  disk_.LoseEntriesFrom(from, is_marked);
  checker_->OnDiskCut(id_, from);
}

void Driver::WipeDisk() {
  disk_.Wipe();
  checker_->OnDiskWiped(id_);
}

// ---- steps ----

void Driver::AddInput(Instant now, Event event) {
  inputs_.push_back({now, std::move(event)});
  checker_->OnInput(*core_, inputs_.back());
}

const Output& Driver::StepCore() {
  core_->Step(inputs_, out_);
  checker_->OnStep(*core_, out_);
  // A broken invariant aborts, which would hide the report of a violation.
  if (checker_->IsClean()) core_->CheckInvariants();
  inputs_.clear();
  return out_;
}

void Driver::HandleOutput() {
  if (!out_.persist.IsEmpty()) {
    // A snapshot covers all entries that wait to be applied.
    if (out_.persist.snapshot.has_value()) to_apply_.clear();
    OnWriteWaiting(out_.persist);
    disk_.Queue(std::exchange(out_.persist, {}));
  }
  for (Message& message : out_.send_now) SendChecked(std::move(message));
  if (!out_.send_after_persist.empty()) {
    delayed_.push_back({out_.after, std::exchange(out_.send_after_persist, {})});
  }
  if (!out_.committed.empty()) {
    std::move(out_.committed.begin(), out_.committed.end(), std::back_inserter(to_apply_));
    OnApplyWaiting();
  }
  reads_.insert(reads_.end(), out_.reads_ready.begin(), out_.reads_ready.end());
  AnswerReads();
  for (const SnapshotWanted& wanted : out_.snapshots_wanted) OnSnapshotWanted(wanted);
  for (const EntriesWanted& wanted : out_.entries_wanted) OnEntriesWanted(wanted);
  for (const Notice& notice : out_.notices) {
    if (notice.kind == NoticeKind::kDamaged) disk_.SetDamaged(true);
    if (notice.kind == NoticeKind::kHealed) disk_.SetDamaged(false);
  }
}

void Driver::Expire(Timer timer) {
  if (!MakeDue(*core_, timer)) return;
  if (timer == Timer::kQuorum) checker_->OnSilence(id_);
  Feed(Tick{});
}

void Driver::SendChecked(Message message) {
  checker_->OnSend(message);
  Send(std::move(message));
}

void Driver::AnswerReads() {
  std::erase_if(reads_, [this](const ReadReady& ready) {
    if (ready.index > applied()) return false;
    AnswerRead(ready);
    return true;
  });
}

// ---- work that the core has requested ----

void Driver::OnDurable(const Persist& done) {
  checker_->OnDurable(id_, done);
  if (done.snapshot.has_value()) InstallSnapshot(*done.snapshot);
}

void Driver::CompleteWrite() {
  const Persist done = disk_.CompleteNext();
  OnDurable(done);
  AnswerReads();
  while (!delayed_.empty() && delayed_.front().after <= done.id) {
    for (Message& message : delayed_.front().messages) SendChecked(std::move(message));
    delayed_.pop_front();
  }
  Feed(PersistDone{done.id});
}

void Driver::ApplyCommitted(size_t count_max) {
  const size_t count = std::min(count_max, to_apply_.size());
  if (count == 0) return;
  for (size_t i = 0; i < count; ++i) {
    Apply(to_apply_.front());
    to_apply_.pop_front();
  }
  AnswerReads();
  Feed(Applied{applied()});
}

std::optional<SnapshotMeta> Driver::DescribeState() const {
  const Index index = applied();
  if (index.IsNone() || index > core_->applied() || index < core_->log().base().index) {
    return std::nullopt;
  }
  return core_->MetaAt(index);
}

void Driver::MakeSnapshot(NodeId peer) {
  const std::optional<SnapshotMeta> meta = DescribeState();
  if (!meta.has_value()) return Feed(SnapshotFailed{peer});
  KeepSnapshot(*meta);
  Feed(SnapshotReady{peer, *meta});
}

void Driver::FetchEntries(const EntriesWanted& wanted) {
  Feed(EntriesFetched{.peer = wanted.peer,
                      .first = wanted.first,
                      .entries = disk_.Read(wanted.first, wanted.size_bytes_max)});
}

void Driver::CompactLog(Index index) {
  if (index <= core_->log().base().index || index > core_->applied()) return;
  if (index <= disk_.base().last.index || index > disk_.last()) return;
  disk_.CompactTo(core_->MetaAt(index));
  Feed(Compact{index});
}

}  // namespace keel::raft
