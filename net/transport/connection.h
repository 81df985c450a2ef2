// Runs a Session over a ByteStream: the whole loop of an open connection, without Asio.
//
// The connection reads into a buffer that all connections of an executor share, passes the bytes to
// the session, and sends the session's output. Everything that the streams wrote since the last
// turn of the loop leaves in one gathered write. While the socket is full, the session produces no
// more. A connection that should close sends its final data for as long as the peer reads. If the
// peer has broken a rule, it is cut after `linger_us`.
//
// All work happens in turns of limited length. A connection with short turns works at once. A new
// one, or one with long turns, first waits in a TurnQueue, so that it does not delay the others.
//
// A server or a channel owns the connection, on one executor. `on_closed` tells the owner to
// destroy it, in a later task and not from inside the callback.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/status.h"
#include "net/byte_stream.h"
#include "net/lifetime_token.h"
#include "net/output_queue.h"
#include "net/session.h"
#include "net/transport/connection_limit.h"
#include "net/transport/turn_queue.h"

namespace keel::net {

// Size of the receive buffer, which all connections of one executor share.
inline constexpr size_t kReceiveBufferBytes = 64 * 1024;

class Connection final : public SessionHost, private StreamOwner {
 public:
  struct Environment {
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    // Only used within one turn of the loop.
    std::span<char> receive_buffer;
    // Called once, with the reason, after the session was notified.
    std::function<void(const Status&)> on_closed;
    // Called with the change in bytes that are held for the peer since the last call. May be empty;
    // must not close the connection.
    std::function<void(ptrdiff_t change_bytes)> on_memory_change;
    // Called after each turn from the first request on. The connection is idle if no request is
    // open and all output is written. May be empty; must not close the connection.
    std::function<void(ConnectionLimit::Use use)> on_turn = {};
    // Connections with long turns wait here. If it is null, they do not wait.
    TurnQueue* turns = nullptr;
    // A connection that has received too many wasteful frames waits here before its next read. May
    // be null.
    TurnQueue* slow_reads = nullptr;
    uint64_t linger_us = 1'000'000;
    // The most bytes that the session receives before it may send. A value below the buffer's size
    // lets the peer work on the first responses while this side still reads the rest.
    size_t slice_bytes_max = std::string_view::npos;
  };
  using MakeSession = std::function<std::unique_ptr<Session>(SessionHost*, std::string_view peer)>;

  Connection(std::unique_ptr<ByteStream> stream, Environment environment,
             const MakeSession& make_session);
  ~Connection() override;

  void WantsFlush() override;
  void SetUser(std::string_view user) override { user_hash_ = std::hash<std::string_view>()(user); }
  void StartDrain();
  // Delivers all input that has arrived, for an owner that is about to close the connection.
  void ReadAvailable();
  // `close_reason` says what the peer did wrong, if anything.
  void Close(const Status& reason, const Session::CloseReason& close_reason = {});

  [[nodiscard]] Session* session() { return session_.get(); }
  // The memory held by the session, and the framed bytes that wait for the socket. Zero after the
  // connection has closed.
  [[nodiscard]] Session::MemoryUsage memory_usage() const;
  // True if the client has read nothing for a second although data is waiting for it.
  [[nodiscard]] bool IsStalled() const;
  // Returns a hash of the last user, or else of the host.
  [[nodiscard]] size_t consumer() const;
  [[nodiscard]] size_t reported_held_bytes() const { return reported_held_bytes_; }
  [[nodiscard]] std::string_view peer() const { return stream_->peer(); }
  // The verified certificate of the peer, or null.
  [[nodiscard]] const tls::PeerCertificate* certificate() const { return stream_->certificate(); }
  // The session's reason for closing, or else the one passed to Close.
  [[nodiscard]] Session::CloseReason close_reason() const;

 private:
  void OnReadable() override;
  void OnWritable() override;

  // Takes a turn now, or waits in the TurnQueue if this connection's turns are long.
  void RequestTurn();
  // After `turn_us` the turn ends, even if there is more to read or write.
  void TakeTurn(uint64_t turn_us = TurnQueue::kTurnUs);
  void Read(uint64_t now_us);
  // Returns whether the recent reads have taken much longer than their size justifies.
  [[nodiscard]] bool CountOvertime(size_t read_bytes, uint64_t took_us);
  void ReadLater();
  void Take(std::string_view bytes, uint64_t now_us);
  void Flush();
  // Returns false when the socket is full.
  [[nodiscard]] bool WriteSome();
  void ReportMemory();
  void Arm();
  void OnTimer();

  const Environment environment_;
  std::unique_ptr<ByteStream> stream_;
  std::unique_ptr<Session> session_;
  OutputQueue out_;
  std::vector<std::string_view> spans_;  // of one write; a member so that its memory is reused
  uint64_t armed_us_ = Session::kNever;
  uint64_t cut_us_ = Session::kNever;
  TimerId timer_;
  // The average length of the last turns, and when the current one should end.
  uint64_t average_turn_us_;
  uint64_t turn_end_us_ = 0;
  size_t turn_bytes_ = 0;  // read and written in the current turn
  size_t read_bytes_max_;
  size_t credits_ = 0;  // earned by each byte of input, spent on each wasteful frame
  uint64_t overtime_us_ = 0;
  bool waits_for_turn_ = false;
  bool has_more_input_ = false;  // the last read has filled its buffer
  bool reads_later_ = false;
  bool readable_ = false;
  bool flush_posted_ = false;
  uint64_t blocked_since_us_ = 0;
  bool blocked_ = false;
  bool reading_paused_ = false;  // until the session wants input again
  size_t reported_held_bytes_ = 0;
  size_t user_hash_ = 0;
  Session::CloseReason close_reason_;
  bool closed_ = false;
  LifetimeToken alive_;
};

}  // namespace keel::net
