#include "tools/keelctl/feed/changes.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/numbers.h"
#include "tools/keelctl/calls/interrupt.h"

namespace keel::ctl::feed {
namespace {

constexpr size_t kBufferBytesMax = size_t{128} << 20;
constexpr size_t kStepBytes = size_t{4} << 20;
// A member that is behind answers with an older revision, so the request must be repeated.
constexpr keel::Milliseconds kProgressInterval(20);

size_t SizeOf(const Change& change) {
  return sizeof(Change) + change.key.key_part.size() + (change.value ? change.value->size() : 0);
}

// A copy gets past whatever has ended a watch, be it a compaction or a revision that is too large.
// It does not help if the cluster refuses the feed.
Status ClassifyEnd(const Status& end) {
  switch (keel::ErrorKindOf(end)) {
    case keel::ErrorKind::kDenied:
    case keel::ErrorKind::kFenced:
      return end;
    case keel::ErrorKind::kUnavailable:
    case keel::ErrorKind::kTls:
    case keel::ErrorKind::kClusterChanged:
      return Unavailable(end.message());
    default:
      return OutOfRange(end.message());
  }
}

}  // namespace

ChangeStream::ChangeStream(Calls* calls, const std::vector<std::string>& tables,
                           const Position& after)
    : cluster_(after.cluster), watches_(tables.size()), taken_(after.revision) {
  for (size_t table = 0; table < tables.size(); ++table) {
    const keel::WatchRequest request{.range = keel::KeyRange::Prefix(tables[table] + "/"),
                                     .start = Revision(static_cast<uint64_t>(taken_)).Next(),
                                     .progress = true};
    Watch& watch = watches_[table];
    watch.watcher = std::make_unique<keel::Watcher>(calls->client(), request);
    watch.table = table;
    watch.prefix_bytes = tables[table].size() + 1;
    watch.through = taken_;
  }
}

bool ChangeStream::Receive(Watch& watch, keel::Milliseconds timeout) {
  if (!watch.end.ok()) return false;
  auto next = watch.watcher->NextFor(timeout);
  if (!next.ok()) watch.end = ClassifyEnd(next.status());
  if (!next.ok() || !next->has_value()) return false;
  keel::WatchBatch& batch = **next;
  if (HexNumber(batch.header.cluster_id) != cluster_) {
    watch.end = Unavailable("the watch has reached another cluster");
    return false;
  }
  const Revision reached =
      batch.events.empty() ? batch.header.revision : batch.events.back().kv.mod_revision;
  watch.through = std::max(watch.through, static_cast<int64_t>(reached.value()));
  for (keel::Event& event : batch.events) {
    Change change{.key = {watch.table, event.kv.key.substr(watch.prefix_bytes)},
                  .revision = static_cast<int64_t>(event.kv.mod_revision.value())};
    if (event.kind == keel::Event::Kind::kPut) change.value = std::move(event.kv.value);
    buffer_bytes_ += SizeOf(change);
    watch.changes.push_back(std::move(change));
  }
  return true;
}

void ChangeStream::Collect() {
  // The watches take turns, so that a busy one does not fill the buffer alone.
  for (bool has_more = true; has_more && buffer_bytes_ < kBufferBytesMax;) {
    has_more = false;
    for (Watch& watch : watches_) has_more |= Receive(watch, keel::Milliseconds(0));
  }
}

Result<int64_t> ChangeStream::Await(int64_t target) {
  SteadyTime requested_at;
  while (!interrupt::StopRequested()) {
    Collect();
    Watch& slowest = *std::ranges::min_element(watches_, {}, &Watch::through);
    if (slowest.through >= target) return target;
    if (slowest.through > taken_ && buffer_bytes_ >= kStepBytes) return slowest.through;
    KEEL_RETURN_IF_ERROR(slowest.end);
    if (const auto now = std::chrono::steady_clock::now();
        now >= requested_at + kProgressInterval) {
      requested_at = now;
      for (Watch& watch : watches_) {
        if (watch.through < target) watch.watcher->RequestProgress();
      }
    }
    // This watch is read even if the buffer is full, because nothing can be taken without it.
    Receive(slowest, kProgressInterval);
  }
  return Cancelled("interrupted");
}

Result<int64_t> ChangeStream::Take(int64_t target, std::vector<Change>* changes) {
  KEEL_ASSIGN_OR_RETURN(const int64_t through, Await(target));
  const size_t bytes_before = buffer_bytes_;
  while (taken_ < through && bytes_before - buffer_bytes_ < kStepBytes) {
    taken_ = through;
    for (const Watch& watch : watches_) {
      if (!watch.changes.empty()) taken_ = std::min(taken_, watch.changes.front().revision);
    }
    for (Watch& watch : watches_) {
      while (!watch.changes.empty() && watch.changes.front().revision == taken_) {
        buffer_bytes_ -= SizeOf(watch.changes.front());
        changes->push_back(std::move(watch.changes.front()));
        watch.changes.pop_front();
      }
    }
  }
  return taken_;
}

}  // namespace keel::ctl::feed
