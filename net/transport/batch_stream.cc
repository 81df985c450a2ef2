#include "net/transport/batch_stream.h"

#include <google/protobuf/arena.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "api/keel/batch.pb.h"
#include "net/rpc/error_details.h"

namespace keel::net {

namespace {

using BatchReply = api::BatchResponse::Reply;

constexpr size_t kReplyPieceBytes = size_t{16} * 1024;
// With one more piece, a message is still so small that the connection always takes it.
constexpr size_t kFullResponseBytes = size_t{32} * 1024;
// Estimates the memory of a waiting reply, which is more than its framing on the wire.
constexpr size_t kReplyOverheadBytes = 128;
// A client that leaves this many replies unread is not read either.
constexpr size_t kUnsentRepliesMax = 10'000;
// The stream's own fields are examined again for each call, which pays nothing for them.
constexpr size_t kMergedFieldsBytesMax = size_t{8} * 1024;
// gRPC's longest timeout is about this long, and adding it to a clock cannot overflow.
constexpr uint64_t kMergedTimeoutUsMax = uint64_t{1} << 58;

// A proxy that traces gives the stream a span of its own, which is not that of any call in it.
Metadata WithoutTrace(const Metadata& fields) {
  Metadata others;
  for (size_t i = 0; i < fields.size(); ++i) {
    if (fields[i].name != "traceparent") others.Add(fields[i]);
  }
  return others;
}

}  // namespace

BatchStream::BatchStream(const Environment& environment, const CallContext& context)
    : environment_(environment),
      carrier_(environment.sink, environment.carrier),
      stream_fields_(WithoutTrace(context.metadata)),
      context_{.path = {},
               .metadata = fields_,
               .peer = context.peer,
               .certificate_name = context.certificate_name,
               .certificate_key = context.certificate_key} {}

// ---- requests ----

Flow BatchStream::OnMessage(std::string_view message) {
  google::protobuf::Arena arena;
  auto& batch = *api::BatchRequest::default_instance().New(&arena);
  if (!batch.ParseFromArray(message.data(), static_cast<int>(message.size())) ||
      std::cmp_greater(batch.calls_size(), kBatchCallsMax) ||
      std::cmp_greater(batch.cancelled_size(), kBatchCancelledMax)) {
    End(InvalidArgument("want a keel.api.BatchRequest with at most " +
                        std::to_string(kBatchCallsMax) + " calls and " +
                        std::to_string(kBatchCancelledMax) + " cancellations"));
    return Flow::kMore;
  }
  const uint64_t began_us = environment_.counts == nullptr ? 0 : environment_.counts->NowUs();
  for (const api::BatchRequest::Call& request : batch.calls()) Begin(request, began_us);
  for (const uint64_t number : batch.cancelled()) {
    if (number <= last_number_) Drop(KeyOf(number));
  }
  environment_.totals->wasted += static_cast<uint64_t>(batch.cancelled_size());
  owes_message_ |= message.empty();
  environment_.host->RequestFlush();
  return turns_.size() < kUnsentRepliesMax ? Flow::kMore : Flow::kPause;
}

void BatchStream::OnHalfClose() {
  is_half_closed_ = true;
  environment_.host->RequestFlush();
}

bool BatchStream::IsClosing() const {
  return is_half_closed_ || last_number_ > kNumberMax || environment_.host->MustGiveWay();
}

bool BatchStream::ReadFields(std::string_view lines) {
  fields_ = stream_fields_;
  while (!lines.empty()) {
    const size_t end = lines.find('\n');
    const size_t colon = lines.substr(0, end).find(':');
    if (end == std::string_view::npos || colon == std::string_view::npos) return false;
    const Metadata::Field field{lines.substr(0, colon), lines.substr(colon + 1, end - colon - 1)};
    if (!Metadata::MaySend(field)) return false;
    fields_.Add(field);
    lines.remove_prefix(end + 1);
  }
  return fields_.ListBytes() <= kMergedFieldsBytesMax;
}

void BatchStream::Begin(const api::BatchRequest::Call& request, uint64_t began_us) {
  const uint64_t number = ++last_number_;
  Call* const call = calls_.Add(KeyOf(number));
  const MethodTable::Method* const method = environment_.methods->FindMergeable(request.path());
  if (method == nullptr || IsClosing() || !environment_.host->HasRoomForCall() ||
      !ReadFields(request.metadata())) {
    fields_.Clear();
    ++environment_.totals->wasted;
    call->content = BatchReply::RETURNED;
    return QueueReply(number, call);
  }
  call->is_running = true;
  ++environment_.totals->running;
  call->wants_details = WantsErrorDetails(request.path(), fields_);
  if (CallCounts* const counts = environment_.counts) {
    call->counts = counts->Begin(method, fields_);
    call->began_us = began_us;
    counts->CountMerged();
    counts->Receive(call->counts, request.request().size());
  }
  const StreamId id(environment_.carrier.stream.value() << kNumberBits | number);
  const uint64_t timeout_us = std::min<uint64_t>(request.timeout_us(), kMergedTimeoutUsMax);
  context_.path = request.path();
  context_.deadline_us = timeout_us == 0 ? 0 : environment_.host->SetTimeout(id, timeout_us);
  const ServerCall handle(environment_.sink, {environment_.carrier.connection, id});
  std::get<UnaryMethod> (*method)(handle, context_, request.request());
  // Large fields must not stay in memory, where no limit counts them.
  fields_.Clear();
}

// ---- the end of a call ----

bool BatchStream::IsOpen(StreamId id) const {
  const Call* const call = calls_.Find(KeyOf(NumberOf(id)));
  return call != nullptr && call->is_running;
}

bool BatchStream::IsSending(StreamId id) const {
  const Call* const call = calls_.Find(KeyOf(NumberOf(id)));
  return call != nullptr && !call->is_running;
}

// A long read writes its response, and finishes the call right afterwards.
WriteResult BatchStream::Write(StreamId id, Payload message) {
  if (!IsOpen(id)) return WriteResult::kGone;
  Call* const call = calls_.Find(KeyOf(NumberOf(id)));
  if (std::exchange(call->has_response, true)) {
    Finish(id, {.status = Internal("a merged call can have only one response")});
    return WriteResult::kGone;
  }
  call->reply = std::move(message);
  return WriteResult::kMore;
}

void BatchStream::Finish(StreamId id, CallSink::Ending ending) {
  Call* const call = calls_.Find(KeyOf(NumberOf(id)));
  if (call == nullptr || !call->is_running) return;
  StopRunning(call, ending.status.code());
  if (ending.status.ok()) {
    if (ending.has_message) call->reply = std::move(ending.message);
    if (call->counts != nullptr) environment_.counts->Send(call->counts, call->reply.size());
  } else {
    call->content = BatchReply::ERROR;
    call->reply = Payload::Of(EncodeStatus(ending.status, call->wants_details));
    environment_.host->OnMergedCallFailed(ending.status);
  }
  QueueReply(NumberOf(id), call);
}

void BatchStream::StopRunning(Call* call, Code code) {
  call->is_running = false;
  --environment_.totals->running;
  if (call->counts != nullptr) environment_.counts->End(call->counts, code, call->began_us);
}

void BatchStream::QueueReply(uint64_t number, Call* call) {
  environment_.totals->unsent_bytes += kReplyOverheadBytes + call->reply.size();
  turns_.PushBack(number);
  environment_.host->RequestFlush();
}

void BatchStream::Drop(StreamId key) {
  const std::unique_ptr<Call> call = calls_.Remove(key);
  if (call == nullptr) return;
  if (call->is_running) return StopRunning(call.get(), Code::kCancelled);
  environment_.totals->unsent_bytes -= kReplyOverheadBytes + call->reply.size();
}

void BatchStream::DropCalls() {
  for (const StreamId key : calls_.Streams()) Drop(key);
}

void BatchStream::End(Status status) {
  DropCalls();
  carrier_.Finish(std::move(status));
}

// ---- replies ----

void BatchStream::OnWritable() {
  is_full_ = false;
  Flush();
}

void BatchStream::Flush() {
  while (!is_full_ && (owes_message_ || !turns_.empty())) {
    google::protobuf::Arena arena;
    auto* const response = api::BatchResponse::default_instance().New(&arena);
    TakeReplies(response);
    owes_message_ = false;
    const WriteResult result = environment_.host->SendBatch(
        environment_.carrier.stream, Payload::Of(response->SerializeAsString()));
    is_full_ = result == WriteResult::kFull;
    if (result != WriteResult::kMore && !is_full_)
      return End(Unavailable("the connection takes no more replies"));
  }
  if (IsClosing() && calls_.empty()) return End(Status());
  if (turns_.size() < kUnsentRepliesMax) carrier_.ResumeReads();
}

void BatchStream::TakeReplies(api::BatchResponse* response) {
  for (size_t size_bytes = 0; size_bytes < kFullResponseBytes && !turns_.empty();) {
    const uint64_t number = turns_.PopFront();
    Call* const call = calls_.Find(KeyOf(number));
    if (call == nullptr) continue;
    const std::string_view piece = call->reply.view().substr(call->sent_bytes, kReplyPieceBytes);
    call->sent_bytes += piece.size();
    size_bytes += kReplyOverheadBytes + piece.size();
    const bool is_last = call->sent_bytes == call->reply.size();
    BatchReply* const reply = response->add_replies();
    reply->set_call(number);
    reply->set_content(is_last ? static_cast<BatchReply::Content>(call->content)
                               : BatchReply::PIECE);
    reply->mutable_data()->assign(piece);
    is_last ? Drop(KeyOf(number)) : turns_.PushBack(number);
  }
}

}  // namespace keel::net
