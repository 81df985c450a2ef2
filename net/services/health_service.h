// grpc.health.v1.Health: says whether the server can serve requests, and notifies watchers of
// changes. It knows only the empty service name, which means the server as a whole.
//
// A watcher that reads slowly may miss intermediate states, but never the last one. The service
// belongs to one transport's executor, and outlives its method table and every call.
#pragma once

#include <functional>
#include <set>

#include "net/rpc/method_table.h"
#include "net/rpc/rpc.h"

namespace keel::net {

class HealthService {
 public:
  // The server starts as NOT_SERVING. `refresh` runs before each request is answered, so that the
  // owner can set a state that another thread has just changed.
  explicit HealthService(std::function<void()> refresh = [] {});
  HealthService(const HealthService&) = delete;
  HealthService& operator=(const HealthService&) = delete;

  void AddTo(MethodTable* table);

  void SetServing(bool serving);

  [[nodiscard]] size_t watchers() const { return watchers_.size(); }

 private:
  class Watcher;

  const std::function<void()> refresh_;
  bool serving_ = false;
  std::set<Watcher*> watchers_;
};

}  // namespace keel::net
