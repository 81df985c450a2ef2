#include "server/api/watch/watch_stream.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "net/rpc/error_details.h"
#include "net/services/proto_call.h"
#include "server/api/call/accounting.h"
#include "server/api/request/denial.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

// Size limit of one response. A single revision with more events exceeds it.
constexpr size_t kStreamPullBytesMax = size_t{128} << 10;
// The answer to a progress request looks at all watchers, so a stream with many pauses after it.
constexpr size_t kProgressAtOnceWatchersMax = 100;
constexpr uint64_t kProgressDelayUsPerWatcher = 5;
// After this many pulls in a row, the stream lets other streams use the client thread.
constexpr int kPullsInARowMax = 512;
// More events or bytes than this are encoded on the pool, so that they delay no other call.
constexpr size_t kEventsOnClientThreadMax = 4'096;
constexpr size_t kEventBytesOnClientThreadMax = size_t{16} << 20;
constexpr size_t kWatchersMax = 1'000'000;
// The watch id in responses that belong to no watcher.
constexpr int64_t kNoWatcher = -1;
// As in etcd: 0 means 10 minutes, and shorter intervals are raised to 100 ms.
constexpr uint64_t kProgressIntervalDefaultMs = 600'000;
constexpr uint64_t kProgressIntervalMinMs = 100;
constexpr uint64_t kHeartbeatIntervalUs = 3'000'000;

constexpr std::string_view kRevisionTooLarge =
    "one revision has more events than this member's memory allows: read the keys again, and watch "
    "from that revision; to avoid this, delete in smaller ranges or raise --memory-limit";

// The stream, the hub and the hub's index each have a copy of the range.
size_t WatcherBytes(const kv::KeyRange& keys) {
  return 500 + 3 * (keys.begin.size() + keys.end.size());
}

uint64_t ProgressIntervalMs(const ServiceOptions& options) {
  if (options.watch_progress_interval_ms == 0) return kProgressIntervalDefaultMs;
  return std::max(options.watch_progress_interval_ms, kProgressIntervalMinMs);
}

}  // namespace

WatchStream::WatchStream(const Environment& environment, net::ServerCall call, const Caller& caller)
    : dispatcher_(environment.dispatcher),
      streams_(environment.streams),
      context_(dispatcher_->context()),
      call_(call),
      caller_(caller) {
  streams_->Add(this, &caller_);
  ++context_->counts().watch_streams;
}

WatchStream::~WatchStream() {
  streams_->Remove(this);
  --context_->counts().watch_streams;
  for (auto& [id, watcher] : watchers_) Release(watcher);
  *alive_ = false;
}

void WatchStream::Release(const Watcher& watcher) {
  std::unique_ptr<Reservation> kept;
  if (watcher.pulling) {
    kept = std::make_unique<Reservation>(context_->Reserve(Account::kWatchers, caller_.consumer()));
    kept->Resize(WatcherBytes(watcher.keys));
  }
  dispatcher_->Drop(watcher.hub, std::move(kept));
  memory_.Resize(memory_.size_bytes() - WatcherBytes(watcher.keys));
}

// ---- requests of the client ----

net::Flow WatchStream::OnMessage(std::string_view bytes) {
  const auto request = net::ParseMessage<pb::WatchRequest>(bytes);
  if (!request.ok()) {
    End(request.status());
    return net::Flow::kPause;
  }
  switch (request->request_union_case()) {
    case pb::WatchRequest::kCreateRequest:
      Create(request->create_request());
      break;
    case pb::WatchRequest::kCancelRequest:
      Cancel(request->cancel_request().watch_id());
      break;
    case pb::WatchRequest::kProgressRequest:
      progress_requested_ = true;
      break;
    case pb::WatchRequest::REQUEST_UNION_NOT_SET:
      break;
  }
  Pump();
  // While the client does not read its responses, stop reading its requests.
  reads_paused_ = !outbox_.empty();
  return reads_paused_ ? net::Flow::kPause : net::Flow::kMore;
}

