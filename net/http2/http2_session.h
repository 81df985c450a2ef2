// One HTTP/2 connection, server or client side, without a socket. It keeps the queues and the turns
// of the streams, their limits, and the timeouts. Its Http2Codec parses and builds the frames.
//
// Receive takes bytes and calls Http2Events; Produce returns the bytes to send. Events run only
// inside Receive, Produce and OnTime. An event may call the commands below, but not these three,
// and must not destroy the session. Streams have ids, and a command for a closed stream has no
// effect. A stream has no events after OnClosed.
//
// Received DATA counts against the stream's window until Consume. The connection's window is
// reopened at once until the total of unconsumed bytes reaches its limit. So a slow stream does not
// block the others, and memory stays bounded.
//
// A gRPC session owns this object, on its executor. The events object outlives it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/payload.h"
#include "base/result.h"
#include "base/ring.h"
#include "base/status.h"
#include "net/http2/flood_guard.h"
#include "net/http2/http2_codec.h"
#include "net/http2/http2_frames.h"
#include "net/http2/http2_options.h"
#include "net/http2/keepalive.h"
#include "net/http2/request_rules.h"
#include "net/http2/send_queue.h"
#include "net/http2/stream_table.h"
#include "net/output_queue.h"
#include "net/rpc/metadata.h"
#include "net/rpc/rpc.h"

namespace keel::net {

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

  // `fields` and `bytes` are valid during the call.
  virtual void OnHeaders(StreamId stream, Block block, const Metadata& fields) = 0;
  virtual void OnData(StreamId stream, std::string_view bytes) = 0;
  // The peer has closed its side of the stream.
  virtual void OnEnd(StreamId stream) = 0;
  // The queue has room again after Send returned kFull or kRefused.
  virtual void OnWritable(StreamId stream) = 0;
  virtual void OnClosed(StreamId stream, uint32_t error_code) = 0;
  // The peer accepts no new streams.
  virtual void OnGoAway() = 0;
};

class Http2Session final : private Http2Codec::Listener {
 public:
  Http2Session(const Http2Options& options, Http2Events* events, uint64_t now_us);

  // ---- functions that the connection calls (see session.h) ----
  void Receive(std::string_view bytes, uint64_t now_us);
  void Produce(OutputQueue* out);
  void OnTime(uint64_t now_us);
  [[nodiscard]] uint64_t NextWakeUs() const;
  [[nodiscard]] bool WantsClose() const;
  void StartDrain(uint64_t now_us);

  // ---- commands ----
  // Client only: opens a stream. Fails with UNAVAILABLE when the connection accepts no new streams.
  [[nodiscard]] Result<StreamId> Request(std::span<const Metadata::Field> fields);
  // Server only: sends the response's headers. `end` means that nothing follows them.
  void Respond(StreamId stream, std::span<const Metadata::Field> fields, bool end);

  struct Data {
    // At most SendQueue::kHeadBytesMax bytes, which are copied.
    std::string_view head;
    Payload body;
    // The last message of a call, or of several merged ones. It may exceed the limits of the stream
    // and of the connection.
    bool last = false;
  };
  [[nodiscard]] WriteResult Send(StreamId stream, Data data);
  // Returns false if the queues of all streams together are full. OnWritable then follows.
  [[nodiscard]] bool CheckRoom(StreamId stream);
  // Closes this side of the stream after the queued data. `trailers` may be empty.
  void End(StreamId stream, Metadata trailers);
  void Reset(StreamId stream, Http2Error error);
  // Called when the handler has consumed `bytes` of the data from OnData.
  void Consume(StreamId stream, size_t bytes);

  // ---- state ----
  // Sends a ping to check that the peer reads the connection. Returns false if that ping was
  // already sent.
  bool Challenge() { return codec_.Challenge(now_us_); }
  [[nodiscard]] bool peer_reads() const { return codec_.peer_reads(); }
  [[nodiscard]] uint64_t wasteful_frames() const { return flood_guard_.wasteful_frames(); }
  [[nodiscard]] size_t streams() const { return streams_.size(); }
  [[nodiscard]] bool TakesRequests() const;
  [[nodiscard]] bool HasQueued(StreamId stream) const;
  [[nodiscard]] size_t queued_bytes() const { return queued_bytes_; }
  [[nodiscard]] size_t held_bytes() const { return held_bytes_; }
  // Estimated memory of open streams, and that of nghttp2, in addition to queued_bytes() and
  // held_bytes().
  [[nodiscard]] size_t overhead_bytes() const;
  // Explains why this side closed the connection; empty if it did not.
  [[nodiscard]] const std::string& failure() const { return codec_.failure(); }
  // The same reason as one of close_reasons.
  [[nodiscard]] std::string_view failure_reason() const { return codec_.failure_reason(); }
  [[nodiscard]] bool settings_received() const { return codec_.settings_received(); }
  // Returns the reason that the peer gave for ending the connection, or an empty text.
  [[nodiscard]] const std::string& goaway_text() const { return codec_.goaway_text(); }

