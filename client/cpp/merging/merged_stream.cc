#include "client/cpp/merging/merged_stream.h"

#include <google/protobuf/arena.h>

#include <algorithm>
#include <utility>

#include "api/keel/batch.pb.h"
#include "api/keel/errors.pb.h"
#include "base/text.h"
#include "net/rpc/error_details.h"
#include "net/rpc/method_table.h"
#include "net/transport/batch_stream.h"

namespace keel {

namespace {

using MergedReply = api::BatchResponse::Reply;

constexpr uint64_t kStreamCheckUs = 400'000;
// A stream takes no more calls if none has succeeded for so long. It is idle, or has stalled, or a
// load balancer has tied it to a member that cannot serve.
constexpr uint32_t kUselessChecks = 5;
// The calls of a stream fail if it owes a reply, and receives nothing for so long.
constexpr uint32_t kStalledChecks = 12;
// A stream keeps its connection open, which a proxy that reloads may want to close.
constexpr uint32_t kLifetimeChecks = 150;
// The tags, lengths and numbers of a call or of a cancellation take at most this many bytes.
constexpr size_t kFramingBytesMax = 32;

std::string EncodeLines(const net::Metadata& metadata) {
  std::string lines;
  lines.reserve(metadata.ListBytes());
  for (size_t i = 0; i < metadata.size(); ++i) {
    const net::Metadata::Field field = metadata[i];
    if (!net::Metadata::MaySend(field)) continue;
    lines.append(field.name).append(1, ':').append(field.value).append(1, '\n');
  }
  return lines;
}

// Returns the error that a single call would have got.
Status DecodeMergedError(std::string_view encoded) {
  api::ErrorTrailer error;
  if (!error.ParseFromArray(encoded.data(), static_cast<int>(encoded.size())) ||
      error.code() <= 0 || error.code() > static_cast<int>(Code::kUnauthenticated)) {
    return Internal("the server's reply to a merged call is invalid");
  }
  return net::DecodeDetailsTrailer({static_cast<Code>(error.code()), error.message()},
                                   EncodeBase64(encoded));
}

}  // namespace

// The channel owns its observer, which may therefore outlive the stream.
class MergedStream::Observer final : public net::CallObserver {
 public:
  explicit Observer(MergedStream* stream) : stream_(stream), alive_(stream->alive_.Watch()) {}

  void OnPartialMessage() override {
    if (IsWanted()) stream_->OnPartialBatch();
  }
  net::Flow OnMessage(std::string_view message) override {
    if (IsWanted()) stream_->OnBatch(message);
    return net::Flow::kMore;
  }
  void OnWritable() override {
    if (!IsWanted()) return;
    stream_->is_full_ = false;
    stream_->Flush();
  }
  void OnDone(const Status& status, const net::Metadata& /*trailers*/) override {
    if (IsWanted()) stream_->End(status);
  }

 private:
  [[nodiscard]] bool IsWanted() const { return !alive_.expired() && !stream_->HasEnded(); }

