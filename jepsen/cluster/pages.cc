#include "jepsen/cluster/pages.h"

#include "base/numbers.h"
#include "net/transport/http_client.h"

namespace keel::jepsen {

PendingPage FetchPage(const net::Address& server, const std::string& path, uint64_t timeout_us) {
  return std::async(std::launch::async, [=]() -> std::optional<std::string> {
    const auto client = net::HttpClient::Open(server, {});
    if (!client.ok()) return std::nullopt;
    const auto reply = (*client)->Send({.path = path, .timeout_us = timeout_us});
    if (!reply.ok() || reply->code != 200) return std::nullopt;
    return reply->body;
  });
}

uint64_t ReadMetric(const std::string& page, const std::string& name) {
  const size_t line = page.find("\n" + name + " ");
  if (line == std::string::npos) return 0;
  const size_t begin = line + name.size() + 2;
  return ParseNumber<uint64_t>(page.substr(begin, page.find('\n', begin) - begin)).value_or(0);
}

}  // namespace keel::jepsen
