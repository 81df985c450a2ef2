#include "net/io/url.h"

#include <algorithm>
#include <cctype>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/numbers.h"

namespace keel::net {

namespace {

constexpr size_t kUrlBytesShownMax = 200;

std::string Shown(std::string_view text) {
  return text.empty() ? "\"\"" : ToPrintable(text, kUrlBytesShownMax);
}

// A URL comes from other members too, and ends up in files of flags and in printed commands.
bool IsPlain(std::string_view text, std::string_view marks) {
  return !text.empty() && std::ranges::all_of(text, [marks](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || marks.find(c) != marks.npos;
  });
}

Result<uint16_t> ParsePort(std::string_view port, std::string_view url, bool allows_zero) {
  const std::optional<uint16_t> number = ParseNumber<uint16_t>(port);
  if (number.has_value() && (*number != 0 || allows_zero)) return *number;
  return InvalidArgument("invalid port " + Shown(port) + " in " + Shown(url) + ": want " +
                         (allows_zero ? "0" : "1") + " to 65535");
}

// Like etcd, takes "unix://a:1" for the file "a:1" in the working directory.
Result<Address> ParseUnixUrl(std::string_view path, std::string_view url, bool is_allowed) {
  if (!is_allowed) {
    return Unimplemented("Unix sockets are not supported here: use http://HOST:PORT instead of " +
                         Shown(url));
  }
  if (path.empty()) return InvalidArgument("no path in " + Shown(url) + ": want unix:///PATH");
  if (std::ranges::any_of(path, [](unsigned char c) { return std::iscntrl(c) != 0; }))
    return InvalidArgument("invalid path in " + Shown(url) + ": want no control characters");
  return Address{.host = "", .path = std::string(path)};
}

// "host", "host:port" or "[::1]:port".
Result<Address> ParseHostAndPort(std::string_view text, std::string_view url,
                                 const UrlRules& rules) {
  const std::string wanted = rules.scheme_optional ? "HOST:PORT" : "http://HOST:PORT";
  const size_t last = text.find_last_of(":]");
  const bool has_port = last != std::string_view::npos && text[last] == ':';
  std::string_view host = has_port ? text.substr(0, last) : text;
  const bool has_brackets = host.starts_with('[') && host.ends_with(']');
  if (has_brackets) host = host.substr(1, host.size() - 2);
  if (!IsPlain(host, has_brackets ? "._-:%" : "._-")) {
    return InvalidArgument("invalid host in " + Shown(url) + ": want " + wanted +
                           ", with an IPv6 address in brackets");
  }
  Address address{.host = std::string(host), .port = rules.default_port};
  if (has_port) {
    KEEL_ASSIGN_OR_RETURN(address.port,
                          ParsePort(text.substr(last + 1), url, rules.allows_port_zero));
  } else if (rules.default_port == 0) {
    return InvalidArgument("no port in " + Shown(url) + ": want " + wanted);
  }
  return address;
}

}  // namespace

Result<Address> ParseUrl(std::string_view url, const UrlRules& rules) {
  const size_t colon = url.find("://");
  const bool has_scheme = colon != std::string_view::npos;
  const std::string_view scheme = has_scheme ? url.substr(0, colon) : "";
  std::string_view rest = has_scheme ? url.substr(colon + 3) : url;
  const bool has_tls = scheme == "https" || scheme == "unixs";
  const bool is_unix = scheme == "unix" || scheme == "unixs";
  const bool is_known = has_tls || is_unix || scheme == "http";
  if (has_scheme ? !is_known : !rules.scheme_optional) {
    return InvalidArgument("invalid URL " + Shown(url) + ": want http://HOST:PORT");
  }
  if (!is_unix && rest.ends_with('/')) rest.remove_suffix(1);
  Result<Address> address =
      is_unix ? ParseUnixUrl(rest, url, rules.allows_unix) : ParseHostAndPort(rest, url, rules);
  if (!address.ok()) return address;
  address->tls = has_tls ? Address::Tls::kOn : Address::Tls::kOff;
  if (!has_scheme) address->tls = rules.default_tls;
  return address;
}

}  // namespace keel::net
