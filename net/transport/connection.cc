#include "net/transport/connection.h"

#include <algorithm>
#include <utility>

#include "net/close_reasons.h"

namespace keel::net {

namespace {

// The most reads, and the most writes, in one turn of a connection.
constexpr int kTurnsMax = 4;
// A connection whose average turn is longer than this waits in the TurnQueue.
constexpr uint64_t kShortTurnUs = 50;
// A new connection starts with this average, so it waits in the TurnQueue until it has had two
// short turns.
constexpr uint64_t kFirstAverageUs = kShortTurnUs * 5 / 4;
// A turn that empties the socket and moves less than this counts as short, however slow the
// machine is. Otherwise one small request could wait for a thousand busy connections.
constexpr size_t kSmallTurnBytes = 4096;
// A few bytes of input can cause a lot of work, so a connection starts with reads of this size. It
// then adapts the size to what it can process in the time of two turns.
constexpr size_t kFirstReadBytes = 512;
// Each byte of input earns one credit, up to a limit, and each wasteful frame costs this many. A
// connection without credits is read more slowly. The limit lets an ordinary client cancel
// thousands of calls at once.
constexpr size_t kWastefulFrameCredits = 256;
constexpr size_t kCreditsMax = 4'000 * kWastefulFrameCredits;
// nghttp2 hashes stream ids without a secret. A client can keep thousands of streams open whose ids
// collide, and each of its frames then takes a hundred times as long. So a connection with many
// streams may use two turns for a read, and a microsecond for each byte. If it exceeds that for a
// while, it is read slowly and a few frames at a time. One read counts only up to a limit, because
// the kernel may have preempted the thread.
constexpr size_t kManyStreams = 1'000;
constexpr uint64_t kCountedReadUsMax = 2'000;
constexpr uint64_t kOvertimeUsMax = 20'000;
constexpr size_t kOvertimeReadBytes = 32;
// Limits the reads of ReadAvailable. This many are enough to empty the socket's buffer.
constexpr int kAvailableReadsMax = 100;
constexpr uint64_t kStalledUs = 1'000'000;
// A closing connection waits this long for a peer that has done nothing wrong to read more.
constexpr uint64_t kFinalReadUs = 30'000'000;

}  // namespace

Connection::Connection(std::unique_ptr<ByteStream> stream, Environment environment,
                       const MakeSession& make_session)
    : environment_(std::move(environment)),
      stream_(std::move(stream)),
      average_turn_us_(kFirstAverageUs),
      read_bytes_max_(std::min(kFirstReadBytes, environment_.receive_buffer.size())) {
  stream_->SetOwner(this);
  session_ = make_session(this, stream_->peer());
  stream_->WaitReadable();
  WantsFlush();
}

Connection::~Connection() {
  environment_.executor->Cancel(timer_);
  stream_->Close();
  if (!closed_) session_->OnTransportClosed(Unavailable("the connection was closed"));
}

void Connection::WantsFlush() {
  if (flush_posted_ || closed_) return;
  flush_posted_ = true;
  environment_.executor->Post(alive_.Guard([this] {
    flush_posted_ = false;
    RequestTurn();
    // New output must count at once, although its turn may be far away.
    if (waits_for_turn_) ReportMemory();
  }));
}

void Connection::StartDrain() {
  session_->StartDrain(environment_.clock->MonotonicUs());
  WantsFlush();
}

void Connection::Close(const Status& reason, const Session::CloseReason& close_reason) {
  if (closed_) return;
  closed_ = true;
  close_reason_ = close_reason;
  environment_.executor->Cancel(std::exchange(timer_, {}));
  stream_->Close();
  out_.Clear();
  session_->OnTransportClosed(reason);
  ReportMemory();
  environment_.on_closed(reason);
}

void Connection::OnReadable() {
  readable_ = true;
  RequestTurn();
}

void Connection::ReadAvailable() {
  // The shared buffer may be in use by the caller.
  std::vector<char> buffer(environment_.receive_buffer.size());
  for (int i = 0; i < kAvailableReadsMax && !closed_ && session_->WantsInput(); ++i) {
    const ByteStream::Outcome outcome = stream_->Read(buffer);
    if (outcome.kind != ByteStream::Outcome::Kind::kDone) return;
    session_->Receive({buffer.data(), outcome.bytes}, environment_.clock->MonotonicUs());
  }
}

void Connection::OnWritable() {
  blocked_ = false;
  RequestTurn();
}

void Connection::RequestTurn() {
  if (closed_ || waits_for_turn_) return;
  const bool is_short = average_turn_us_ <= kShortTurnUs && !has_more_input_;
  if (environment_.turns == nullptr || is_short) return TakeTurn();
  waits_for_turn_ = true;
  environment_.turns->Add(alive_.Guard([this] {
    waits_for_turn_ = false;
    TakeTurn(environment_.turns->TurnUs());
  }));
}

void Connection::TakeTurn(uint64_t turn_us) {
  if (closed_) return;
  const uint64_t began_us = environment_.clock->MonotonicUs();
  turn_end_us_ = began_us + turn_us;
  turn_bytes_ = 0;
  if (std::exchange(readable_, false)) {
    Read(began_us);
  } else {
    Flush();
  }
  // The kernel may preempt this thread, so limit how much one slow turn raises the average.
  const uint64_t took_us =
      turn_bytes_ < kSmallTurnBytes
          ? 0
          : std::min(environment_.clock->MonotonicUs() - began_us, TurnQueue::kTurnUs);
  average_turn_us_ = (7 * average_turn_us_ + took_us) / 8;
}

void Connection::Read(uint64_t now_us) {
  const uint64_t turn_us = turn_end_us_ - now_us;
  const size_t buffer_bytes = environment_.receive_buffer.size();
  for (int turn = 0; turn < kTurnsMax && now_us < turn_end_us_; ++turn) {
    const std::span<char> buffer = environment_.receive_buffer.first(read_bytes_max_);
    const ByteStream::Outcome outcome = stream_->Read(buffer);
    has_more_input_ = outcome.bytes == buffer.size();
    if (outcome.kind == ByteStream::Outcome::Kind::kClosed) {
      // Without TLS the peer may still read, so send the output that is waiting.
      (void)WriteSome();
      return Close(outcome.reason);
    }
    if (outcome.kind == ByteStream::Outcome::Kind::kWouldBlock) {
      Flush();  // a flush may have been requested while the connection waited for its turn
      if (closed_) return;
      break;
    }
    turn_bytes_ += has_more_input_ ? kSmallTurnBytes : outcome.bytes;
    const uint64_t wasted_before = session_->wasteful_frames();
    Take({buffer.data(), outcome.bytes}, now_us);
    if (closed_) return;
    const uint64_t began_us = std::exchange(now_us, environment_.clock->MonotonicUs());
    if (now_us - began_us > 2 * turn_us) {
      read_bytes_max_ = std::max(read_bytes_max_ / 2, std::min(kFirstReadBytes, buffer_bytes));
    } else if (has_more_input_) {
      read_bytes_max_ = std::min(2 * read_bytes_max_, buffer_bytes);
    }
    credits_ = std::min(credits_ + outcome.bytes, kCreditsMax);
    const size_t cost = (session_->wasteful_frames() - wasted_before) * kWastefulFrameCredits;
    credits_ -= std::min(credits_, cost);
    if (CountOvertime(outcome.bytes, now_us - began_us) && session_->WantsInput()) {
      read_bytes_max_ = kOvertimeReadBytes;
      return ReadLater();
    }
    if (!has_more_input_ || !session_->WantsInput()) break;
    if (credits_ == 0 && environment_.slow_reads != nullptr) return ReadLater();
  }
  reading_paused_ = !session_->WantsInput();
  if (!reading_paused_) stream_->WaitReadable();
}

bool Connection::CountOvertime(size_t read_bytes, uint64_t took_us) {
  if (environment_.slow_reads == nullptr) return false;
  if (session_->open_streams() >= kManyStreams)
    overtime_us_ += std::min(took_us, kCountedReadUsMax);
  overtime_us_ -= std::min<uint64_t>(overtime_us_, 2 * TurnQueue::kTurnUs + read_bytes);
  overtime_us_ = std::min(overtime_us_, 2 * kOvertimeUsMax);
  return overtime_us_ > kOvertimeUsMax;
}

void Connection::ReadLater() {
  if (std::exchange(reads_later_, true)) return;
  environment_.slow_reads->Add(alive_.Guard([this] {
    reads_later_ = false;
    readable_ = !reading_paused_;
    TakeTurn();
  }));
}

void Connection::Take(std::string_view bytes, uint64_t now_us) {
  while (!bytes.empty() && !closed_) {
    const std::string_view slice = bytes.substr(0, environment_.slice_bytes_max);
    bytes.remove_prefix(slice.size());
    session_->Receive(slice, now_us);
    Flush();
  }
}

void Connection::Flush() {
  if (closed_) return;
  for (int turn = 0;; ++turn) {
    session_->Produce(&out_);
    if (out_.empty() || blocked_) break;
    const bool is_over = turn > 0 && environment_.clock->MonotonicUs() >= turn_end_us_;
    if (turn == kTurnsMax || is_over) {
      WantsFlush();
      break;
    }
    if (!WriteSome()) break;
  }
  if (closed_) return;
  ReportMemory();
  if (environment_.on_turn && (session_->has_had_request() || session_->open_streams() > 0)) {
    using enum ConnectionLimit::Use;
    const bool is_idle = session_->open_streams() == 0 && out_.empty();
    environment_.on_turn(is_idle ? kIdle : user_hash_ == 0 ? kBusy : kBusyForUser);
  }
  if (reading_paused_ && session_->WantsInput()) {
    reading_paused_ = false;
    stream_->WaitReadable();
  }
  if (session_->WantsClose()) {
    if (out_.empty()) return Close(Unavailable("the connection was closed"));
    if (cut_us_ == Session::kNever) {
      const bool is_orderly = session_->close_reason().word.empty();
      cut_us_ =
          environment_.clock->MonotonicUs() + (is_orderly ? kFinalReadUs : environment_.linger_us);
    }
  }
  Arm();
}

bool Connection::WriteSome() {
  while (!out_.empty()) {
    out_.Gather(kSpansMax, &spans_);
    const ByteStream::Outcome outcome = stream_->Write(spans_);
    if (outcome.kind == ByteStream::Outcome::Kind::kClosed) {
      Close(outcome.reason);
      return false;
    }
    if (outcome.kind == ByteStream::Outcome::Kind::kWouldBlock) {
      blocked_ = true;
      blocked_since_us_ = environment_.clock->MonotonicUs();
      stream_->WaitWritable();
      return false;
    }
    turn_bytes_ += outcome.bytes;
    out_.Consume(outcome.bytes);
    if (cut_us_ != Session::kNever && session_->close_reason().word.empty())
      cut_us_ = Session::kNever;
  }
  return true;
}

bool Connection::IsStalled() const {
  return !closed_ && blocked_ &&
         environment_.clock->MonotonicUs() >= blocked_since_us_ + kStalledUs;
}

size_t Connection::consumer() const {
  if (user_hash_ != 0) return user_hash_;
  return std::hash<std::string_view>()(peer().substr(0, peer().rfind(':')));
}

void Connection::ReportMemory() {
  const size_t held_bytes = memory_usage().total();
  if (held_bytes == reported_held_bytes_ || !environment_.on_memory_change) return;
  const size_t before = std::exchange(reported_held_bytes_, held_bytes);
  environment_.on_memory_change(static_cast<ptrdiff_t>(held_bytes) -
                                static_cast<ptrdiff_t>(before));
}

// Only moves the timer to an earlier time: a timer that fires too early costs less than setting it
// again for each call.
void Connection::Arm() {
  const uint64_t wake_us = std::min(session_->NextWakeUs(), cut_us_);
  if (wake_us >= armed_us_) return;
  environment_.executor->Cancel(timer_);
  armed_us_ = wake_us;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  timer_ = environment_.executor->PostAfter(wake_us > now_us ? wake_us - now_us : 0,
                                            [this] { OnTimer(); });
}

void Connection::OnTimer() {
  timer_ = {};
  armed_us_ = Session::kNever;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  if (now_us >= cut_us_) {
    return Close(Unavailable("the peer did not read the final data in time"),
                 {.word = close_reasons::kStalledReader,
                  .detail = "the client did not read the final data in time"});
  }
  // Read first: the client's reply may have arrived in time while this thread was busy.
  readable_ = !reading_paused_;
  TakeTurn();
  if (closed_) return;
  session_->OnTime(environment_.clock->MonotonicUs());
  Flush();
}

Session::CloseReason Connection::close_reason() const {
  const Session::CloseReason close_reason = session_->close_reason();
  return close_reason.word.empty() ? close_reason_ : close_reason;
}

Session::MemoryUsage Connection::memory_usage() const {
  if (closed_) return {};
  Session::MemoryUsage memory = session_->memory_usage();
  memory.answers_bytes += out_.size_bytes();
  return memory;
}

}  // namespace keel::net
