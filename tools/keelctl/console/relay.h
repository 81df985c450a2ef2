// Passes the calls of the console's pages on to the cluster, with the identity of a client.
//
// Calls go to the leader, or while none is known to any member that answers. A write is never sent
// twice. A stream ends when its member fails, and the page opens it again. The relay belongs to the
// client's I/O thread, and is destroyed in the same task as the gateway that calls it.
#pragma once

#include <string>
#include <string_view>

#include "net/lifetime_token.h"
#include "net/rpc/method_table.h"

namespace keel {
class Dispatcher;
}  // namespace keel

namespace keel::ctl {

inline constexpr std::string_view kGetCluster = "/keel.api.Console/GetCluster";

class Relay {
 public:
  explicit Relay(keel::Dispatcher* client);

  // These methods check no secret, so no server may offer them directly.
  [[nodiscard]] const net::MethodTable& methods() const { return methods_; }

 private:
  void Forward(net::ServerCall call, const net::CallContext& context, std::string_view request);

  keel::Dispatcher* const client_;
  net::MethodTable methods_;
  net::LifetimeToken alive_;
};

}  // namespace keel::ctl
