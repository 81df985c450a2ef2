// One HTTP/2 connection, server or client side, without a socket. It uses nghttp2, with limits,
// flow control and a clock of its own.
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

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/status.h"
#include "net/close_reasons.h"
#include "net/flood_guard.h"
#include "net/http2_options.h"
#include "net/keepalive.h"
#include "net/metadata.h"
#include "net/output_queue.h"
#include "net/request_rules.h"
#include "net/rpc.h"
#include "net/stream_table.h"

struct nghttp2_session;

namespace keel::net {

// The HTTP/2 error codes that the sessions use (RFC 9113, 7).
enum class Http2Error : uint32_t {
  kNoError = 0,
  kProtocolError = 1,
  kInternalError = 2,
  kRefusedStream = 7,
  kCancel = 8,
  kEnhanceYourCalm = 11,
};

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

  // `fields` belongs to the session, which overwrites it with the next block. The receiver may swap
  // it away.
  virtual void OnHeaders(StreamId stream, Block block, Metadata* fields) = 0;
  virtual void OnData(StreamId stream, std::string_view bytes) = 0;
  // The peer has closed its side of the stream.
  virtual void OnEnd(StreamId stream) = 0;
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
  ~Http2Session();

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
    // At most kHeadBytesMax bytes, which are copied.
    std::string_view head;
    Payload body;
    // The last message of a call, which may exceed the limits of the stream and of the connection.
    bool last = false;
  };
  static constexpr size_t kHeadBytesMax = 8;
  [[nodiscard]] WriteResult Send(StreamId stream, Data data);
  // Closes this side of the stream after the queued data. Empty `trailers` are not sent.
  void End(StreamId stream, Metadata trailers);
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
  friend struct Http2Callbacks;

  struct Chunk {
    char head[kHeadBytesMax];
    uint8_t head_bytes = 0;
    Payload body;

    [[nodiscard]] size_t size() const { return head_bytes + body.size(); }
  };

  struct Stream {
    // Chunks from `first` on are queued; `front_sent` bytes of that chunk are already sent.
    std::vector<Chunk> queue;
    size_t first = 0;
    size_t front_sent = 0;
    size_t queued_bytes = 0;
    size_t held_bytes = 0;
    Metadata trailers;
    bool responded = false;
    bool ended = false;
    bool reset = false;
    bool deferred = false;
    // The stream expects OnWritable: `wants_room` if its own queue was full, `starved` if the
    // connection's was; then it is in `starved_`.
    bool wants_room = false;
    bool starved = false;
    // The events object knows the stream.
    bool announced = false;
    bool got_headers = false;
    // The current header block exceeds its size limit.
    bool block_too_large = false;
    // Server only: the request broke the HTTP protocol and the stream is being reset, so it has no
    // more events.
    bool malformed = false;
    RequestRules rules;
  };

  [[nodiscard]] Stream* Find(StreamId stream) const { return streams_.Find(stream); }
  // Restarts a stream that nghttp2 suspended because it had no data.
  void Resume(StreamId stream, Stream* state);
  // Appends `bytes` of the stream's queue to the output.
  void TakeQueued(Stream* stream, size_t bytes);
  // Adds the stream to those that get OnWritable when the connection has room.
  void Starve(StreamId stream, Stream* state);
  // Returns whether the connection's queue has room for `data`.
  [[nodiscard]] bool HasRoomFor(const Data& data) const;
  void NoteRoom(StreamId stream, Stream* state);
  // Returns true if an event ran, because the event may have queued more data.
  [[nodiscard]] bool NotifyWritable();
  void DropQueue(Stream* stream);
  void CreditConnection();
  void ParseRequests(std::string_view bytes);
  void Parse(std::string_view bytes);
  // Resets a stream whose request breaks the HTTP protocol.
  void Refuse(StreamId stream, Stream* state);
  void Fail(Http2Error error, std::string_view reason);
  void CloseForAbuse(const char* offence);
  // Closes the connection without a GOAWAY, because the peer does not read.
  void GiveUp(std::string_view reason);
  void OnGoAwaySent();
  void OnPong(const uint8_t* opaque);
  void SendGoAway(Http2Error error, std::string_view reason, int32_t last_stream);
  void Closed(StreamId stream, uint32_t error_code);

  const Http2Options options_;
  Http2Events* const events_;
  nghttp2_session* session_ = nullptr;
  FloodGuard flood_guard_;
  Keepalive keepalive_;

  StreamTable<Stream> streams_;
  std::optional<std::array<uint8_t, 8>> challenge_;
  bool peer_reads_ = false;
  // The position of ParseRequests. The first frame follows the client's preface.
  size_t next_frame_at_ = 24;
  std::string frame_head_;
  uint32_t newest_stream_ = 1;
  // The header block that is being received.
  Metadata fields_;
  // Size of the current block, including the fields that were dropped.
  size_t block_bytes_ = 0;
  size_t queued_bytes_ = 0;
  size_t held_bytes_ = 0;
  // Received bytes that were not yet returned to the connection's window.
  size_t owed_bytes_ = 0;
  // Streams that get OnWritable when the connection has room.
  std::vector<StreamId> starved_;

  uint64_t now_us_;
  const uint64_t started_us_;
  uint64_t last_stream_us_;
  uint64_t drain_until_us_ = 0;
  bool draining_ = false;
  bool goaway_sent_ = false;
  bool goaway_received_ = false;
  bool settings_received_ = false;
  bool dead_ = false;
  std::string goaway_text_;
  std::string failure_;
  std::string_view failure_reason_ = close_reasons::kProtocolError;
  // Only set while Produce runs.
  OutputQueue* out_ = nullptr;
};

}  // namespace keel::net
