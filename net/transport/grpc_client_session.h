// The client's side of gRPC on one HTTP/2 connection, without a socket.
//
// The owner opens, writes and cancels calls. Observers are notified inside Receive, Produce, OnTime
// and OnTransportClosed, and destroyed at the end of one of these. Every call ends with exactly one
// OnDone, whatever happens. A connection owns the session, on its executor.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "net/http2/http2_session.h"
#include "net/rpc/channel.h"
#include "net/session.h"
#include "net/transport/message_reader.h"

namespace keel::net {

struct GrpcClientOptions {
  // The client accepts any number of pings and resets from a server. It sends no pings while there
  // are no calls, because servers close connections for that.
  Http2Options http2 = {.role = Http2Role::kClient,
                        .ping_interval_min_us = 0,
                        .resets = {.burst = 1'000'000, .per_second = 1'000'000},
                        .keepalive_without_streams = false};
  // Sent as the :authority header.
  std::string authority = "localhost";
  std::string scheme = "http";
  std::string user_agent = "keel";
  // Largest size of one received message, before and after decompression.
  size_t message_bytes_max = 64 * 1024 * 1024;
  // The most calls at one time, including those that wait for the server's stream limit. At this
  // number the session refuses new calls.
  size_t calls_max = 100'000;
};

class GrpcClientSession final : public Session, private Http2Events {
 public:
  // `host` must outlive the session.
  GrpcClientSession(const GrpcClientOptions& options, SessionHost* host, uint64_t now_us);

  // ---- Session ----
  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(OutputQueue* out) override;
  void OnTime(uint64_t now_us) override;
  [[nodiscard]] uint64_t NextWakeUs() const override;
  void StartDrain(uint64_t now_us) override;
  [[nodiscard]] bool WantsClose() const override { return http2_.WantsClose(); }
  [[nodiscard]] CloseReason close_reason() const override;
  void OnTransportClosed(const Status& reason) override;

  // ---- calls ----
  [[nodiscard]] bool TakesCalls() const { return http2_.TakesRequests(); }
  struct Begin {
    CallOptions options;
    // The deadline on the session's clock; 0 means none. It replaces options.timeout_us.
    uint64_t deadline_us = 0;
  };
  // On failure the caller keeps the observer. A Write directly after Start is never refused.
  [[nodiscard]] Result<StreamId> Start(const Begin& begin, std::unique_ptr<CallObserver>* observer,
                                       uint64_t now_us);
  [[nodiscard]] WriteResult Write(StreamId stream, Payload message);
  void CloseWrites(StreamId stream);
  void Cancel(StreamId stream);
  void ResumeReads(StreamId stream);
  // Makes the session call OnWritable of the stream's observer soon, for a call whose Write was
  // refused before the session had it.
  void NotifyWritable(StreamId stream);

  [[nodiscard]] const Http2Session& http2() const { return http2_; }
  // Returns an error if the server has refused the connection, and has said why.
  [[nodiscard]] Status FindRefusal() const;
  [[nodiscard]] size_t calls() const { return calls_.size(); }

 private:
  struct Call {
    std::unique_ptr<CallObserver> observer;
    MessageReader reader{{}};
    uint64_t deadline_us = 0;
    size_t held_bytes = 0;
    Status status;
    Metadata trailers;
    bool has_status = false;
    bool is_cancelled = false;  // it is in `cancelled_`
    bool paused = false;
    bool writes_closed = false;
    bool peer_ended = false;
  };
  using Calls = std::unordered_map<uint64_t, Call>;
  // The due time and the stream.
  using Deadlines = std::set<std::pair<uint64_t, uint64_t>>;

  // ---- Http2Events ----
  void OnHeaders(StreamId stream, Block block, const Metadata& fields) override;
  void OnData(StreamId stream, std::string_view bytes) override;
  void OnEnd(StreamId stream) override;
  void OnWritable(StreamId stream) override;
  void OnClosed(StreamId stream, uint32_t error_code) override;
  void OnGoAway() override {}

  [[nodiscard]] Status CheckResponse(const Metadata& fields, Call* call);
  static void TakeStatus(const Metadata& fields, Call* call);
  void Deliver(StreamId stream);
  // Ends a call from this side, and resets the stream if it is still open.
  void Fail(StreamId stream, const Status& status);
  // Ends a call whose response cannot be read. The server may have executed the request.
  void FailToRead(StreamId stream, const Status& status);
  void Done(StreamId stream, const Status& status, const Metadata& trailers);
  [[nodiscard]] Call* Find(StreamId stream);
  void Touch();
  void EndDrive();

  const GrpcClientOptions options_;
  SessionHost* const host_;
  Http2Session http2_;
  Calls calls_;
  Deadlines deadlines_;
  // Ended calls whose observers may still be running; destroyed when the outermost function
  // returns.
  std::vector<Calls::node_type> past_calls_;
  std::vector<StreamId> resumed_;
  std::vector<StreamId> cancelled_;
  std::vector<StreamId> roomy_;
  bool driving_ = false;
};

}  // namespace keel::net
