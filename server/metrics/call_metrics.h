// Metrics of the calls on the client port, under the names that gRPC and etcd use: grpc_server_*,
// etcd_server_client_* and etcd_network_client_*. The functions must run on the client thread
// to which the counts belong.
#pragma once

#include <string>

#include "base/status.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/method_table.h"
#include "server/metrics/metrics.h"

namespace keel::metrics {

// Returns the name of a status code as gRPC's Go library writes it: "OK", "InvalidArgument",
// "Canceled".
[[nodiscard]] std::string CodeLabel(Code code);

// Adds the counts of all methods in the table. Methods that were never called are included, because
// Prometheus cannot compute a rate from a series that does not exist.
void AddCalls(const net::CallCounts& counts, const net::MethodTable& methods, Page* page);

// Adds etcd_server_request_duration_seconds: the duration of the requests for keys and leases.
void AddRequestTimes(const net::CallCounts& counts, const net::MethodTable& methods, Page* page);

// Adds grpc_server_handling_seconds: the duration of the calls of each method. These are many
// series, so, as in etcd, they are included only with --metrics extensive.
void AddHandlingTimes(const net::CallCounts& counts, const net::MethodTable& methods, Page* page);

}  // namespace keel::metrics
