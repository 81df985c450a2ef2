// This file holds the part of GrpcServerSession that frames responses.
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "net/rpc/error_details.h"
#include "net/transport/grpc_server_session.h"
#include "net/transport/grpc_wire.h"
#include "net/transport/gzip.h"

namespace keel::net {

namespace {

constexpr size_t kStatusMessageBytesMax = 8 * 1024;
// A client that keeps calling a fenced member must not need a new connection for each call.
constexpr uint64_t kConnectionLifeUsMin = 500'000;
constexpr std::array<Metadata::Field, 2> kResponseHeaders = {
    {{":status", "200"}, {"content-type", "application/grpc"}}};

}  // namespace

WriteResult GrpcServerSession::Write(CallId id, Payload message) {
  if (BatchStream* batch = FindBatchOf(id.stream))
    return batch->Write(id.stream, std::move(message));
  Call* call = Find(id.stream);
  if (call == nullptr) return WriteResult::kGone;
  Touch();
  if (call->missing_bytes > 0) return SendPart(id.stream, call, std::move(message));
  return SendMessage(id.stream, call, std::move(message), false);
}

void GrpcServerSession::Finish(CallId id, Ending ending) {
  if (BatchStream* batch = FindBatchOf(id.stream))
    return batch->Finish(id.stream, std::move(ending));
  Call* call = Find(id.stream);
  if (call == nullptr) return;
  if (ending.has_message && ending.status.ok() &&
      SendMessage(id.stream, call, std::move(ending.message), true) == WriteResult::kRefused) {
    // The status must not say that the request was refused, because the request may have taken
    // effect.
    ending.status = Unavailable(
        "the response was dropped because too much data waits to be sent on this connection; the "
        "request may have taken effect");
  }
  SendEnd(id.stream, *call, ending.status, ending.trailers);
  Forget(id.stream, ending.status.code());
  Touch();
}

void GrpcServerSession::ResumeReads(CallId id) {
  Call* call = Find(id.stream);
  if (call == nullptr || !call->paused) return;
  call->paused = false;
  resumed_.push_back(id.stream);
  // A handler must not be called from inside one of its own functions.
  if (driving_) return;
  driving_ = true;
  EndDrive();
}

bool GrpcServerSession::IsOpen(CallId id) const {
  const BatchStream* const batch = FindBatchOf(id.stream);
  return batch != nullptr ? batch->IsOpen(id.stream) : Find(id.stream) != nullptr;
}

bool GrpcServerSession::IsSending(CallId id) const {
  const BatchStream* const batch = FindBatchOf(id.stream);
  return batch != nullptr ? batch->IsSending(id.stream) : http2_.HasQueued(id.stream);
}

void GrpcServerSession::SetOnWritable(CallId id, std::function<void()> on_writable) {
  if (Call* call = Find(id.stream)) call->on_writable = std::move(on_writable);
}

bool GrpcServerSession::CheckRoom(CallId id) { return http2_.CheckRoom(id.stream); }

void GrpcServerSession::SetHandlerBytes(CallId id, size_t size_bytes) {
  Call* call = Find(id.stream);
  if (call == nullptr) return;
  handlers_bytes_ += size_bytes - std::exchange(call->handler_bytes, size_bytes);
  Touch();
}

// Parts are never compressed, because the size of a compressed message is known only at its end.
bool GrpcServerSession::TakesParts(CallId id) const { return Find(id.stream) != nullptr; }

void GrpcServerSession::BeginParts(CallId id, size_t message_bytes) {
  Call* call = Find(id.stream);
  if (call == nullptr) return;
  KEEL_CHECK(call->missing_bytes == 0 && message_bytes > 0 && message_bytes <= kMessageBytesMax)
      << "cannot begin a message of " << message_bytes << " bytes";
  call->message_bytes = message_bytes;
  call->missing_bytes = message_bytes;
}

WriteResult GrpcServerSession::SendPart(StreamId stream, Call* call, Payload part) {
  const size_t part_bytes = part.size();
  KEEL_CHECK(part_bytes > 0 && part_bytes <= call->missing_bytes)
      << "a part has " << part_bytes << " bytes, but " << call->missing_bytes << " are missing";
  if (!call->headers_sent) SendHeaders(stream, call);
  const MessageHead head(call->message_bytes, false);
  const bool is_first = call->missing_bytes == call->message_bytes;
  const WriteResult result = http2_.Send(
      stream, {.head = is_first ? head.view() : std::string_view(), .body = std::move(part)});
  if (result != WriteResult::kMore && result != WriteResult::kFull) return result;
  call->missing_bytes -= part_bytes;
  if (call->missing_bytes == 0 && call->counts != nullptr) {
    options_.counts->Send(call->counts, call->message_bytes);
  }
  return result;
}

void GrpcServerSession::SendHeaders(StreamId stream, Call* call) {
  call->headers_sent = true;
  if (!call->accepts_gzip) return http2_.Respond(stream, kResponseHeaders, false);
  std::vector<Metadata::Field> fields(kResponseHeaders.begin(), kResponseHeaders.end());
  fields.push_back({"grpc-encoding", "gzip"});
  http2_.Respond(stream, fields, false);
}

WriteResult GrpcServerSession::SendMessage(StreamId stream, Call* call, Payload message,
                                           bool last) {
  if (!call->headers_sent) SendHeaders(stream, call);
  const bool compress = call->accepts_gzip && message.size() >= options_.compress_bytes_min &&
                        environment_.registry->MayCompress(message.size(), now_us_);
  const size_t plain_bytes = message.size();
  if (compress) message = Payload::Of(Gzip(message.view()));
  const MessageHead head(message.size(), compress);
  const WriteResult result =
      http2_.Send(stream, {.head = head.view(), .body = std::move(message), .last = last});
  const bool is_taken = result == WriteResult::kMore || result == WriteResult::kFull;
  if (is_taken && call->counts != nullptr)
    options_.counts->Send(call->counts, call->CountedBytes(plain_bytes));
  return result;
}

WriteResult GrpcServerSession::SendBatch(StreamId carrier, Payload message) {
  return SendMessage(carrier, Find(carrier), std::move(message), true);
}

void GrpcServerSession::RequestFlush() {
  if (!std::exchange(batches_need_flush_, true)) Touch();
}

void GrpcServerSession::OnMergedCallFailed(const Status& failure) {
  CountRefusal(failure.code());
  DrainIfFenced(failure);
}

void GrpcServerSession::DrainIfFenced(const Status& status) {
  if (AdvisesOtherCluster(status) && now_us_ >= opened_us_ + kConnectionLifeUsMin)
    StartDrain(now_us_);
}

void GrpcServerSession::SendEnd(StreamId stream, const Call& call, const Status& status,
                                const Metadata& trailers) {
  // Clients report trailers within a message as INTERNAL, whatever their status. But they report
  // REFUSED_STREAM as UNAVAILABLE, and try again.
  if (call.missing_bytes > 0 && call.missing_bytes < call.message_bytes) {
    const bool may_retry = status.code() == Code::kUnavailable;
    return http2_.Reset(stream,
                        may_retry ? Http2Error::kRefusedStream : Http2Error::kInternalError);
  }
  DrainIfFenced(status);
  // Cut long messages: a client that limits the size of headers would otherwise lose the status.
  const std::string text = PercentEncode(status.message().substr(0, kStatusMessageBytesMax));
  const std::string details =
      call.wants_details && !status.ok() ? EncodeDetailsTrailer(status) : std::string();
  if (call.headers_sent) {
    Metadata fields;
    fields.Add({"grpc-status", CodeNumber(status.code())});
    if (!text.empty()) fields.Add({"grpc-message", text});
    if (!details.empty()) fields.Add({kDetailsTrailer, details});
    for (size_t i = 0; i < trailers.size(); ++i) {
      if (Metadata::MaySend(trailers[i])) fields.Add(trailers[i]);
    }
    return http2_.End(stream, std::move(fields));
  }
  std::vector<Metadata::Field> fields(kResponseHeaders.begin(), kResponseHeaders.end());
  fields.push_back({"grpc-status", CodeNumber(status.code())});
  if (!text.empty()) fields.push_back({"grpc-message", text});
  if (!details.empty()) fields.push_back({kDetailsTrailer, details});
  if (status.code() == Code::kUnimplemented) {
    fields.push_back({"grpc-accept-encoding", "identity,gzip"});
  }
  for (size_t i = 0; i < trailers.size(); ++i) {
    if (Metadata::MaySend(trailers[i])) fields.push_back(trailers[i]);
  }
  http2_.Respond(stream, fields, true);
}

}  // namespace keel::net
