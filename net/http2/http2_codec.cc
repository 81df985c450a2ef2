#include "net/http2/http2_codec.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"

namespace keel::net {

namespace {

constexpr size_t kIdleMemoryBytes = 32 * 1024;
constexpr size_t kListBytesPerField = 32;  // RFC 9113, 6.5.2
// Headers of this size cannot all be in the compression table, so they cost time in every request.
constexpr size_t kWastefulListBytes = 8192;
constexpr size_t kFrameBytesMax = 16'384;  // HTTP/2's default, which Keel does not raise
constexpr size_t kPingBytes = 8;
constexpr std::string_view kKeepalivePing{"\0\0\0\0\0\0\0\0", kPingBytes};
constexpr std::string_view kShutdownPing = "draining";
// nghttp2 skips frames of this type, which is reserved for experiments.
constexpr uint8_t kSkippedType = 0xff;

StreamId ToStreamId(int32_t number) { return StreamId(static_cast<uint64_t>(number)); }
int32_t ToNumber(StreamId stream) { return static_cast<int32_t>(stream.value()); }

std::string_view ToView(const uint8_t* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}
const uint8_t* ToBytes(std::string_view text) {
  return reinterpret_cast<const uint8_t*>(text.data());
}

bool EndsStream(const nghttp2_frame& frame) {
  return (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
}

// Secrets stay out of the compression table (RFC 7541, 7.1). So do the fields that differ in every
// request, because they would only push out useful entries.
bool BelongsInTable(std::string_view name) {
  return name != "authorization" && name != "token" && name != "keel-sequence" &&
         name != "keel-nonce" && name != "keel-acknowledged";
}

std::vector<nghttp2_nv> ToPairs(std::span<const Metadata::Field> fields) {
  std::vector<nghttp2_nv> pairs;
  pairs.reserve(fields.size());
  for (const auto& [name, value] : fields) {
    const auto flags = BelongsInTable(name) ? NGHTTP2_NV_FLAG_NONE : NGHTTP2_NV_FLAG_NO_INDEX;
    // nghttp2's interface predates const, but it only copies the texts.
    pairs.push_back({const_cast<uint8_t*>(ToBytes(name)), const_cast<uint8_t*>(ToBytes(value)),
                     name.size(), value.size(), static_cast<uint8_t>(flags)});
  }
  return pairs;
}

nghttp2_option* NewLibraryOptions(const Http2Options& options) {
  nghttp2_option* made = nullptr;
  KEEL_CHECK(nghttp2_option_new(&made) == 0) << "out of memory";
  nghttp2_option_set_no_auto_window_update(made, 1);
  nghttp2_option_set_no_closed_streams(made, 1);
  // nghttp2's checks of headers refuse the requests of etcd's Go client; see
  // net/http2/request_rules.h.
  nghttp2_option_set_no_http_messaging(made, 1);
  nghttp2_option_set_max_continuations(made, options.continuations_max);
  // nghttp2 allows 33 resets a second, but Go's client ends every KeepAliveOnce with one. From 1.67
  // on it also limits the frames that cross a reset. FloodGuard tells such clients from floods, and
  // uses the session's clock.
  constexpr uint64_t kUnreachable = 1'000'000'000;
  nghttp2_option_set_stream_reset_rate_limit(made, kUnreachable, kUnreachable);
#if NGHTTP2_VERSION_NUM >= 0x014300
  nghttp2_option_set_glitch_rate_limit(made, kUnreachable, kUnreachable);
#endif
  return made;
}

// nghttp2 does not report that it has found an error of the connection before it sends its GOAWAY,
// which a peer can delay by reading nothing. But from then on it ignores every further GOAWAY, even
// one like this, which it otherwise refuses for naming a stream of its own side.
bool HasFoundError(nghttp2_session* session, bool is_server) {
  return nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE, is_server ? 2 : 1, 0, nullptr, 0) == 0;
}

}  // namespace

struct Http2Codec::Callbacks {
  static Http2Codec* Of(void* user_data) { return static_cast<Http2Codec*>(user_data); }

