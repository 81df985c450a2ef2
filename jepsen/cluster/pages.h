// Reads the HTTP pages of a server, such as its metrics. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <future>
#include <optional>
#include <string>

#include "net/io/tcp.h"

namespace keel::jepsen {

// The page is missing if the server has not replied with 200 in time. The destructor waits for the
// end of the request.
using PendingPage = std::future<std::optional<std::string>>;
[[nodiscard]] PendingPage FetchPage(const net::Address& server, const std::string& path,
                                    uint64_t timeout_us);

// Returns 0 if the page has no whole number for the metric.
[[nodiscard]] uint64_t ReadMetric(const std::string& page, const std::string& name);

}  // namespace keel::jepsen
