// Options of a client: endpoints, timeouts, retries, limits and hooks.
//
// Plain values whose defaults suit a cluster in one region. The Client copies them when it is
// constructed. A duration of zero means "none" or "never" where that makes sense.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "keel/observer.h"
#include "net/tls/options.h"

namespace keel {

namespace internal {
struct TestHooks;
}  // namespace internal

using Milliseconds = std::chrono::milliseconds;

// How fresh the result of a read is, and which member serves it.
enum class ReadMode : uint8_t {
  // The newest state, confirmed by a majority. Any voter can serve the read.
  kLinearizable,
  // The state of one member, which may be slightly old. No majority is needed.
  kSerializable,
  // Like kSerializable, from the member with the lowest latency.
  kNearest,
};

// How the client distributes calls that any member can serve.
enum class Balance : uint8_t {
  kRoundRobin,
  // The client asks all members for their status. It sends all calls to the first voter that
  // replies and knows a leader, until that member fails. So a member that hangs delays no call. If
  // no member replies, a call may end up to a second after its timeout.
  kPickFirst,
};

// The client reads the files again when they change.
using TlsOptions = net::tls::Options;

struct Options {
  // "host:port", "http://host:port" or "https://host:port". One reachable endpoint is enough: the
  // client learns the others. Empty: keelctl's variables, such as KEELCTL_ENDPOINTS, provide the
  // endpoints (by default 127.0.0.1:2379), and also `tls` and the login unless they are set here.
  std::vector<std::string> endpoints = {};
  // For endpoints with https://. If it is set, endpoints without a scheme use TLS too.
  std::optional<TlsOptions> tls = {};
  // The client logs in as this user, and again when its login has expired. Empty: it does not log
  // in. If the server does not use authentication, this has no effect.
  std::string user = {};
  std::string password = {};
  // The client puts this prefix before every key, and removes it from the keys that it returns.
  // That includes the keys of locks and elections, so each prefix has its own.
  std::string prefix = {};

  // ---- time ----
  // Limit for one operation with all its retries; 0: none.
  Milliseconds timeout{30'000};
  // Applies only if hedge_delay_min is 0. Limit for the first attempt of an operation that can be
  // repeated; then the client tries another member. Each attempt after a timeout gets twice as much
  // time, so that the client does not flood a slow cluster. 0: none.
  Milliseconds attempt_timeout{2'000};
  // A reply is late after about twice the usual latency, but not before this time. The client then
  // sends a read, or a write in a session, to a second member too. It also probes the first member,
  // and leaves it if it is silent. 0: the client does neither.
  Milliseconds hedge_delay_min{50};
  // Most requests that go to a second member, for every hundred replies. Calls that leave a silent
  // member do not count.
  uint32_t hedge_percent = 10;
  // How often the client probes a member that serves any of its watches; 0: never.
  Milliseconds watch_probe_interval{400};
  Milliseconds connect_timeout{2'000};
  // Until a member has answered once, an operation fails with UNAVAILABLE after this time, because
  // the endpoints are probably wrong. 0: it waits for the cluster until its timeout.
  Milliseconds first_contact_timeout{2'000};
  // Delays between retries: the first and the longest one. The delay doubles each time and has
  // jitter.
  Milliseconds backoff_min{20};
  Milliseconds backoff_max{1'000};
  // If a connection with running calls has been silent for keepalive_interval, the client sends a
  // ping. If no reply arrives within keepalive_timeout, the client closes the connection.
  Milliseconds keepalive_interval{6'000};
  Milliseconds keepalive_timeout{3'000};
  // How often the client updates the member list and the leader while it is in use.
  Milliseconds refresh_interval{10'000};

  // ---- behaviour ----
  ReadMode read = ReadMode::kLinearizable;
  Balance balance = Balance::kRoundRobin;
  // Makes each write take effect exactly once, however often the client sends it. If this is off,
  // or the server does not support sessions, the client does not repeat a write whose outcome is
  // unknown.
  bool exactly_once = true;
  // Also uses members that `endpoints` does not name. If this is off, the client contacts only the
  // named ones.
  bool discover = true;
  // Leaves the members of a fenced cluster for the other endpoints. Turn it off only in a tool that
  // must work on such a cluster even while some of its members are down.
  bool avoid_fenced = true;
  // Keeps locks and elections at NAME/LEASE instead of under __keel/locks/, to share them with
  // etcd's clients. No other key may then begin with NAME/.
  bool etcd_locks = false;
  // Sends each call as a gRPC call of its own, for a proxy that must see them one by one. Otherwise
  // concurrent calls travel together, which needs much less CPU time.
  bool single_calls = false;

  // ---- bounds ----
  // Most writes of one session that are in flight; further writes wait. The server keeps 1,024
  // replies for a session.
  size_t writes_in_flight_max = 1'000;
  // Most operations that wait or run, and most bytes of their requests. Beyond either limit, an
  // operation fails at once with RESOURCE_EXHAUSTED.
  size_t operations_max = 100'000;
  size_t operations_bytes_max = size_t{256} << 20;
  // Largest message that the client accepts.
  size_t message_bytes_max = size_t{600} << 20;
  // Most bytes that one watch or stream buffers for a slow reader before the client stops reading
  // from the server.
  size_t stream_buffer_bytes_max = size_t{4} << 20;

  // ---- hooks ----
  // Gets the log and a report of each call, and supplies the context of traces.
  ClientObserver observer = {};
  // If false, the client has no thread and works only while Client::Run() or RunReady() is called.
  bool own_thread = true;
  // Seed of all random choices; 0: the operating system provides one.
  uint64_t seed = 0;
  // Returns metadata for each attempt of each call, such as {"authorization", token}. The client
  // calls it on the I/O thread.
  std::function<std::vector<std::pair<std::string, std::string>>()> credentials = {};
  // Only Keel's own tests can set this.
  std::shared_ptr<const internal::TestHooks> test_hooks = {};
};

}  // namespace keel
