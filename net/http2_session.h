// One HTTP/2 connection, server or client side, without a socket. It has limits,
// flow control and a clock of its own. http2_receive.cc parses frames, http2_send.cc builds them.
//
// Receive takes bytes and calls Http2Events; Produce returns the bytes to send. Events run only
// inside Receive, Produce and OnTime. An event may call the commands below, but not these three.
// Streams have ids, and a command for a closed stream has no effect. A stream has no events after
// OnClosed.
//
// Received DATA counts against the stream's window until Consume. The connection's window is
// reopened at once until the total of unconsumed bytes reaches its limit. So a slow stream does not
// block the others, and memory stays bounded.
//
// A gRPC session owns this object, on its executor. The events object outlives it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "base/ring.h"
#include "base/status.h"
#include "net/close_reasons.h"
#include "net/flood_guard.h"
#include "net/free_list.h"
#include "net/hpack.h"
#include "net/http2_frames.h"
#include "net/http2_options.h"
#include "net/keepalive.h"
#include "net/metadata.h"
#include "net/output_queue.h"
#include "net/request_rules.h"
#include "net/rpc.h"
#include "net/stream_table.h"

namespace keel::net {

using SharedMetadata = std::shared_ptr<const Metadata>;

class Http2Events {
 public:
  enum class Block : uint8_t {
    kFirst,     // headers of a request or response
    kTrailers,  // headers after the data
    // The block exceeded its size limit; `fields` holds only those that fitted.
    kFirstTooLarge,
    kTrailersTooLarge,
  };

  Http2Events() = default;
  Http2Events(const Http2Events&) = delete;
  Http2Events& operator=(const Http2Events&) = delete;
  virtual ~Http2Events() = default;

  virtual void OnHeaders(StreamId stream, Block block, SharedMetadata fields) = 0;
  virtual void OnData(StreamId stream, std::string_view bytes) = 0;
  // The peer has closed its side of the stream.
  virtual void OnEnd(StreamId stream) = 0;
  // Offers a server the data that ends a request. If this returns false, OnData and OnEnd follow.
  [[nodiscard]] virtual bool OnLastData(StreamId /*stream*/, std::string_view /*bytes*/) {
    return false;
  }
  // The queue has room again after Send returned kFull or kRefused.
  virtual void OnWritable(StreamId stream) = 0;
  virtual void OnClosed(StreamId stream, uint32_t error_code) = 0;
  // The peer accepts no new streams.
  virtual void OnGoAway() = 0;
};

class Http2Session {
 public:
  Http2Session(const Http2Options& options, Http2Events* events, uint64_t now_us);
  Http2Session(const Http2Session&) = delete;
  Http2Session& operator=(const Http2Session&) = delete;

  // ---- functions that the connection calls (see session.h) ----
  void Receive(std::string_view bytes, uint64_t now_us);
  void Produce(OutputQueue* out);
  void OnTime(uint64_t now_us);
  [[nodiscard]] uint64_t NextWakeUs() const;
  [[nodiscard]] bool WantsClose() const;
  void StartDrain(uint64_t now_us);
  void AddTo(Footprint* footprint) const;

  // ---- commands ----
  // Client only: opens a stream. Fails with UNAVAILABLE when the connection accepts no new streams.
  [[nodiscard]] Result<StreamId> Request(std::span<const Metadata::Field> fields);
  // Server only: sends the response's headers. `end` means that nothing follows them.
  void Respond(StreamId stream, std::span<const Metadata::Field> fields, bool end);

  struct Data {
    // At most kHeadBytesMax bytes, which are copied.
    std::string_view head;
    Payload body;
    // The last message of a call, which may exceed the limits of the stream and of the connection.
    bool last = false;
  };
  static constexpr size_t kHeadBytesMax = 8;
  [[nodiscard]] WriteResult Send(StreamId stream, Data data);
  // Returns false if the queues of all streams together are full. OnWritable then follows.
  [[nodiscard]] bool CheckRoom(StreamId stream);
  // Closes this side of the stream after the queued data. `trailers` may be null.
  void End(StreamId stream, SharedMetadata trailers);
  void Reset(StreamId stream, Http2Error error);
  // Called when the handler has consumed `bytes` of the data from OnData.
  void Consume(StreamId stream, size_t bytes);

