#include <algorithm>
#include <deque>

#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/raw.h"

namespace keel {

namespace {

constexpr uint64_t kStreamPollUs = 50'000;

}  // namespace

// Shared by the stream's owner and the I/O thread.
struct RawStream::State : std::enable_shared_from_this<RawStream::State> {
  class Observer;

  // ---- the I/O thread ----
  void Open();
  void Send(Payload message);

  Dispatcher* core = nullptr;
  std::string path;
  RawOptions options;
  uint64_t deadline_us = 0;
  Stream stream;
  bool cancelled = false;

  // ---- both threads ----
  Mutex mutex;
  ConditionVariable changed;
  std::deque<std::string> messages KEEL_GUARDED_BY(mutex);
  size_t bytes KEEL_GUARDED_BY(mutex) = 0;
  bool paused KEEL_GUARDED_BY(mutex) = false;
  // The result for the message that Write() has passed to the I/O thread.
  std::optional<net::WriteResult> written KEEL_GUARDED_BY(mutex);
  bool full KEEL_GUARDED_BY(mutex) = false;
  bool ended KEEL_GUARDED_BY(mutex) = false;
  Status end KEEL_GUARDED_BY(mutex);

  void End(const Status& status) {
    const MutexLock lock(&mutex);
    if (ended) return;
    ended = true;
    end = status;
    changed.NotifyAll();
  }
  // Ends the stream if the caller is on the I/O thread.
  bool MayWait() {
    const Status refused = internal::CheckMayWait(*core);
    if (!refused.ok()) End(refused);
    return refused.ok();
  }
};

class RawStream::State::Observer final : public net::CallObserver {
 public:
  explicit Observer(std::shared_ptr<State> state) : state_(std::move(state)) {}

  void OnPartialMessage() override { NoteData(SilenceDetector::Message::kPartial); }
  net::Flow OnMessage(std::string_view message) override {
    NoteData(SilenceDetector::Message::kComplete);
    const MutexLock lock(&state_->mutex);
    state_->messages.emplace_back(message);
    state_->bytes += message.size();
    state_->paused = state_->bytes >= state_->core->options().stream_buffer_bytes_max;
    state_->changed.NotifyAll();
    return state_->paused ? net::Flow::kPause : net::Flow::kMore;
  }
  void OnWritable() override {
    const MutexLock lock(&state_->mutex);
    state_->full = false;
    state_->changed.NotifyAll();
  }
  void OnDone(const Status& end, const net::Metadata& trailers) override {
    const bool never_sent = trailers.Find(net::kNeverSent).has_value();
    const Status status = never_sent ? AsUnreachable(end) : RecognizeEtcdError(end);
    if (state_->stream.endpoint != nullptr) {
      state_->core->OnStreamEnd(state_->stream.endpoint, status, never_sent);
    }
    state_->stream.channel = nullptr;
    state_->End(status);
  }

 private:
  void NoteData(SilenceDetector::Message message) {
    state_->core->silence_detector().OnStreamData(state_->stream.endpoint, message);
  }

