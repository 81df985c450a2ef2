// Decides when a request may start, so that an overloaded member stays fast and fair.
//
// The requests in progress may have a limited size together. Half of it is divided equally among
// the active users, and a user's part among its active connections; the other half is room for
// newcomers. Requests beyond a share wait. Users take turns, and so do the connections of a user. A
// request that would wait too long is refused before it has had any effect. A connection that
// floods may add only an eighth to the load of the others.
//
// With several client threads, each has a queue for the lane. The queues that have clients divide
// the size equally, so a single client gets as much as with one client thread.
//
// Belongs to the client thread. docs/reference/limits.md ("Overload") has the operator's view.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>

#include "base/clock.h"
#include "base/executor.h"
#include "base/status.h"
#include "net/lifetime_token.h"

namespace keel::server_api {

struct AdmissionOptions {
  size_t running_bytes_max = size_t{8} << 20;
  // The queue refuses a request that has waited this long while other requests were served.
  uint64_t queue_ms_max = 1'000;
};

class AdmissionQueue {
  struct Connection;

 public:
  // Each request counts as this much more than its size, since small ones cause work too.
  static constexpr size_t kOverheadBytes = size_t{4} << 10;

  // The queue calls either Start or Refuse, once. After Start, the owner must call Finish.
  class Request {
   public:
    Request() = default;
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;
    virtual ~Request() = default;
    // Called before the request waits. After an error it is refused instead.
    [[nodiscard]] virtual Status ReserveMemory() { return {}; }
    virtual void Start() = 0;
    virtual void Refuse(Status why) = 0;

   private:
    friend class AdmissionQueue;
    Connection* running_on_ = nullptr;
    size_t cost_bytes_ = 0;
  };

  // The sums over the queues of one lane. Any thread may use it.
  struct Group {
    std::atomic<size_t> active_queues = 0;
    std::atomic<size_t> ordinary_bytes = 0;
    std::atomic<size_t> waiting_bytes = 0;
  };
  // `group` must outlive the queue.
  AdmissionQueue(const AdmissionOptions& options, Executor* executor, const Clock* clock,
                 Group* group)
      : options_(options), executor_(executor), clock_(clock), group_(group) {}

  struct Arrival {
    const std::string& user;
    uint64_t connection = 0;
    size_t size_bytes = 0;
    uint64_t deadline_us = 0;  // 0: the client has set none
  };
  // Starts or refuses the request, now or later.
  void Add(const Arrival& arrival, std::shared_ptr<Request> request);
  // Frees the request's capacity and starts waiting requests. Does nothing if the request is not
  // running.
  void Finish(Request* request);
  // Destroys the waiting requests without calling them.
  void Clear();

  [[nodiscard]] size_t running_bytes() const { return total_.running_bytes; }
  [[nodiscard]] size_t waiting_bytes() const { return total_.waiting_bytes; }
  [[nodiscard]] uint64_t refused() const { return refused_; }

 private:
  struct Usage {
    size_t running_bytes = 0;
    size_t waiting_bytes = 0;
  };
  struct Waiter {
    std::shared_ptr<Request> request;
    uint64_t until_us = 0;
    uint64_t until_busy_us = 0;  // compared with busy_us_
  };
  struct User;
  struct Connection : Usage {
    User* user = nullptr;
    std::list<Waiter> waiters;
    uint64_t until_us_min = UINT64_MAX;  // no waiter has an earlier until_us
    bool is_ready = false;               // the connection is in user->ready
    uint64_t used_in_tick = 0;
    size_t peak_bytes = 0;           // the most that ran and waited in this tick
    uint64_t floods_at_busy_us = 0;  // when a flood begins if the queue stays as it is; 0: never
    uint64_t floods_until_tick = 0;
  };
  struct User : Usage {
    std::unordered_map<uint64_t, Connection> connections;
    std::list<Connection*> ready;  // connections that have a waiter and room in their share
    bool is_ready = false;         // the user is in ready_
  };

  void SetActiveQueues(size_t count);
  [[nodiscard]] bool HasRoom(const User& user) const;
  [[nodiscard]] bool HasRoom(const Connection& connection) const;
  [[nodiscard]] bool Floods(const Connection& connection) const;
  void DetectFloods();
  [[nodiscard]] size_t ShareBytes(const Connection& connection) const;
  [[nodiscard]] bool MayWait(const Connection& connection) const;
  void Count(Connection* connection, size_t Usage::* counter, ptrdiff_t bytes);
  void Start(Connection* connection, Request* request);
  void MarkReady(Connection* connection);
  void StartWaiters();
  void Refuse(Request* request, const std::string& reason);
  void CollectLate(Connection* connection, uint64_t now_us);
  void RefuseLate();
  void TickLater();
  void Tick();

  const AdmissionOptions options_;
  Executor* const executor_;
  const Clock* const clock_;
  Group* const group_;
  // Tick() updates these two.
  size_t active_queues_ = 1;
  size_t room_bytes_ = 0;                        // this queue's part of running_bytes_max
  std::unordered_map<std::string, User> users_;  // only those that were active lately
  std::list<User*> ready_;  // users that have a ready connection and room in their share
  std::list<std::shared_ptr<Request>> late_;  // have waited too long, and are not refused yet
  Usage total_;
  // The load of the connections without a long queue, in the last tick: of the group, and of this
  // queue.
  size_t ordinary_bytes_ = 0;
  size_t own_ordinary_bytes_ = 0;
  // This clock advances only while requests finish, so that a pause such as an election does not
  // count as overload.
  uint64_t busy_us_ = 0;
  bool finished_in_tick_ = false;
  uint64_t tick_ = 0;
  uint64_t tick_began_us_ = 0;
  bool is_starting_ = false;
  uint64_t refused_ = 0;
  net::LifetimeToken alive_;
};

}  // namespace keel::server_api