  // ---- state ----
  // Sends a ping to check that the peer reads the connection. Returns false if that ping was
  // already sent.
  bool Challenge();
  [[nodiscard]] bool peer_reads() const { return peer_reads_; }
  [[nodiscard]] uint64_t wasteful_frames() const { return flood_guard_.wasteful_frames(); }
  [[nodiscard]] size_t streams() const { return streams_.size(); }
  [[nodiscard]] bool TakesRequests() const;
  [[nodiscard]] bool HasQueued(StreamId stream) const;
  [[nodiscard]] size_t queued_bytes() const { return queued_bytes_; }
  [[nodiscard]] size_t held_bytes() const { return held_bytes_; }
  // Estimated memory of open streams and waiting frames, in addition to queued_bytes() and
  // held_bytes().
  [[nodiscard]] size_t overhead_bytes() const;
  // Explains why this side closed the connection; empty if it did not.
  [[nodiscard]] const std::string& failure() const { return failure_; }
  // The same reason as one of close_reasons.
  [[nodiscard]] std::string_view failure_reason() const { return failure_reason_; }
  [[nodiscard]] bool settings_received() const { return settings_received_; }
  // Returns the reason that the peer gave for ending the connection, or an empty text.
  [[nodiscard]] const std::string& goaway_text() const { return goaway_text_; }

 private:
  struct Chunk {
    char head[kHeadBytesMax];
    uint8_t head_bytes = 0;
    Payload body;

    [[nodiscard]] size_t size() const { return head_bytes + body.size(); }
  };

  struct Stream final : UsesFreeList<Stream> {
    // Chunks from `first` on are queued; `front_sent` bytes of that chunk are already sent.
    FreeListVector<Chunk> queue;
    size_t first = 0;
    size_t front_sent = 0;
    size_t queued_bytes = 0;
    size_t held_bytes = 0;
    // The peer's window for this stream is its initial window plus this.
    int64_t send_credit_bytes = 0;
    // Received bytes that no WINDOW_UPDATE has returned yet, including held_bytes.
    size_t received_bytes = 0;
    SharedMetadata trailers;
    bool headers_sent = false;
    bool ended = false;     // no more data may be queued
    bool end_sent = false;  // a frame has ended this side
    bool peer_ended = false;
    // Set if this side has reset the stream. Its only further event is OnClosed.
    std::optional<Http2Error> reset;
    bool is_in_sending = false;
    bool is_in_ending = false;
    // The stream expects OnWritable: `wants_room` if its own queue was full, `starved` if the
    // connection's was; then it is in `starved_`.
    bool wants_room = false;
    bool starved = false;
    // The events object knows the stream.
    bool announced = false;
    bool got_headers = false;
    // Server only.
    bool has_earned_reset = false;
    uint64_t opened_us = 0;
    RequestRules rules;
  };

  // A header block whose frames are arriving.
  struct OpenBlock {
    http2::FrameHeader head;
    uint32_t continuations = 0;
    std::string bytes = {};
  };

  [[nodiscard]] Stream* Find(StreamId stream) const { return streams_.Find(stream); }
  [[nodiscard]] bool is_server() const { return options_.role == Http2Role::kServer; }
  [[nodiscard]] bool is_working() const { return !dead_ && failure_.empty(); }
  [[nodiscard]] bool IsKeepaliveOn() const;
  // Returns whether nobody has opened this stream yet.
  [[nodiscard]] bool IsIdle(StreamId stream) const {
    return stream.value() % 2 == 0 || stream > newest_stream_;
  }

  // ---- http2_receive.cc ----
  // Removes the next frame from `bytes`. If it is incomplete, keeps its beginning and returns
  // nothing.
  [[nodiscard]] std::optional<std::string_view> TakeFrame(std::string_view* bytes);
  void OnFrame(const http2::FrameHeader& head, std::string_view payload);
  void OnDataFrame(const http2::FrameHeader& head, std::string_view payload);
  void OnHeadersFrame(const http2::FrameHeader& head, std::string_view payload);
  void OnContinuation(const http2::FrameHeader& head, std::string_view payload);
  void OnBlock(const http2::FrameHeader& head, std::string_view bytes);
  // Returns null if the stream is refused or ignored.
  [[nodiscard]] Stream* Accept(StreamId stream);
  // Returns false if the headers or trailers of a request are malformed. Drops invalid values.
  [[nodiscard]] static bool CheckRequest(Stream* state, bool is_too_large,
                                         std::shared_ptr<DecodedBlock>* block);
  void OnEnd(StreamId stream, Stream* state);
  void OnReset(StreamId stream, uint32_t error_code);
  void OnSettings(const http2::FrameHeader& head, std::string_view payload);
  void ApplySetting(http2::Setting setting, uint32_t value);
  void OnPing(const http2::FrameHeader& head, std::string_view payload);
  void OnGoAway(std::string_view payload);
  void OnWindowUpdate(StreamId stream, uint32_t bytes);
  // Lets a client reset the stream without a charge, if it has got data or has waited for some.
  void EarnReset(Stream* state, bool has_got_data);
  // Resets a stream on which the peer broke the protocol.
  void ResetForViolation(StreamId stream, Http2Error error = Http2Error::kProtocolError);
  void CreditStream(StreamId stream, Stream* state);
  void CreditConnection();

