#include "net/transport/grpc_client_session.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "api/errors/errors.h"
#include "base/bytes.h"
#include "net/rpc/error_details.h"
#include "net/tls/refusal.h"
#include "net/transport/grpc_wire.h"

namespace keel::net {

namespace {

constexpr uint64_t kCoarseTimeoutUs = 100'000;

// Rounds up to whole milliseconds. HPACK sends equal timeouts as a short index into its table.
uint64_t RoundTimeout(uint64_t timeout_us) {
  return timeout_us < kCoarseTimeoutUs ? timeout_us : (timeout_us + 999) / 1000 * 1000;
}

Metadata LostAnswer() {
  Metadata trailers;
  trailers.Add({kAnswerLost, "true"});
  return trailers;
}

}  // namespace

GrpcClientSession::GrpcClientSession(const GrpcClientOptions& options, SessionHost* host,
                                     uint64_t now_us)
    : options_(options), host_(host), http2_(options_.http2, this, now_us) {}

// ---- Session ----

void GrpcClientSession::Receive(std::string_view bytes, uint64_t now_us) {
  driving_ = true;
  http2_.Receive(bytes, now_us);
  EndDrive();
}

void GrpcClientSession::Produce(OutputQueue* out) {
  driving_ = true;
  http2_.Produce(out);
  EndDrive();
}

void GrpcClientSession::OnTime(uint64_t now_us) {
  driving_ = true;
  http2_.OnTime(now_us);
  while (!deadlines_.empty() && deadlines_.begin()->first <= now_us) {
    Fail(StreamId(deadlines_.begin()->second), DeadlineExceeded("the call's deadline has passed"));
  }
  EndDrive();
}

uint64_t GrpcClientSession::NextWakeUs() const {
  const uint64_t deadline_us = deadlines_.empty() ? kNever : deadlines_.begin()->first;
  return std::min(deadline_us, http2_.NextWakeUs());
}

void GrpcClientSession::StartDrain(uint64_t now_us) {
  http2_.StartDrain(now_us);
  Touch();
}

// Without a reason the connection would wait for a dead server to read the rest of the requests.
Session::CloseReason GrpcClientSession::close_reason() const {
  if (http2_.failure().empty()) return {};
  return {.word = http2_.failure_reason(), .detail = http2_.failure()};
}

Status GrpcClientSession::FindRefusal() const {
  if (http2_.failure_reason() == kRefusedByServer) return Unavailable(http2_.failure());
  if (http2_.failure_reason() != kRefusedWithoutTls) return {};
  return WithKind(Unavailable(http2_.failure()), ErrorKind::kTls);
}

void GrpcClientSession::OnTransportClosed(const Status& reason) {
  const Status cause = http2_.failure().empty() ? reason : reason.WithContext(http2_.failure());
  driving_ = true;
  const Status refusal = FindRefusal();
  while (!refusal.ok() && !calls_.empty()) {
    Metadata trailers;
    trailers.Add({kNeverSent, "true"});
    Done(StreamId(calls_.begin()->first),
         refusal.WithContext("connecting to " + options_.authority), trailers);
  }
  while (!calls_.empty()) {
    const auto& [stream, call] = *calls_.begin();
    // A response that had arrived completely still counts, even if its reader was slow.
    Done(StreamId(stream), call.has_status && call.peer_ended ? call.status : cause, call.trailers);
  }
  EndDrive();
}

// ---- calls ----

Result<StreamId> GrpcClientSession::Start(const Begin& begin,
                                          std::unique_ptr<CallObserver>* observer,
                                          uint64_t now_us) {
  if (calls_.size() >= options_.calls_max) {
    return ResourceExhausted("too many calls at once on one connection");
  }
  if (http2_.queued_bytes() >= options_.http2.connection_queue_bytes_max) {
    return ResourceExhausted("too many bytes wait to be sent on one connection");
  }
  const CallOptions& options = begin.options;
  std::vector<Metadata::Field> fields({{":method", "POST"},
                                       {":scheme", options_.scheme},
                                       {":path", options.path},
                                       {":authority", options_.authority},
                                       {"te", "trailers"},
                                       {"content-type", "application/grpc"},
                                       {"user-agent", options_.user_agent},
                                       {"grpc-accept-encoding", "identity,gzip"}});
  std::string timeout;
  if (begin.deadline_us != 0) {
    timeout =
        FormatTimeout(RoundTimeout(begin.deadline_us > now_us ? begin.deadline_us - now_us : 1));
    fields.push_back({"grpc-timeout", timeout});
  }
  for (size_t i = 0; i < options.metadata.size(); ++i) {
    if (Metadata::MaySend(options.metadata[i])) fields.push_back(options.metadata[i]);
  }
  KEEL_ASSIGN_OR_RETURN(const StreamId stream, http2_.Request(fields));
  Call& call = calls_[stream.value()];
  call.observer = std::move(*observer);
  call.deadline_us = begin.deadline_us;
  if (call.deadline_us != 0) deadlines_.emplace(call.deadline_us, stream.value());
  Touch();
  return stream;
}

WriteResult GrpcClientSession::Write(StreamId stream, Payload message) {
  Call* call = Find(stream);
  if (call == nullptr || call->writes_closed) return WriteResult::kGone;
  const MessageHead head(message.size(), /*compressed=*/false);
  Touch();
  return http2_.Send(stream, {.head = head.view(), .body = std::move(message)});
}

void GrpcClientSession::CloseWrites(StreamId stream) {
  Call* call = Find(stream);
  if (call == nullptr || call->writes_closed) return;
  call->writes_closed = true;
  http2_.End(stream, {});
  Touch();
}

void GrpcClientSession::Cancel(StreamId stream) {
  Call* call = Find(stream);
  if (call == nullptr || std::exchange(call->is_cancelled, true)) return;
  cancelled_.push_back(stream);
  // Tell the server at once. The observer is notified later, not from inside this function.
  http2_.Reset(stream, Http2Error::kCancel);
  Touch();
}

void GrpcClientSession::ResumeReads(StreamId stream) {
  Call* call = Find(stream);
  if (call == nullptr || !call->paused) return;
  call->paused = false;
  resumed_.push_back(stream);
  Touch();
}

void GrpcClientSession::NotifyWritable(StreamId stream) {
  roomy_.push_back(stream);
  Touch();
}

// ---- the response ----

void GrpcClientSession::OnHeaders(StreamId stream, Block block, const Metadata& fields) {
  Call* call = Find(stream);
  if (call == nullptr) return;
  if (block == Block::kFirstTooLarge || block == Block::kTrailersTooLarge) {
    return FailToRead(stream, ResourceExhausted("the response's headers are too large"));
  }
  if (block == Block::kTrailers) return TakeStatus(fields, call);
  if (Status checked = CheckResponse(fields, call); !checked.ok()) return Fail(stream, checked);
  if (fields.Find("grpc-status")) TakeStatus(fields, call);
}

Status GrpcClientSession::CheckResponse(const Metadata& fields, Call* call) {
  const std::string_view http_status = fields.Find(":status").value_or(std::string_view());
  if (http_status != "200") {
    return {CodeOfHttpStatus(http_status),
            "the server answered with HTTP status " + ToPrintable(http_status, kShownBytesMax)};
  }
  const std::string_view type = fields.Find("content-type").value_or(std::string_view());
  if (!IsGrpcContentType(type)) {
    return Unknown("the server's answer is not gRPC but " + ToPrintable(type, kShownBytesMax));
  }
  const std::string_view encoding = fields.Find("grpc-encoding").value_or("identity");
  if (encoding != "identity" && encoding != "gzip") {
    return Internal("the server's grpc-encoding is not known: " +
                    ToPrintable(encoding, kShownBytesMax));
  }
  call->reader =
      MessageReader({.message_bytes_max = options_.message_bytes_max,
                     .encoding = encoding == "gzip" ? MessageReader::Encoding::kGzip
                                                    : MessageReader::Encoding::kIdentity});
  return {};
}

void GrpcClientSession::TakeStatus(const Metadata& fields, Call* call) {
  const std::string_view number = fields.Find("grpc-status").value_or(std::string_view());
  call->has_status = true;
  call->status = Status(ParseCode(number),
                        PercentDecode(fields.Find("grpc-message").value_or(std::string_view())));
  if (const auto details = fields.Find(kDetailsTrailer))
    call->status = DecodeDetailsTrailer(call->status, *details);
  if (number.empty()) call->status = Unknown("the server's trailers have no grpc-status");
  call->trailers = fields;
}

void GrpcClientSession::OnData(StreamId stream, std::string_view bytes) {
  Call* call = Find(stream);
  if (call == nullptr) return http2_.Consume(stream, bytes.size());
  call->reader.Append(bytes);
  call->held_bytes += bytes.size();
  Deliver(stream);
  call = Find(stream);
  if (call == nullptr || call->paused || call->reader.buffered_bytes() == 0) return;
  call->observer->OnPartialMessage();
}

void GrpcClientSession::OnEnd(StreamId stream) {
  Call* call = Find(stream);
  if (call == nullptr) return;
  call->peer_ended = true;
  Deliver(stream);
}

void GrpcClientSession::Deliver(StreamId stream) {
  Call* call = Find(stream);
  while (call != nullptr && !call->paused) {
    std::string_view message;
    const Result<MessageReader::Next> next = call->reader.Read(&message);
    if (!next.ok()) return FailToRead(stream, next.status());
    if (*next == MessageReader::Next::kNeedMore) break;
    if (call->observer->OnMessage(message) == Flow::kPause) call->paused = true;
  }
  if (call == nullptr || call->paused) return;
  http2_.Consume(stream, std::exchange(call->held_bytes, 0));
  if (!call->peer_ended) return;
  if (!call->has_status) return Fail(stream, Unknown("the server ended the call without a status"));
  if (call->status.ok() && call->reader.buffered_bytes() > 0) {
    return Fail(stream, Internal("the response ended inside a message"));
  }
  // The server has finished, so it needs no more messages from this side.
  if (!call->writes_closed) http2_.Reset(stream, Http2Error::kCancel);
  Done(stream, call->status, call->trailers);
}

void GrpcClientSession::OnWritable(StreamId stream) {
  if (Call* call = Find(stream)) call->observer->OnWritable();
}

void GrpcClientSession::OnClosed(StreamId stream, uint32_t error_code) {
  Call* call = Find(stream);
  if (call == nullptr) return;
  // The response is complete, and only its reader is slow.
  if (call->peer_ended && call->has_status) return;
  if (call->has_status) return Done(stream, call->status, call->trailers);
  if (call->is_cancelled) return;
  std::string text = "the server reset the call, HTTP/2 error " + std::to_string(error_code);
  if (!http2_.goaway_text().empty())
    text += ": " + ToPrintable(http2_.goaway_text(), kShownBytesMax);
  Done(stream, Status(CodeOfHttp2Error(error_code), std::move(text)), LostAnswer());
}

// ---- the end of a call ----

void GrpcClientSession::Fail(StreamId stream, const Status& status) {
  http2_.Reset(stream, Http2Error::kCancel);
  Done(stream, status, {});
}

// The details of the reader's error would describe a refused request, so they are left out.
void GrpcClientSession::FailToRead(StreamId stream, const Status& status) {
  http2_.Reset(stream, Http2Error::kCancel);
  Done(stream, {status.code(), std::string(status.message())}, LostAnswer());
}

void GrpcClientSession::Done(StreamId stream, const Status& status, const Metadata& trailers) {
  Calls::node_type node = calls_.extract(stream.value());
  if (node.empty()) return;
  Call& call = node.mapped();
  if (call.deadline_us != 0) deadlines_.erase({call.deadline_us, stream.value()});
  http2_.Consume(stream, std::exchange(call.held_bytes, 0));
  past_calls_.push_back(std::move(node));
  call.observer->OnDone(status, trailers);
}

GrpcClientSession::Call* GrpcClientSession::Find(StreamId stream) {
  const auto found = calls_.find(stream.value());
  return found == calls_.end() ? nullptr : &found->second;
}

void GrpcClientSession::Touch() {
  if (!driving_) host_->WantsFlush();
}

void GrpcClientSession::EndDrive() {
  bool worked = false;
  while (!resumed_.empty() || !cancelled_.empty() || !roomy_.empty()) {
    worked = true;
    for (const StreamId stream : std::exchange(cancelled_, {})) {
      Done(stream, Cancelled("the call was cancelled"), {});
    }
    for (const StreamId stream : std::exchange(resumed_, {})) Deliver(stream);
    for (const StreamId stream : std::exchange(roomy_, {})) OnWritable(stream);
  }
  if (worked) host_->WantsFlush();
  driving_ = false;
  // An observer's destructor may end other calls, which adds to the list.
  std::exchange(past_calls_, {}).clear();
}

}  // namespace keel::net
