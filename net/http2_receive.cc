// This file holds the part of Http2Session that parses frames. Numbers in brackets are sections of
// RFC 9113.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "net/http2_session.h"

namespace keel::net {

namespace {

using http2::FrameHeader;
using http2::Type;

// A peer that reads has at most one ping and one SETTINGS frame unanswered.
constexpr size_t kWaitingRepliesMax = 1000;
constexpr size_t kSettingBytes = 6;
constexpr size_t kSettingsMax = 32;
constexpr size_t kPriorityBytes = 5;
// A client that resets a stream sooner than this has not waited for its response.
constexpr uint64_t kRapidResetUs = 20'000;
// Headers of this size cannot all be in the compression table, so they cost time in every request.
constexpr size_t kWastefulListBytes = 8192;

// Returns whether a frame of this type may be sent on this stream, or on the whole connection.
bool HasValidStream(const FrameHeader& head) {
  if (head.type == Type::kWindowUpdate || head.type > Type::kContinuation) return true;
  const bool is_of_connection =
      head.type == Type::kSettings || head.type == Type::kPing || head.type == Type::kGoAway;
  return is_of_connection == head.stream.IsNone();
}

bool HasValidSize(const FrameHeader& head, size_t size_bytes) {
  switch (head.type) {
    case Type::kPriority:
      return size_bytes == kPriorityBytes;
    case Type::kReset:
    case Type::kWindowUpdate:
      return size_bytes == 4;
    case Type::kSettings:
      return head.Has(http2::kAck) ? size_bytes == 0 : size_bytes % kSettingBytes == 0;
    case Type::kPing:
      return size_bytes == 8;
    case Type::kGoAway:
      return size_bytes >= 8;
    default:
      return true;
  }
}

// Returns false if the padding is longer than the frame.
bool RemovePadding(const FrameHeader& head, std::string_view* payload) {
  if (!head.Has(http2::kPadded)) return true;
  if (payload->empty()) return false;
  const size_t padding_bytes = static_cast<uint8_t>(payload->front());
  if (padding_bytes >= payload->size()) return false;
  *payload = payload->substr(1, payload->size() - 1 - padding_bytes);
  return true;
}

// Reads the first four bytes without their highest bit.
uint32_t ReadUint31(std::string_view payload) {
  return http2::ReadNumber(payload.substr(0, 4)) & http2::kUint31Max;
}

}  // namespace

void Http2Session::Receive(std::string_view bytes, uint64_t now_us) {
  now_us_ = now_us;
  if (!is_working()) return;
  keepalive_.OnReceived(now_us);
  const std::string_view preface = bytes.substr(0, missing_preface_.size());
  if (!missing_preface_.starts_with(preface)) {
    return Fail(Http2Error::kProtocolError, "the client does not speak HTTP/2");
  }
  missing_preface_.remove_prefix(preface.size());
  bytes.remove_prefix(preface.size());
  while (!bytes.empty() && is_working()) {
    const std::optional<std::string_view> frame = TakeFrame(&bytes);
    if (!frame.has_value()) break;
    OnFrame(FrameHeader::Of(*frame), frame->substr(FrameHeader::kBytes));
    if (!partial_frame_.empty()) std::string().swap(partial_frame_);
  }
  if (waiting_replies_ > kWaitingRepliesMax ||
      (is_server() && waiting_frames_ > options_.FramesWaitingMax())) {
    GiveUp("too many frames wait for the peer to read them");
  }
}

std::optional<std::string_view> Http2Session::TakeFrame(std::string_view* bytes) {
  const auto take = [bytes](size_t size) {
    const std::string_view taken = bytes->substr(0, size);
    bytes->remove_prefix(taken.size());
    return taken;
  };
  const bool is_split = !partial_frame_.empty() || bytes->size() < FrameHeader::kBytes;
  if (is_split && partial_frame_.size() < FrameHeader::kBytes) {
    partial_frame_ += take(FrameHeader::kBytes - partial_frame_.size());
    if (partial_frame_.size() < FrameHeader::kBytes) return std::nullopt;
  }
  const size_t payload_bytes = FrameHeader::PayloadBytesOf(is_split ? partial_frame_ : *bytes);
  if (payload_bytes > http2::kFrameBytesMax) {
    Fail(Http2Error::kFrameSizeError, "a frame is larger than 16384 bytes");
    return std::nullopt;
  }
  const size_t frame_bytes = FrameHeader::kBytes + payload_bytes;
  if (!is_split && bytes->size() >= frame_bytes) return take(frame_bytes);
  partial_frame_ += take(frame_bytes - partial_frame_.size());
  if (partial_frame_.size() < frame_bytes) return std::nullopt;
  return partial_frame_;
}

void Http2Session::OnFrame(const FrameHeader& head, std::string_view payload) {
  if (!settings_received_ && (head.type != Type::kSettings || head.Has(http2::kAck))) {
    return Fail(Http2Error::kProtocolError, "the first frame is not SETTINGS");
  }
  if (!HasValidStream(head) || open_block_.has_value() != (head.type == Type::kContinuation)) {
    return Fail(Http2Error::kProtocolError,
                "unexpected frame of type " + std::to_string(static_cast<int>(head.type)) +
                    " on stream " + std::to_string(head.stream.value()));
  }
  if (!HasValidSize(head, payload.size())) {
    return Fail(Http2Error::kFrameSizeError, "a frame has the wrong size for its type");
  }
  switch (head.type) {
    case Type::kData:
      return OnDataFrame(head, payload);
    case Type::kHeaders:
      return OnHeadersFrame(head, payload);
    case Type::kContinuation:
      return OnContinuation(head, payload);
    case Type::kReset:
      return OnReset(head.stream, http2::ReadNumber(payload));
    case Type::kSettings:
      return OnSettings(head, payload);
    case Type::kPing:
      return OnPing(head, payload);
    case Type::kGoAway:
      return OnGoAway(payload);
    case Type::kWindowUpdate:
      return OnWindowUpdate(head.stream, ReadUint31(payload));
    case Type::kPushPromise:
      return Fail(Http2Error::kProtocolError, "PUSH_PROMISE is not allowed");
    case Type::kPriority:
      if (ReadUint31(payload) != head.stream.value()) break;
      return Fail(Http2Error::kProtocolError, "a stream depends on itself");
  }
  // Priorities and frames of unknown types have no effect [5.5].
  CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
}

// ---- data ----

void Http2Session::OnDataFrame(const FrameHeader& head, std::string_view payload) {
  const size_t frame_bytes = payload.size();
  if (IsIdle(head.stream) || !RemovePadding(head, &payload)) {
    return Fail(Http2Error::kProtocolError, "DATA has an unknown stream or too much padding");
  }
  received_bytes_ += frame_bytes;
  if (received_bytes_ > options_.connection_window_bytes) {
    return Fail(Http2Error::kFlowControlError, "DATA exceeds the window of the connection");
  }
  if (payload.empty() && !head.Has(http2::kEndStream)) {
    CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
  }
  Stream* state = Find(head.stream);
  if (state == nullptr || state->reset.has_value() || !is_working()) return CreditConnection();
  // A peer that has not seen this side's settings yet assumes the default window [6.9.2].
  const size_t window_bytes = std::max<size_t>(
      options_.stream_window_bytes, settings_acknowledged_ ? 0 : http2::kDefaultWindowBytes);
  state->received_bytes += frame_bytes;
  if (state->peer_ended) {
    ResetForViolation(head.stream, Http2Error::kStreamClosed);
  } else if (state->received_bytes > window_bytes) {
    ResetForViolation(head.stream, Http2Error::kFlowControlError);
  } else if (!state->got_headers || !state->rules.OnData(payload.size())) {
    ResetForViolation(head.stream);
  }
  if (state->reset.has_value()) return CreditConnection();
  state->held_bytes += payload.size();
  held_bytes_ += payload.size();
  state->peer_ended = head.Has(http2::kEndStream);
  CreditConnection();
  if (payload.size() < frame_bytes) CreditStream(head.stream, state);
  const bool ends_request = is_server() && state->peer_ended && state->rules.OnEnd();
  if (ends_request && events_->OnLastData(head.stream, payload)) return;
  if (!payload.empty()) events_->OnData(head.stream, payload);
  if (state->peer_ended) OnEnd(head.stream, state);
}

void Http2Session::OnEnd(StreamId stream, Stream* state) {
  if (state->reset.has_value() || !is_working()) return;
  if (!state->rules.OnEnd()) return ResetForViolation(stream);
  events_->OnEnd(stream);
  // A server closes a stream only when its response leaves, so that a client that reads nothing
  // reaches the limit of streams.
  if (!is_server() && state->end_sent && !state->reset.has_value()) Close(stream, 0);
}

void Http2Session::Consume(StreamId stream, size_t bytes) {
  Stream* state = bytes == 0 ? nullptr : Find(stream);
  if (state == nullptr) return;
  KEEL_CHECK(bytes <= state->held_bytes) << "Consume was called for more bytes than were received";
  state->held_bytes -= bytes;
  held_bytes_ -= bytes;
  CreditStream(stream, state);
  CreditConnection();
}

// A window is reopened when half of it can be returned.
void Http2Session::CreditStream(StreamId stream, Stream* state) {
  const size_t consumed_bytes = state->received_bytes - state->held_bytes;
  if (2 * consumed_bytes < options_.stream_window_bytes) return;
  if (state->peer_ended || state->reset.has_value()) return;
  state->received_bytes -= consumed_bytes;
  QueueFrame({.type = Type::kWindowUpdate, .stream = stream}, http2::EncodeNumber(consumed_bytes));
}

void Http2Session::CreditConnection() {
  if (2 * received_bytes_ < options_.connection_window_bytes) return;
  if (held_bytes_ >= options_.held_bytes_max) return;
  QueueFrame({.type = Type::kWindowUpdate}, http2::EncodeNumber(std::exchange(received_bytes_, 0)));
}

void Http2Session::OnWindowUpdate(StreamId stream, uint32_t bytes) {
  CloseForAbuse(flood_guard_.OnWindowUpdate(now_us_));
  if (bytes == 0 || (!stream.IsNone() && IsIdle(stream))) {
    return Fail(Http2Error::kProtocolError, "WINDOW_UPDATE has an unknown stream or no bytes");
  }
  if (stream.IsNone()) {
    send_window_bytes_ += bytes;
    if (send_window_bytes_ <= http2::kUint31Max) return;
    return Fail(Http2Error::kFlowControlError, "the window of the connection is too large");
  }
  Stream* state = Find(stream);
  if (state == nullptr || state->reset.has_value()) return;
  state->send_credit_bytes += bytes;
  if (SendWindowOf(*state) > http2::kUint31Max) {
    return ResetForViolation(stream, Http2Error::kFlowControlError);
  }
  Schedule(stream, state);
}

// ---- headers ----

void Http2Session::OnHeadersFrame(const FrameHeader& head, std::string_view payload) {
  const size_t priority_bytes = head.Has(http2::kHasPriority) ? kPriorityBytes : 0;
  if (!RemovePadding(head, &payload) || payload.size() < priority_bytes) {
    return Fail(Http2Error::kProtocolError, "HEADERS is too short for its flags");
  }
  if (is_server() ? head.stream.value() % 2 == 0 : IsIdle(head.stream)) {
    return Fail(Http2Error::kProtocolError, "only clients open streams, with odd numbers");
  }
  if (priority_bytes > 0 && ReadUint31(payload) == head.stream.value()) {
    return Fail(Http2Error::kProtocolError, "a stream depends on itself");
  }
  payload.remove_prefix(priority_bytes);
  if (head.Has(http2::kEndHeaders)) return OnBlock(head, payload);
  open_block_ = {.head = head, .bytes = std::string(payload)};
}

void Http2Session::OnContinuation(const FrameHeader& head, std::string_view payload) {
  if (head.stream != open_block_->head.stream) {
    return Fail(Http2Error::kProtocolError, "CONTINUATION belongs to another stream");
  }
  if (++open_block_->continuations > options_.continuations_max) {
    return CloseForAbuse(close_reasons::kRequestTooLarge);
  }
  open_block_->bytes += payload;
  if (!head.Has(http2::kEndHeaders)) return;
  const OpenBlock block = *std::exchange(open_block_, std::nullopt);
  OnBlock(block.head, block.bytes);
}

// Even a block that is ignored must be decoded, because it may change the compression table.
void Http2Session::OnBlock(const FrameHeader& head, std::string_view bytes) {
  std::shared_ptr<DecodedBlock> block = decoder_.Decode(bytes);
  if (block == nullptr) return Fail(Http2Error::kCompressionError, "a header block is invalid");
  if (block->list_bytes > options_.DecodedHeaderBytesMax()) {
    return CloseForAbuse(close_reasons::kRequestTooLarge);
  }
  Stream* state = IsIdle(head.stream) ? Accept(head.stream) : Find(head.stream);
  const bool is_ignored = state == nullptr || state->reset.has_value();
  const bool may_never_read = !challenge_.empty() && !peer_reads_;
  flood_guard_.OnRequest(is_ignored || may_never_read || block->list_bytes > kWastefulListBytes);
  if (is_ignored) return;
  if (state->peer_ended) return ResetForViolation(head.stream, Http2Error::kStreamClosed);
  const bool is_too_large = block->list_bytes > options_.header_list_bytes_max;
  const bool ends_stream = head.Has(http2::kEndStream);
  if (state->got_headers && !ends_stream) return ResetForViolation(head.stream);
  if (is_server()) {
    if (!CheckRequest(state, is_too_large, &block)) return ResetForViolation(head.stream);
  } else if (!ends_stream && block->fields.Find(":status").value_or("").starts_with('1')) {
    // Such a response precedes the real one and has no meaning in gRPC.
    return CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
  }
  using Block = Http2Events::Block;
  Block kind = is_too_large ? Block::kFirstTooLarge : Block::kFirst;
  if (state->got_headers) kind = is_too_large ? Block::kTrailersTooLarge : Block::kTrailers;
  state->got_headers = true;
  state->announced = true;
  state->peer_ended = ends_stream;
  const Metadata* const fields = &block->fields;
  events_->OnHeaders(head.stream, kind, SharedMetadata(std::move(block), fields));
  if (ends_stream) OnEnd(head.stream, state);
}

Http2Session::Stream* Http2Session::Accept(StreamId stream) {
  newest_stream_ = stream;
  if (goaway_sent_) return nullptr;
  if (streams_.size() < options_.streams_max) {
    Stream* const state = streams_.Add(stream);
    state->opened_us = now_us_;
    return state;
  }
  QueueReset(stream, Http2Error::kRefusedStream);
  CloseForAbuse(flood_guard_.OnMalformed(now_us_));
  return nullptr;
}

bool Http2Session::CheckRequest(Stream* state, bool is_too_large,
                                std::shared_ptr<DecodedBlock>* block) {
  DecodedBlock& decoded = **block;
  if (!state->got_headers && decoded.rules.has_value()) {
    state->rules = *decoded.rules;
    return true;
  }
  std::shared_ptr<DecodedBlock> filtered;
  for (size_t i = 0; i < decoded.fields.size(); ++i) {
    const Metadata::Field field = decoded.fields[i];
    const RequestRules::Verdict verdict = state->rules.OnField(field.name, field.value);
    if (verdict == RequestRules::Verdict::kMalformed) return false;
    if (verdict == RequestRules::Verdict::kKeep) {
      if (filtered != nullptr) filtered->fields.Add(field);
    } else if (filtered == nullptr) {
      filtered = std::make_shared<DecodedBlock>();
      for (size_t kept = 0; kept < i; ++kept) filtered->fields.Add(decoded.fields[kept]);
    }
  }
  // A block that is too large may lack fields only because they were dropped.
  const bool is_complete = state->rules.OnBlockEnd();
  if (filtered != nullptr) {
    *block = std::move(filtered);
  } else if (is_complete && !state->got_headers) {
    decoded.rules = state->rules;
  }
  return is_complete || is_too_large;
}

// ---- resets ----

// gRPC's C library may reset a cancelled call whose headers it has never sent. That is an error of
// the whole connection [6.4], but gRPC's servers ignore it. So does this one, except for stream 1.
void Http2Session::OnReset(StreamId stream, uint32_t error_code) {
  if (IsIdle(stream) && (!is_server() || stream == StreamId(1))) {
    return Fail(Http2Error::kProtocolError, "RST_STREAM has an unknown stream");
  }
  if (Stream* const state = Find(stream); state != nullptr && !state->has_earned_reset) {
    EarnReset(state, /*has_got_data=*/false);
    // The request was in vain, so a flood of them is read slowly.
    if (state->has_earned_reset) flood_guard_.OnRequest(/*is_wasteful=*/true);
  }
  // A server ends a complete response with error 0 if the request is still open.
  if ((is_server() || error_code == 0) && harmless_resets_left_ > 0) {
    --harmless_resets_left_;
  } else {
    CloseForAbuse(flood_guard_.OnReset(now_us_));
  }
  Close(stream, error_code);
}

// Go's client ends every KeepAliveOnce with a reset, and all clients reset calls at their deadline.
// The allowance belongs to the connection, because such a reset may cross the end of its stream.
void Http2Session::EarnReset(Stream* state, bool has_got_data) {
  if (!is_server() || state->has_earned_reset) return;
  if (!has_got_data && now_us_ < state->opened_us + kRapidResetUs) return;
  state->has_earned_reset = true;
  if (harmless_resets_left_ < options_.streams_max) ++harmless_resets_left_;
}

void Http2Session::ResetForViolation(StreamId stream, Http2Error error) {
  Reset(stream, error);
  // A peer can cause these resets as cheaply as it can reset streams itself, so they count too.
  CloseForAbuse(flood_guard_.OnMalformed(now_us_));
}

// ---- frames of the whole connection ----

void Http2Session::OnSettings(const FrameHeader& head, std::string_view payload) {
  if (head.Has(http2::kAck)) {
    if (!std::exchange(settings_acknowledged_, true)) return;
    return CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
  }
  CloseForAbuse(payload.size() > kSettingsMax * kSettingBytes ? close_reasons::kTooManySettings
                                                              : flood_guard_.OnSettings(now_us_));
  if (!std::exchange(settings_received_, true)) peer_streams_max_ = UINT32_MAX;
  const int64_t old_window_bytes = peer_stream_window_bytes_;
  for (; !payload.empty() && is_working(); payload.remove_prefix(kSettingBytes)) {
    ApplySetting(static_cast<http2::Setting>(http2::ReadNumber(payload.substr(0, 2))),
                 http2::ReadNumber(payload.substr(2, 4)));
  }
  QueueFrame({.type = Type::kSettings, .flags = http2::kAck}, {});
  ++waiting_replies_;
  if (peer_stream_window_bytes_ <= old_window_bytes) return;
  for (const StreamId stream : streams_.Streams()) {
    Stream* state = Find(stream);
    if (SendWindowOf(*state) > http2::kUint31Max) {
      return Fail(Http2Error::kFlowControlError, "the window of a stream is too large");
    }
    Schedule(stream, state);
  }
}

void Http2Session::ApplySetting(http2::Setting setting, uint32_t value) {
  constexpr uint32_t kFrameSettingMax = (1U << 24) - 1;
  switch (setting) {
    case http2::Setting::kHeaderTableSize:
      return encoder_.LimitTable(value);
    case http2::Setting::kMaxConcurrentStreams:
      peer_streams_max_ = value;
      return;
    case http2::Setting::kInitialWindowSize:
      peer_stream_window_bytes_ = value;
      if (value <= http2::kUint31Max) return;
      return Fail(Http2Error::kFlowControlError, "the initial window is too large");
    case http2::Setting::kEnablePush:
      if (value <= (is_server() ? 1U : 0U)) return;
      return Fail(Http2Error::kProtocolError, "SETTINGS_ENABLE_PUSH is invalid");
    case http2::Setting::kMaxFrameSize:
      if (value >= http2::kFrameBytesMax && value <= kFrameSettingMax) return;
      return Fail(Http2Error::kProtocolError, "SETTINGS_MAX_FRAME_SIZE is invalid");
    default:
      return;
  }
}

void Http2Session::OnPing(const FrameHeader& head, std::string_view payload) {
  if (!head.Has(http2::kAck)) {
    CloseForAbuse(flood_guard_.OnPing(now_us_));
    ++waiting_replies_;
    return QueueFrame({.type = Type::kPing, .flags = http2::kAck}, payload);
  }
  CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
  peer_reads_ |= payload == challenge_;
  if (draining_ && !goaway_sent_ && payload == kDrainPing) SendLastGoAway(Http2Error::kNoError, {});
}

// A server ignores the stream that the frame names: it opens none itself, and grpc-go wrongly names
// one of the client.
void Http2Session::OnGoAway(std::string_view payload) {
  CloseForAbuse(flood_guard_.OnIdleFrame(now_us_));
  goaway_received_ = true;
  if (http2::ReadNumber(payload.substr(4, 4)) != 0) goaway_text_ = payload.substr(8);
  events_->OnGoAway();
  if (is_server()) return;
  const StreamId last = std::min(StreamId(ReadUint31(payload)), newest_stream_);
  for (const StreamId stream : streams_.Streams()) {
    if (stream > last) Close(stream, static_cast<uint32_t>(Http2Error::kRefusedStream));
  }
}

}  // namespace keel::net
