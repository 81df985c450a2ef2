#include "server/api/long_scans.h"

#include <algorithm>
#include <utility>

namespace keel::api {

namespace {

constexpr uint64_t kLongSliceUs = 2'000;
constexpr uint64_t kYieldEveryUs = 100;
constexpr uint64_t kWritesAreRecentUs = 50'000;
// A scan that has run for this long gives way to writes. A slice earns pauses of twice its length,
// of which the scan saves up at most this much.
constexpr uint64_t kGiveWayAfterUs = 20'000;
constexpr uint64_t kGiveWayUsMax = 8'000;
constexpr uint64_t kGiveWayPollUs = 500;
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

LongScans::LongScans(Core* core, const std::vector<Executor*>& executors, Owner* owner)
    : core_(core), owner_(owner), shared_(core->shared().scans) {
  for (Executor* executor : executors) workers_.push_back({.executor = executor});
  if (workers_.empty()) workers_.push_back({.executor = &core->pool()});
}

void LongScans::NoteRead(const Reply& reply) const {
  if (!core_->slow_requests().is_on()) return;
  reply.trace()->NoteEnd(Trace::Stage::kRead, core_->clock().MonotonicMs());
}

void LongScans::Add(const Reply& reply, std::unique_ptr<ScanWork> work) {
  Scan::Output& output = work->output;
  // Most replies are complete after their first slice.
  if (work->status.ok() && output.is_last && output.pieces.size() == 1) {
    NoteRead(reply);
    reply.Send(std::move(output.pieces.front()));
    return owner_->OnEnded(reply, 0);
  }
  const uint64_t id = ++shared_.last_id;
  running_.emplace(id, Running{.reply = reply, .began_us = core_->clock().MonotonicUs()});
  reply.call().SetOnWritable(alive_.Guard([this, id] { Continue(id); }));
  CheckLater();
  OnSlice(id, std::move(work));
}

void LongScans::OnSlice(uint64_t id, std::unique_ptr<ScanWork> work) {
  const auto at = running_.find(id);
  Running& running = at->second;
  if (work->has_ended()) NoteRead(running.reply);
  if (!work->status.ok()) return End(at, work->status);
  const bool may_fail =
      running.slice_began_us == 0 || (running.grows && work->output.pieces.empty());
  if (may_fail && shared_.held_bytes >= kScansRefusedBytes && shared_.privileged_id != id) {
    running.work = std::move(work);
    return End(at, TooManyRequests("long reads take too much of this member's memory: try again"));
  }
  Scan::Output output = std::exchange(work->output, {});
  if (output.message_bytes != 0) running.reply.call().BeginParts(output.message_bytes);
  for (Payload& piece : output.pieces) {
    running.outbox_bytes += piece.size();
    shared_.held_bytes += piece.size();
    running.outbox.push_back(std::move(piece));
  }
  running.grows = work->held_bytes() > running.held_bytes && output.pieces.empty();
  shared_.held_bytes -= std::exchange(running.held_bytes, work->held_bytes());
  shared_.held_bytes += running.held_bytes;
  running.progress_us = core_->clock().MonotonicUs();
  if (const uint64_t began_us = running.slice_began_us; began_us != 0) {
    const uint64_t until_us =
        std::max(running.gives_way_until_us, began_us) + 3 * (running.progress_us - began_us);
    running.gives_way_until_us = std::min(until_us, running.progress_us + kGiveWayUsMax);
  }
  running.work = std::move(work);
  Continue(id);
}

void LongScans::Continue(uint64_t id) {
  const auto at = running_.find(id);
  if (at == running_.end()) return;
  Running& running = at->second;
  if (GiveWay(id, &running)) return;
  Flush(&running);
  if (running.work == nullptr) return;
  if (!running.reply.IsWanted()) return End(at, Cancelled("the client left during the read"));
  if (running.work->has_ended()) {
    if (running.outbox.empty()) End(at, Status());
  } else if (running.outbox_bytes < LimitFactor() * kOutboxBytesMax && HasMemory(id, running)) {
    PostSlice(id, &running);
  }
}

bool LongScans::MayGiveWay(const Running& running) const {
  if (!core_->options().scans_give_way) return false;
  const uint64_t now_us = core_->clock().MonotonicUs();
  return now_us >= running.began_us + kGiveWayAfterUs && now_us < running.gives_way_until_us;
}

bool LongScans::GiveWay(uint64_t id, Running* running) {
  if (core_->shared().open_writes == 0 || !MayGiveWay(*running)) return false;
  if (std::exchange(running->has_timer, true)) return true;
  core_->client_thread().PostAfter(kGiveWayPollUs, alive_.Guard([this, id] {
    if (const auto at = running_.find(id); at != running_.end()) at->second.has_timer = false;
    Continue(id);
  }));
  return true;
}

void LongScans::Flush(Running* running) {
  while (!running->outbox.empty()) {
    const net::WriteResult result = running->reply.Write(running->outbox.front());
    if (result == net::WriteResult::kRefused || result == net::WriteResult::kGone) return;
    running->outbox_bytes -= running->outbox.front().size();
    shared_.held_bytes -= running->outbox.front().size();
    running->outbox.pop_front();
    running->progress_us = core_->clock().MonotonicUs();
  }
}

bool LongScans::is_short_of_memory() const { return shared_.held_bytes >= kScansHeldBytesMax; }

uint64_t LongScans::LimitFactor() const { return running_.size() == 1 ? kSingleScanFactor : 1; }

// If all growing scans waited, none would ever end and free its memory.
bool LongScans::HasMemory(uint64_t id, const Running& running) {
  const bool is_large = running.grows && running.held_bytes > kSmallHeldBytesMax;
  if (!is_large || !is_short_of_memory()) return true;
  uint64_t holder = 0;
  return shared_.privileged_id.compare_exchange_strong(holder, id) || holder == id;
}

// Yielding slows a scan down, so scans do it only while clients write.
bool LongScans::HasRecentWrites() {
  const uint64_t now_us = core_->clock().MonotonicUs();
  const Revision revision = core_->view()->revision();
  if (std::exchange(seen_revision_, revision) != revision) seen_write_us_ = now_us;
  return now_us < seen_write_us_ + kWritesAreRecentUs;
}

void LongScans::PostSlice(uint64_t id, Running* running) {
  Worker* const worker = &*std::ranges::min_element(workers_, {}, &Worker::slices);
  ++worker->slices;
  Slice::Options options{.clock = &core_->clock(),
                         .duration_us = LimitFactor() * kLongSliceUs,
                         .has_spare_memory = shared_.held_bytes < kSpareHeldBytesMax,
                         .yield_every_us = HasRecentWrites() ? kYieldEveryUs : UINT32_MAX};
  if (MayGiveWay(*running)) options.open_writes = &core_->shared().open_writes;
  running->slice_began_us = core_->clock().MonotonicUs();
  worker->executor->Post([this, core = core_->shared_from_this(), id, worker, options,
                          work = std::move(running->work)]() mutable {
    work->RunSlice(options);
    // The Core drops this task if this object is gone.
    core->ToClientThread([this, id, worker, work = std::move(work)]() mutable {
      --worker->slices;
      OnSlice(id, std::move(work));
    });
  });
}

void LongScans::End(Iterator at, Status status) {
  Running running = std::move(at->second);
  if (shared_.privileged_id == at->first) shared_.privileged_id = 0;
  running_.erase(at);
  shared_.held_bytes -= running.held_bytes + running.outbox_bytes;
  // Freeing many keys takes too long for the client thread.
  if (running.work != nullptr && running.held_bytes > kSmallHeldBytesMax) {
    workers_.front().executor->Post([core = core_->shared_from_this(),
                                     work = std::move(running.work)]() mutable { work.reset(); });
  }
  status.ok() ? running.reply.Finish() : running.reply.Fail(std::move(status));
  owner_->OnEnded(running.reply, running.parked_bytes);
}

void LongScans::CheckLater() {
  if (running_.empty() || std::exchange(is_checking_, true)) return;
  core_->client_thread().PostAfter(kScanCheckUs, alive_.Guard([this] {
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
  const uint64_t waited_us = core_->clock().MonotonicUs() - running.progress_us;
  if (waited_us >= kScanStallUs) {
    return End(at, Unavailable(running.outbox.empty()
                                   ? "other large reads use this member's memory: try again"
                                   : "the client has not read its reply for two minutes"));
  }
  if (waited_us < kScanParkUs || running.parked_bytes != 0) return;
  running.parked_bytes = owner_->Park(running.reply);
  if (running.parked_bytes == 0) End(at, UnreadReplies());
}

}  // namespace keel::api
