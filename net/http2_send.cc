// This file holds the part of Http2Session that builds frames.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "net/http2_session.h"

namespace keel::net {

namespace {

// An idle connection keeps a buffer of this size for its frames.
constexpr size_t kKeptFramesBytes = 4096;
constexpr size_t kRequestHeaderBytesMax = 64 * 1024;

}  // namespace

// ---- commands ----

Result<StreamId> Http2Session::Request(std::span<const Metadata::Field> fields) {
  if (!TakesRequests()) return Unavailable("the connection is closing");
  Metadata kept(fields);
  // Servers answer far larger headers by closing the connection, with all other calls on it.
  if (kept.ListBytes() > kRequestHeaderBytesMax) {
    return ResourceExhausted("the call's metadata has " + std::to_string(kept.ListBytes()) +
                             " bytes: send at most " + std::to_string(kRequestHeaderBytesMax));
  }
  const StreamId stream(std::exchange(next_request_, next_request_ + 2));
  streams_.Add(stream)->announced = true;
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
  QueueHeaders(stream, encoder_.Encode(fields), end);
  state->headers_sent = true;
  if (end) {
    DropQueue(state);
    state->ended = state->end_sent = true;
  }
  Schedule(stream, state);
}

WriteResult Http2Session::Send(StreamId stream, Data data) {
  KEEL_CHECK(data.head.size() <= kHeadBytesMax)
      << "the head of a message is too long, in bytes: " << data.head.size();
  Stream* state = Find(stream);
  if (state == nullptr || state->ended || dead_) return WriteResult::kGone;
  if (!HasRoomFor(data)) {
    QueueWritableEvent(stream, state);
    return WriteResult::kRefused;
  }
  if (!data.last && state->queued_bytes >= options_.stream_queue_bytes_max) {
    state->wants_room = true;
    return WriteResult::kRefused;
  }
  Chunk& chunk = state->queue.emplace_back();
  data.head.copy(chunk.head, kHeadBytesMax);
  chunk.head_bytes = static_cast<uint8_t>(data.head.size());
  chunk.body = std::move(data.body);
  state->queued_bytes += chunk.size();
  queued_bytes_ += chunk.size();
  Schedule(stream, state);
  if (state->queued_bytes < options_.stream_queue_bytes_max) return WriteResult::kMore;
  state->wants_room = true;
  return WriteResult::kFull;
}

bool Http2Session::CheckRoom(StreamId stream) {
  Stream* state = Find(stream);
  if (state == nullptr || HasRoomFor({})) return true;
  QueueWritableEvent(stream, state);
  return false;
}

void Http2Session::End(StreamId stream, SharedMetadata trailers) {
  Stream* state = Find(stream);
  if (state == nullptr || state->ended) return;
  state->ended = true;
  state->trailers = std::move(trailers);
  Schedule(stream, state);
}

void Http2Session::Reset(StreamId stream, Http2Error error) {
  Stream* state = Find(stream);
  if (state == nullptr || state->reset.has_value()) return;
  DropQueue(state);
  state->reset = error;
  state->ended = true;
  // The peer knows nothing of a request that has not left yet.
  if (!IsIdle(stream)) QueueReset(stream, error);
  Schedule(stream, state);
}

// ---- frames without data ----

void Http2Session::QueueFrame(const http2::FrameHeader& head, std::string_view payload) {
  // A GOAWAY with an error is the last frame.
  if (!failure_.empty()) return;
  frames_.append(head.Encode(payload.size()).data(), http2::FrameHeader::kBytes).append(payload);
  ++waiting_frames_;
}

void Http2Session::QueueHeaders(StreamId stream, std::string_view block, bool end) {
  http2::FrameHeader head{http2::Type::kHeaders, end ? http2::kEndStream : uint8_t{0}, stream};
  for (; block.size() > http2::kFrameBytesMax; block.remove_prefix(http2::kFrameBytesMax)) {
    QueueFrame(head, block.substr(0, http2::kFrameBytesMax));
    head = {http2::Type::kContinuation, 0, stream};
  }
  head.flags |= http2::kEndHeaders;
  QueueFrame(head, block);
  ++waiting_headers_;
}

void Http2Session::QueueReset(StreamId stream, Http2Error error) {
  QueueFrame({.type = http2::Type::kReset, .stream = stream},
             http2::EncodeNumber(static_cast<uint32_t>(error)));
}

void Http2Session::QueueGoAway(Http2Error error, std::string_view reason, StreamId last_stream) {
  QueueFrame({.type = http2::Type::kGoAway}, http2::EncodeNumber(last_stream.value()) +
                                                 http2::EncodeNumber(static_cast<uint32_t>(error)) +
                                                 std::string(reason));
}

void Http2Session::FlushFrames(OutputQueue* out) {
  out->Append(frames_);
  frames_.clear();
  if (frames_.capacity() > kKeptFramesBytes) std::string().swap(frames_);
  for (; waiting_headers_ > 0; --waiting_headers_) flood_guard_.OnWorkSent();
  waiting_frames_ = 0;
  waiting_replies_ = 0;
}

// ---- scheduling of the streams ----

void Http2Session::Produce(OutputQueue* out) {
  while (is_working() && out->size_bytes() < options_.output_bytes_max) {
    if (!frames_.empty()) {
      FlushFrames(out);
    } else if (!ProduceNext(out)) {
      break;
    }
  }
  if (dead_ || failure_.empty()) return;
  FlushFrames(out);
  dead_ = true;
}

bool Http2Session::ProduceNext(OutputQueue* out) {
  if (!ending_.empty()) {
    const StreamId stream = ending_.PopFront();
    if (Stream* state = Find(stream)) SendEnd(stream, state);
    return true;
  }
  if (!unopened_.empty() && streams_.size() - unopened_count_ < peer_streams_max_) {
    const auto [stream, fields] = unopened_.PopFront();
    if (Stream* state = Find(stream)) Open(stream, state, fields, out);
    return true;
  }
  if (!sending_.empty() && send_window_bytes_ > 0) {
    const StreamId stream = sending_.PopFront();
    if (Stream* state = Find(stream)) SendData(stream, state, out);
    return true;
  }
  return NotifyWritable();
}

void Http2Session::Open(StreamId stream, Stream* state, const Metadata& fields, OutputQueue* out) {
  QueueHeaders(stream, encoder_.Encode(fields), /*end=*/false);
  newest_stream_ = stream;
  ++harmless_resets_left_;
  --unopened_count_;
  state->headers_sent = true;
  if (state->queued_bytes == 0 || send_window_bytes_ <= 0) return Schedule(stream, state);
  // The server can then handle a small request at once.
  FlushFrames(out);
  SendData(stream, state, out);
}

void Http2Session::Schedule(StreamId stream, Stream* state) {
  if (!state->headers_sent && !state->reset.has_value()) return;
  if (state->queued_bytes == 0) {
    if (state->ended && !std::exchange(state->is_in_ending, true)) Enqueue(stream, &ending_);
  } else if (SendWindowOf(*state) > 0 && !std::exchange(state->is_in_sending, true)) {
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

// Sends one frame, so that a large response does not delay small ones.
void Http2Session::SendData(StreamId stream, Stream* state, OutputQueue* out) {
  state->is_in_sending = false;
  const int64_t window_bytes = std::min(send_window_bytes_, SendWindowOf(*state));
  if (window_bytes <= 0 || state->queued_bytes == 0) return;
  const size_t bytes =
      std::min({static_cast<size_t>(window_bytes), state->queued_bytes, http2::kFrameBytesMax});
  const bool is_last = state->ended && bytes == state->queued_bytes;
  state->end_sent = is_last && state->trailers == nullptr;
  const http2::FrameHeader head{http2::Type::kData,
                                state->end_sent ? http2::kEndStream : uint8_t{0}, stream};
  out->Append({head.Encode(bytes).data(), http2::FrameHeader::kBytes});
  TakeQueued(state, bytes, out);
  send_window_bytes_ -= static_cast<int64_t>(bytes);
  state->send_credit_bytes -= static_cast<int64_t>(bytes);
  flood_guard_.OnWorkSent();
  EarnReset(state, /*has_got_data=*/true);
  if (is_last) return SendEnd(stream, state);
  if (state->wants_room && state->queued_bytes <= options_.stream_queue_bytes_max / 2) {
    state->wants_room = false;
    QueueWritableEvent(stream, state);
  }
  Schedule(stream, state);
}

void Http2Session::SendEnd(StreamId stream, Stream* state) {
  state->is_in_ending = false;
  EarnReset(state, /*has_got_data=*/false);
  if (state->reset.has_value()) return Close(stream, static_cast<uint32_t>(*state->reset));
  if (!std::exchange(state->end_sent, true)) {
    if (state->trailers == nullptr) {
      QueueFrame({http2::Type::kData, http2::kEndStream, stream}, {});
    } else {
      QueueHeaders(stream, encoder_.Encode(*state->trailers), /*end=*/true);
    }
  }
  if (!state->peer_ended) {
    if (!is_server()) return;
    // The response is complete before the request: ask the client to stop sending (RFC 9113, 8.1).
    QueueReset(stream, Http2Error::kNoError);
  }
  Close(stream, 0);
}

// ---- the queues of data ----

bool Http2Session::HasRoomFor(const Data& data) const {
  if (!data.last) return queued_bytes_ < options_.connection_queue_bytes_max;
  return data.body.size() <= options_.small_last_bytes_max ||
         queued_bytes_ < options_.last_queue_bytes_max;
}

void Http2Session::TakeQueued(Stream* stream, size_t bytes, OutputQueue* out) {
  stream->queued_bytes -= bytes;
  queued_bytes_ -= bytes;
  while (bytes > 0) {
    Chunk& chunk = stream->queue[stream->first];
    size_t from = stream->front_sent;
    const size_t now = std::min(bytes, chunk.size() - from);
    size_t left = now;
    if (from < chunk.head_bytes) {
      const size_t of_head = std::min(left, chunk.head_bytes - from);
      out->Append({chunk.head + from, of_head});
      from += of_head;
      left -= of_head;
    }
    if (left > 0) {
      out->AppendShared(chunk.body, chunk.body.view().substr(from - chunk.head_bytes, left));
    }
    bytes -= now;
    stream->front_sent += now;
    if (stream->front_sent == chunk.size()) {
      chunk.body = Payload();
      stream->front_sent = 0;
      ++stream->first;
    }
  }
  if (stream->first == stream->queue.size()) {
    stream->queue.clear();
    stream->first = 0;
  } else if (stream->first >= 64 && stream->first * 2 >= stream->queue.size()) {
    stream->queue.erase(stream->queue.begin(),
                        stream->queue.begin() + static_cast<ptrdiff_t>(stream->first));
    stream->first = 0;
  }
}

void Http2Session::QueueWritableEvent(StreamId stream, Stream* state) {
  if (std::exchange(state->starved, true)) return;
  Enqueue(stream, &starved_);
}

bool Http2Session::NotifyWritable() {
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

void Http2Session::DropQueue(Stream* stream) {
  queued_bytes_ -= stream->queued_bytes;
  stream->queued_bytes = 0;
  stream->queue.clear();
  stream->first = 0;
  stream->front_sent = 0;
}

}  // namespace keel::net
