// Starts scans, but only as fast as their clients take the replies.
//
// A request of a few bytes can cause a reply of many megabytes. So the scans of a connection start
// on the pool in short turns, between those of other users, and wait while its earlier
// replies are unsent. Most scans end within their turn; the others move on to LongScans. A scan
// whose client has left is skipped. Belongs to the client thread, which must be closed before the
// queue is destroyed.
#pragma once

#include <deque>
#include <memory>
#include <unordered_map>
#include <vector>

#include "net/token_bucket.h"
#include "server/api/call/read_queue.h"
#include "server/api/scan/long_scans.h"

namespace keel::server_api {

class ScanQueue final : private LongScans::Owner {
 public:
  // `executors` continue the long scans; if there is none, the pool does.
  ScanQueue(const ContextPtr& context, ReadQueue* reads, const std::vector<Executor*>& executors,
            LongScans::Shared* shared)
      : context_(context), reads_(reads), long_scans_(context, executors, shared, this) {}

  // Starts `scan` with the newest view at that time, and sends its output to `reply`.
  void Add(const Reply& reply, std::unique_ptr<Scan> scan);
  // Like Add, but the scan sees every write that was acknowledged before this call.
  void AddAfterRead(const Reply& reply, std::unique_ptr<Scan> scan);

 private:
  struct Waiter {
    Reply reply;
    std::unique_ptr<ScanWork> work;
    bool is_parked = false;  // the scan has given up its room in the admission queue
  };
  // A connection exists while it has a turn on the pool, a timer or a long scan.
  struct Connection {
    std::deque<Waiter> waiters;
    std::vector<Reply> unsent;
    size_t long_scans = 0;
    bool has_turn = false;
    uint64_t began_us = 0;
    uint64_t pause_us = 0;
    TimerId timer;
  };

  void Continue(uint64_t id);
  [[nodiscard]] bool TryAdmitTurn(const Connection& connection);
  void StartTurn(uint64_t id, Connection* connection);
  // Runs on the pool. Returns the number of scans that have started.
  [[nodiscard]] static size_t RunTurn(const ApiContext& context, const ViewPtr& view,
                                      std::vector<Waiter>* turn);
  void EndTurn(uint64_t id, std::vector<Waiter> turn, size_t started);
  void ParkWaiters(Connection* connection);

  // ---- LongScans::Owner ----
  void OnEnded(const Reply& reply) override;

  const ContextPtr context_;
  ReadQueue* const reads_;
  LongScans long_scans_;
  std::unordered_map<uint64_t, Connection> connections_;
  net::TokenBucket unverified_turns_{{.burst = 1, .per_second = 1}};
};

}  // namespace keel::server_api
