#include "server/api/scan/piece_stream.h"

#include <utility>

#include "net/services/proto_call.h"

namespace keel::server_api {

namespace {

// Limit on the data that was read and that the client thread has not taken yet. It is large enough
// to read from disk while the client processes earlier data, and small compared to the client
// thread's buffer.
constexpr size_t kAheadBytesMax = size_t{1} << 20;
// Estimates a source and its pieces. Two always fit, so that no reader can prevent a backup.
constexpr size_t kPieceSourceBytes = size_t{16} << 20;
// The second read starts while the result of the first is on its way to the client thread.
constexpr int kReadsMax = 2;
// The source's view keeps deleted data on the disk, so a client may not pause for longer.
constexpr uint64_t kPieceStallUs = 120 * kUsPerSecond;

}  // namespace

PieceStream::PieceStream(ContextPtr context, std::shared_ptr<StreamRegistry> streams,
                         net::ServerCall call, Options options)
    : context_(std::move(context)),
      streams_(std::move(streams)),
      call_(call),
      options_(std::move(options)) {
  streams_->Add(this, &options_.caller);
}

PieceStream::~PieceStream() {
  streams_->Remove(this);
  context_->client_thread().Cancel(stall_timer_);
  *alive_ = false;
}

net::Flow PieceStream::OnMessage(std::string_view bytes) {
  if (requested_) return net::Flow::kMore;
  requested_ = true;
  const std::unique_ptr<google::protobuf::Message> request(options_.prototype->New());
  Status why = net::ParseSmallInto(bytes, request.get());
  accounting_ = Accounting(context_.get(), options_.caller, request.get());
  if (why.ok()) why = accounting_.CountRequest(bytes.size());
  if (why.ok()) why = memory_.TryResize(kPieceSourceBytes, 2 * kPieceSourceBytes);
  if (!why.ok()) {
    End(why);
    return net::Flow::kPause;
  }
  options_.begin(*request, [alive = alive_, this](Result<std::unique_ptr<PieceSource>> source) {
    if (*alive) OnSource(std::move(source));
  });
  return net::Flow::kMore;
}

void PieceStream::OnHalfClose() {
  if (!requested_) End(Internal("the client sent no request message"));
}

void PieceStream::OnWritable() {
  writable_ = true;
  context_->client_thread().Cancel(std::exchange(stall_timer_, {}));
  Flush();
}

void PieceStream::End(const Status& why) {
  ended_ = true;
  accounting_.Audit(why);
  call_.Finish(why);
}

void PieceStream::OnSource(Result<std::unique_ptr<PieceSource>> source) {
  if (ended_) return;
  if (!source.ok()) return End(source.status());
  accounting_.Audit({});
  work_ = std::make_shared<Work>(Work{std::move(memory_), std::move(*source)});
  ReadAhead();
}

void PieceStream::ReadAhead() {
  if (work_ == nullptr) return;
  while (reads_ < kReadsMax && !last_ && !ended_ && outbox_bytes_ < kAheadBytesMax) {
    ++reads_;
    options_.reads->Post([context = context_, work = work_, alive = alive_, this] {
      if (work->ended) return;
      auto piece = std::make_unique<Result<PieceSource::Piece>>(work->source->Next());
      work->ended = !piece->ok() || (*piece)->last;
      context->client_thread().Post([alive, this, piece = std::move(piece)] {
        if (*alive) OnPiece(std::move(*piece));
      });
    });
  }
}

void PieceStream::OnPiece(Result<PieceSource::Piece> piece) {
  --reads_;
  if (ended_) return;
  if (!piece.ok()) return End(piece.status());
  last_ = piece->last;
  for (Payload& message : piece->messages) {
    accounting_.CountReply(message.size());
    outbox_bytes_ += message.size();
    outbox_.push_back(std::move(message));
  }
  // Start the next read before Flush() spends time on sending.
  ReadAhead();
  Flush();
}

void PieceStream::Flush() {
  while (writable_ && !outbox_.empty()) {
    const net::WriteResult result = call_.Write(outbox_.front());
    if (result == net::WriteResult::kGone) return;
    writable_ = result == net::WriteResult::kMore;
    if (result == net::WriteResult::kRefused) break;
    outbox_bytes_ -= outbox_.front().size();
    outbox_.pop_front();
  }
  ReadAhead();
  if (last_ && outbox_.empty() && !ended_) End(Status());
  if (!writable_ && !ended_ && stall_timer_.IsNone()) WatchProgress();
}

void PieceStream::WatchProgress() {
  stall_timer_ = context_->client_thread().PostAfter(kPieceStallUs, [alive = alive_, this] {
    if (!*alive || ended_) return;
    stall_timer_ = TimerId();
    work_.reset();
    End(Unavailable("the client has not read its reply for two minutes"));
  });
}

}  // namespace keel::server_api
