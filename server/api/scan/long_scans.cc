#include "server/api/scan/long_scans.h"

#include <algorithm>
#include <utility>

#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kLongSliceUs = 2'000;
// No slice begins while a scan has this much output that the client thread has not taken.
constexpr size_t kOutboxBytesMax = size_t{512} << 10;
// The thread of a single scan is idle between its slices, so that scan gets this many times the two
// limits above.
constexpr uint64_t kSingleScanFactor = 4;
constexpr size_t kSmallHeldBytesMax = size_t{2} << 20;
// Estimates the iterators and buffers of any scan.
constexpr size_t kScanOverheadBytes = size_t{32} << 10;
// A consumer may hold this much in a full account, so that its scan can wait instead of failing.
constexpr size_t kNewScanBytes = size_t{256} << 10;
// The client thread does not report that a client has left, so waiting scans are polled.
constexpr uint64_t kScanCheckUs = 100'000;
// After this time without progress a scan leaves the admission queue, and after this it fails.
constexpr uint64_t kScanParkUs = kUsPerSecond;
constexpr uint64_t kScanStallUs = 120 * kUsPerSecond;
// It fails this early if it holds memory beyond its share, because others may be waiting for that.
constexpr uint64_t kOversizedScanStallUs = 5 * kUsPerSecond;

}  // namespace

void ScanWork::Start(ViewPtr view) {
  view_ = std::move(view);
  status = scan_->Start(*view_);
}

void ScanWork::RunSlice(const Slice::Options& options) {
  Slice slice(options);
  if (status.ok()) status = scan_->Continue(&slice, &output);
  if (status.ok() && !output.is_last) return;
  scan_.reset();
  view_.reset();
}

LongScans::LongScans(ContextPtr context, const std::vector<Executor*>& executors, Shared* shared,
                     Owner* owner)
    : context_(std::move(context)), owner_(owner), shared_(shared) {
  for (Executor* executor : executors) workers_.push_back({.executor = executor});
  if (workers_.empty()) workers_.push_back({.executor = &context_->pool()});
}

void LongScans::Add(const Reply& reply, std::unique_ptr<ScanWork> work) {
  Scan::Output& output = work->output;
  // Most replies are complete after their first slice.
  if (work->status.ok() && output.is_last && output.pieces.size() == 1) {
    reply.NoteRead();
    reply.Send(std::move(output.pieces.front()));
    return owner_->OnEnded(reply);
  }
  const uint64_t id = ++last_id_;
  running_.emplace(
      id, Running{.reply = reply, .memory = context_->Reserve(Account::kScans, reply.consumer())});
  reply.call().SetOnWritable(alive_.Guard([this, id] { Continue(id); }));
  CheckLater();
  OnSlice(id, std::move(work));
}

void LongScans::OnSlice(uint64_t id, std::unique_ptr<ScanWork> work) {
  const auto at = running_.find(id);
  Running& running = at->second;
  if (work->has_ended()) running.reply.NoteRead();
  if (!work->status.ok()) return End(at, work->status);
  Scan::Output output = std::exchange(work->output, {});
  for (Payload& piece : output.pieces) {
    running.outbox_bytes += piece.size();
    running.outbox.push_back(std::move(piece));
  }
  running.progress_us = context_->clock().MonotonicUs();
  running.work = std::move(work);
  if (Status why = CountSlice(&running); !why.ok()) return End(at, std::move(why));
  if (output.message_bytes != 0) running.reply.call().BeginParts(output.message_bytes);
  Continue(id);
}

void LongScans::Continue(uint64_t id) {
  const auto at = running_.find(id);
  if (at == running_.end()) return;
  Running& running = at->second;
  Flush(&running);
  if (running.work == nullptr) return;
  if (!running.reply.IsWanted()) return End(at, Cancelled("the client left during the read"));
  if (running.work->has_ended()) {
    if (running.outbox.empty()) End(at, Status());
  } else if (running.outbox_bytes < LimitFactor() * kOutboxBytesMax &&
             ReserveNextSlice(id, &running)) {
    PostSlice(id, &running);
  }
}

void LongScans::Flush(Running* running) {
  while (!running->outbox.empty()) {
    const net::WriteResult result = running->reply.Write(running->outbox.front());
    if (result == net::WriteResult::kRefused || result == net::WriteResult::kGone) return;
    running->outbox_bytes -= running->outbox.front().size();
    running->outbox.pop_front();
    running->progress_us = context_->clock().MonotonicUs();
  }
}

uint64_t LongScans::LimitFactor() const { return running_.size() == 1 ? kSingleScanFactor : 1; }

// A scan that does not fit is refused at its start, and later waits. A reply cannot fail cleanly
// once it has begun, so its first output also reserves for the later.
Status LongScans::CountSlice(Running* running) {
  const bool is_new = running->memory.size_bytes() == 0;
  const bool is_overdrawn = context_->memory().IsOverdrawn(Account::kScans);
  const bool may_fail = is_new || (is_overdrawn && !running->has_output);
  running->has_output |= !running->outbox.empty();
  const size_t before_bytes = std::exchange(running->held_bytes, running->work->held_bytes());
  const size_t grown_bytes = running->held_bytes - std::min(running->held_bytes, before_bytes);
  const size_t later_bytes =
      running->has_output && !running->work->has_ended() ? kOutboxBytesMax : 0;
  // Data exists twice while it is read and encoded.
  const size_t size_bytes =
      kScanOverheadBytes + 2 * (running->held_bytes + std::max(running->outbox_bytes, later_bytes));
  running->next_bytes = size_bytes + (running->has_output ? 0 : 2 * grown_bytes);
  // If the excess of this one scan counted, the smallest consumers would be refused for it. The
  // monitor sees it all the same.
  if (running->privileged_since_us.has_value()) return {};
  if (may_fail) return running->memory.TryResize(size_bytes, is_overdrawn ? 0 : kNewScanBytes);
  running->memory.Resize(size_bytes);
  return {};
}

