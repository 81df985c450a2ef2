#include "net/rpc/http.h"

#include <arpa/inet.h>

#include <algorithm>

namespace keel::net {

namespace {

bool Contains(const std::vector<std::string>& allowed, std::string_view name) {
  return std::any_of(allowed.begin(), allowed.end(),
                     [name](const std::string& one) { return one == "*" || one == name; });
}

std::string_view WithoutPort(std::string_view host) {
  return host.substr(0, host.starts_with('[') ? host.find(']') + 1 : host.find(':'));
}

}  // namespace

std::string HttpAccess::OriginFor(std::string_view origin) const {
  if (Contains(origins, "*")) return "*";
  return !origin.empty() && Contains(origins, origin) ? std::string(origin) : std::string();
}

// A browser lets a page send the header keel-console only to the page's own origin, because
// kHeaders does not list it. But a foreign page can point its own name at this server (DNS
// rebinding). That is impossible with TLS, with an IP address, and with the operator's own names.
bool HttpAccess::IsFromConsole(const Metadata& headers) const {
  constexpr std::string_view kPlain = "http://";
  if (!console_hosts.has_value() || !headers.Find("keel-console").has_value()) return false;
  const std::string_view origin = headers.Find("origin").value_or(std::string_view());
  if (!origin.starts_with(kPlain)) return origin.starts_with("https://");
  const std::string host(WithoutPort(origin.substr(kPlain.size())));
  in_addr address{};
  return host == "localhost" || host.starts_with('[') ||
         ::inet_pton(AF_INET, host.c_str(), &address) == 1 ||
         (host != "*" && std::ranges::count(*console_hosts, host) > 0);
}

std::optional<HttpResponse> HttpAccess::Intercept(const Request& request) const {
  const std::string_view host = request.host;
  if (!Contains(hosts, WithoutPort(host))) {
    return HttpResponse{.status = 421,
                        .body = "this server does not know the host \"" + std::string(host) +
                                "\": add it to --host-whitelist\n"};
  }
  if (request.method == "OPTIONS") return HttpResponse();
  return std::nullopt;
}

}  // namespace keel::net
