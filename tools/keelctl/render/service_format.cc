#include "tools/keelctl/render/service_format.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>
#include <map>
#include <optional>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

using FormatFields = std::map<std::string, std::string>;

// HAProxy refuses a file with a larger weight.
constexpr int kFormattedWeightMax = 256;

bool IsNameCharacter(unsigned char c) {
  return std::isalnum(c) != 0 || c == '_' || c == '.' || c == '-';
}

std::string HostOfInstance(const std::string& address) {
  return address.substr(0, address.rfind(':'));
}

// Returns an IP address in its standard form, because nginx refuses some others. Returns nothing if
// the host is no IP address.
std::optional<std::string> NormaliseIp(const std::string& host) {
  // inet_pton would ignore the text after a zero byte.
  if (host.find('\0') != std::string::npos) return std::nullopt;
  in6_addr parsed{};
  if (inet_pton(AF_INET, host.c_str(), &parsed) == 1) return host;
  if (!host.starts_with('[') || !host.ends_with(']') ||
      inet_pton(AF_INET6, host.substr(1, host.size() - 2).c_str(), &parsed) != 1) {
    return std::nullopt;
  }
  char text[INET6_ADDRSTRLEN] = {};
  return "[" + std::string(inet_ntop(AF_INET6, &parsed, text, sizeof(text))) + "]";
}

// HAProxy refuses a whole file for one name that breaks these rules (RFC 1035, section 2.3.4).
bool IsDnsName(std::string_view host) {
  if (host.ends_with('.')) host.remove_suffix(1);
  const auto is_label = [](const std::string& label) {
    return !label.empty() && label.size() <= 63 && label[0] != '-' &&
           std::ranges::all_of(label, IsNameCharacter);
  };
  return !host.empty() && host.size() <= 253 && std::ranges::all_of(Split(host, '.'), is_label);
}

FormatFields FieldsOfInstance(const std::string& service, const keel::ServiceInstance& instance) {
  const std::string& address = instance.address;
  // HAProxy allows no brackets in the name of a server.
  std::string id = address;
  std::erase_if(id, [](char c) { return c == '[' || c == ']'; });
  const std::string host = NormaliseIp(HostOfInstance(address)).value_or(HostOfInstance(address));
  const std::string port = address.substr(address.rfind(':') + 1);
  return {{"service", service},
          {"address", host + ":" + port},
          {"host", host},
          {"ip", host},
          {"port", port},
          {"id", id},
          {"weight", std::to_string(instance.weight)}};
}

std::vector<std::string> SplitAtFields(const std::string& line) {
  std::vector<std::string> parts(1);
  for (auto at = line.begin(); at != line.end(); ++at) {
    const auto end = *at == '{' ? std::find_if_not(at + 1, line.end(), IsNameCharacter) : at;
    if (end > at + 1 && end != line.end() && *end == '}') {
      parts.insert(parts.end(), {std::string(at + 1, end), ""});
      at = end;
    } else {
      parts.back() += *at;
    }
  }
  return parts;
}

std::string FillInFields(const std::vector<std::string>& parts, const FormatFields& fields) {
  std::string line;
  for (size_t i = 0; i < parts.size(); ++i) line += i % 2 == 0 ? parts[i] : fields.at(parts[i]);
  return line + "\n";
}

}  // namespace

bool IsHostAndPort(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos) return false;
  const std::string host = HostOfInstance(address);
  return (IsDnsName(host) || NormaliseIp(host).has_value()) &&
         ParseNumber<uint16_t>(address.substr(colon + 1)).value_or(0) != 0;
}

Result<ServiceFormat> ServiceFormat::Parse(std::string_view text) {
  const FormatFields known = FieldsOfInstance("", {});
  if (text.ends_with('\n')) text.remove_suffix(1);
  ServiceFormat format;
  for (const std::string& source : Split(text, '\n')) {
    Line line{.parts = SplitAtFields(source)};
    for (size_t i = 1; i < line.parts.size(); i += 2) {
      const std::string& name = line.parts[i];
      if (!known.contains(name)) {
        return InvalidArgument("unknown field {" + name +
                               "} in --format: want {address}, {host}, {ip}, {port}, {weight}, "
                               "{id} or {service}");
      }
      if (name != "service") line.is_for_each_instance = true;
      if (name == "ip") format.needs_ip_ = true;
    }
    format.lines_.push_back(std::move(line));
  }
  if (std::ranges::none_of(format.lines_, &Line::is_for_each_instance))
    return InvalidArgument("--format would list no instance: add a field such as {address}");
  return format;
}

std::string ServiceFormat::Format(const std::string& service,
                                  std::vector<keel::ServiceInstance> instances,
                                  std::set<std::string>* warnings) const {
  std::erase_if(instances, [&](const keel::ServiceInstance& instance) {
    if (IsHostAndPort(instance.address) &&
        (!needs_ip_ || NormaliseIp(HostOfInstance(instance.address)).has_value())) {
      return instance.weight == 0;
    }
    warnings->insert("leaving out the instance " + Quote(instance.address) + " of the service " +
                     Quote(service) + ": its address is not " +
                     (needs_ip_ ? "IP:PORT" : "HOST:PORT"));
    return true;
  });
  // All weights shrink by the same factor, so that the instances keep their shares.
  int largest = kFormattedWeightMax;
  for (const keel::ServiceInstance& each : instances) largest = std::max(largest, each.weight);
  for (keel::ServiceInstance& each : instances)
    each.weight = std::max(1, each.weight * kFormattedWeightMax / largest);

  std::string text;
  for (const Line& line : lines_) {
    if (!line.is_for_each_instance) {
      text += FillInFields(line.parts, {{"service", service}});
      continue;
    }
    for (const keel::ServiceInstance& instance : instances)
      text += FillInFields(line.parts, FieldsOfInstance(service, instance));
  }
  return text;
}

}  // namespace keel::ctl