  static int OnBeginHeaders(nghttp2_session*, const nghttp2_frame*, void* user_data) {
    Of(user_data)->fields_.Clear();
    Of(user_data)->list_bytes_ = 0;
    return 0;
  }

  static int OnField(nghttp2_session*, const nghttp2_frame*, const uint8_t* name, size_t name_bytes,
                     const uint8_t* value, size_t value_bytes, uint8_t, void* user_data) {
    Http2Codec* const self = Of(user_data);
    self->list_bytes_ += name_bytes + value_bytes + kListBytesPerField;
    if (self->list_bytes_ <= self->options_->header_list_bytes_max) {
      self->fields_.Add({ToView(name, name_bytes), ToView(value, value_bytes)});
    } else if (self->list_bytes_ > self->options_->DecodedHeaderBytesMax()) {
      self->CloseForAbuse(close_reasons::kRequestTooLarge);
    }
    return 0;
  }

  static void OnHeaderBlock(Http2Codec* self, const nghttp2_frame& frame) {
    const StreamId stream = ToStreamId(frame.hd.stream_id);
    const bool opens_stream = frame.headers.cat == NGHTTP2_HCAT_REQUEST;
    if (self->list_bytes_ > kWastefulListBytes) self->flood_guard_->OnWastefulFrame();
    // nghttp2 accepts streams until the GOAWAY has left, and then refuses them.
    if (opens_stream && self->goaway_sent_) return;
    if (opens_stream) self->last_accepted_stream_ = stream;
    self->listener_->OnHeaderBlock(
        stream, {.fields = self->fields_,
                 .opens_stream = opens_stream,
                 .ends_stream = EndsStream(frame),
                 .is_too_large = self->list_bytes_ > self->options_->header_list_bytes_max});
    self->fields_.Clear();
    if (EndsStream(frame)) self->listener_->OnEnd(stream);
  }

  static int OnDataChunk(nghttp2_session*, uint8_t, int32_t stream, const uint8_t* data,
                         size_t bytes, void* user_data) {
    Of(user_data)->listener_->OnData(ToStreamId(stream), ToView(data, bytes));
    return 0;
  }

  static int OnFrameReceived(nghttp2_session*, const nghttp2_frame* frame, void* user_data) {
    Http2Codec* const self = Of(user_data);
    if (!self->is_working()) return 0;
    const StreamId stream = ToStreamId(frame->hd.stream_id);
    if (frame->hd.type == NGHTTP2_HEADERS) {
      OnHeaderBlock(self, *frame);
    } else if (frame->hd.type == NGHTTP2_DATA && EndsStream(*frame)) {
      self->listener_->OnEnd(stream);
    } else if (frame->hd.type == NGHTTP2_DATA) {
      const bool is_only_padding = frame->hd.length > 0 && frame->hd.length == frame->data.padlen;
      if (is_only_padding) self->CloseForAbuse(self->flood_guard_->OnIdleFrame(self->now_us_));
    } else if (frame->hd.type == NGHTTP2_RST_STREAM) {
      self->listener_->OnReset(stream);
      self->CloseForAbuse(self->flood_guard_->OnReset(self->now_us_));
    } else if (frame->hd.type == NGHTTP2_SETTINGS) {
      self->settings_received_ = true;
    } else if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
      self->OnPingReply(ToView(frame->ping.opaque_data, kPingBytes));
    } else if (frame->hd.type == NGHTTP2_GOAWAY) {
      const nghttp2_goaway& goaway = frame->goaway;
      self->goaway_received_ = true;
      if (goaway.error_code != NGHTTP2_NO_ERROR) {
        self->goaway_text_ = ToView(goaway.opaque_data, goaway.opaque_data_len);
      }
      self->listener_->OnGoAway(ToStreamId(goaway.last_stream_id));
    }
    return 0;
  }

  // The other errors either end the connection, or are counted in OnFrameSent.
  static int OnInvalidFrame(nghttp2_session*, const nghttp2_frame*, int error, void* user_data) {
    Http2Codec* const self = Of(user_data);
    if (error != NGHTTP2_ERR_REFUSED_STREAM) return 0;
    self->CloseForAbuse(self->flood_guard_->OnMalformed(self->now_us_));
    return 0;
  }