void WatchStream::Create(const pb::WatchCreateRequest& request) {
  kv::WatchRequest wanted{.keys = {.begin = request.key(), .end = request.range_end()},
                          .previous = request.prev_kv()};
  if (wanted.keys.begin.empty()) wanted.keys.begin.assign(1, '\0');
  const kv::KeyRange& keys = wanted.keys;
  // As in etcd, a negative revision counts as compacted, even if nothing was compacted yet (etcd
  // 20693).
  if (request.start_revision() < 0)
    return Refuse(StatusOf(ApiError::kCompacted), Wording::kMessage);
  if (!keys.IsSingle() && !keys.IsOpen() && keys.end <= keys.begin) {
    return Refuse(InvalidArgument("mvcc: watcher range is empty"), Wording::kMessage);
  }
  const ViewPtr view = context_->view();
  Accounting accounting(context_.get(), caller_, &request);
  Status refused = CheckPermission(*view, keys);
  if (refused.ok()) refused = accounting.CountRequest(request.ByteSizeLong());
  accounting.Audit(refused);
  if (!refused.ok()) return Refuse(ExplainRefusal(refused, keys));
  int64_t id = request.watch_id();
  if (id == 0) {
    while (watchers_.contains(next_id_) || compacted_ids_.erase(next_id_) != 0) ++next_id_;
    id = next_id_++;
  } else if (watchers_.contains(id)) {
    return Refuse(InvalidArgument("mvcc: duplicate watch ID provided on the WatchStream"),
                  Wording::kMessage);
  }
  if (watchers_.size() + compacted_ids_.size() >= kWatchersMax)
    return Refuse(
        InvalidArgument("the stream has too many watchers: cancel some, or open another stream"),
        Wording::kMessage);
  for (const int filter : request.filters()) {
    wanted.without_puts |= filter == pb::WatchCreateRequest::NOPUT;
    wanted.without_deletes |= filter == pb::WatchCreateRequest::NODELETE;
  }
  // A watcher without a start revision begins after the revision in the header of the response.
  const Revision now = view->revision();
  const int64_t start = request.start_revision();
  wanted.start = start > 0 ? Revision(static_cast<uint64_t>(start)) : now.Next();
  // A new watcher must not get compacted revisions, even if this member has not deleted them yet.
  // Only the disk tells how far a kept history reaches, so the first pull decides about that.
  wanted.starts_compacted = wanted.start < view->compacted();
  const bool is_compacted = wanted.starts_compacted && !view->IsKept(keys);
  if (!is_compacted) refused = memory_.TryResize(memory_.size_bytes() + WatcherBytes(keys));
  if (!refused.ok()) return Refuse(refused);
  pb::WatchResponse created = Head(id, now);
  created.set_created(true);
  Send(created);
  if (is_compacted) return SendCompacted(id, view->compacted());
  Watcher& watcher = watchers_[id];
  watcher.keys = keys;
  watcher.start = wanted.start;
  watcher.progress_notify = request.progress_notify();
  watcher.fragment = request.fragment();
  watcher.hub = dispatcher_->Add(wanted, this, id);
  if (watcher.start <= now) Enqueue(id, &watcher);
  // Events may have arrived before the watcher was added to the hub, so it was not woken for them.
  if (watcher.start > now && !dispatcher_->hub().PositionOf(watcher.hub).synced) {
    Enqueue(id, &watcher);
  }
  if (watcher.progress_notify) TickLater();
}

Status WatchStream::CheckPermission(const kv::ReadView& view, const kv::KeyRange& keys) const {
  if (view.auth().enabled() && !caller_.unidentified.ok()) return caller_.unidentified;
  return StatusOf(view.auth().CheckKeys(caller_.origin, keys, kv::AuthState::Access::kRead));
}

Status WatchStream::ExplainRefusal(const Status& why, const kv::KeyRange& keys) const {
  return ExplainDenial(why, context_->view()->auth(), caller_,
                       KeyAccess{.keys = keys, .reads = true});
}

