#include "net/http.h"

#include <algorithm>

namespace keel::net {

namespace {

bool Contains(const std::vector<std::string>& allowed, std::string_view name) {
  return std::any_of(allowed.begin(), allowed.end(),
                     [name](const std::string& one) { return one == "*" || one == name; });
}

}  // namespace

std::string HttpAccess::OriginFor(std::string_view origin) const {
  if (Contains(origins, "*")) return "*";
  return !origin.empty() && Contains(origins, origin) ? std::string(origin) : std::string();
}

std::optional<HttpResponse> HttpAccess::Intercept(const Request& request) const {
  const std::string_view host = request.host;
  const size_t end = host.starts_with('[') ? host.find(']') + 1 : host.find(':');
  if (!Contains(hosts, host.substr(0, end))) {
    return HttpResponse{.status = 421,
                        .body = "this server does not know the host \"" + std::string(host) +
                                "\": add it to --host-whitelist\n"};
  }
  if (request.method == "OPTIONS") return HttpResponse();
  return std::nullopt;
}

}  // namespace keel::net