  static int OnStreamClosed(nghttp2_session*, int32_t stream, uint32_t error, void* user_data) {
    Of(user_data)->listener_->OnClosed(ToStreamId(stream), error);
    return 0;
  }

  static ssize_t PlanData(nghttp2_session*, int32_t stream, uint8_t*, size_t bytes_max,
                          uint32_t* flags, nghttp2_data_source*, void* user_data) {
    const DataFrame frame = Of(user_data)->listener_->PlanData(ToStreamId(stream), bytes_max);
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY | NGHTTP2_DATA_FLAG_EOF;
    if (!frame.ends_stream) *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return static_cast<ssize_t>(frame.bytes);
  }

  static int WriteData(nghttp2_session*, nghttp2_frame* frame, const uint8_t* head, size_t bytes,
                       nghttp2_data_source*, void* user_data) {
    Http2Codec* const self = Of(user_data);
    self->out_->Append(ToView(head, http2::FrameHeader::kBytes));
    self->listener_->WriteData(ToStreamId(frame->hd.stream_id), bytes, self->out_);
    // This means that the frame is sent, and that ProduceFrame returns.
    return NGHTTP2_ERR_PAUSE;
  }

  static void OnGoAwaySent(Http2Codec* self, const nghttp2_goaway& goaway) {
    if (goaway.error_code == NGHTTP2_NO_ERROR) {
      // nghttp2 sends pings first, so this one would have overtaken the announcement.
      if (self->awaits_shutdown_ping_ && !self->goaway_sent_) self->QueuePing(kShutdownPing);
      return;
    }
    self->is_dead_ = true;
    if (self->failure_reason_ != close_reasons::kProtocolError) return;
    self->failure_ = std::string("HTTP/2 ") + nghttp2_http2_strerror(goaway.error_code);
    if (goaway.opaque_data_len == 0) return;
    self->failure_.append(": ").append(ToView(goaway.opaque_data, goaway.opaque_data_len));
  }

  static int OnFrameSent(nghttp2_session* session, const nghttp2_frame* frame, void* user_data) {
    Http2Codec* const self = Of(user_data);
    if (frame->hd.type == NGHTTP2_GOAWAY) {
      OnGoAwaySent(self, frame->goaway);
    } else if (frame->hd.type == NGHTTP2_RST_STREAM) {
      if (frame->rst_stream.error_code != NGHTTP2_FLOW_CONTROL_ERROR) return 0;
      self->CloseForAbuse(self->flood_guard_->OnMalformed(self->now_us_));
    } else if (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) {
      self->flood_guard_->OnWorkSent();
      if (!self->is_server() || !EndsStream(*frame)) return 0;
      if (nghttp2_session_get_stream_remote_close(session, frame->hd.stream_id) != 0) return 0;
      // The response is complete before the request: ask the client to stop (RFC 9113, 8.1).
      self->Reset(ToStreamId(frame->hd.stream_id), Http2Error::kNoError);
    }
    return 0;
  }

  // nghttp2 drops headers of more than 64 KiB. The client must not wait for them.
  static int OnFrameDropped(nghttp2_session*, const nghttp2_frame* frame, int error,
                            void* user_data) {
    if (error != NGHTTP2_ERR_FRAME_SIZE_ERROR || !Of(user_data)->is_server()) return 0;
    Of(user_data)->Reset(ToStreamId(frame->hd.stream_id), Http2Error::kInternalError);
    return 0;
  }

  static nghttp2_session_callbacks* New() {
    nghttp2_session_callbacks* made = nullptr;
    KEEL_CHECK(nghttp2_session_callbacks_new(&made) == 0) << "out of memory";
    nghttp2_session_callbacks_set_on_begin_headers_callback(made, OnBeginHeaders);
    nghttp2_session_callbacks_set_on_header_callback(made, OnField);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made, OnDataChunk);
    nghttp2_session_callbacks_set_on_frame_recv_callback(made, OnFrameReceived);
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(made, OnInvalidFrame);
    nghttp2_session_callbacks_set_on_stream_close_callback(made, OnStreamClosed);
    nghttp2_session_callbacks_set_send_data_callback(made, WriteData);
    nghttp2_session_callbacks_set_on_frame_send_callback(made, OnFrameSent);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(made, OnFrameDropped);
    return made;
  }
};

