#include "net/transport/grpc_server_session.h"

#include <algorithm>
#include <array>
#include <functional>
#include <optional>

#include "api/errors/errors.h"
#include "base/bytes.h"
#include "net/rpc/error_details.h"
#include "net/transport/grpc_wire.h"

namespace keel::net {

namespace {

// Refusing a call costs CPU time, so the session pauses reading when a connection exceeds a burst
// of 10,000 refusals and then 2,500 per second. The pauses are short, because the connection also
// carries pings and lease renewals.
constexpr uint64_t kUsPerRefusal = 400;
constexpr uint64_t kRefusalBurstUs = 4'000'000;
constexpr uint64_t kRefusalPauseUsMax = 100'000;
// Estimates the memory of a stream's handler, without its copy of the headers.
constexpr size_t kIdleHandlerBytes = 3 * 1024;
// Estimates the memory of a running merged call in the transport.
constexpr size_t kMergedCallBytes = 256;
// Each stream of merged calls has buffers of its own. A client needs two, and a proxy more.
constexpr size_t kBatchStreamsMax = 16;

Status TooManyIncomplete() {
  return WithDetails(ResourceExhausted("too many requests on this connection are incomplete"),
                     {.kind = ErrorKind::kUnavailable,
                      .retry = ErrorRetry::kLater,
                      .effect = ErrorEffect::kNotByThisAttempt});
}

}  // namespace

GrpcServerSession::GrpcServerSession(const GrpcServerOptions& options, Environment environment,
                                     uint64_t now_us)
    : options_(options),
      environment_(std::move(environment)),
      id_(environment_.registry->Add(static_cast<CallSink*>(this))),
      http2_(options_.http2, this, now_us),
      now_us_(now_us) {}

GrpcServerSession::~GrpcServerSession() { environment_.registry->Remove(id_); }

// ---- Session ----

void GrpcServerSession::Receive(std::string_view bytes, uint64_t now_us) {
  now_us_ = now_us;
  if (options_.counts != nullptr) received_us_ = options_.counts->NowUs();
  driving_ = true;
  http2_.Receive(bytes, now_us);
  EndDrive();
}

void GrpcServerSession::Produce(OutputQueue* out) {
  driving_ = true;
  batches_need_flush_ = false;
  // A stream may remove itself.
  for (size_t i = batches_.size(); i > 0; --i) batches_[i - 1]->Flush();
  http2_.Produce(out);
  EndDrive();
  // A handler that has got room for its output may have caused the end of a merged call.
  if (batches_need_flush_) Touch();
}

void GrpcServerSession::OnTime(uint64_t now_us) {
  now_us_ = now_us;
  driving_ = true;
  http2_.OnTime(now_us);
  while (!deadlines_.empty()) {
    const auto [deadline_us, stream] = deadlines_.front();
    const bool is_open = IsOpen({id_, stream});
    if (deadline_us > now_us && is_open) break;
    std::pop_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
    deadlines_.pop_back();
    if (is_open) Abort(stream, DeadlineExceeded("the call's deadline has passed"));
  }
  EndDrive();
}

uint64_t GrpcServerSession::NextWakeUs() const {
  const uint64_t deadline_us = deadlines_.empty() ? kNever : deadlines_.front().first;
  return std::min({deadline_us, http2_.NextWakeUs(), WantsInput() ? kNever : ReadsAgainUs()});
}

uint64_t GrpcServerSession::ReadsAgainUs() const {
  return refusals_paid_us_ - std::min(refusals_paid_us_, kRefusalBurstUs);
}

void GrpcServerSession::StartDrain(uint64_t now_us) {
  is_draining_ = true;
  http2_.StartDrain(now_us);
  RequestFlush();
  Touch();
}

void GrpcServerSession::OnTransportClosed(const Status& reason) {
  driving_ = true;
  pages_.reset();
  for (const StreamId stream : calls_.Streams()) {
    // A handler may end other calls when it is cancelled.
    const Call* call = Find(stream);
    if (call == nullptr) continue;
    CallHandler* handler = call->handler.get();
    Forget(stream, Code::kCancelled);
    if (handler != nullptr) handler->OnCancelled(reason);
  }
  EndDrive();
}

Session::CloseReason GrpcServerSession::close_reason() const {
  if (http2_.failure().empty()) return {};
  return {.word = http2_.failure_reason(), .detail = http2_.failure()};
}

Session::MemoryUsage GrpcServerSession::memory_usage() const {
  const size_t pages_bytes = pages_ == nullptr ? 0 : pages_->held_bytes();
  return {.requests_bytes = requests_bytes_ + http2_.held_bytes() + pages_bytes,
          .answers_bytes = http2_.queued_bytes() + handlers_bytes_ + merged_.unsent_bytes,
          .overhead_bytes =
              headers_bytes_ + http2_.overhead_bytes() + merged_.running * kMergedCallBytes};
}

bool GrpcServerSession::CheckClientReads(CallId /*call*/) {
  if (http2_.Challenge()) Touch();
  return http2_.peer_reads();
}

// ---- receiving requests ----

void GrpcServerSession::OnHeaders(StreamId stream, Block block, const Metadata& fields) {
  // gRPC defines no trailers for requests.
  if (block == Block::kTrailers || block == Block::kTrailersTooLarge) return;
  has_had_request_ = true;
  if (block != Block::kFirstTooLarge && ServeHttp(stream, fields)) return;
  Call* call = calls_.Add(stream);
  call->request = fields;
  call->wants_details = WantsErrorDetails(fields.Find(":path").value_or(""), fields);
  headers_bytes_ += call->request->MemoryBytes();
  const Status admitted = block == Block::kFirstTooLarge
                              ? ResourceExhausted("the request's headers are too large")
                              : ParseRequestHeaders(stream, *call->request, call);
  if (options_.counts != nullptr) {
    call->counts = options_.counts->Begin(call->method, *call->request);
    call->began_us = received_us_;
  }
  if (!admitted.ok()) return Abort(stream, admitted);
  Begin(stream, call);
}

uint64_t GrpcServerSession::SetTimeout(StreamId call, uint64_t timeout_us) {
  if (deadlines_.size() >= 2 * (calls_.size() + merged_.running)) {
    std::erase_if(deadlines_, [this](const auto& entry) { return !IsOpen({id_, entry.second}); });
    std::make_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
  }
  deadlines_.emplace_back(now_us_ + timeout_us, call);
  std::push_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
  return now_us_ + timeout_us;
}

bool GrpcServerSession::ServeHttp(StreamId stream, const Metadata& fields) {
  const bool is_post = fields.Find(":method") == "POST";
  const std::string_view type = fields.Find("content-type").value_or(std::string_view());
  if (is_post && IsGrpcContentType(type)) return false;
  const std::string_view path = fields.Find(":path").value_or(std::string_view());
  const bool is_connect = type == kConnectType || type == kConnectStreamType;
  if (environment_.http != nullptr && (is_connect || environment_.methods->Find(path) == nullptr)) {
    if (pages_ == nullptr) {
      pages_ = std::make_unique<Http2Pages>(Http2Pages::Environment{
          .table = environment_.http,
          .registry = environment_.registry,
          .host = environment_.host,
          .http2 = &http2_,
          .peer = {environment_.peer, environment_.certificate_name, environment_.certificate_key},
          .body_bytes_max = environment_.http_body_bytes_max});
    }
    pages_->Begin(stream, fields);
    return true;
  }
  const std::string_view status = is_post ? "415" : "405";
  const std::array<Metadata::Field, 1> answer = {{{":status", status}}};
  http2_.Respond(stream, answer, true);
  return true;
}

Status GrpcServerSession::ParseRequestHeaders(StreamId stream, const Metadata& fields, Call* call) {
  const std::string_view path = fields.Find(":path").value_or(std::string_view());
  call->method = environment_.methods->Find(path);
  if (call->method == nullptr) return environment_.methods->UnimplementedStatus(path);
  if (const auto timeout = fields.Find("grpc-timeout")) {
    const std::optional<uint64_t> timeout_us = ParseTimeoutUs(*timeout);
    if (!timeout_us) {
      return Internal("malformed grpc-timeout: " + ToPrintable(*timeout, kShownBytesMax));
    }
    call->deadline_us = SetTimeout(stream, *timeout_us);
  }
  const std::string_view encoding = fields.Find("grpc-encoding").value_or("identity");
  if (encoding != "identity" && encoding != "gzip") {
    return Unimplemented("grpc-encoding is not supported: " +
                         ToPrintable(encoding, kShownBytesMax));
  }
  // Respond in the encoding of the request, as gRPC's own servers do.
  call->accepts_gzip =
      encoding == "gzip" &&
      AcceptsEncoding(fields.Find("grpc-accept-encoding").value_or("gzip"), "gzip");
  const bool is_batch = path == kBatchPath;
  // A few compressed bytes could start thousands of calls.
  if (is_batch && encoding != "identity") return Unimplemented("merged calls cannot be compressed");
  if (is_batch && (MustGiveWay() || batches_.size() >= kBatchStreamsMax))
    return Unimplemented("this connection has no room for merged calls; send single calls");
  const size_t bytes_max = is_batch ? kBatchBytesMax : options_.message_bytes_max.bytes();
  call->reader =
      MessageReader({.message_bytes_max = bytes_max,
                     .encoding = encoding == "gzip" ? MessageReader::Encoding::kGzip
                                                    : MessageReader::Encoding::kIdentity});
  return {};
}

void GrpcServerSession::Begin(StreamId stream, Call* call) {
  if (!std::holds_alternative<StreamingMethod>(*call->method)) return;
  std::unique_ptr<CallHandler> handler = MakeHandler(stream, call);
  // The factory may already have finished the call.
  call = Find(stream);
  if (call == nullptr) return;
  if (handler == nullptr)
    return Abort(stream, Internal("the method returned no handler for the call"));
  call->handler = std::move(handler);
  call->idle_handler_bytes = kIdleHandlerBytes + call->request->MemoryBytes();
  headers_bytes_ += call->idle_handler_bytes;
  ReleaseHeaders(call);
}

std::unique_ptr<CallHandler> GrpcServerSession::MakeHandler(StreamId stream, Call* call) {
  const CallContext context = ContextOf(*call);
  if (context.path != kBatchPath) {
    const ServerCall handle(environment_.registry, {id_, stream});
    return std::get<StreamingMethod>(*call->method)(handle, context);
  }
  auto batch =
      std::make_unique<BatchStream>(BatchStream::Environment{.host = this,
                                                             .totals = &merged_,
                                                             .methods = environment_.methods,
                                                             .sink = environment_.registry,
                                                             .counts = options_.counts,
                                                             .carrier = {id_, stream}},
                                    context);
  call->batch = batches_.emplace_back(batch.get());
  return batch;
}

void GrpcServerSession::OnData(StreamId stream, std::string_view bytes) {
  Call* call = Find(stream);
  if (call == nullptr && IsPage(stream)) return pages_->OnData(stream, bytes);
  if (call == nullptr) return http2_.Consume(stream, bytes.size());
  if (call->handler == nullptr) return TakeUnary(stream, call, bytes);
  call->reader.Append(bytes);
  call->held_bytes += bytes.size();
  Deliver(stream);
}

// The flow-control window is returned at once, so that requests cannot block each other. A request
// that does not fit is refused at its first bytes, and an accepted one can always be completed.
void GrpcServerSession::TakeUnary(StreamId stream, Call* call, std::string_view bytes) {
  http2_.Consume(stream, bytes.size());
  call->reader.Append(bytes);
  call->request_bytes += bytes.size();
  requests_bytes_ += bytes.size();
  if (const Status wrong = CheckUnary(call); !wrong.ok()) Abort(stream, wrong);
}

// A unary request is complete only at its end. One that is too large or malformed is refused
// earlier, so that its bytes need not be kept.
Status GrpcServerSession::CheckUnary(Call* call) {
  KEEL_RETURN_IF_ERROR(call->reader.CheckHead());
  const std::optional<size_t> announced = call->reader.announced_bytes();
  if (!announced) return {};
  if (call->reader.buffered_bytes() > *announced) {
    return Internal("a unary request carries more than one message");
  }
  if (call->reserved_bytes != 0) return {};
  if (reserved_bytes_ > 0 && reserved_bytes_ + *announced > options_.requests_bytes_max) {
    return TooManyIncomplete();
  }
  call->reserved_bytes = *announced;
  reserved_bytes_ += *announced;
  return {};
}

void GrpcServerSession::ReleaseRequest(Call* call) {
  requests_bytes_ -= std::exchange(call->request_bytes, 0);
  reserved_bytes_ -= std::exchange(call->reserved_bytes, 0);
}

void GrpcServerSession::ReleaseHeaders(Call* call) {
  if (call->request) headers_bytes_ -= std::exchange(call->request, {})->MemoryBytes();
}

void GrpcServerSession::OnEnd(StreamId stream) {
  Call* call = Find(stream);
  if (call == nullptr && IsPage(stream)) return pages_->OnEnd(stream);
  if (call == nullptr) return;
  call->peer_ended = true;
  if (call->handler != nullptr) return Deliver(stream);
  if (waiting_.empty() && HasRoomForAnswers()) return RunUnary(stream, call);
  waiting_.PushBack(stream);
  // Cancelled requests are normally skipped when their turn comes. A client that reads nothing
  // delays that turn for ever, and could make the queue grow by cancelling requests, so remove them
  // here.
  if (waiting_.size() <= 2 * calls_.size()) return;
  waiting_.RemoveIf([this](StreamId each) { return Find(each) == nullptr; });
}

bool GrpcServerSession::HasRoomForAnswers() const {
  return http2_.queued_bytes() + merged_.unsent_bytes < options_.answers_bytes_max;
}

bool GrpcServerSession::HasRoomForCall() const {
  return waiting_.empty() && HasRoomForAnswers() &&
         calls_.size() + merged_.running < options_.http2.streams_max;
}

void GrpcServerSession::RunWaiting() {
  while (!waiting_.empty() && HasRoomForAnswers()) {
    const StreamId stream = waiting_.PopFront();
    Call* call = Find(stream);
    if (call == nullptr) continue;
    RunUnary(stream, call);
    environment_.host->WantsFlush();
  }
}

void GrpcServerSession::RunUnary(StreamId stream, Call* call) {
  ReleaseRequest(call);
  std::string_view message;
  const Result<MessageReader::Next> next = ReadMessage(call, &message);
  if (!next.ok()) return Abort(stream, next.status());
  if (*next == MessageReader::Next::kNeedMore) {
    return Abort(stream, Internal("the request ended before its message"));
  }
  const ServerCall handle(environment_.registry, {id_, stream});
  std::get<UnaryMethod> (*call->method)(handle, ContextOf(*call), message);
  // The method has copied the request, and its response may take long, so free the memory now.
  call = Find(stream);
  if (call == nullptr) return;
  call->reader.Clear();
  ReleaseHeaders(call);
}

Result<MessageReader::Next> GrpcServerSession::ReadMessage(Call* call, std::string_view* message) {
  Result<MessageReader::Next> next = call->reader.Read(message);
  inflated_bytes_ += call->reader.TakeInflatedBytes();
  const bool is_there = next.ok() && *next == MessageReader::Next::kMessage;
  if (is_there && call->counts != nullptr)
    options_.counts->Receive(call->counts, call->CountedBytes(message->size()));
  return next;
}

void GrpcServerSession::Deliver(StreamId stream) {
  // The handler may end the call inside any of its functions, so look the call up each time.
  Call* call = Find(stream);
  while (call != nullptr && call->handler != nullptr && !call->paused) {
    std::string_view message;
    const Result<MessageReader::Next> next = ReadMessage(call, &message);
    if (!next.ok()) return Abort(stream, next.status());
    if (*next == MessageReader::Next::kNeedMore) break;
    ReleaseRequest(call);
    const Flow flow = call->handler->OnMessage(message);
    call = Find(stream);
    if (call == nullptr) return;
    call->reader.DropMessage();
    call->paused = flow == Flow::kPause;
  }
  if (call == nullptr || call->paused || call->handler == nullptr) return;
  http2_.Consume(stream, std::exchange(call->held_bytes, 0));
  // Flow control no longer counts these bytes, because a message may be larger than the window.
  ReleaseRequest(call);
  call->request_bytes = call->reader.buffered_bytes();
  requests_bytes_ += call->request_bytes;
  if (call->request_bytes > 0 && call->request_bytes < requests_bytes_ &&
      requests_bytes_ > options_.requests_bytes_max) {
    return Abort(stream, TooManyIncomplete());
  }
  if (!call->peer_ended || call->half_close_delivered) return;
  if (call->reader.buffered_bytes() > 0) {
    return Abort(stream, Internal("the request ended inside a message"));
  }
  call->half_close_delivered = true;
  call->handler->OnHalfClose();
}

void GrpcServerSession::OnWritable(StreamId stream) {
  Call* call = Find(stream);
  if (call == nullptr && IsPage(stream)) return pages_->OnWritable(stream);
  if (call == nullptr) return;
  if (call->handler != nullptr) return call->handler->OnWritable();
  if (call->on_writable) call->on_writable();
}

void GrpcServerSession::OnClosed(StreamId stream, uint32_t error_code) {
  Call* call = Find(stream);
  if (call == nullptr && IsPage(stream)) return pages_->OnClosed(stream);
  if (call == nullptr) return;
  CallHandler* handler = call->handler.get();
  Forget(stream, Code::kCancelled);
  if (handler == nullptr) return;
  handler->OnCancelled(
      Cancelled("the client reset the call, HTTP/2 error " + std::to_string(error_code)));
}

// ---- the end of a call ----

void GrpcServerSession::Abort(StreamId stream, const Status& status) {
  if (BatchStream* batch = FindBatchOf(stream)) return batch->Finish(stream, {.status = status});
  Call* call = Find(stream);
  if (call == nullptr) return;
  if (http2_.HasQueued(stream) || call->missing_bytes > 0) {
    // The status would wait behind data that the client does not read, or cut a message short.
    http2_.Reset(stream, Http2Error::kCancel);
  } else {
    SendEnd(stream, *call, status, {});
  }
  CallHandler* handler = call->handler.get();
  Forget(stream, status.code());
  if (handler != nullptr) handler->OnCancelled(status);
  Touch();
}

void GrpcServerSession::Forget(StreamId stream, Code code) {
  std::unique_ptr<Call> call = calls_.Remove(stream);
  if (call->batch != nullptr) std::erase(batches_, call->batch);
  CountRefusal(code);
  if (call->counts != nullptr) options_.counts->End(call->counts, code, call->began_us);
  if (calls_.empty()) deadlines_ = decltype(deadlines_)();
  http2_.Consume(stream, std::exchange(call->held_bytes, 0));
  ReleaseRequest(call.get());
  handlers_bytes_ -= call->handler_bytes;
  headers_bytes_ -= call->idle_handler_bytes;
  if (call->request) headers_bytes_ -= call->request->MemoryBytes();
  const bool may_be_in_use = driving_ || call->handler != nullptr || call->on_writable;
  if (may_be_in_use) past_calls_.push_back(std::move(call));
}

void GrpcServerSession::CountRefusal(Code code) {
  if (code != Code::kResourceExhausted) return;
  ++refusals_;
  refusals_paid_us_ = std::min(std::max(refusals_paid_us_, now_us_) + kUsPerRefusal,
                               now_us_ + kRefusalBurstUs + kRefusalPauseUsMax);
}

void GrpcServerSession::EndDrive() {
  RunWaiting();
  while (!resumed_.empty()) {
    for (const StreamId stream : std::exchange(resumed_, {})) Deliver(stream);
    environment_.host->WantsFlush();
  }
  driving_ = false;
  // A handler's destructor may end other calls, which adds to the list.
  std::exchange(past_calls_, {}).clear();
}

CallContext GrpcServerSession::ContextOf(const Call& call) const {
  return {.path = call.request->Find(":path").value_or(std::string_view()),
          .metadata = *call.request,
          .peer = environment_.peer,
          .certificate_name = environment_.certificate_name,
          .certificate_key = environment_.certificate_key,
          .deadline_us = call.deadline_us};
}

void GrpcServerSession::Touch() {
  if (!driving_) environment_.host->WantsFlush();
}

}  // namespace keel::net
