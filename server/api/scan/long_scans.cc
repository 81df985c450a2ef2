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
// While the scans together hold less than this, they may use memory to save time.
constexpr size_t kSpareHeldBytesMax = size_t{128} << 20;
// Beyond this, only one of the scans that hold more than kSmallHeldBytesMax may grow further.
constexpr size_t kScansHeldBytesMax = size_t{256} << 20;
constexpr size_t kSmallHeldBytesMax = size_t{2} << 20;
// Many small scans add up too. Beyond this, new and growing scans fail, except for that one.
constexpr size_t kScansRefusedBytes = size_t{384} << 20;
// The client thread does not report that a client has left, so waiting scans are polled.
constexpr uint64_t kScanCheckUs = 100'000;
// After this time without progress a scan leaves the admission queue, and after this it fails.
constexpr uint64_t kScanParkUs = kUsPerSecond;
constexpr uint64_t kScanStallUs = 120 * kUsPerSecond;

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

Status UnreadReplies() {
  return TooManyRequests("this client does not read its replies: read them, then try again");
}

LongScans::LongScans(ContextPtr context, const std::vector<Executor*>& executors,
                     ScanMemory* memory, Owner* owner)
    : context_(std::move(context)), owner_(owner), memory_(memory) {
  for (Executor* executor : executors) workers_.push_back({.executor = executor});
  if (workers_.empty()) workers_.push_back({.executor = &context_->pool()});
}

void LongScans::Add(const Reply& reply, std::unique_ptr<ScanWork> work) {
  Scan::Output& output = work->output;
  // Most replies are complete after their first slice.
  if (work->status.ok() && output.is_last && output.pieces.size() == 1) {
    reply.NoteRead();
    reply.Send(std::move(output.pieces.front()));
    return owner_->OnEnded(reply, 0);
  }
  const uint64_t id = ++memory_->last_id;
  running_.emplace(id, Running{.reply = reply});
  reply.call().SetOnWritable(alive_.Guard([this, id] { Continue(id); }));
  CheckLater();
  OnSlice(id, std::move(work));
}

void LongScans::OnSlice(uint64_t id, std::unique_ptr<ScanWork> work) {
  const auto at = running_.find(id);
  Running& running = at->second;
  if (work->has_ended()) running.reply.NoteRead();
  if (!work->status.ok()) return End(at, work->status);
  const bool may_fail = !running.has_continued || (running.grows && work->output.pieces.empty());
  if (may_fail && memory_->held_bytes >= kScansRefusedBytes && memory_->privileged_id != id) {
    running.work = std::move(work);
    return End(at, TooManyRequests("long reads take too much of this member's memory: try again"));
  }
  Scan::Output output = std::exchange(work->output, {});
  if (output.message_bytes != 0) running.reply.call().BeginParts(output.message_bytes);
  for (Payload& piece : output.pieces) {
    running.outbox_bytes += piece.size();
    memory_->held_bytes += piece.size();
    running.outbox.push_back(std::move(piece));
  }
  running.grows = work->held_bytes() > running.held_bytes && output.pieces.empty();
  memory_->held_bytes -= std::exchange(running.held_bytes, work->held_bytes());
  memory_->held_bytes += running.held_bytes;
  running.progress_us = context_->clock().MonotonicUs();
  running.work = std::move(work);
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
  } else if (running.outbox_bytes < LimitFactor() * kOutboxBytesMax && HasMemory(id, running)) {
    PostSlice(id, &running);
  }
}

void LongScans::Flush(Running* running) {
  while (!running->outbox.empty()) {
    const net::WriteResult result = running->reply.Write(running->outbox.front());
    if (result == net::WriteResult::kRefused || result == net::WriteResult::kGone) return;
    running->outbox_bytes -= running->outbox.front().size();
    memory_->held_bytes -= running->outbox.front().size();
    running->outbox.pop_front();
    running->progress_us = context_->clock().MonotonicUs();
  }
}

bool LongScans::is_short_of_memory() const { return memory_->held_bytes >= kScansHeldBytesMax; }

uint64_t LongScans::LimitFactor() const { return running_.size() == 1 ? kSingleScanFactor : 1; }

// If all growing scans waited, none would ever end and free its memory.
bool LongScans::HasMemory(uint64_t id, const Running& running) {
  const bool is_large = running.grows && running.held_bytes > kSmallHeldBytesMax;
  if (!is_large || !is_short_of_memory()) return true;
  uint64_t holder = 0;
  return memory_->privileged_id.compare_exchange_strong(holder, id) || holder == id;
}

void LongScans::PostSlice(uint64_t id, Running* running) {
  Worker* const worker = &*std::ranges::min_element(workers_, {}, &Worker::slices);
  ++worker->slices;
  const Slice::Options options{.clock = &context_->clock(),
                               .duration_us = LimitFactor() * kLongSliceUs,
                               .has_spare_memory = memory_->held_bytes < kSpareHeldBytesMax};
  running->has_continued = true;
  worker->executor->Post(
      [this, context = context_, id, worker, options, work = std::move(running->work)]() mutable {
        work->RunSlice(options);
        // The client thread drops this task if this object is gone.
        context->client_thread().Post([this, id, worker, work = std::move(work)]() mutable {
          --worker->slices;
          OnSlice(id, std::move(work));
        });
      });
}

void LongScans::End(Iterator at, Status status) {
  Running running = std::move(at->second);
  if (memory_->privileged_id == at->first) memory_->privileged_id = 0;
  running_.erase(at);
  memory_->held_bytes -= running.held_bytes + running.outbox_bytes;
  // Freeing many keys takes too long for the client thread.
  if (running.work != nullptr && running.held_bytes > kSmallHeldBytesMax) {
    workers_.front().executor->Post(
        [context = context_, work = std::move(running.work)]() mutable { work.reset(); });
  }
  status.ok() ? running.reply.Finish() : running.reply.Fail(std::move(status));
  owner_->OnEnded(running.reply, running.parked_bytes);
}

void LongScans::CheckLater() {
  if (running_.empty() || std::exchange(is_checking_, true)) return;
  context_->client_thread().PostAfter(kScanCheckUs, alive_.Guard([this] {
    is_checking_ = false;
    std::vector<uint64_t> ids;
    for (const auto& [id, running] : running_) ids.push_back(id);
    for (const uint64_t id : ids) Check(id);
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
  if (waited_us < kScanParkUs || running.parked_bytes != 0) return;
  running.parked_bytes = owner_->Park(running.reply);
  if (running.parked_bytes == 0) End(at, UnreadReplies());
}

}  // namespace keel::server_api