Http2Codec::Http2Codec(const Http2Options* options, FloodGuard* flood_guard, Listener* listener)
    : options_(options),
      flood_guard_(flood_guard),
      listener_(listener),
      splitter_(is_server() ? http2::kPreface.size() : 0) {
  nghttp2_session_callbacks* const callbacks = Callbacks::New();
  nghttp2_option* const library_options = NewLibraryOptions(*options);
  nghttp2_mem memory = {&allocator_, CountingAllocator::Malloc, CountingAllocator::Free,
                        CountingAllocator::Calloc, CountingAllocator::Realloc};
  const auto create = is_server() ? nghttp2_session_server_new3 : nghttp2_session_client_new3;
  KEEL_CHECK(create(&session_, callbacks, this, library_options, &memory) == 0) << "out of memory";
  nghttp2_option_del(library_options);
  nghttp2_session_callbacks_del(callbacks);
  SendSettings();
}

Http2Codec::~Http2Codec() { nghttp2_session_del(session_); }

void Http2Codec::SendSettings() {
  const nghttp2_settings_entry settings[] = {
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, options_->stream_window_bytes},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, options_->header_list_bytes_max},
      // nghttp2 then keeps no tree of priorities, which a peer could make deep (CVE-2019-9513).
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
      is_server()
          ? nghttp2_settings_entry{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, options_->streams_max}
          : nghttp2_settings_entry{NGHTTP2_SETTINGS_ENABLE_PUSH, 0}};
  const int result =
      nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
  KEEL_CHECK(result == 0) << nghttp2_strerror(result);
  const auto window_bytes = static_cast<int32_t>(options_->connection_window_bytes);
  KEEL_CHECK(window_bytes >= NGHTTP2_INITIAL_CONNECTION_WINDOW_SIZE)
      << "a connection's window cannot be smaller than at its start";
  CheckResult(nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, window_bytes));
}

// ---- receiving ----

void Http2Codec::Receive(std::string_view bytes, uint64_t now_us) {
  now_us_ = now_us;
  while (!bytes.empty() && is_working()) {
    if (splitter_.is_in_payload()) {
      Parse(splitter_.TakePayload(&bytes));
    } else if (std::optional<http2::FrameHeader> head = splitter_.TakeHeader(&bytes)) {
      CountFrame(*head);
      if (is_server() && Intercept(*head)) head->set_type(kSkippedType);
      Parse(head->view());
    }
  }
  if (is_server() && waiting_frames() > options_->FramesWaitingMax()) {
    GiveUp(close_reasons::kFrameFlood, "too many frames wait for the peer to read them");
  }
}

void Http2Codec::Parse(std::string_view bytes) {
  if (!is_working()) return;
  CheckResult(nghttp2_session_mem_recv(session_, ToBytes(bytes), bytes.size()));
  // OnGoAwaySent replaces this text by the details.
  if (is_working() && HasFoundError(session_, is_server())) failure_ = "the peer violated HTTP/2";
}

