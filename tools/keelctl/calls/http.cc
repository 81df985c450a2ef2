#include "tools/keelctl/calls/http.h"

#include <ctime>
#include <utility>

#include "net/transport/http_client.h"

namespace keel::ctl {
namespace {

int64_t SecondsOf(const std::string& date) {
  struct tm parts {};
  if (strptime(date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts) == nullptr) return 0;
  return timegm(&parts);
}

}  // namespace

Result<HttpGetResult> HttpGet(const CallsOptions& options, const std::string& endpoint,
                              const std::string& path, uint64_t timeout_us) {
  using Tls = net::Address::Tls;
  KEEL_ASSIGN_OR_RETURN(const net::Address address,
                        ParseEndpoint(endpoint, options.tls.has_value() ? Tls::kOn : Tls::kOff));
  KEEL_ASSIGN_OR_RETURN(const auto client,
                        net::HttpClient::Open(address, options.tls.value_or(net::tls::Options())));
  KEEL_ASSIGN_OR_RETURN(
      net::HttpClient::Reply reply,
      client->Send({.path = path, .headers = "Accept: text/plain\r\n", .timeout_us = timeout_us}));
  return HttpGetResult{.code = reply.code,
                       .body = std::move(reply.body),
                       .date_seconds = SecondsOf(reply.Header("date"))};
}

}  // namespace keel::ctl
