// The frames of one HTTP/2 connection. nghttp2's session parses and builds them, compresses the
// headers, and enforces the states of streams and the flow-control windows.
//
// This class hides nghttp2's interface. It also counts the peer's frames against floods, counts the
// library's memory, and knows whether the connection works, drains or has failed.
//
// The listener runs only inside Receive and ProduceFrame. It may call every function but these two,
// and must not destroy the codec. Once the connection has failed, commands have no effect. An
// Http2Session owns the codec, on its executor; the options, the guard and the listener outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "net/close_reasons.h"
#include "net/http2/counting_allocator.h"
#include "net/http2/flood_guard.h"
#include "net/http2/http2_frames.h"
#include "net/http2/http2_options.h"
#include "net/output_queue.h"
#include "net/rpc/metadata.h"
#include "net/rpc/rpc.h"

struct nghttp2_session;

namespace keel::net {

class Http2Codec {
 public:
  struct HeaderBlock {
    const Metadata& fields;
    bool opens_stream = false;
    bool ends_stream = false;
    // The block exceeded its size limit; `fields` holds only those that fitted.
    bool is_too_large = false;
  };
  struct DataFrame {
    size_t bytes = 0;
    bool ends_stream = false;
  };

  class Listener {
   public:
    Listener() = default;
    Listener(const Listener&) = delete;
    Listener& operator=(const Listener&) = delete;
    virtual ~Listener() = default;

    virtual void OnHeaderBlock(StreamId stream, const HeaderBlock& block) = 0;
    // The bytes count against both windows until CreditStream and CreditConnection return them.
    virtual void OnData(StreamId stream, std::string_view bytes) = 0;
    // The peer has closed its side of the stream, with headers or with data.
    virtual void OnEnd(StreamId stream) = 0;
    // The peer has reset the stream, and the guard is about to count that.
    virtual void OnReset(StreamId stream) = 0;
    // May name a stream that the listener has never seen.
    virtual void OnClosed(StreamId stream, uint32_t error_code) = 0;
    // The peer has ignored all streams of this side after `last_stream`.
    virtual void OnGoAway(StreamId last_stream) = 0;

    // Describes the frame that SendDataFrame has announced. WriteData follows at once, and appends
    // its payload.
    [[nodiscard]] virtual DataFrame PlanData(StreamId stream, size_t bytes_max) = 0;
    virtual void WriteData(StreamId stream, size_t bytes, OutputQueue* out) = 0;
  };

  Http2Codec(const Http2Options* options, FloodGuard* flood_guard, Listener* listener);
  Http2Codec(const Http2Codec&) = delete;
  Http2Codec& operator=(const Http2Codec&) = delete;
  ~Http2Codec();

  void Receive(std::string_view bytes, uint64_t now_us);
  // Appends the next frame. Returns false if none can be sent now.
  [[nodiscard]] bool ProduceFrame(OutputQueue* out);

  // ---- streams ----
  // Client only. `stream` must be higher than all earlier ones.
  void OpenStream(StreamId stream, std::span<const Metadata::Field> fields);
  void SendHeaders(StreamId stream, std::span<const Metadata::Field> fields, bool end);
  // Sends one DATA frame as soon as the windows allow it. A stream may have only one such frame
  // waiting, and ProduceFrame must have returned its headers.
  void SendDataFrame(StreamId stream);
  void Reset(StreamId stream, Http2Error error);
  // A window is reopened when half of it has been returned.
  void CreditStream(StreamId stream, size_t bytes);
  void CreditConnection(size_t bytes);

  // ---- the connection ----
  void SendPing();
  // Sends a ping to check that the peer reads the connection. Returns false if that ping was
  // already sent.
  bool Challenge(uint64_t now_us);
  // Server only: sends a first GOAWAY and a ping. The reply to that ping causes SendLastGoAway.
  void AnnounceShutdown();
  // Names the last stream that was accepted; later ones are ignored.
  void SendLastGoAway();
  // Sends a GOAWAY with the error, and nothing after it. `reason` is one of close_reasons.
  void Fail(Http2Error error, std::string_view reason);
  // Takes a result of FloodGuard, and does nothing if that is null.
  void CloseForAbuse(const char* offence);
  // Ends the connection without a GOAWAY.
  void GiveUp(std::string_view reason, std::string detail);

  // ---- state ----
  [[nodiscard]] bool is_working() const { return !is_dead_ && failure_.empty(); }
  // No further frame will be produced.
  [[nodiscard]] bool is_dead() const { return is_dead_; }
  [[nodiscard]] const std::string& failure() const { return failure_; }
  [[nodiscard]] std::string_view failure_reason() const { return failure_reason_; }
  [[nodiscard]] bool settings_received() const { return settings_received_; }
  [[nodiscard]] bool goaway_sent() const { return goaway_sent_; }
  [[nodiscard]] bool goaway_received() const { return goaway_received_; }
  [[nodiscard]] const std::string& goaway_text() const { return goaway_text_; }
  [[nodiscard]] bool peer_reads() const { return peer_reads_; }
  // Returns the number of frames, DATA excluded, that wait for ProduceFrame.
  [[nodiscard]] size_t waiting_frames() const;
  // Returns whether the peer's window for the whole connection has room.
  [[nodiscard]] bool has_send_window() const;
  [[nodiscard]] size_t peer_streams_max() const;
  // Returns the memory in use beyond the 32 KiB that even an idle connection may need.
  [[nodiscard]] size_t extra_memory_bytes() const;

 private:
  // The functions that nghttp2 calls.
  struct Callbacks;

  [[nodiscard]] bool is_server() const { return options_->role == Http2Role::kServer; }
  void SendSettings();
  void CountFrame(const http2::FrameHeader& head);
  // Handles a frame of a correct client that nghttp2 would take for an error of the connection.
  // Returns false for all other frames.
  [[nodiscard]] bool Intercept(const http2::FrameHeader& head);
  void Parse(std::string_view bytes);
  void OnPingReply(std::string_view payload);
  void QueuePing(std::string_view payload);
  void QueueGoAway(Http2Error error, std::string_view reason);
  // Ends the connection if nghttp2 has returned an error after which it cannot go on.
  void CheckResult(int64_t result);

  const Http2Options* const options_;
  FloodGuard* const flood_guard_;
  Listener* const listener_;
  CountingAllocator allocator_;
  nghttp2_session* session_ = nullptr;
  http2::FrameSplitter splitter_;
  OutputQueue* out_ = nullptr;  // set inside ProduceFrame
  uint64_t now_us_ = 0;         // of the latest input

  // The header block that is arriving. Its size includes the fields that were dropped.
  Metadata fields_;
  size_t list_bytes_ = 0;
  StreamId newest_stream_;         // the highest one for which headers have begun to arrive
  StreamId last_accepted_stream_;  // the one that a GOAWAY names

  std::string challenge_;  // the payload of the ping that Challenge has sent
  bool peer_reads_ = false;
  bool settings_received_ = false;
  bool awaits_shutdown_ping_ = false;
  bool goaway_sent_ = false;
  bool goaway_received_ = false;
  bool is_dead_ = false;
  std::string goaway_text_;
  std::string failure_;
  std::string_view failure_reason_ = close_reasons::kProtocolError;
};

}  // namespace keel::net
