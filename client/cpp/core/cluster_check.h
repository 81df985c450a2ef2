// Keeps the answers of another cluster from a call to an advertised address.
//
// A member of another Keel cluster refuses a call that names its cluster. etcd ignores that name,
// so the client looks at the header of each reply, and treats a foreign one as lost. It runs on
// the client's executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/clock.h"
#include "net/rpc/channel.h"

namespace keel {

// The clock and the function must outlive the call.
struct ExpectedCluster {
  uint64_t id = 0;
  const Clock* clock = nullptr;
  const std::function<net::Metadata()>* credentials = nullptr;
};

// Like Channel::Start, for a call that only `cluster` may answer.
[[nodiscard]] net::ClientCallId StartInCluster(net::Channel* channel,
                                               const ExpectedCluster& cluster,
                                               net::CallOptions options,
                                               std::unique_ptr<net::CallObserver> observer);

}  // namespace keel
