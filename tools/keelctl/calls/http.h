// A GET over HTTP/1.1, with or without TLS, for /metrics and /health: one connection, one answer,
// one deadline.
//
// Blocking; any thread. Bodies end with the connection or with Content-Length; nothing larger than
// 16 MiB is taken.
#pragma once

#include <cstdint>
#include <string>

#include "base/result.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

struct HttpGetResult {
  int code = 0;
  std::string body;
  // The answer's Date as seconds since 1970; 0 if there is none.
  int64_t date_seconds = 0;
};

// Sends a GET request to `endpoint`, with the TLS settings of `options`.
[[nodiscard]] Result<HttpGetResult> HttpGet(const CallsOptions& options,
                                            const std::string& endpoint, const std::string& path,
                                            uint64_t timeout_us);

}  // namespace keel::ctl
