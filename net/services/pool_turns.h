// Gives the pool the work of calls, one piece at a time.
//
// So connections take turns, and a client that leaves causes no more work and holds no more memory.
// A call has at most one piece. The class belongs to one executor; only the work runs on the pool.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "base/executor.h"
#include "net/lifetime_token.h"
#include "net/rpc/rpc.h"

namespace keel::net {

class PoolTurns {
 public:
  struct Executors {
    Executor* own = nullptr;
    Executor* pool = nullptr;
  };
  explicit PoolTurns(const Executors& executors) : executors_(executors) {}

  // The task that the work returns runs on the own executor, unless this object is gone by then.
  using Work = std::function<Task()>;
  void Add(CallId id, Work work) {
    waiting_.emplace(id, std::move(work));
    if (!is_busy_) StartAfter(id.connection);
  }
  // Drops the work of the call, unless it has begun.
  void Remove(CallId id) { waiting_.erase(id); }

 private:
  void StartAfter(ConnectionId previous) {
    is_busy_ = !waiting_.empty();
    if (!is_busy_) return;
    const auto later = waiting_.upper_bound({previous, StreamId(UINT64_MAX)});
    auto next = waiting_.extract(later == waiting_.end() ? waiting_.begin() : later);
    auto finish = alive_.Guard([this, connection = next.key().connection](Task then) {
      std::move(then)();
      StartAfter(connection);
    });
    executors_.pool->Post([own = executors_.own, work = std::move(next.mapped()), finish] {
      own->Post([done = finish, then = work()]() mutable { done(std::move(then)); });
    });
  }

  const Executors executors_;
  std::map<CallId, Work> waiting_;
  bool is_busy_ = false;
  LifetimeToken alive_;
};

}  // namespace keel::net
