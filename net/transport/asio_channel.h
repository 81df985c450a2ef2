// A Channel over TCP: one multiplexed connection to one address, opened when the first call needs
// it.
//
// A call that finds no connection waits while the channel connects. If the attempt fails, the call
// fails with UNAVAILABLE. After each failure the channel waits longer before it connects again,
// with jitter, so that the clients of a cluster do not all reconnect at once. When the server sends
// a GOAWAY, running calls finish on the old connection and new calls use a new one. The channel
// never sends a call twice: only the caller knows whether the call may be repeated.
//
// The number and the size of the waiting calls are bounded; at the bound the channel refuses new
// calls. The channel lives on one executor, and is destroyed there or after the executor has
// stopped; its remaining calls then end with CANCELLED.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/prng.h"
#include "net/io/event_loop.h"
#include "net/io/tcp.h"
#include "net/lifetime_token.h"
#include "net/rpc/channel.h"
#include "net/transport/connection.h"
#include "net/transport/grpc_client_session.h"

namespace keel::net {

struct AsioChannelOptions {
  Address address;
  GrpcClientOptions grpc;
  uint64_t connect_timeout_us = 5'000'000;
  uint64_t backoff_us_min = 50'000;
  uint64_t backoff_us_max = 5'000'000;
  // The most calls that may wait for a connection, and the most bytes that they may have written.
  size_t pending_calls_max = 10'000;
  size_t pending_bytes_max = 16 * 1024 * 1024;
  // Seeds the jitter of the reconnect delay.
  uint64_t seed = 1;
  // For an address with TLS. The client must outlive the channel.
  tls::Client* tls = nullptr;
};

class AsioChannel final : public Channel {
 public:
  enum class State : uint8_t { kIdle, kConnecting, kReady, kBackoff };

  AsioChannel(EventLoop* executor, AsioChannelOptions options);
  ~AsioChannel() override;

  // Starts to connect if the channel is idle.
  void Connect();
  [[nodiscard]] State state() const { return state_; }

  [[nodiscard]] ClientCallId Start(CallOptions options,
                                   std::unique_ptr<CallObserver> observer) override;
  [[nodiscard]] WriteResult Write(ClientCallId call, Payload message) override;
  void CloseWrites(ClientCallId call) override;
  void Cancel(ClientCallId call) override;
  void ResumeReads(ClientCallId call) override;

 private:
  class Followed;

  struct Link {
    std::unique_ptr<Connection> connection;
    // The connection owns the session.
    GrpcClientSession* session = nullptr;
  };

  // The session and stream on which a call runs.
  struct SessionStream {
    GrpcClientSession* session = nullptr;
    StreamId stream;
  };

  // A call that found no connection when it was started. Its entry stays until the call ends.
  struct Call {
    // The connection that runs the call; 0 while the call waits.
    uint64_t link = 0;
    StreamId stream;
    // The fields below hold the call while it waits for a connection.
    GrpcClientSession::Begin begin;
    std::unique_ptr<CallObserver> observer;
    std::vector<Payload> written;
    size_t written_bytes = 0;
    bool writes_closed = false;
    // A Write returned kFull or kRefused, so the observer expects OnWritable.
    bool wants_room = false;
    TimerId deadline_timer;
  };

  void OnConnected(Result<std::unique_ptr<ByteStream>> stream);
  void OnConnectFailed(const Status& reason);
  // Returns a suffix for the error message of a timeout, which says that the host name does not
  // resolve if that is the cause.
  [[nodiscard]] std::string ResolverHint() const;
  void OnLinkClosed(uint64_t number, const Status& reason);
  // Drops the current connection if it takes no new calls; its running calls finish first.
  void LeaveIfClosing();
  void StartPending();
  void Launch(ClientCallId id, Call* call);
  // Ends a waiting call; its observer is notified in a later task.
  void EndPending(ClientCallId id, const Status& status);
  // Returns no session if the call still waits or has ended.
  [[nodiscard]] SessionStream FindStream(ClientCallId id) const;

  EventLoop* const executor_;
  const AsioChannelOptions options_;
  Prng jitter_;
  State state_ = State::kIdle;
  uint64_t last_call_ = 0;
  uint64_t last_link_ = 0;
  // The connection for new calls; only valid in state kReady.
  uint64_t current_ = 0;
  std::vector<char> receive_buffer_;
  // Calls that started without a connection, by id.
  std::unordered_map<uint64_t, Call> calls_;
  // Calls that wait for a connection, in the order in which they started.
  std::vector<ClientCallId> pending_;
  size_t pending_bytes_ = 0;
  std::unique_ptr<TcpConnector> connector_;
  TimerId connect_timer_;
  uint64_t backoff_us_;
  Status last_failure_;
  LifetimeToken alive_;
  // Must be the last member: the destructor of a connection notifies the observers of its calls.
  std::unordered_map<uint64_t, Link> links_;
};

}  // namespace keel::net