// Events must not reach a client whose permission was withdrawn before they happened.
void WatchStream::CancelForbidden(const kv::ReadView& view) {
  const kv::AuthState& auth = view.auth();
  if (auth.revision() == auth_revision_ && auth.enabled() == auth_enabled_) return;
  auth_revision_ = auth.revision();
  auth_enabled_ = auth.enabled();
  std::vector<int64_t> forbidden;
  for (const auto& [id, watcher] : watchers_) {
    if (!CheckPermission(view, watcher.keys).ok()) forbidden.push_back(id);
  }
  for (const int64_t id : forbidden) {
    const kv::KeyRange& keys = watchers_.at(id).keys;
    Cancel(id, ExplainRefusal(CheckPermission(view, keys), keys));
  }
}

void WatchStream::SendCompacted(int64_t watch_id, Revision compacted, std::string_view why) {
  if (watch_id >= next_id_) compacted_ids_.insert(watch_id);
  pb::WatchResponse canceled = Head(watch_id, context_->view()->revision());
  canceled.set_canceled(true);
  canceled.set_cancel_reason(std::string(why));
  canceled.set_compact_revision(static_cast<int64_t>(compacted.value()));
  Send(canceled);
}

void WatchStream::SetCancelReason(const Status& why, Wording wording,
                                  pb::WatchResponse* response) const {
  const bool is_plain = wording == Wording::kMessage || caller_.wants_details;
  response->set_cancel_reason(is_plain ? std::string(why.message()) : GoErrorText(why));
  if (caller_.wants_details) *response->mutable_cancel_details() = net::ToMessage(why);
}

void WatchStream::Refuse(const Status& why, Wording wording) {
  pb::WatchResponse refused = Head(kNoWatcher, context_->view()->revision());
  refused.set_created(true);
  refused.set_canceled(true);
  SetCancelReason(why, wording, &refused);
  Send(refused);
}

void WatchStream::Cancel(int64_t watch_id, const Status& why) {
  compacted_ids_.erase(watch_id);
  const auto found = watchers_.find(watch_id);
  if (found == watchers_.end()) return;
  if (found->second.pulling) pool_busy_ = false;  // the result of the running pull will be ignored
  Release(found->second);
  watchers_.erase(found);
  pb::WatchResponse canceled = Head(watch_id, context_->view()->revision());
  canceled.set_canceled(true);
  if (!why.ok()) SetCancelReason(why, Wording::kGoError, &canceled);
  Send(canceled);
}

// ---- responses to the client ----

pb::WatchResponse WatchStream::Head(int64_t watch_id, Revision revision) const {
  pb::WatchResponse head;
  *head.mutable_header() = context_->Header(revision);
  head.set_watch_id(watch_id);
  return head;
}

void WatchStream::Send(const pb::WatchResponse& response) {
  outbox_.push_back(net::SerializeMessage(response));
}

void WatchStream::Flush() {
  while (writable_ && !ended_ && !outbox_.empty() && !outbox_.front().empty()) {
    const net::WriteResult result = call_.Write(outbox_.front());
    writable_ = result == net::WriteResult::kMore;
    if (result == net::WriteResult::kRefused) break;
    if (result == net::WriteResult::kGone) {
      ended_ = true;
      return;
    }
    outbox_.pop_front();
  }
  ReportMemory();
  if (!reads_paused_ || !outbox_.empty() || ended_) return;
  reads_paused_ = false;
  call_.ResumeReads();
}

void WatchStream::ReportMemory() {
  constexpr size_t kIdBytes = 64;
  size_t size_bytes = compacted_ids_.size() * kIdBytes;
  for (const Payload& response : outbox_) size_bytes += response.size();
  if (std::exchange(reported_bytes_, size_bytes) != size_bytes) call_.SetHandlerBytes(size_bytes);
}

void WatchStream::OnWritable() {
  writable_ = true;
  Pump();
}

void WatchStream::End(const Status& why) {
  if (ended_) return;
  ended_ = true;
  call_.Finish(why);
}

// Clients of watches look for such errors in the reason of a cancellation.
void WatchStream::EndLogin(const Status& why) {
  caller_.unidentified = why;
  while (!watchers_.empty()) Cancel(watchers_.begin()->first, why);
  Pump();
}

