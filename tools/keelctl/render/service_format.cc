#include "tools/keelctl/render/service_format.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>
#include <map>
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

bool IsIpLiteral(const std::string& host) {
  // inet_pton would ignore the text after a zero byte.
  if (host.find('\0') != std::string::npos) return false;
  in6_addr parsed{};
  if (host.starts_with('[') && host.ends_with(']'))
    return inet_pton(AF_INET6, host.substr(1, host.size() - 2).c_str(), &parsed) == 1;
  return inet_pton(AF_INET, host.c_str(), &parsed) == 1;
}

FormatFields FieldsOfInstance(const std::string& service, const client::ServiceInstance& instance) {
  const std::string& address = instance.address;
  // HAProxy allows no brackets in the name of a server.
  std::string id = address;
  std::erase_if(id, [](char c) { return c == '[' || c == ']'; });
  return {{"service", service},
          {"address", address},
          {"host", HostOfInstance(address)},
          {"ip", HostOfInstance(address)},
          {"port", address.substr(address.rfind(':') + 1)},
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
  const bool is_name = !host.empty() && host[0] != '.' && host[0] != '-' &&
                       std::ranges::all_of(host, IsNameCharacter);
  return (is_name || IsIpLiteral(host)) &&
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
  return format;
}

std::string ServiceFormat::Format(const std::string& service,
                                  std::vector<client::ServiceInstance> instances,
                                  std::set<std::string>* warnings) const {
  std::erase_if(instances, [&](const client::ServiceInstance& instance) {
    if (IsHostAndPort(instance.address) &&
        (!needs_ip_ || IsIpLiteral(HostOfInstance(instance.address)))) {
      return instance.weight == 0;
    }
    warnings->insert("leaving out the instance " + Quote(instance.address) + " of the service " +
                     Quote(service) + ": its address is not " +
                     (needs_ip_ ? "IP:PORT" : "HOST:PORT"));
    return true;
  });
  // All weights shrink by the same factor, so that the instances keep their shares.
  int largest = kFormattedWeightMax;
  for (const client::ServiceInstance& each : instances) largest = std::max(largest, each.weight);
  for (client::ServiceInstance& each : instances)
    each.weight = std::max(1, each.weight * kFormattedWeightMax / largest);

  std::string text;
  for (const Line& line : lines_) {
    if (!line.is_for_each_instance) {
      text += FillInFields(line.parts, {{"service", service}});
      continue;
    }
    for (const client::ServiceInstance& instance : instances)
      text += FillInFields(line.parts, FieldsOfInstance(service, instance));
  }
  return text;
}

}  // namespace keel::ctl