// If all growing scans waited, none would ever end and free its memory.
bool LongScans::ReserveNextSlice(uint64_t id, Running* running) {
  running->is_short = !running->privileged_since_us.has_value() &&
                      !running->memory.TryResize(running->next_bytes).ok();
  if (!running->is_short) return true;
  awaits_memory_ = true;
  if (std::exchange(running->awaits_privilege, true)) return false;
  const std::string& consumer = running->reply.consumer();
  const auto on_turn = [this, context = context_, id, consumer] {
    context->client_thread().Post([this, id, consumer] { OnPrivilege(id, consumer); });
  };
  if (shared_->privilege.TakeOrWait(consumer, on_turn)) on_turn();
  return false;
}

void LongScans::OnPrivilege(uint64_t id, const std::string& consumer) {
  const auto at = running_.find(id);
  if (at != running_.end()) at->second.awaits_privilege = false;
  if (at == running_.end() || !at->second.is_short) return shared_->privilege.Leave(consumer, 0);
  at->second.privileged_since_us = context_->clock().MonotonicUs();
  Continue(id);
}

void LongScans::GiveUpPrivilege(Running* running) {
  if (const auto since_us = std::exchange(running->privileged_since_us, std::nullopt)) {
    shared_->privilege.Leave(running->reply.consumer(),
                             context_->clock().MonotonicUs() - *since_us);
  }
}

void LongScans::ForEachScan(void (LongScans::*visit)(uint64_t id)) {
  std::vector<uint64_t> ids;
  for (const auto& [id, running] : running_) ids.push_back(id);
  for (const uint64_t id : ids) (this->*visit)(id);
}

void LongScans::PostSlice(uint64_t id, Running* running) {
  Worker* const worker = &*std::ranges::min_element(workers_, {}, &Worker::slices);
  ++worker->slices;
  const Slice::Options options{.clock = &context_->clock(),
                               .duration_us = LimitFactor() * kLongSliceUs,
                               .has_spare_memory = context_->memory().HasPlenty(Account::kScans)};
  auto slice = [this, context = context_, id, worker, options,
                work = std::move(running->work)]() mutable {
    work->RunSlice(options);
    const size_t made_bytes =
        work->output.size_bytes() + std::min(work->held_bytes(), kSmallHeldBytesMax);
    // The client thread drops this task if this object is gone.
    context->client_thread().PostReply(made_bytes,
                                       [this, id, worker, work = std::move(work)]() mutable {
                                         --worker->slices;
                                         OnSlice(id, std::move(work));
                                       });
  };
  context_->workers().Post(
      worker->executor, running->reply.consumer(),
      context_->client_thread().WaitForRoom(worker->executor, std::move(slice)));
}

void LongScans::End(Iterator at, Status status) {
  Running running = std::move(at->second);
  GiveUpPrivilege(&running);
  running_.erase(at);
  if (std::exchange(awaits_memory_, false)) {
    context_->client_thread().Post(alive_.Guard([this] { ForEachScan(&LongScans::Continue); }));
  }
  // Freeing many keys takes too long for the client thread. The workers have a low priority, so on
  // a busy machine they would keep memory that no longer counts.
  if (running.work != nullptr && running.held_bytes > kSmallHeldBytesMax) {
    context_->pool().Post(
        [context = context_, work = std::move(running.work)]() mutable { work.reset(); });
  }
  status.ok() ? running.reply.Finish() : running.reply.Fail(std::move(status));
  owner_->OnEnded(running.reply);
}

void LongScans::CheckLater() {
  if (running_.empty() || std::exchange(is_checking_, true)) return;
  context_->client_thread().PostAfter(kScanCheckUs, alive_.Guard([this] {
    is_checking_ = false;
    ForEachScan(&LongScans::Check);
    CheckLater();
  }));
}

void LongScans::Check(uint64_t id) {
  Continue(id);
  const auto at = running_.find(id);
  if (at == running_.end() || at->second.work == nullptr) return;
  Running& running = at->second;
  const uint64_t waited_us = context_->clock().MonotonicUs() - running.progress_us;
  if (waited_us >= kScanStallUs) {
    return End(at, Unavailable(running.outbox.empty()
                                   ? "other large reads use this member's memory: try again"
                                   : "the client has not read its reply for two minutes"));
  }
  if (waited_us < kScanParkUs) return;
  if (running.privileged_since_us.has_value() && running.held_bytes <= kSmallHeldBytesMax) {
    running.memory.Resize(running.next_bytes);
    GiveUpPrivilege(&running);  // its client does not read
  }
  const bool is_oversized =
      running.privileged_since_us.has_value() || context_->memory().IsOverdrawn(Account::kScans);
  if (is_oversized && !running.outbox.empty() && waited_us >= kOversizedScanStallUs) {
    return End(at, TooManyRequests("this client does not read its reply, and other reads need "
                                   "that memory: read replies at once, or ask for smaller pages"));
  }
  if (std::exchange(running.is_parked, true)) return;
  if (Status why = running.reply.LeaveAdmission(running.reply.consumer()); !why.ok())
    End(at, std::move(why));
}

}  // namespace keel::server_api