  // ---- http2_send.cc ----
  void QueueFrame(const http2::FrameHeader& head, std::string_view payload);
  void QueueHeaders(StreamId stream, std::string_view block, bool end);
  void QueueReset(StreamId stream, Http2Error error);
  void QueueGoAway(Http2Error error, std::string_view reason, StreamId last_stream);
  void FlushFrames(OutputQueue* out);
  // Does the next step of Produce. Returns false if there is none.
  [[nodiscard]] bool ProduceNext(OutputQueue* out);
  void Open(StreamId stream, Stream* state, const Metadata& fields, OutputQueue* out);
  // Adds the stream to `sending_` or `ending_` if it can make progress.
  void Schedule(StreamId stream, Stream* state);
  void Enqueue(StreamId stream, Ring<StreamId>* turns) const;
  [[nodiscard]] int64_t SendWindowOf(const Stream& state) const {
    return peer_stream_window_bytes_ + state.send_credit_bytes;
  }
  void SendData(StreamId stream, Stream* state, OutputQueue* out);
  void SendEnd(StreamId stream, Stream* state);
  // Appends `bytes` of the stream's queue to the output.
  void TakeQueued(Stream* stream, size_t bytes, OutputQueue* out);
  // Adds the stream to those that get OnWritable when the connection has room.
  void QueueWritableEvent(StreamId stream, Stream* state);
  // Returns whether the connection's queue has room for `data`.
  [[nodiscard]] bool HasRoomFor(const Data& data) const;
  // Returns true if an event ran, because the event may have queued more data.
  [[nodiscard]] bool NotifyWritable();
  void DropQueue(Stream* stream);

  // ---- http2_session.cc ----
  void Close(StreamId stream, uint32_t error_code);
  void Fail(Http2Error error, std::string_view reason);
  void CloseForAbuse(const char* offence);
  // Closes the connection without a GOAWAY, because the peer does not read.
  void GiveUp(std::string_view reason);
  void SendLastGoAway(Http2Error error, std::string_view reason);

  const Http2Options options_;
  Http2Events* const events_;
  FloodGuard flood_guard_;
  Keepalive keepalive_;
  HeaderDecoder decoder_;
  HeaderEncoder encoder_;

  StreamTable<Stream> streams_;
  StreamId newest_stream_;         // the highest stream that the peer knows
  StreamId last_accepted_stream_;  // the stream that the last GOAWAY names
  // Client only: the requests that wait for their headers to be sent. The count leaves out those
  // that were cancelled.
  Ring<std::pair<StreamId, Metadata>> unopened_;
  size_t unopened_count_ = 0;
  uint64_t harmless_resets_left_ = 0;  // one for each request; see also EarnReset
  uint64_t next_request_ = 1;

  // ---- receiving ----
  std::string_view missing_preface_;
  std::string partial_frame_;
  std::optional<OpenBlock> open_block_;
  size_t held_bytes_ = 0;
  // Received bytes that no WINDOW_UPDATE has returned to the connection's window yet.
  size_t received_bytes_ = 0;

  // ---- sending ----
  // Frames without data that wait for the output, in order.
  std::string frames_;
  size_t waiting_frames_ = 0;
  size_t waiting_headers_ = 0;
  size_t waiting_replies_ = 0;  // to pings and settings
  // Streams that have data and a window for it, in the order of their turns.
  Ring<StreamId> sending_;
  // Streams that only need their last frames, or to be closed.
  Ring<StreamId> ending_;
  // Streams that get OnWritable when the connection has room.
  Ring<StreamId> starved_;
  size_t queued_bytes_ = 0;
  int64_t send_window_bytes_ = http2::kDefaultWindowBytes;
  int64_t peer_stream_window_bytes_ = http2::kDefaultWindowBytes;
  // RFC 9113, 6.5.2 recommends that a server allows at least this many.
  uint32_t peer_streams_max_ = 100;

  // The server sends this ping when it shuts down. Other pings have other bytes.
  static constexpr std::string_view kDrainPing = "draining";
  std::string challenge_;  // the payload of the ping that Challenge has sent
  bool peer_reads_ = false;
  uint64_t now_us_;
  const uint64_t started_us_;
  uint64_t last_stream_us_;
  uint64_t drain_until_us_ = 0;
  bool draining_ = false;
  bool goaway_sent_ = false;
  bool goaway_received_ = false;
  bool settings_received_ = false;
  bool settings_acknowledged_ = false;
  bool dead_ = false;
  std::string goaway_text_;
  std::string failure_;
  std::string_view failure_reason_ = close_reasons::kProtocolError;
};

}  // namespace keel::net
