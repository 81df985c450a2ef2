#include "server/node/storage/wal_writer.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::node {

namespace {

// By then the election and the writes that have waited for it are usually over.
constexpr uint64_t kMirrorVoteAfterUs = 100'000;

wal::Position ToWal(const raft::Position& position) {
  return {.index = position.index, .term = position.term};
}

}  // namespace

WalWriter::WalWriter(Options options, Files files)
    : options_(std::move(options)), log_(std::move(files.log)), vote_(std::move(files.vote)) {}

// ---- on the node role ----

void WalWriter::Write(raft::Persist persist) { Enqueue({.persist = std::move(persist)}); }

void WalWriter::WriteVote(const std::optional<raft::Vote>& vote, OnceCallback<> done) {
  Enqueue({.persist = {.vote = vote}, .done = std::move(done)});
}

void WalWriter::Enqueue(Item item) {
  options_.roles.wal->Post([this, item = std::move(item)]() mutable {
    queue_.push_back(std::move(item));
    Schedule();
  });
}

void WalWriter::Compact(const raft::Position& base) {
  options_.roles.wal->Post([this, base] {
    if (failed_ || closed_) return;
    const Status status = log_->Compact(ToWal(base));
    // If the disk is full, ignore the error: the next compaction deletes these segments too.
    if (IsFinal(status)) return OnFailure(status);
    const uint64_t size_bytes = log_->SizeBytes();
    options_.roles.node->Post([this, size_bytes] { size_bytes_ = size_bytes; });
  });
}

void WalWriter::BeginFreshSegment(OnceCallback<Result<Index>> done) {
  options_.roles.wal->Post([this, done = std::move(done)]() mutable {
    const Status status =
        failed_ || closed_ ? Unavailable("the log is closed") : log_->BeginFreshSegment();
    if (!closed_ && IsFinal(status)) OnFailure(status);
    options_.roles.node->Post(
        [status, last = log_->last().index, done = std::move(done)]() mutable {
          std::move(done)(status.ok() ? Result<Index>(last) : status);
        });
  });
}

void WalWriter::HasStaleSegments(OnceCallback<bool> done) {
  options_.roles.wal->Post([this, done = std::move(done)]() mutable {
    const bool has_stale = failed_ || log_->has_stale_segments();
    options_.roles.node->Post(
        [has_stale, done = std::move(done)]() mutable { std::move(done)(has_stale); });
  });
}

void WalWriter::SetDamaged(bool is_damaged) {
  Require([this, is_damaged] { return vote_->SetDamaged(is_damaged); });
}

void WalWriter::Require(std::function<Status()> save) {
  options_.roles.wal->Post([this, save = std::move(save)] {
    if (failed_ || closed_) return;
    const Status status = save();
    if (!status.ok()) OnFailure(status);
  });
}

void WalWriter::Read(const Fetch& fetch, OnceCallback<std::vector<raft::Entry>> done) {
  options_.roles.wal->Post(
      [this, fetch, done = std::move(done)]() mutable { Plan(fetch, std::move(done)); });
}

void WalWriter::FindExtent(Index after, OnceCallback<std::optional<wal::Extent>> done) {
  options_.roles.wal->Post([this, after, done = std::move(done)]() mutable {
    std::move(done)(failed_ || closed_ ? std::nullopt : log_->FindExtent(after));
  });
}

void WalWriter::Close(OnceCallback<Status> done) {
  options_.roles.wal->Post([this, done = std::move(done)]() mutable {
    Status status;
    if (!failed_ && !closed_) {
      status = vote_->Mirror();
      if (status.ok()) status = log_->Close();
    }
    closed_ = true;
    options_.roles.node->Post(
        [status, done = std::move(done)]() mutable { std::move(done)(std::move(status)); });
  });
}

// ---- on the WAL role ----

// The task is posted to the end of the WAL role's queue, so that one write covers all requests that
// were posted while the role was blocked.
void WalWriter::Schedule() {
  if (scheduled_ || failed_ || closed_) return;
  scheduled_ = true;
  options_.roles.wal->Post([this] { Drain(); });
}

void WalWriter::Drain() {
  scheduled_ = false;
  if (failed_ || closed_) return;
  while (!queue_.empty() || !group_.empty()) {
    if (group_.empty()) Gather();
    const Status status = Commit();
    if (IsFinal(status)) return OnFailure(status);
    if (!status.ok()) {
      scheduled_ = true;
      options_.roles.wal->PostAfter(options_.full_disk_retry_us, [this] { Drain(); });
      return;
    }
    Report();
  }
  ++writes_;
  SealLater();
  PrepareLater();
}

void WalWriter::Report() {
  raft::PersistId id;
  for (Item& item : group_) {
    id = std::max(id, item.persist.id);
    if (!item.done) continue;
    options_.roles.node->Post([done = std::move(item.done)]() mutable { std::move(done)(); });
  }
  group_.clear();
  if (!id.IsNone()) options_.roles.node->Post([this, id] { options_.on_done(id); });
}

// A snapshot cuts the log, so it must be the first request of its group.
void WalWriter::Gather() {
  do {
    group_.push_back(std::move(queue_.front()));
    queue_.pop_front();
  } while (!queue_.empty() && !queue_.front().persist.snapshot.has_value());
}