void Http2Codec::CountFrame(const http2::FrameHeader& head) {
  switch (head.type()) {
    case NGHTTP2_HEADERS: {
      // Other streams than the next one may be closed, or chosen to collide in nghttp2's hash
      // table.
      const bool is_next = head.stream().value() == ((newest_stream_.value() + 1) | 1);
      const bool may_never_read = !challenge_.empty() && !peer_reads_;
      if (!is_next || goaway_sent_ || may_never_read) flood_guard_->OnWastefulFrame();
      newest_stream_ = std::max(newest_stream_, head.stream());
      return flood_guard_->OnHeaders();
    }
    case NGHTTP2_DATA: {
      // OnFrameReceived knows the size of the padding, but sees only the frames of open streams.
      const bool may_be_empty =
          head.payload_bytes() == 0 ||
          (head.Has(NGHTTP2_FLAG_PADDED) &&
           nghttp2_session_get_stream_remote_close(session_, ToNumber(head.stream())) != 0);
      if (may_be_empty && !head.Has(NGHTTP2_FLAG_END_STREAM)) break;
      return;
    }
    case NGHTTP2_SETTINGS:
      if (!head.Has(NGHTTP2_FLAG_ACK)) CloseForAbuse(flood_guard_->OnSettings(now_us_));
      return;
    case NGHTTP2_PING:
      if (head.Has(NGHTTP2_FLAG_ACK)) break;
      return CloseForAbuse(flood_guard_->OnPing(now_us_));
    case NGHTTP2_WINDOW_UPDATE:
      return CloseForAbuse(flood_guard_->OnWindowUpdate(now_us_));
    case NGHTTP2_CONTINUATION:  // nghttp2 limits their number, but not their size
      if (head.payload_bytes() <= kFrameBytesMax) return;
      return Fail(Http2Error::kFrameSizeError, "a CONTINUATION frame is too large");
    case NGHTTP2_RST_STREAM:  // OnFrameReceived counts these
      return;
    default:
      break;
  }
  CloseForAbuse(flood_guard_->OnIdleFrame(now_us_));
}

bool Http2Codec::Intercept(const http2::FrameHeader& head) {
  // Go's clients wrongly name one of their own streams in a GOAWAY. A server opens no streams, so
  // it needs nothing from the payload.
  if (head.type() == NGHTTP2_GOAWAY && head.stream().IsNone() && head.payload_bytes() >= 8) {
    goaway_received_ = true;
    listener_->OnGoAway(StreamId());
    return true;
  }
  // gRPC's C library may reset a cancelled call whose headers it has never sent. RFC 9113, 6.4
  // forbids that, but gRPC's servers ignore it. So does this one, except for stream 1.
  if (head.type() != NGHTTP2_RST_STREAM || head.payload_bytes() != 4) return false;
  if (head.stream() <= std::max(newest_stream_, StreamId(1))) return false;
  CloseForAbuse(flood_guard_->OnReset(now_us_));
  return true;
}

void Http2Codec::OnPingReply(std::string_view payload) {
  peer_reads_ |= payload == challenge_;
  if (awaits_shutdown_ping_ && payload == kShutdownPing) SendLastGoAway();
}

// ---- sending ----

bool Http2Codec::ProduceFrame(OutputQueue* out) {
  if (is_dead_) return false;
  const size_t before_bytes = out->size_bytes();
  const uint8_t* frame = nullptr;
  out_ = out;
  const ssize_t result = nghttp2_session_mem_send(session_, &frame);
  out_ = nullptr;
  CheckResult(result);
  if (result > 0) out->Append(ToView(frame, static_cast<size_t>(result)));
  if (out->size_bytes() > before_bytes) return true;
  is_dead_ = !is_working();
  return false;
}

void Http2Codec::OpenStream(StreamId stream, std::span<const Metadata::Field> fields) {
  if (!is_working()) return;
  KEEL_CHECK(nghttp2_session_set_next_stream_id(session_, ToNumber(stream)) == 0)
      << "stream " << stream.value() << " was opened after a higher one";
  const std::vector<nghttp2_nv> pairs = ToPairs(fields);
  CheckResult(nghttp2_submit_headers(session_, NGHTTP2_FLAG_NONE, /*stream_id=*/-1, nullptr,
                                     pairs.data(), pairs.size(), nullptr));
}

void Http2Codec::SendHeaders(StreamId stream, std::span<const Metadata::Field> fields, bool end) {
  if (!is_working()) return;
  const std::vector<nghttp2_nv> pairs = ToPairs(fields);
  CheckResult(nghttp2_submit_headers(session_, end ? NGHTTP2_FLAG_END_STREAM : NGHTTP2_FLAG_NONE,
                                     ToNumber(stream), nullptr, pairs.data(), pairs.size(),
                                     nullptr));
}