void WatchStream::OnReady(int64_t watch_id) {
  const auto found = watchers_.find(watch_id);
  if (found != watchers_.end()) Enqueue(watch_id, &found->second);
}

void WatchStream::Enqueue(int64_t watch_id, Watcher* watcher) {
  if (watcher->pulling) {
    watcher->again = true;
  } else if (!watcher->queued) {
    watcher->queued = true;
    queue_.push_back(watch_id);
  }
}

void WatchStream::Pump() {
  Flush();
  ViewPtr view;
  int pulls = 0;
  while (writable_ && !ended_ && outbox_.empty() && (!queue_.empty() || MayPullFromDisk())) {
    if (++pulls > kPullsInARowMax) {
      return context_->client_thread().Post([alive = alive_, this] {
        if (*alive) Pump();
      });
    }
    writable_ = call_.CheckRoom();
    if (!writable_ || !dispatcher_->CheckTurn(this)) break;
    PullNext(&view);
    Flush();
  }
  AnswerProgress();
}

// Serves the first watcher in the queue: from the memory of the hub here, or from disk on the pool,
// where only one pull runs at a time.
void WatchStream::PullNext(ViewPtr* view) {
  const bool is_from_disk_queue = MayPullFromDisk();
  int64_t id = 0;
  if (is_from_disk_queue) {
    id = disk_queue_.Pop();
  } else {
    id = queue_.front();
    queue_.pop_front();
  }
  const auto found = watchers_.find(id);
  if (found == watchers_.end() || !found->second.queued) return;
  Watcher& watcher = found->second;
  if (*view == nullptr) *view = context_->view();
  std::optional<kv::Pulled> pulled =
      dispatcher_->hub().PullFromMemory(watcher.hub, **view, kStreamPullBytesMax);
  if (!pulled.has_value()) {
    if (!is_from_disk_queue) {
      return disk_queue_.Push(id, dispatcher_->hub().PositionOf(watcher.hub).revision,
                              (*view)->revision());
    }
    watcher.queued = false;
    watcher.pulling = true;
    pool_busy_ = true;
    return dispatcher_->PullOnPool(watcher.hub, kStreamPullBytesMax);
  }
  watcher.queued = false;
  // There may be events after the view, so the next pull must take a newer one.
  if (!pulled->synced) view->reset();
  Deliver(id, &watcher, std::move(*pulled));
}

void WatchStream::OnPulled(int64_t watch_id, Result<kv::Pulled> pulled) {
  pool_busy_ = false;
  Watcher& watcher = watchers_.at(watch_id);
  watcher.pulling = false;
  const bool again = std::exchange(watcher.again, false);
  Deliver(watch_id, &watcher, std::move(pulled));
  const auto found = watchers_.find(watch_id);
  if (found == watchers_.end()) return;
  if (again) Enqueue(watch_id, &found->second);
  // A watcher that is still behind must keep up with the sweep.
  if (queue_.empty() || queue_.back() != watch_id) return;
  queue_.pop_back();
  disk_queue_.Push(watch_id, dispatcher_->hub().PositionOf(found->second.hub).revision,
                   context_->view()->revision());
}

void WatchStream::SendEvents(int64_t watch_id, std::vector<kv::WatchedRevision> revisions,
                             bool fragment) {
  size_t events = 0;
  for (const auto& revision : revisions) events += revision.picked.size();
  context_->counts().events += events;
  const pb::WatchResponse head = Head(watch_id, revisions.back().revision.number());
  const size_t size_bytes = EventsBytesMax(revisions);
  dispatcher_->CountEncoded(size_bytes);
  if (events <= kEventsOnClientThreadMax && size_bytes <= kEventBytesOnClientThreadMax) {
    for (Payload& response : dispatcher_->encoder().Encode(head, revisions, fragment)) {
      outbox_.push_back(std::move(response));
    }
    return;
  }
  // An empty message keeps the place of the responses. The pool finishes its tasks in order.
  outbox_.emplace_back();
  dispatcher_->EncodeOnPool(
      [fragment_bytes = context_->options().max_request_bytes, head,
       revisions = std::move(revisions), fragment] {
        return WatchEncoder({.cache_bytes_max = 0, .fragment_bytes = fragment_bytes})
            .Encode(head, revisions, fragment);
      },
      [alive = alive_, this](const std::vector<Payload>& responses) {
        if (!*alive) return;
        const auto place = std::ranges::find_if(outbox_, &Payload::empty);
        outbox_.insert(outbox_.erase(place), responses.begin(), responses.end());
        Pump();
      });
}

