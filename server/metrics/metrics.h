// Serves /metrics for Prometheus. Metrics that mean the same as one of etcd's have etcd's name; all
// others are named keel_*.
//
// Metrics are collected only when a client requests the page: each role adds its part, and the page
// is printed on its own executor. This class belongs to the first client thread. If a role
// does not answer within `timeout_us`, its metrics are left out and the page says so, because
// people read the page most when something hangs. One page is collected at a time, and all requests
// that arrive meanwhile share the next one. Metrics must outlive its HTTP table.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/histogram.h"
#include "base/payload.h"
#include "net/rpc/http.h"
#include "net/rpc/method_table.h"
#include "server/metrics/page.h"
#include "server/node/node.h"

namespace keel::metrics {

// Counts of events in the Raft core. They are updated and read on the node role.
struct CoreCounts {
  uint64_t leader_changes = 0;
  uint64_t snapshots = 0;  // snapshots that replaced this member's state
  uint64_t late_heartbeats = 0;
  std::atomic<uint64_t> repairs = 0;  // Unlike the others, any thread may change this one.
  NodeId leader;
  Term leader_term;  // of the last leader
  // When this member sent its last heartbeat as the leader; 0: it does not lead.
  uint64_t heartbeat_ms = 0;

  void OnStep(NodeId now, Term term) {
    leader = now;
    // A leader that was only suspected for a moment has not changed.
    if (now.IsNone() || term == leader_term) return;
    ++leader_changes;
    leader_term = term;
  }
  // Followers of a leader whose heartbeats are more than two intervals apart may soon start an
  // election.
  void OnHeartbeat(uint64_t now_ms, uint64_t interval_ms) {
    if (heartbeat_ms != 0 && now_ms > heartbeat_ms + 2 * interval_ms) ++late_heartbeats;
    heartbeat_ms = now_ms;
  }
  void OnNoHeartbeats() { heartbeat_ms = 0; }
};

class Metrics {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* core = nullptr;
    std::vector<Executor*> clients;
    Executor* printer = nullptr;  // turns a page into text, which takes milliseconds
    const CoreCounts* core_counts = nullptr;
    const Histogram* wal_syncs = nullptr;
    const Histogram* state_syncs = nullptr;
    // These callbacks add the metrics of other components. They run on the core's executor, on the
    // first client thread, and on each client thread. The page shows the sums of the last one.
    std::function<void(Page*)> add_from_core;
    std::function<void(Page*)> add_from_client;
    std::function<void(size_t thread, Page*)> add_from_each_client;
    std::function<void(Page*)> add_from_printer;  // it may read the disk
    std::string version;
    uint64_t timeout_us = 2'000'000;
  };
  explicit Metrics(Environment environment) : environment_(std::move(environment)) {}

  // `client_thread` serves the table.
  void AddTo(net::HttpTable* table, Executor* client_thread);
  void AddTo(net::MethodTable* table, Executor* client_thread);

 private:
  // All requests for one page share these bytes.
  struct Printed {
    Payload text;
    Payload message;  // the reply over gRPC
  };
  using PageCallback = std::function<void(const Printed& page)>;
  struct Scrape;
  [[nodiscard]] Executor& client() const { return *environment_.clients.front(); }
  // Is called on `client_thread`, and calls `callback` there.
  void Request(Executor* client_thread, PageCallback callback);
  void Collect();
  void Finish(Scrape* scrape);
  void Send(Printed page, std::vector<PageCallback> callbacks);
  void AddFromCore(Page* page) const;
  void AddClocks(const raft::Config& config, Page* page) const;
  void AddFromApply(const node::StateMachine& machine, Page* page) const;
  void AddFromClient(Page* page) const;

  const Environment environment_;
  std::vector<PageCallback> waiting_;
  bool collecting_ = false;
};

}  // namespace keel::metrics
