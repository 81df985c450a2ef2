// Keeps the answers of another cluster from a call to an advertised address.
//
// A member of another Keel cluster refuses a call that names its cluster. etcd ignores that name,
// so the client looks at the header of each reply, and treats a foreign one as lost. It runs on
// the client's executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "net/rpc/channel.h"

namespace keel::client {

// Like Channel::Start, for a call that only the cluster `cluster_id` may answer. The
// function `credentials` must outlive the call.
[[nodiscard]] net::ClientCallId StartInCluster(net::Channel* channel, uint64_t cluster_id,
                                               const std::function<net::Metadata()>* credentials,
                                               net::CallOptions options,
                                               std::unique_ptr<net::CallObserver> observer);

}  // namespace keel::client
