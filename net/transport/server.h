// A listening server: it accepts connections, gives each a ServerSession, and drains them at
// shutdown.
//
// A server lives on one executor, together with its handlers; several executors may have one each.
// Its tables are constant and outlive it. Beyond connections_max a new connection may replace
// another one, which connection_limit.h chooses. If all connections together hold
// too much memory, the server closes the largest ones of the user or host that holds the most.
// These belong to clients that do not read their responses or do not finish their requests. The
// server is destroyed on its executor, or after the executor has stopped.
//
// To serve one address with several threads, start a server on each and give all the same
// ServerGroup. The first one listens, and passes each socket to the server with the fewest
// connections, where it stays. The limit on memory holds for the group together, and each server
// has an equal share of the connections.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/result.h"
#include "net/io/tcp.h"
#include "net/lifetime_token.h"
#include "net/rpc/call_registry.h"
#include "net/session.h"
#include "net/transport/connection.h"
#include "net/transport/connection_limit.h"
#include "net/transport/server_session.h"
#include "net/transport/turn_queue.h"

namespace keel::net {

class Server;

// The state that the servers of one address share. It has a slot for each executor.
class ServerGroup {
 public:
  explicit ServerGroup(const std::vector<EventLoop*>& executors);

 private:
  friend class Server;
  // Each slot has its own cache line, because every request changes held_bytes.
  struct alignas(64) Slot {
    EventLoop* executor = nullptr;
    Server* server = nullptr;  // belongs to the executor; null if it takes no connections
    // Each connection holds a copy from the moment at which it is assigned, so the count of
    // references includes sockets on their way and TLS handshakes.
    const std::shared_ptr<const void> ticket = std::make_shared<char>();
    std::atomic<size_t> held_bytes = 0;  // only the executor writes it
  };

  [[nodiscard]] Slot* SlotOf(const EventLoop* executor);
  // Only the listening server may call this.
  [[nodiscard]] Slot* ChooseSlot();

  std::deque<Slot> slots_;
  size_t next_slot_ = 0;  // slots with equally many connections take turns
  std::atomic<size_t> handshakes_ = 0;
};

struct ServerOptions {
  Address address;
  ServerSessionOptions session;
  size_t connections_max = 20'000;
  // Most memory that the requests and responses of all connections may use together.
  SizeLimit held_bytes_max = size_t{1} << 30;
  // Called with the changes of that memory, in steps of 64 KiB. May be empty.
  std::function<void(ptrdiff_t change_bytes)> on_memory_change;
  // Called each time accept fails, most likely because the process has no file descriptors left.
  // New clients wait, and the server tries again. May be empty.
  std::function<void(const Status&)> on_accept_failed;
  // Called for each connection that this side closed because of the peer's behaviour. May be empty.
  std::function<void(std::string_view peer, const Session::CloseReason&)> on_cut;
  // Called for every connection, when it opens and when it closes. Both may be empty.
  std::function<void(std::string_view peer)> on_opened;
  std::function<void(std::string_view peer, const Status& why)> on_closed;
  // For an address with TLS.
  tls::AcceptorOptions tls;
  // Null: the server is alone. The server on the group's first executor must start last.
  std::shared_ptr<ServerGroup> group;
};

class Server {
 public:
  struct Tables {
    const MethodTable* methods = nullptr;
    const HttpTable* http = nullptr;
  };
  struct Counts {
    uint64_t accepted = 0;
    uint64_t refused = 0;  // closed because of connections_max
    size_t open = 0;
    // Totals of all open connections.
    Session::MemoryUsage memory;
  };

  [[nodiscard]] static Result<std::unique_ptr<Server>> Start(EventLoop* executor,
                                                             ServerOptions options, Tables tables);
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  ~Server();

  // Only the listening server of a group knows a port that the system has chosen.
  [[nodiscard]] const Address& address() const { return address_; }
  [[nodiscard]] Counts counts() const;

  // Stops accepting, announces the shutdown to the clients, and lets running calls finish for
  // `grace_us`; then closes the remaining connections. `on_drained` is called once, when no
  // connection is left.
  void Drain(uint64_t grace_us, std::function<void()> on_drained);

 private:
  Server(EventLoop* executor, ServerOptions options, Tables tables);

  void Assign(DetachedSocket socket);
  void OnAccept(std::unique_ptr<ByteStream> stream);
  void MakeRoomFor(uint64_t number);
  void OnClosed(uint64_t number, const Status& why);
  void OnMemoryChange(ptrdiff_t change_bytes);
  // Returns whether the group holds too much memory, and this server the most.
  [[nodiscard]] bool MustCut() const;
  void CheckMemory();
  // Closes the connections that hold the most memory until the total is within its bound.
  void CutLargest();
  void CutAll();
  void StopAccepting();

  EventLoop* const executor_;
  const ServerOptions options_;
  const Tables tables_;
  const std::shared_ptr<ServerGroup> group_;
  ServerGroup::Slot* const slot_;
  Address address_;
  CallRegistry registry_;
  std::vector<char> receive_buffer_;
  TurnQueue turns_;
  TurnQueue slow_reads_;
  ConnectionLimit limit_;
  std::unordered_map<uint64_t, std::unique_ptr<Connection>> connections_;
  std::unique_ptr<TcpAcceptor> acceptor_;
  std::unique_ptr<TcpListener> listener_;
  uint64_t accepted_ = 0;
  uint64_t refused_ = 0;
  bool cut_posted_ = false;
  bool is_polling_memory_ = false;
  TimerId cut_timer_;
  std::function<void()> on_drained_;
  LifetimeToken alive_;
};

}  // namespace keel::net