  MergedStream* const stream_;
  const std::weak_ptr<const void> alive_;
};

MergedStream::MergedStream(const Environment& environment) : environment_(environment) {
  id_ = environment_.channel->Start({.path = std::string(net::kBatchPath)},
                                    std::make_unique<Observer>(this));
  Flush();
  CheckLater();
}

MergedStream::~MergedStream() {
  environment_.executor->Cancel(timer_);
  if (!HasEnded()) environment_.channel->Cancel(id_);
}

// ---- requests ----

void MergedStream::Add(Call* call) {
  unsent_.emplace_hint(unsent_.end(), call->id, call);
  activity_.has_new_calls = true;
  FlushSoon();
}

void MergedStream::Withdraw(Call* call) {
  unsent_.erase(call->id);
  if (sent_.erase(call->number) == 0) return;
  cancelled_.push_back(call->number);
  FlushSoon();
}

void MergedStream::FlushSoon() {
  if (std::exchange(is_flush_posted_, true)) return;
  environment_.executor->Post(alive_.Guard([this] {
    is_flush_posted_ = false;
    Flush();
  }));
}

void MergedStream::Flush() {
  if (HasEnded()) return;
  // The member answers only an empty batch at once.
  if (owes_ping_ && !is_full_) owes_ping_ = !Send("");
  while (!is_full_ && !(unsent_.empty() && cancelled_.empty())) SendBatch();
  // Until the last reply, the stream may still need to send a ping or a cancellation.
  if (IsClosed() && unsent_.empty() && sent_.empty()) environment_.channel->CloseWrites(id_);
}

void MergedStream::SendBatch() {
  google::protobuf::Arena arena;
  auto& batch = *api::BatchRequest::default_instance().New(&arena);
  const size_t cancellations = std::min(cancelled_.size(), net::kBatchCancelledMax);
  const auto first_cancelled = cancelled_.end() - static_cast<ptrdiff_t>(cancellations);
  batch.mutable_cancelled()->Add(first_cancelled, cancelled_.end());
  size_t size_bytes = cancellations * kFramingBytesMax;
  for (const auto& [id, call] : unsent_) {
    std::string lines = EncodeLines(call->options.metadata);
    size_bytes +=
        kFramingBytesMax + call->options.path.size() + lines.size() + call->request.size();
    if (size_bytes > net::kBatchBytesMax || std::cmp_equal(batch.calls_size(), net::kBatchCallsMax))
      break;
    api::BatchRequest::Call* const packed = batch.add_calls();
    packed->set_path(call->options.path);
    packed->mutable_request()->assign(call->request.view());
    packed->set_metadata(std::move(lines));
    packed->set_timeout_us(environment_.owner->TimeoutUs(*call));
  }
  if (!Send(batch.SerializeAsString())) return;
  cancelled_.erase(first_cancelled, cancelled_.end());
  for (int i = 0; i < batch.calls_size(); ++i) {
    auto node = unsent_.extract(unsent_.begin());
    node.key() = node.mapped()->number = ++last_number_;
    sent_.insert(sent_.end(), std::move(node));
  }
}

bool MergedStream::Send(std::string message) {
  const net::WriteResult result = environment_.channel->Write(id_, Payload::Of(std::move(message)));
  is_full_ = result != net::WriteResult::kMore;
  return result == net::WriteResult::kMore || result == net::WriteResult::kFull;
}

// ---- replies ----

// The bytes may belong to any call. The newest one gets them, because data for an older call would
// excuse a late probe, although a member without a majority may be answering only newer reads.
void MergedStream::OnPartialBatch() {
  activity_.has_received = true;
  if (!sent_.empty()) sent_.rbegin()->second->observer->OnPartialMessage();
}

void MergedStream::OnBatch(std::string_view message) {
  google::protobuf::Arena arena;
  auto& batch = *api::BatchResponse::default_instance().New(&arena);
  if (!batch.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
    return End(Internal("the server's reply is invalid"));
  }
  activity_.has_received = true;
  if (state_ == State::kOpening) state_ = State::kOpen;
  for (const MergedReply& reply : batch.replies()) {
    const auto found = sent_.find(reply.call());
    if (found != sent_.end()) OnReply(found->second, reply.content(), reply.data());
  }
  // The calls that the replies have caused need not wait until the socket has been read dry.
  Flush();
}

void MergedStream::OnReply(Call* call, int content, std::string_view data) {
  Owner* const owner = environment_.owner;
  if (call->pieces.size() + data.size() > environment_.reply_bytes_max) {
    Withdraw(call);
    net::Metadata trailers;
    trailers.Add({net::kAnswerLost, "true"});
    const std::string limit = std::to_string(environment_.reply_bytes_max);
    return owner->OnCallFailed(
        call, ResourceExhausted("the reply is larger than the limit of " + limit + " bytes"),
        trailers);
  }
  if (content == MergedReply::PIECE || !call->pieces.empty()) data = call->pieces.append(data);
  if (content == MergedReply::PIECE) return call->observer->OnPartialMessage();
  sent_.erase(call->number);
  if (content == MergedReply::RETURNED) return owner->OnCallReturned(call);
  if (content != MergedReply::RESPONSE)
    return owner->OnCallFailed(call, DecodeMergedError(data), {});
  activity_.has_succeeded = true;
  owner->OnCallAnswered(call, data);
}

// ---- the end of the stream ----

void MergedStream::CheckLater() {
  timer_ = environment_.executor->PostAfter(kStreamCheckUs, [this] { Check(); });
}

void MergedStream::Check() {
  const Activity since = std::exchange(activity_, {});
  const bool owes_reply = since.has_new_calls || !unsent_.empty() || !sent_.empty() || IsClosed();
  ++checks_;
  useless_checks_ = since.has_succeeded ? 0 : useless_checks_ + 1;
  if (since.has_received) {
    silent_checks_ = 0;
  } else if (silent_checks_ > 0 || owes_reply) {
    ++silent_checks_;
  }
  const bool is_useless = useless_checks_ >= kUselessChecks;
  if (silent_checks_ >= kStalledChecks || (state_ == State::kOpening && is_useless)) {
    return End(Unavailable("it has stalled"));
  }
  // A call may take long for good reasons, such as an election, but a ping does not.
  if (silent_checks_ == 1) owes_ping_ = true;
  if (is_useless || checks_ >= kLifetimeChecks) Close(/*has_failed=*/silent_checks_ > 1);
  Flush();
  CheckLater();
}

void MergedStream::Close(bool has_failed) {
  if (IsClosed()) return;
  state_ = State::kClosed;
  environment_.owner->OnStreamClosed(has_failed);
}

void MergedStream::End(const Status& status) {
  Close(/*has_failed=*/!status.ok() || state_ == State::kOpening);
  environment_.executor->Cancel(timer_);
  environment_.channel->Cancel(id_);
  // The code and the details of the stream's own error say nothing about its calls.
  const Status failure =
      Unavailable("the stream of merged calls has failed: " + std::string(status.message()));
  // The end of one call may withdraw others, so each is taken only at its turn.
  while (!sent_.empty()) {
    Call* const call = sent_.extract(sent_.begin()).mapped();
    status.ok() ? environment_.owner->OnCallReturned(call)
                : environment_.owner->OnCallFailed(call, failure, {});
  }
  while (!unsent_.empty()) {
    environment_.owner->OnCallReturned(unsent_.extract(unsent_.begin()).mapped());
  }
  // The owner may destroy the stream from now on.
  state_ = State::kEnded;
}

}  // namespace keel
