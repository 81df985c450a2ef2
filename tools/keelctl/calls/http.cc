#include "tools/keelctl/calls/http.h"

#include <ctime>
#include <filesystem>
#include <system_error>
#include <utility>

#include "net/transport/http_client.h"

namespace keel::ctl {
namespace {

int64_t SecondsOf(const std::string& date) {
  struct tm parts{};
  if (strptime(date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts) == nullptr) return 0;
  return timegm(&parts);
}

}  // namespace

Result<HttpGetResult> HttpGet(const CallsOptions& options, const std::string& endpoint,
                              const std::string& path, uint64_t timeout_us) {
  using Tls = net::Address::Tls;
  KEEL_ASSIGN_OR_RETURN(const net::Address address,
                        ParseEndpoint(endpoint, options.tls.has_value() ? Tls::kOn : Tls::kOff));
  const net::tls::Options tls = options.tls.value_or(net::tls::Options());
  // libkeel has already read these files, and opening a pipe again would block.
  for (const std::string& file : {tls.certificate_file, tls.key_file, tls.trusted_ca_file}) {
    if (std::error_code ignored; std::filesystem::is_fifo(file, ignored)) {
      return InvalidArgument(file + " is a pipe, which can be read only once: use a file");
    }
  }
  KEEL_ASSIGN_OR_RETURN(const auto client, net::HttpClient::Open(address, tls));
  KEEL_ASSIGN_OR_RETURN(
      net::HttpClient::Reply reply,
      client->Send({.path = path, .headers = "Accept: text/plain\r\n", .timeout_us = timeout_us}));
  return HttpGetResult{.code = reply.code,
                       .body = std::move(reply.body),
                       .date_seconds = SecondsOf(reply.Header("date"))};
}

}  // namespace keel::ctl