 private:
  struct Stream {
    SendQueue queue;
    Metadata trailers;
    size_t held_bytes = 0;
    // Set if this side has reset the stream. Its only further event is OnClosed.
    std::optional<Http2Error> reset;
    bool headers_sent = false;
    bool ended = false;     // no more data may be queued
    bool end_sent = false;  // the frame that ends this side is on its way
    // The stream is in `sending_`, or its next DATA frame waits in the codec.
    bool has_turn = false;
    // The stream expects OnWritable: `wants_room` if its own queue was full, `starved` if the
    // connection's was; then it is in `starved_`.
    bool wants_room = false;
    bool starved = false;
    bool sends_last = false;  // its messages may exceed the limit of the connection
    bool got_headers = false;
    // Server only.
    bool has_earned_reset = false;
    uint64_t opened_us = 0;
    RequestRules rules;
  };

  // ---- Http2Codec::Listener ----
  void OnHeaderBlock(StreamId stream, const Http2Codec::HeaderBlock& block) override;
  void OnData(StreamId stream, std::string_view bytes) override;
  void OnEnd(StreamId stream) override;
  void OnReset(StreamId stream) override;
  void OnClosed(StreamId stream, uint32_t error_code) override;
  void OnGoAway(StreamId last_stream) override;
  [[nodiscard]] Http2Codec::DataFrame PlanData(StreamId stream, size_t bytes_max) override;
  void WriteData(StreamId stream, size_t bytes, OutputQueue* out) override;

  [[nodiscard]] bool is_server() const { return options_.role == Http2Role::kServer; }
  [[nodiscard]] Stream* Find(StreamId stream) const { return streams_.Find(stream); }
  // Returns null also if the stream's input is ignored.
  [[nodiscard]] Stream* FindReceiving(StreamId stream) const;
  [[nodiscard]] bool IsUnopened(const Stream& state) const {
    return !is_server() && !state.headers_sent;
  }

  [[nodiscard]] bool IsKeepaliveOn() const;
  // Each returns Session::kNever if its timeout does not run.
  [[nodiscard]] uint64_t HandshakeEndUs() const;
  [[nodiscard]] uint64_t DrainEndUs() const;

  void CreditConnection();
  // Lets a client reset the stream without a charge, if it has got data or has waited for some.
  void EarnReset(Stream* state, bool has_got_data);
  // Resets a stream on which the peer broke the protocol.
  void ResetForViolation(StreamId stream);

  // Gives the idle codec its next frame, or runs events that may queue one. Returns false if there
  // is nothing to do.
  [[nodiscard]] bool TakeTurn(OutputQueue* out);
  void Open(StreamId stream, const Metadata& fields, OutputQueue* out);
  // Adds the stream to `sending_` or `ending_` if it has something to send.
  void Schedule(StreamId stream, Stream* state);
  void Enqueue(StreamId stream, Ring<StreamId>* turns) const;
  void SendEnd(StreamId stream);

  // Returns whether the connection's queue has room for `data`.
  [[nodiscard]] bool HasRoomFor(const Data& data) const;
  // Adds the stream to those that get OnWritable when the connection has room.
  void QueueWritableEvent(StreamId stream, Stream* state);
  // Returns true if an event ran, because the event may have queued more data.
  [[nodiscard]] bool NotifyWritable();
  void DropQueue(Stream* state);

  const Http2Options options_;
  Http2Events* const events_;
  FloodGuard flood_guard_;
  Http2Codec codec_;
  Keepalive keepalive_;

  StreamTable<Stream> streams_;
  // Client only: the requests that wait for their headers to be sent. The count leaves out those
  // that were cancelled.
  Ring<std::pair<StreamId, Metadata>> unopened_;
  size_t unopened_count_ = 0;
  uint64_t next_request_ = 1;

  size_t held_bytes_ = 0;
  // Received bytes that were not yet returned to the connection's window.
  size_t uncredited_bytes_ = 0;

  // Streams that need a DATA frame, in the order of their turns.
  Ring<StreamId> sending_;
  // Streams that only need their trailers, and requests that were cancelled before they left. They
  // need no window.
  Ring<StreamId> ending_;
  // Streams that get OnWritable when the connection has room.
  Ring<StreamId> starved_;
  // Streams that get OnWritable however full the connection is.
  Ring<StreamId> writable_;
  size_t queued_bytes_ = 0;
  size_t retained_bytes_ = 0;  // of all send queues

  uint64_t now_us_;
  const uint64_t started_us_;
  uint64_t drain_until_us_ = 0;
  bool draining_ = false;
};

}  // namespace keel::net