void WatchStream::Deliver(int64_t watch_id, Watcher* watcher, Result<kv::Pulled> pulled) {
  if (!pulled.ok()) return End(ReadFailure(pulled.status()));
  CancelForbidden(*context_->view());
  if (!watchers_.contains(watch_id)) return;
  if (!pulled->revisions.empty()) {
    watcher->got_events = true;
    SendEvents(watch_id, std::move(pulled->revisions), watcher->fragment);
  }
  if (pulled->compacted.has_value()) {
    if (pulled->is_too_large)
      dispatcher_->LogTooLarge(pulled->compacted->Prev(), kRevisionTooLarge);
    SendCompacted(watch_id, *pulled->compacted, pulled->is_too_large ? kRevisionTooLarge : "");
    Release(*watcher);
    watchers_.erase(watch_id);
  } else if (!pulled->synced) {
    Enqueue(watch_id, watcher);
  }
}

// ---- progress notifications ----

// Answers a progress request only when every watcher has received all its events up to the reported
// revision.
void WatchStream::AnswerProgress() {
  if (!progress_requested_ || ended_ || delays_progress_) return;
  if (watchers_.size() > kProgressAtOnceWatchersMax) {
    delays_progress_ = true;
    context_->client_thread().PostAfter(watchers_.size() * kProgressDelayUsPerWatcher,
                                        [alive = alive_, this] {
                                          if (!*alive) return;
                                          delays_progress_ = false;
                                          AnswerProgress();
                                        });
  }
  const Revision now = context_->view()->revision();
  Revision reached = now;
  bool ahead = watchers_.empty();
  for (const auto& [id, watcher] : watchers_) {
    const kv::WatchHub::Position position = dispatcher_->hub().PositionOf(watcher.hub);
    // Pump() will call this again.
    if (!position.synced || watcher.queued || watcher.pulling) return;
    // Revisions before the watcher's start do not matter to it.
    const Revision begin = watcher.start.Prev();
    ahead |= begin > now;
    reached = std::min(reached, std::max(position.revision, begin));
  }
  progress_requested_ = false;
  if (ahead) return;
  Send(Head(kNoWatcher, reached));
  Flush();
}

void WatchStream::TickLater() {
  if (ticking_) return;
  ticking_ = true;
  const uint64_t interval_us = caller_.wants_heartbeats
                                   ? kHeartbeatIntervalUs
                                   : ProgressIntervalMs(context_->options()) * 1'000;
  const uint64_t jitter_us = context_->GenerateId() % (interval_us / 10 + 1);
  context_->client_thread().PostAfter(interval_us + jitter_us, [alive = alive_, this] {
    if (!*alive) return;
    ticking_ = false;
    Tick();
  });
}

void WatchStream::Tick() {
  bool continues = false;
  for (auto& [id, watcher] : watchers_) {
    if (!watcher.progress_notify) continue;
    continues = true;
    const kv::WatchHub::Position position = dispatcher_->hub().PositionOf(watcher.hub);
    // If the outbox is not empty, the client reads slowly and will get events instead of a progress
    // report.
    if (std::exchange(watcher.got_events, false) || !outbox_.empty()) continue;
    const bool has_progress = position.synced && !watcher.queued && !watcher.pulling &&
                              position.revision >= watcher.start.Prev();
    if (!has_progress && !caller_.wants_heartbeats) continue;
    Send(Head(id, has_progress ? position.revision : Revision()));
    Flush();
  }
  if (continues && !ended_) TickLater();
}

}  // namespace keel::server_api