  const std::shared_ptr<State> state_;
};

void RawStream::State::Open() {
  if (cancelled) return End(Cancelled("the stream was cancelled"));
  if (core->login().is_needed() && core->status().ok() && !core->closing()) {
    return core->login().Await([self = shared_from_this()](const Status& status) {
      status.ok() ? self->Open() : self->End(status);
    });
  }
  stream = core->OpenStream(path, Route::Of(options.target), nullptr, options.metadata,
                            std::make_unique<Observer>(shared_from_this()));
  if (stream.channel != nullptr) return;
  if (core->closing()) return End(Cancelled("the client was closed"));
  if (!core->status().ok()) return End(core->status());
  if (options.target.kind == Target::Kind::kEndpoint) {
    return End(core->pool().Parse(options.target.endpoint).status());
  }
  if (options.target.kind == Target::Kind::kAny) {
    return core->AwaitMember([self = shared_from_this()](const Status& status) {
      status.ok() ? self->Open() : self->End(status);
    });
  }
  if (deadline_us != 0 && core->NowUs() >= deadline_us) {
    return End(DeadlineExceeded("no leader was found within the timeout"));
  }
  core->executor().PostAfter(kStreamPollUs, [self = shared_from_this()] { self->Open(); });
}

void RawStream::State::Send(Payload message) {
  net::WriteResult result = net::WriteResult::kGone;
  if (stream.channel != nullptr) {
    result = stream.channel->Write(stream.call, std::move(message));
  } else if (!cancelled) {
    // The client is still looking for the leader.
    result = net::WriteResult::kRefused;
  }
  const MutexLock lock(&mutex);
  if (ended) result = net::WriteResult::kGone;
  full = result == net::WriteResult::kFull || result == net::WriteResult::kRefused;
  written = result;
  changed.NotifyAll();
}

RawStream::RawStream(const Kv& client, const std::string& path, const RawOptions& options)
    : state_(std::make_shared<State>()) {
  state_->core = client.view().core;
  state_->path = path;
  state_->options = options;
  const Milliseconds timeout = options.timeout.value_or(state_->core->options().timeout);
  if (timeout.count() > 0) {
    state_->deadline_us = state_->core->NowUs() + ToUs(timeout);
  }
  state_->core->Post([state = state_] { state->Open(); });
}

RawStream::~RawStream() { Cancel(); }

bool RawStream::Write(const google::protobuf::MessageLite& message) {
  if (!state_->MayWait()) return false;
  const Payload payload = Payload::Of(message.SerializeAsString());
  MutexLock lock(&state_->mutex);
  while (true) {
    // Before the stream is open, nothing reports that there is room, so check again soon.
    const auto deadline = ConditionVariable::After(std::chrono::milliseconds(50));
    while (state_->full && !state_->ended) {
      if (!state_->changed.WaitUntil(&state_->mutex, deadline)) break;
    }
    if (state_->ended) return false;
    state_->written.reset();
    lock.Unlock();
    state_->core->Post([state = state_, payload] { state->Send(payload); });
    lock.Lock();
    while (!state_->written.has_value() && !state_->ended) state_->changed.Wait(&state_->mutex);
    if (!state_->written.has_value() || *state_->written == net::WriteResult::kGone) return false;
    if (*state_->written != net::WriteResult::kRefused) return true;
  }
}

void RawStream::CloseWrites() {
  state_->core->Post([state = state_] {
    if (state->stream.channel != nullptr) state->stream.channel->CloseWrites(state->stream.call);
  });
}

bool RawStream::WaitUntilReadable(Milliseconds timeout) {
  if (!state_->MayWait()) return true;  // Read() reports the end of the stream
  const MutexLock lock(&state_->mutex);
  const auto deadline = ConditionVariable::After(ClampDuration(timeout));
  while (state_->messages.empty() && !state_->ended) {
    if (!state_->changed.WaitUntil(&state_->mutex, deadline)) break;
  }
  return !state_->messages.empty() || state_->ended;
}

bool RawStream::ReadBytes(std::string* message) {
  if (!state_->MayWait()) return false;
  MutexLock lock(&state_->mutex);
  while (state_->messages.empty() && !state_->ended) state_->changed.Wait(&state_->mutex);
  if (state_->messages.empty()) return false;
  *message = std::move(state_->messages.front());
  state_->messages.pop_front();
  state_->bytes -= message->size();
  const bool resume =
      state_->paused && state_->bytes < state_->core->options().stream_buffer_bytes_max / 2;
  if (resume) state_->paused = false;
  lock.Unlock();
  if (resume) {
    state_->core->Post([state = state_] {
      if (state->stream.channel != nullptr) state->stream.channel->ResumeReads(state->stream.call);
    });
  }
  return true;
}

bool RawStream::Read(google::protobuf::MessageLite* message) {
  std::string bytes;
  if (!ReadBytes(&bytes)) return false;
  if (message->ParseFromString(bytes)) return true;
  Cancel();
  state_->End(Internal("a message in the stream is not a valid Protobuf message"));
  return false;
}

void RawStream::Cancel() {
  state_->core->Post([state = state_] {
    state->cancelled = true;
    if (state->stream.channel != nullptr) state->stream.channel->Cancel(state->stream.call);
  });
}

Status RawStream::status() const {
  const MutexLock lock(&state_->mutex);
  return state_->end;
}

}  // namespace keel
