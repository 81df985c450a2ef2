#include "client/cpp/core/watch_state.h"

#include <algorithm>
#include <utility>

#include "api/errors/list.h"
#include "client/cpp/core/convert.h"
#include "net/rpc/error_details.h"

namespace keel {

namespace {

// The watch id in the reply to a progress request, which concerns all watches of the stream.
constexpr int64_t kAllWatches = -1;
// The watch gives up after servers have refused its request this many times in a row.
constexpr uint32_t kRefusalsMax = 5;

}  // namespace

class Watcher::State::Observer final : public net::CallObserver {
 public:
  Observer(std::shared_ptr<State> state, uint64_t generation)
      : state_(std::move(state)), generation_(generation) {}

  void OnPartialMessage() override {
    if (generation_ == state_->generation_) NoteData(SilenceDetector::Message::kPartial);
  }
  net::Flow OnMessage(std::string_view message) override {
    if (generation_ != state_->generation_) return net::Flow::kMore;
    NoteData(SilenceDetector::Message::kComplete);
    return state_->OnMessage(message);
  }
  void OnDone(const Status& status, const net::Metadata& trailers) override {
    if (generation_ != state_->generation_) return;
    state_->OnStreamDone(RecognizeEtcdError(status), trailers.Find(net::kNeverSent).has_value());
  }

 private:
  void NoteData(SilenceDetector::Message message) {
    state_->core_->silence_detector().OnStreamData(state_->stream_.endpoint, message);
  }

