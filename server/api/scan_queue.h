// Runs reads of many keys on the pool, but only as fast as their clients take the replies.
//
// A request of a few bytes can cause a reply of many megabytes. So the scans of a connection run in
// short turns, between those of other connections, and wait while its earlier replies are unsent.
// A scan whose client has left is skipped. Belongs to the transport's executor.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

#include "net/token_bucket.h"
#include "server/api/methods.h"

namespace keel::api {

class ScanQueue {
 public:
  explicit ScanQueue(Core* core) : core_(core) {}

  // Calls `answer` on the pool, with the newest view at that time. It must send `reply`.
  void Add(const Reply& reply, std::function<void(const kv::ReadView&)> answer);

 private:
  struct Scan {
    Reply reply;
    std::function<void(const kv::ReadView&)> answer;
    size_t parked_bytes = 0;  // not 0 if the scan has given up its room in the admission queue
  };
  // A connection exists while it has either a turn on the pool or a timer.
  struct Connection {
    std::deque<Scan> scans;
    std::vector<Reply> unsent;
    uint64_t began_us = 0;
    uint64_t pause_us = 0;
    TimerId timer;
  };

  void Continue(uint64_t id);
  [[nodiscard]] bool TryAdmitTurn(const Connection& connection);
  void StartTurn(uint64_t id, Connection* connection);
  void EndTurn(uint64_t id, std::vector<Scan> turn, size_t answered);
  void Park(Connection* connection);

  Core* const core_;
  std::unordered_map<uint64_t, Connection> connections_;
  size_t parked_bytes_ = 0;
  net::TokenBucket unverified_turns_{{.burst = 1, .per_second = 1}};
  net::LifetimeToken alive_;
};

}  // namespace keel::api
