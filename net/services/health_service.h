// grpc.health.v1.Health: says which services can serve requests, and notifies watchers of changes.
//
// A watcher that reads slowly may miss intermediate states, but never the last one. The service
// belongs to one transport's executor, and outlives its method table and every call.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "net/rpc/method_table.h"
#include "net/rpc/rpc.h"

namespace keel::net {

class HealthService {
 public:
  // The server as a whole starts as NOT_SERVING. `refresh` runs before each request is answered,
  // so that the owner can set a state that another thread has just changed.
  explicit HealthService(std::function<void()> refresh = [] {});
  HealthService(const HealthService&) = delete;
  HealthService& operator=(const HealthService&) = delete;

  void AddTo(MethodTable* table);

  // `service` is a full name; an empty name means the server as a whole.
  void Set(std::string_view service, bool serving);
  // Sets the state of all services, for example at shutdown.
  void SetAll(bool serving);

  [[nodiscard]] size_t watchers() const { return watchers_.size(); }

 private:
  class Watcher;

  const std::function<void()> refresh_;
  std::map<std::string, bool, std::less<>> serving_;
  std::set<Watcher*> watchers_;
};

}  // namespace keel::net