  const std::shared_ptr<State> state_;
  const uint64_t generation_;
};

Watcher::State::State(const View& view, WatchRequest request, OnBatch on_batch)
    : core_(view.core),
      begun_us_(view.core->NowUs()),
      prefix_(view.prefix),
      request_(std::move(request)),
      route_(view.target.has_value() ? Route::Of(*view.target)
                                     : Route{.kind = Route::Kind::kVoter}),
      on_batch_(view.core, std::move(on_batch)),
      next_(request_.start) {}

void Watcher::State::Start() {
  if (core_->process().IsForked()) return (void)on_batch_.Call(status());
  core_->Post([self = shared_from_this()] { self->Open(); });
}

// ---- the stream ----

Payload Watcher::State::CreateRequest() const {
  etcdserverpb::WatchRequest message;
  auto& create = *message.mutable_create_request();
  KeyRange range = WithPrefix(prefix_, request_.range);
  create.set_key(std::move(range.begin));
  create.set_range_end(std::move(range.end));
  create.set_start_revision(static_cast<int64_t>(next().value()));
  // Progress notifications let an idle watch resume at a recent revision that is not compacted.
  create.set_progress_notify(true);
  create.set_fragment(true);
  create.set_prev_kv(request_.previous);
  if (!request_.puts) create.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  if (!request_.deletes) create.add_filters(etcdserverpb::WatchCreateRequest::NODELETE);
  return Payload::Of(message.SerializeAsString());
}

void Watcher::State::Open() {
  if (!status().ok()) return;
  if (core_->closing()) return End(Cancelled("the client was closed"));
  if (!core_->status().ok()) return End(core_->status());
  if (core_->login().is_needed()) {
    return core_->login().Await([self = shared_from_this()](const Status& status) {
      // After too many wrong passwords, the member has not checked this one.
      if (HasReason(status, ApiError::kTooManyLogins)) return self->OpenLater();
      // A watch outlasts an outage of any length, so a login that times out does not end it.
      status.ok() || status.code() == Code::kDeadlineExceeded ? self->Open() : self->End(status);
    });
  }
  ++generation_;
  pieces_.clear();
  {
    const MutexLock lock(&mutex_);
    paused_ = false;
    ++streams_;
  }
  // With "hasleader", a member without a leader ends the stream, so the watch moves to another one.
  stream_ = core_->OpenStream("/etcdserverpb.Watch/Watch", route_, setbacks_.last_at,
                              {{"hasleader", "true"}},
                              std::make_unique<Observer>(shared_from_this(), generation_));
  if (stream_.channel == nullptr) return OnFailure(Unavailable("no member to ask"));
  if (route_.kind != Route::Kind::kEndpoint) {
    core_->silence_detector().AddWatch(stream_.endpoint, this, setbacks_.moves,
                                       [weak = weak_from_this()] {
                                         if (const auto self = weak.lock()) self->Move();
                                       });
  }
  (void)stream_.channel->Write(stream_.call, CreateRequest());
  if (is_progress_wanted_) SendProgressRequest();
  RepeatProgressRequest();
}

// Requests the server's progress periodically. Otherwise the revision of an idle watch would fall
// behind, and the watch could not resume after a compaction.
void Watcher::State::RepeatProgressRequest() {
  const uint64_t interval_us = ToUs(request_.progress_interval);
  if (interval_us == 0) return;
  progress_timer_ = core_->executor().PostAfter(interval_us, [self = shared_from_this()] {
    self->SendProgressRequest();
    self->RepeatProgressRequest();
  });
}

void Watcher::State::SendProgressRequest() {
  if (stream_.channel == nullptr) return;
  etcdserverpb::WatchRequest message;
  message.mutable_progress_request();
  (void)stream_.channel->Write(stream_.call, Payload::Of(message.SerializeAsString()));
}

void Watcher::State::OnFailure(const Status& status) {
  if (route_.kind == Route::Kind::kEndpoint && stream_.endpoint == nullptr) return End(status);
  if (const Status contact = core_->pool().CheckFirstContact(begun_us_, status); !contact.ok()) {
    return End(contact);
  }
  setbacks_.last_at = stream_.endpoint;
  const bool may_last = IsAmbiguous(status) || IsTokenRefusal(status);
  if (may_last && ++setbacks_.refusals == kRefusalsMax) return End(status);
  OpenLater();
}

void Watcher::State::OpenLater() {
  ++setbacks_.failures;
  // The first failure may concern only one member, so try another member at once.
  const uint64_t wait_us = setbacks_.failures <= 1 ? 0 : core_->BackoffUs(setbacks_.failures);
  core_->executor().PostAfter(wait_us, [self = shared_from_this()] { self->Open(); });
}

void Watcher::State::Move() {
  ++setbacks_.moves;
  LeaveStream();
  setbacks_.last_at = stream_.endpoint;
  Open();
}

void Watcher::State::LeaveStream() {
  core_->silence_detector().RemoveWatch(stream_.endpoint, this);
  core_->executor().Cancel(progress_timer_);
  ++generation_;
  if (stream_.channel != nullptr) stream_.channel->Cancel(stream_.call);
  stream_.channel = nullptr;
}

void Watcher::State::OnStreamDone(const Status& status, bool never_sent) {
  stream_.channel = nullptr;
  LeaveStream();
  core_->OnStreamEnd(stream_.endpoint, status, never_sent);
  if (core_->closing()) return End(Cancelled("the client was closed"));
  if (IsTlsRefusal(status) && core_->pool().AllRefuseTls()) return End(status);
  // It is not a refusal if the server ended the stream with OK, or never received the request.
  const bool is_refusal = IsTlsRefusal(status) || (!status.ok() && !never_sent);
  is_refusal ? OnRefusal(status) : OnFailure(Unavailable(std::string(status.message())));
}

void Watcher::State::OnRefusal(const Status& status) {
  const bool has_no_other_cluster =
      route_.kind == Route::Kind::kEndpoint ||
      (stream_.is_last_resort && core_->pool().HasNoOtherCluster(begun_us_));
  const bool is_final = AdvisesRetry(status, ErrorRetry::kNever) ||
                        (IsTokenRefusal(status) && !core_->login().IsRefusal(status)) ||
                        (AdvisesRetry(status, ErrorRetry::kAtOtherCluster) && has_no_other_cluster);
  is_final ? End(status) : OnFailure(status);
}

// ---- messages from the server ----

net::Flow Watcher::State::OnMessage(std::string_view message) {
  etcdserverpb::WatchResponse response;
  arriving_bytes_ = message.size();
  if (!response.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
    LeaveStream();
    End(Internal("a message of the watch cannot be read"));
    return net::Flow::kMore;
  }
  if (!OnResponse(&response)) return net::Flow::kMore;
  const MutexLock lock(&mutex_);
  paused_ = bytes_ >= core_->options().stream_buffer_bytes_max;
  return paused_ ? net::Flow::kPause : net::Flow::kMore;
}

bool Watcher::State::OnResponse(etcdserverpb::WatchResponse* response) {
  const Header header = ToHeader(response->header());
  if (const Status changed = home_.CheckWatch(header); !changed.ok()) {
    LeaveStream();
    {
      const MutexLock lock(&mutex_);
      end_header_ = header;
    }
    End(changed);
    return false;
  }
  const Revision now = header.revision;
  if (response->canceled()) return OnCanceled(*response);
  if (response->created()) {
    const MutexLock lock(&mutex_);
    if (next_.IsNone()) next_ = now.Next();
    creation_.is_done = true;
    EndCreationWaits();
    return true;
  }
  if (response->events_size() == 0 && !response->fragment() && pieces_.empty()) {
    Advance(std::max(next(), now.Next()));
    const bool is_wanted =
        response->watch_id() == kAllWatches && std::exchange(is_progress_wanted_, false);
    if (!request_.progress && !is_wanted) return true;
    return Deliver({.header = header});
  }
  for (auto& from : *response->mutable_events()) {
    Event event = ToEvent(prefix_, &from);
    // Never deliver an event twice, even if a faulty server repeats it.
    if (event.kv.mod_revision <= delivered_) continue;
    pieces_.push_back(std::move(event));
  }
  if (response->fragment() || pieces_.empty()) return true;
  delivered_ = pieces_.back().kv.mod_revision;
  Advance(delivered_.Next());
  return Deliver({.header = header, .events = std::exchange(pieces_, {})});
}

bool Watcher::State::OnCanceled(const etcdserverpb::WatchResponse& response) {
  LeaveStream();
  const Revision compacted = ToRevision(response.compact_revision());
  {
    const MutexLock lock(&mutex_);
    compacted_ = compacted;
    end_header_ = ToHeader(response.header());
  }
  if (!compacted.IsNone()) {
    End(WithKind(OutOfRange("the watch has lost revisions from " + std::to_string(next().value()) +
                            " on: everything below " + std::to_string(compacted.value()) +
                            " has been compacted"),
                 ErrorKind::kCompacted));
    return false;
  }
  const std::string& reason = response.cancel_reason();
  Status why = RecognizeEtcdCancellation(reason, response.created());
  if (response.has_cancel_details()) {
    // The response has no code.
    const bool is_denied = response.cancel_details().kind() == api::ErrorDetails::PERMISSION_DENIED;
    why = net::FromMessage(is_denied ? PermissionDenied(reason) : FailedPrecondition(reason),
                           response.cancel_details());
  }
  core_->OnStreamEnd(stream_.endpoint, why, /*never_sent=*/false);
  OnRefusal(why);
  return false;
}

bool Watcher::State::Deliver(WatchBatch batch) {
  MutexLock lock(&mutex_);
  if (has_ended()) return false;
  if (on_batch_) {
    lock.Unlock();
    // The function has missed changes, so it must not get the later ones.
    if (const std::exception_ptr thrown = on_batch_.Call(std::move(batch))) {
      End(internal::StatusOf(thrown));
    }
    return status().ok();
  }
  if (waiter_) {
    Done<MaybeBatch> waiter = std::move(waiter_);
    lock.Unlock();
    waiter(std::move(batch));
    return true;
  }
  batches_.emplace_back(std::move(batch), arriving_bytes_);
  bytes_ += arriving_bytes_;
  changed_.NotifyAll();
  return true;
}

void Watcher::State::Advance(Revision next) {
  setbacks_ = {};
  const MutexLock lock(&mutex_);
  next_ = next;
}

// ---- any thread ----

void Watcher::State::End(const Status& status) {
  if (core_->process().IsForked()) return;
  Done<MaybeBatch> waiter;
  {
    const MutexLock lock(&mutex_);
    // The caller may have dropped a batch, so it must not get the later ones.
    if (status.code() == Code::kCancelled) batches_.clear();
    if (has_ended()) return;
    end_ = status;
    EndCreationWaits();
    waiter = std::move(waiter_);
    changed_.NotifyAll();
  }
  core_->Post([self = shared_from_this(), status] {
    self->LeaveStream();
    if (status.code() != Code::kCancelled) self->on_batch_.Call(status);
  });
  // A handler must not run within the call that cancels it.
  if (waiter)
    core_->executor().Post([waiter = std::move(waiter), status]() mutable { waiter(status); });
}

void Watcher::State::RequestProgress() {
  core_->Post([self = shared_from_this()] {
    self->is_progress_wanted_ = true;
    self->SendProgressRequest();
  });
}

WatchBatch Watcher::State::TakeFirst() {
  WatchBatch batch = std::move(batches_.front().first);
  bytes_ -= batches_.front().second;
  batches_.pop_front();
  if (paused_ && bytes_ < core_->options().stream_buffer_bytes_max / 2) {
    paused_ = false;
    core_->executor().Post([self = shared_from_this()] { self->Resume(); });
  }
  return batch;
}

void Watcher::State::Resume() {
  if (stream_.channel != nullptr) stream_.channel->ResumeReads(stream_.call);
}

Operation Watcher::State::StartNext(std::optional<Milliseconds> timeout, Done<MaybeBatch> done) {
  if (core_->process().IsForked()) {
    done(status());
    return {};
  }
  MutexLock lock(&mutex_);
  if (batches_.empty() && !has_ended() && !waiter_) {
    const auto time_out = [self = shared_from_this(), number = ++waiters_](const Status& early) {
      MutexLock inner(&self->mutex_);
      if (!early.ok() || number != self->waiters_ || !self->waiter_) return;
      Done<MaybeBatch> waiter = std::move(self->waiter_);
      inner.Unlock();
      waiter(std::nullopt);
    };
    waiter_ = [timer = timeout ? core_->Pause(*timeout, time_out) : Operation(),
               done = std::move(done)](MaybeBatch next) mutable {
      timer.Cancel();
      done(std::move(next));
    };
    return {.instead = shared_from_this()};
  }
  MaybeBatch answer =
      has_ended() ? end_ : FailedPrecondition("another Next() of this watcher is still waiting");
  if (!batches_.empty()) answer = TakeFirst();
  lock.Unlock();
  core_->executor().Post(
      [done = std::move(done), answer = std::move(answer)]() mutable { done(std::move(answer)); });
  return {};
}

void Watcher::State::CancelOperation() {
  End(Cancelled("cancelling Next() has ended the watch: for a timeout, use NextFor()"));
}

Result<Optional<WatchBatch>> Watcher::State::WaitNext(const Milliseconds* timeout) {
  KEEL_RETURN_IF_ERROR(internal::CheckMayWait(*core_));
  const MutexLock lock(&mutex_);
  if (timeout == nullptr) {
    while (batches_.empty() && !has_ended()) changed_.Wait(&mutex_);
  } else {
    const auto deadline = ConditionVariable::After(ClampDuration(*timeout));
    while (batches_.empty() && !has_ended() && changed_.WaitUntil(&mutex_, deadline)) continue;
    if (batches_.empty() && !has_ended()) return std::optional<WatchBatch>();
  }
  if (batches_.empty()) return end_;
  return std::optional<WatchBatch>(TakeFirst());
}

Operation Watcher::State::StartWait(Milliseconds timeout, Done<Status> done) {
  if (core_->process().IsForked()) {
    done(status());
    return {};
  }
  const MutexLock lock(&mutex_);
  Operation wait = core_->Pause(
      timeout, [self = shared_from_this(), done = std::move(done)](const Status& early) mutable {
        MutexLock inner(&self->mutex_);
        Status status = self->creation_.is_done || self->has_ended() ? self->end_
                        : early.ok() ? DeadlineExceeded("the watch was not created in time")
                                     : early;
        inner.Unlock();
        done(std::move(status));
      });
  creation_.waits.push_back(wait);
  if (creation_.is_done || has_ended()) EndCreationWaits();
  return wait;
}

void Watcher::State::EndCreationWaits() {
  for (const Operation& wait : std::exchange(creation_.waits, {})) wait.Cancel();
}

Status Watcher::State::status() const {
  KEEL_RETURN_IF_ERROR(core_->process().Check());
  const MutexLock lock(&mutex_);
  return end_;
}

Revision Watcher::State::next() const {
  const MutexLock lock(&mutex_);
  return next_;
}

Revision Watcher::State::compacted() const {
  const MutexLock lock(&mutex_);
  return compacted_;
}

Header Watcher::State::end_header() const {
  const MutexLock lock(&mutex_);
  return end_header_;
}

uint64_t Watcher::State::reconnects() const {
  const MutexLock lock(&mutex_);
  return streams_ == 0 ? 0 : streams_ - 1;
}

}  // namespace keel