void Http2Codec::SendDataFrame(StreamId stream) {
  if (!is_working()) return;
  const nghttp2_data_provider provider = {.source = {}, .read_callback = Callbacks::PlanData};
  // PlanData decides whether the frame really ends the stream.
  CheckResult(nghttp2_submit_data(session_, NGHTTP2_FLAG_END_STREAM, ToNumber(stream), &provider));
}

void Http2Codec::Reset(StreamId stream, Http2Error error) {
  if (!is_working()) return;
  CheckResult(nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, ToNumber(stream),
                                        static_cast<uint32_t>(error)));
}

void Http2Codec::CreditStream(StreamId stream, size_t bytes) {
  if (is_working()) CheckResult(nghttp2_session_consume_stream(session_, ToNumber(stream), bytes));
}

void Http2Codec::CreditConnection(size_t bytes) {
  if (is_working()) CheckResult(nghttp2_session_consume_connection(session_, bytes));
}

// ---- the connection ----

void Http2Codec::QueuePing(std::string_view payload) {
  if (is_working()) CheckResult(nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, ToBytes(payload)));
}

void Http2Codec::SendPing() { QueuePing(kKeepalivePing); }

// The ping's payload is the current time. If a peer tries to guess it, FloodGuard counts the
// replies as a flood and the connection closes.
bool Http2Codec::Challenge(uint64_t now_us) {
  if (!challenge_.empty()) return false;
  challenge_.assign(reinterpret_cast<const char*>(&now_us), kPingBytes);
  QueuePing(challenge_);
  return true;
}

// The client answers the ping after all streams that it opened before it saw the announcement.
void Http2Codec::AnnounceShutdown() {
  awaits_shutdown_ping_ = true;
  if (is_working()) CheckResult(nghttp2_submit_shutdown_notice(session_));
}

void Http2Codec::SendLastGoAway() {
  if (is_working() && !goaway_sent_) QueueGoAway(Http2Error::kNoError, {});
}

void Http2Codec::QueueGoAway(Http2Error error, std::string_view reason) {
  goaway_sent_ = true;
  CheckResult(nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE, ToNumber(last_accepted_stream_),
                                    static_cast<uint32_t>(error), ToBytes(reason), reason.size()));
}

void Http2Codec::Fail(Http2Error error, std::string_view reason) {
  if (!is_working()) return;
  failure_ = std::string(reason);
  failure_reason_ = reason;
  QueueGoAway(error, reason);
}

void Http2Codec::CloseForAbuse(const char* offence) {
  if (offence != nullptr) Fail(Http2Error::kEnhanceYourCalm, offence);
}

void Http2Codec::GiveUp(std::string_view reason, std::string detail) {
  is_dead_ = true;
  if (!failure_.empty()) return;
  failure_ = std::move(detail);
  failure_reason_ = reason;
}

// After such an error nghttp2 allows only deleting its session, so not even a GOAWAY is sent.
void Http2Codec::CheckResult(int64_t result) {
  if (result >= NGHTTP2_ERR_FATAL) return;
  const char* reason = close_reasons::kProtocolError;
  if (result == NGHTTP2_ERR_FLOODED) reason = close_reasons::kFrameFlood;
  if (result == NGHTTP2_ERR_TOO_MANY_CONTINUATIONS) reason = close_reasons::kRequestTooLarge;
  GiveUp(reason, nghttp2_strerror(static_cast<int>(result)));
}

// ---- state ----

size_t Http2Codec::waiting_frames() const {
  return is_dead_ ? 0 : nghttp2_session_get_outbound_queue_size(session_);
}

bool Http2Codec::has_send_window() const {
  return nghttp2_session_get_remote_window_size(session_) > 0;
}

size_t Http2Codec::peer_streams_max() const {
  return nghttp2_session_get_remote_settings(session_, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
}

size_t Http2Codec::extra_memory_bytes() const {
  return std::max(allocator_.bytes() + fields_.MemoryBytes(), kIdleMemoryBytes) - kIdleMemoryBytes;
}

}  // namespace keel::net
