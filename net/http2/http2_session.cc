#include "net/http2/http2_session.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"
#include "net/close_reasons.h"
#include "net/session.h"
#include "net/tls/refusal.h"

namespace keel::net {

namespace {

constexpr size_t kRequestHeaderBytesMax = 64 * 1024;
// A client that resets a stream sooner than this has not waited for its response.
constexpr uint64_t kRapidResetUs = 20'000;

Keepalive::Options KeepaliveOf(const Http2Options& options) {
  return {.interval_us = options.keepalive_interval_us, .timeout_us = options.keepalive_timeout_us};
}

std::vector<Metadata::Field> ListFields(const Metadata& metadata) {
  std::vector<Metadata::Field> fields(metadata.size());
  for (size_t i = 0; i < fields.size(); ++i) fields[i] = metadata[i];
  return fields;
}

// Returns false if the headers or trailers of a request are malformed. If fields with invalid
// values must be dropped, `filtered` gets the others.
bool CheckRequestBlock(const Http2Codec::HeaderBlock& block, RequestRules* rules,
                       std::optional<Metadata>* filtered) {
  for (size_t i = 0; i < block.fields.size(); ++i) {
    const Metadata::Field field = block.fields[i];
    const RequestRules::Verdict verdict = rules->OnField(field.name, field.value);
    if (verdict == RequestRules::Verdict::kMalformed) return false;
    if (verdict == RequestRules::Verdict::kKeep) {
      if (filtered->has_value()) (*filtered)->Add(field);
    } else if (!filtered->has_value()) {
      Metadata& kept = filtered->emplace();
      for (size_t earlier = 0; earlier < i; ++earlier) kept.Add(block.fields[earlier]);
    }
  }
  // A block that is too large may lack fields only because they were dropped.
  return rules->OnBlockEnd() || block.is_too_large;
}

}  // namespace

Http2Session::Http2Session(const Http2Options& options, Http2Events* events, uint64_t now_us)
    : options_(options),
      events_(events),
      flood_guard_(options),
      codec_(&options_, &flood_guard_, this),
      keepalive_(KeepaliveOf(options), now_us),
      now_us_(now_us),
      started_us_(now_us) {}

// ---- time ----

// A ping must be answered even if all calls time out first. Otherwise the next call would be the
// one to find the connection dead, with an unknown outcome.
bool Http2Session::IsKeepaliveOn() const {
  return options_.keepalive_without_streams || !streams_.empty() || keepalive_.awaits_reply();
}

uint64_t Http2Session::HandshakeEndUs() const {
  const bool is_on = options_.handshake_timeout_us != 0 && !codec_.settings_received();
  return is_on ? started_us_ + options_.handshake_timeout_us : Session::kNever;
}

uint64_t Http2Session::DrainEndUs() const {
  return is_server() && draining_ && !codec_.goaway_sent() ? drain_until_us_ : Session::kNever;
}

void Http2Session::OnTime(uint64_t now_us) {
  now_us_ = now_us;
  if (!codec_.is_working()) return;
  if (now_us >= HandshakeEndUs()) {
    return codec_.Fail(Http2Error::kProtocolError, close_reasons::kNoSettingsInTime);
  }
  switch (IsKeepaliveOn() ? keepalive_.OnTime(now_us) : Keepalive::Action::kNone) {
    case Keepalive::Action::kNone:
      break;
    case Keepalive::Action::kPing:
      codec_.SendPing();
      break;
    case Keepalive::Action::kGiveUp:
      // A GOAWAY would never leave the socket, because the peer does not respond.
      return codec_.GiveUp(close_reasons::kKeepalive,
                           "keepalive: the peer did not answer a ping in time");
  }
  if (now_us >= DrainEndUs()) codec_.SendLastGoAway();
}

uint64_t Http2Session::NextWakeUs() const {
  if (!codec_.is_working()) return Session::kNever;
  const uint64_t keepalive_us = IsKeepaliveOn() ? keepalive_.NextWakeUs() : Session::kNever;
  return std::min({HandshakeEndUs(), keepalive_us, DrainEndUs()});
}

void Http2Session::StartDrain(uint64_t now_us) {
  now_us_ = now_us;
  if (std::exchange(draining_, true) || !is_server()) return;
  codec_.AnnounceShutdown();
  drain_until_us_ = now_us + options_.drain_grace_us;
}

// ---- state ----

bool Http2Session::WantsClose() const {
  const bool is_ending = codec_.goaway_sent() || codec_.goaway_received();
  return codec_.is_dead() || (is_ending && streams_.empty() && codec_.waiting_frames() == 0);
}

bool Http2Session::TakesRequests() const {
  return !is_server() && codec_.is_working() && !draining_ && !codec_.goaway_received() &&
         next_request_ <= http2::kUint31Max;
}

size_t Http2Session::overhead_bytes() const {
  constexpr size_t kStreamBytes = 1024;
  return streams_.size() * kStreamBytes + codec_.extra_memory_bytes() + retained_bytes_;
}

bool Http2Session::HasQueued(StreamId stream) const {
  const Stream* state = Find(stream);
  return state != nullptr && !state->queue.empty();
}

// ---- receiving ----

void Http2Session::Receive(std::string_view bytes, uint64_t now_us) {
  now_us_ = now_us;
  keepalive_.OnReceived(now_us);
  if (!is_server() && !codec_.settings_received()) {
    // nghttp2 would report only that the SETTINGS are missing.
    if (const std::optional<Refusal> refusal = DecodeRefusal(bytes)) {
      const bool needs_tls = refusal->kind == Refusal::Kind::kNeedsTls;
      return codec_.GiveUp(needs_tls ? kRefusedWithoutTls : kRefusedByServer,
                           ToPrintable(refusal->reason, refusal->reason.size()));
    }
  }
  codec_.Receive(bytes, now_us);
}

Http2Session::Stream* Http2Session::FindReceiving(StreamId stream) const {
  Stream* const state = Find(stream);
  return state == nullptr || state->reset.has_value() || !codec_.is_working() ? nullptr : state;
}

void Http2Session::OnHeaderBlock(StreamId stream, const Http2Codec::HeaderBlock& block) {
  if (block.opens_stream) streams_.Add(stream)->opened_us = now_us_;
  Stream* const state = FindReceiving(stream);
  if (state == nullptr) return;
  if (state->got_headers && !block.ends_stream) return ResetForViolation(stream);
  std::optional<Metadata> filtered;
  if (is_server()) {
    if (!CheckRequestBlock(block, &state->rules, &filtered)) return ResetForViolation(stream);
  } else if (!block.ends_stream && block.fields.Find(":status").value_or("").starts_with('1')) {
    // Such a response precedes the real one and has no meaning in gRPC.
    return codec_.CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
  }
  using Block = Http2Events::Block;
  Block kind = block.is_too_large ? Block::kFirstTooLarge : Block::kFirst;
  if (state->got_headers) kind = block.is_too_large ? Block::kTrailersTooLarge : Block::kTrailers;
  state->got_headers = true;
  events_->OnHeaders(stream, kind, filtered.has_value() ? *filtered : block.fields);
}

void Http2Session::OnData(StreamId stream, std::string_view bytes) {
  uncredited_bytes_ += bytes.size();
  Stream* const state = FindReceiving(stream);
  if (state == nullptr) return CreditConnection();
  if (!state->got_headers || !state->rules.OnData(bytes.size())) {
    CreditConnection();
    return ResetForViolation(stream);
  }
  state->held_bytes += bytes.size();
  held_bytes_ += bytes.size();
  CreditConnection();
  events_->OnData(stream, bytes);
}

void Http2Session::OnEnd(StreamId stream) {
  const Stream* const state = FindReceiving(stream);
  if (state == nullptr) return;
  if (!state->got_headers || !state->rules.OnEnd()) return ResetForViolation(stream);
  events_->OnEnd(stream);
}

void Http2Session::Consume(StreamId stream, size_t bytes) {
  Stream* state = bytes == 0 ? nullptr : Find(stream);
  if (state == nullptr) return;
  KEEL_CHECK(bytes <= state->held_bytes) << "Consume was called for more bytes than were received";
  state->held_bytes -= bytes;
  held_bytes_ -= bytes;
  codec_.CreditStream(stream, bytes);
  CreditConnection();
}

void Http2Session::CreditConnection() {
  if (uncredited_bytes_ == 0 || held_bytes_ >= options_.held_bytes_max) return;
  codec_.CreditConnection(std::exchange(uncredited_bytes_, 0));
}

// ---- the end of a stream ----

void Http2Session::Reset(StreamId stream, Http2Error error) {
  Stream* state = Find(stream);
  if (state == nullptr || state->reset.has_value()) return;
  DropQueue(state);
  state->reset = error;
  state->ended = true;
  // The peer knows nothing of a request that has not left yet.
  if (IsUnopened(*state)) return Enqueue(stream, &ending_);
  codec_.Reset(stream, error);
}

void Http2Session::ResetForViolation(StreamId stream) {
  Reset(stream, Http2Error::kProtocolError);
  // A peer can cause these resets as cheaply as it can reset streams itself, so they count too.
  codec_.CloseForAbuse(flood_guard_.OnMalformed(now_us_));
}

void Http2Session::OnReset(StreamId stream) {
  Stream* const state = Find(stream);
  if (state == nullptr || state->has_earned_reset) return;
  EarnReset(state, /*has_got_data=*/false);
  // The request was in vain, so a flood of them is read slowly.
  if (state->has_earned_reset) flood_guard_.OnWastefulFrame();
}

// Go's client ends every KeepAliveOnce with a reset, and all clients reset calls at their deadline.
// The allowance belongs to the connection, because such a reset may cross the end of its stream.
void Http2Session::EarnReset(Stream* state, bool has_got_data) {
  if (!is_server() || state->has_earned_reset) return;
  if (!has_got_data && now_us_ < state->opened_us + kRapidResetUs) return;
  state->has_earned_reset = true;
  flood_guard_.AllowReset();
}

void Http2Session::OnGoAway(StreamId last_stream) {
  events_->OnGoAway();
  if (is_server()) return;
  for (const StreamId stream : streams_.Streams()) {
    if (stream <= last_stream && !IsUnopened(*Find(stream))) continue;
    OnClosed(stream, static_cast<uint32_t>(Http2Error::kRefusedStream));
  }
}

void Http2Session::OnClosed(StreamId stream, uint32_t error_code) {
  const std::unique_ptr<Stream> state = streams_.Remove(stream);
  if (state == nullptr) return;
  if (IsUnopened(*state)) --unopened_count_;
  EarnReset(state.get(), /*has_got_data=*/false);
  DropQueue(state.get());
  held_bytes_ -= state->held_bytes;
  CreditConnection();
  // A server's events object has not seen a malformed request.
  if (!is_server() || state->got_headers) events_->OnClosed(stream, error_code);
}

// ---- commands that send ----

// nghttp2 could queue requests itself, but it searches its queue for each cancelled one, and keeps
// that one until its turn comes.
Result<StreamId> Http2Session::Request(std::span<const Metadata::Field> fields) {
  if (!TakesRequests()) return Unavailable("the connection is closing");
  Metadata kept(fields);
  // Servers answer far larger headers by closing the connection, with all other calls on it.
  if (kept.ListBytes() > kRequestHeaderBytesMax) {
    return ResourceExhausted("the call's metadata has " + std::to_string(kept.ListBytes()) +
                             " bytes: send at most " + std::to_string(kRequestHeaderBytesMax));
  }
  const StreamId stream(std::exchange(next_request_, next_request_ + 2));
  streams_.Add(stream);
  ++unopened_count_;
  if (unopened_.size() > 2 * unopened_count_) {
    unopened_.RemoveIf([this](const auto& each) { return Find(each.first) == nullptr; });
  }
  unopened_.PushBack({stream, std::move(kept)});
  return stream;
}

void Http2Session::Respond(StreamId stream, std::span<const Metadata::Field> fields, bool end) {
  Stream* state = Find(stream);
  if (state == nullptr || state->headers_sent || state->reset.has_value()) return;
  codec_.SendHeaders(stream, fields, end);
  state->headers_sent = true;
  if (end) {
    DropQueue(state);
    state->ended = state->end_sent = true;
  }
  Schedule(stream, state);
}

WriteResult Http2Session::Send(StreamId stream, Data data) {
  Stream* state = Find(stream);
  if (state == nullptr || state->ended || codec_.is_dead()) return WriteResult::kGone;
  if (!HasRoomFor(data)) {
    QueueWritableEvent(stream, state);
    return WriteResult::kRefused;
  }
  if (!data.last && state->queue.size_bytes() >= options_.stream_queue_bytes_max) {
    state->wants_room = true;
    return WriteResult::kRefused;
  }
  queued_bytes_ += data.head.size() + data.body.size();
  state->sends_last = data.last;
  state->queue.Push(data.head, std::move(data.body));
  Schedule(stream, state);
  if (state->queue.size_bytes() < options_.stream_queue_bytes_max) return WriteResult::kMore;
  state->wants_room = true;
  return WriteResult::kFull;
}

bool Http2Session::CheckRoom(StreamId stream) {
  Stream* state = Find(stream);
  if (state == nullptr || HasRoomFor({})) return true;
  QueueWritableEvent(stream, state);
  return false;
}

void Http2Session::End(StreamId stream, Metadata trailers) {
  Stream* state = Find(stream);
  if (state == nullptr || state->ended) return;
  state->ended = true;
  state->trailers = std::move(trailers);
  Schedule(stream, state);
}

// ---- the turns of the streams ----

void Http2Session::Produce(OutputQueue* out) {
  while (codec_.is_working() && out->size_bytes() < options_.output_bytes_max) {
    if (!codec_.ProduceFrame(out) && !TakeTurn(out)) break;
  }
  // The GOAWAY of a failed connection does not wait for room.
  while (!codec_.is_working() && codec_.ProduceFrame(out)) {
  }
}

// The codec gets one frame at a time. With more, nghttp2 would finish the data of a client's oldest
// stream before it begins the next one.
bool Http2Session::TakeTurn(OutputQueue* out) {
  if (!codec_.is_working()) return false;
  if (!ending_.empty()) {
    SendEnd(ending_.PopFront());
  } else if (!unopened_.empty() && streams_.size() - unopened_count_ < codec_.peer_streams_max()) {
    const auto [stream, fields] = unopened_.PopFront();
    Open(stream, fields, out);
  } else if (!is_server() && draining_ && unopened_count_ == 0 && !codec_.goaway_sent()) {
    // After a GOAWAY, nghttp2 ignores all input whenever no stream is open.
    codec_.SendLastGoAway();
  } else if (!sending_.empty() && codec_.has_send_window()) {
    const StreamId stream = sending_.PopFront();
    if (Find(stream) != nullptr) codec_.SendDataFrame(stream);
  } else {
    return NotifyWritable();
  }
  return true;
}

void Http2Session::Open(StreamId stream, const Metadata& fields, OutputQueue* out) {
  Stream* state = Find(stream);
  if (state == nullptr) return;
  --unopened_count_;
  state->headers_sent = true;
  // A server ends a complete response with a reset if the request is still open.
  flood_guard_.AllowReset();
  codec_.OpenStream(stream, ListFields(fields));
  if (!codec_.ProduceFrame(out) || (state = Find(stream)) == nullptr) return;
  if (state->queue.empty() || !codec_.has_send_window()) return Schedule(stream, state);
  // The server can then handle a small request at once.
  state->has_turn = true;
  codec_.SendDataFrame(stream);
}

void Http2Session::Schedule(StreamId stream, Stream* state) {
  if (!state->headers_sent || state->end_sent || state->reset.has_value()) return;
  if (state->queue.empty() && !state->trailers.empty()) {
    state->end_sent = true;
    Enqueue(stream, &ending_);
  } else if ((state->ended || !state->queue.empty()) && !std::exchange(state->has_turn, true)) {
    Enqueue(stream, &sending_);
  }
}

// Closed streams are skipped when their turn comes, but a peer that reads nothing delays that for
// ever.
void Http2Session::Enqueue(StreamId stream, Ring<StreamId>* turns) const {
  if (turns->size() > 2 * streams_.size()) {
    turns->RemoveIf([this](StreamId each) { return Find(each) == nullptr; });
  }
  turns->PushBack(stream);
}

Http2Codec::DataFrame Http2Session::PlanData(StreamId stream, size_t bytes_max) {
  Stream* const state = Find(stream);
  if (state == nullptr || state->reset.has_value()) return {};
  const size_t bytes = std::min(bytes_max, state->queue.size_bytes());
  state->end_sent = state->ended && bytes == state->queue.size_bytes() && state->trailers.empty();
  return {.bytes = bytes, .ends_stream = state->end_sent};
}

void Http2Session::WriteData(StreamId stream, size_t bytes, OutputQueue* out) {
  Stream* const state = Find(stream);
  retained_bytes_ -= state->queue.retained_bytes();
  state->queue.MoveTo(bytes, out);
  retained_bytes_ += state->queue.retained_bytes();
  queued_bytes_ -= bytes;
  state->has_turn = false;
  EarnReset(state, /*has_got_data=*/bytes > 0);
  if (state->wants_room && state->queue.size_bytes() <= options_.stream_queue_bytes_max / 2) {
    state->wants_room = false;
    state->sends_last ? Enqueue(stream, &writable_) : QueueWritableEvent(stream, state);
  }
  Schedule(stream, state);
}

void Http2Session::SendEnd(StreamId stream) {
  const Stream* const state = Find(stream);
  if (state == nullptr) return;
  if (!state->reset.has_value()) {
    codec_.SendHeaders(stream, ListFields(state->trailers), /*end=*/true);
  } else if (IsUnopened(*state)) {
    OnClosed(stream, static_cast<uint32_t>(*state->reset));
  }
}

// ---- room in the queues ----

bool Http2Session::HasRoomFor(const Data& data) const {
  if (!data.last) return queued_bytes_ < options_.connection_queue_bytes_max;
  return data.body.size() <= options_.small_last_bytes_max ||
         queued_bytes_ < options_.last_queue_bytes_max;
}

void Http2Session::QueueWritableEvent(StreamId stream, Stream* state) {
  if (std::exchange(state->starved, true)) return;
  Enqueue(stream, &starved_);
}

bool Http2Session::NotifyWritable() {
  if (!writable_.empty()) {
    const StreamId stream = writable_.PopFront();
    if (const Stream* state = Find(stream); state != nullptr && !state->ended)
      events_->OnWritable(stream);
    return true;
  }
  if (starved_.empty() || queued_bytes_ > options_.connection_queue_bytes_max / 2) return false;
  for (Ring<StreamId> starved = std::exchange(starved_, {}); !starved.empty();) {
    const StreamId stream = starved.PopFront();
    Stream* state = Find(stream);
    if (state == nullptr) continue;
    state->starved = false;
    // A stream whose own queue is still full is notified later, when that has room.
    if (!state->ended && !state->wants_room) events_->OnWritable(stream);
  }
  return true;
}

void Http2Session::DropQueue(Stream* state) {
  retained_bytes_ -= state->queue.retained_bytes();
  queued_bytes_ -= std::exchange(state->queue, {}).size_bytes();
}

}  // namespace keel::net