Status WalWriter::Commit() {
  const auto voted = std::find_if(group_.rbegin(), group_.rend(),
                                  [](const Item& item) { return item.persist.vote.has_value(); });
  if (voted != group_.rend()) {
    KEEL_RETURN_IF_ERROR(
        vote_->Save({.term = voted->persist.vote->term, .vote = voted->persist.vote->candidate}));
    for (Item& item : group_) item.persist.vote.reset();
    MirrorVoteLater();
  }
  if (group_.front().persist.snapshot.has_value()) {
    KEEL_RETURN_IF_ERROR(CutForSnapshot());
    group_.front().persist.snapshot.reset();
  }
  size_t count = 0;
  for (const Item& item : group_) count += item.persist.entries.size();
  std::vector<wal::EntryView> entries;
  entries.reserve(count);
  for (const Item& item : group_) {
    for (const raft::Entry& entry : item.persist.entries) {
      entries.push_back({.term = entry.term,
                         .index = entry.index,
                         .kind = static_cast<uint8_t>(entry.kind),
                         .payload = entry.payload.view()});
    }
  }
  if (entries.empty()) return {};
  wal::Appended appended;
  KEEL_RETURN_IF_ERROR(log_->Append(entries, &appended));
  options_.places->Add(entries, appended);
  return {};
}

Status WalWriter::CutForSnapshot() {
  const raft::Persist& persist = group_.front().persist;
  const wal::Position base = ToWal(persist.snapshot->last);
  return persist.keeps_log ? log_->Compact(base) : log_->Reset(base);
}

// A full disk is a temporary error, so the write is retried. But if a sync has failed because the
// disk was full, the error is final, because it is unknown what is on disk (cockroach 37102).
bool WalWriter::IsFinal(const Status& status) const {
  const bool may_pass = status.code() == Code::kResourceExhausted;
  const bool has_failed =
      (log_->has_failed() || vote_->has_failed()) && !KEEL_MUTANT(kRetriesFailedSync60);
  return !status.ok() && (!may_pass || has_failed);
}

void WalWriter::OnFailure(const Status& status) {
  if (failed_) return;
  failed_ = true;
  options_.roles.node->Post([this, status] { options_.on_failed(status); });
}

// There is only one timer, which restarts itself while writes continue, so that a write does not
// have to set one.
void WalWriter::SealLater() {
  if (std::exchange(seal_armed_, true)) return;
  options_.roles.wal->PostAfter(options_.seal_after_us, [this, writes = writes_] {
    seal_armed_ = false;
    if (failed_ || closed_) return;
    if (writes != writes_ || scheduled_) return SealLater();
    const Status status = log_->Seal();
    if (IsFinal(status)) OnFailure(status);
  });
}

void WalWriter::MirrorVoteLater() {
  options_.roles.wal->PostAfter(kMirrorVoteAfterUs, [this] {
    if (failed_ || closed_) return;
    if (const Status status = vote_->Mirror(); !status.ok()) OnFailure(status);
  });
}

// The task runs after the requests that have arrived meanwhile, and gives way to their write.
void WalWriter::PrepareLater() {
  if (!log_->NeedsPreparing()) return;
  options_.roles.wal->Post([this] {
    if (failed_ || closed_ || scheduled_) return;
    if (const Status status = log_->Prepare(); IsFinal(status)) OnFailure(status);
  });
}

void WalWriter::Plan(const Fetch& fetch, OnceCallback<std::vector<raft::Entry>> done) {
  const auto answer = [node = options_.roles.node](OnceCallback<std::vector<raft::Entry>> to,
                                                   std::vector<raft::Entry> entries) {
    node->Post([to = std::move(to), entries = std::move(entries)]() mutable {
      std::move(to)(std::move(entries));
    });
  };
  const bool holds =
      !failed_ && !closed_ && fetch.first > log_->base().index && fetch.first <= log_->last().index;
  if (!holds) return answer(std::move(done), {});
  const Index last = std::min(log_->last().index, fetch.first + (kReadEntriesMax - 1));
  Result<wal::ReadPlan> plan = log_->PlanRead(fetch.first, last);
  if (!plan.ok()) {
    OnReadFailed(fetch, plan.status());
    return answer(std::move(done), {});
  }
  options_.roles.transfer->Post(
      [this, fetch, answer, plan = std::move(*plan), done = std::move(done)]() mutable {
        std::vector<raft::Entry> entries;
        size_t size_bytes = 0;
        // The visitor returns an error to stop at the size limit. If the disk fails, the result is
        // shorter, and the core requests the missing entries again.
        const Status status = plan.Run([&](const wal::EntryView& view) -> Status {
          raft::Entry entry{.term = view.term,
                            .index = view.index,
                            .kind = static_cast<raft::EntryKind>(view.kind),
                            .payload = Payload::Of(std::string(view.payload))};
          size_bytes += raft::CostBytes(entry);
          if (!entries.empty() && size_bytes > fetch.size_bytes_max)
            return Cancelled("the size limit is reached");
          entries.push_back(std::move(entry));
          return {};
        });
        if (entries.empty()) {
          options_.roles.wal->Post([this, fetch, status] { OnReadFailed(fetch, status); });
        }
        answer(std::move(done), std::move(entries));
      });
}

// Only a start cuts a damaged log, which the leader then repairs. A lack of memory or of file
// descriptors may pass, and the core asks again.
void WalWriter::OnReadFailed(const Fetch& fetch, const Status& status) {
  // A snapshot may have replaced the entry meanwhile.
  if (!fetch.is_required || closed_ || fetch.first <= log_->base().index || !IsFinal(status))
    return;
  OnFailure(status.WithContext("reading the log entry " + std::to_string(fetch.first.value())));
}

}  // namespace keel::node
