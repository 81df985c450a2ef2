#include "client/cpp/core/environment.h"

#include <algorithm>
#include <cstdlib>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/text.h"

namespace keel {

namespace {

// An empty variable counts as one that is not set.
std::string ReadVariable(const std::string& name) {
  for (const char* const prefix : {"KEELCTL_", "ETCDCTL_"}) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): the header states the condition.
    const char* const value = std::getenv((prefix + name).c_str());
    if (value != nullptr && *value != '\0') return value;
  }
  return {};
}

bool IsVariableOneOf(const std::string& name, std::initializer_list<std::string_view> values) {
  return std::ranges::count(values, ReadVariable(name)) != 0;
}

std::optional<TlsOptions> ReadTlsVariables(const std::vector<std::string>& endpoints) {
  const TlsOptions tls{.certificate_file = ReadVariable("CERT"),
                       .key_file = ReadVariable("KEY"),
                       .trusted_ca_file = ReadVariable("CACERT"),
                       .verifies_server = !IsVariableOneOf(
                           "INSECURE_SKIP_TLS_VERIFY", {"true", "True", "TRUE", "t", "T", "1"})};
  const bool is_wanted =
      !(tls.certificate_file + tls.key_file + tls.trusted_ca_file).empty() ||
      IsVariableOneOf("INSECURE_TRANSPORT", {"false", "False", "FALSE", "f", "F", "0"}) ||
      (!tls.verifies_server && std::ranges::any_of(endpoints, [](const std::string& endpoint) {
        return endpoint.starts_with("https://");
      }));
  return is_wanted ? std::optional(tls) : std::nullopt;
}

}  // namespace

Options FillFromEnvironment(Options options) {
  if (!options.endpoints.empty()) return options;
  const std::string endpoints = ReadVariable("ENDPOINTS");
  for (const std::string& each : Split(endpoints.empty() ? "127.0.0.1:2379" : endpoints, ',')) {
    if (!Trim(each).empty()) options.endpoints.emplace_back(Trim(each));
  }
  if (!options.tls.has_value()) options.tls = ReadTlsVariables(options.endpoints);
  if (!options.user.empty()) return options;
  options.user = ReadVariable("USER");
  if (options.password.empty()) options.password = ReadVariable("PASSWORD");
  const size_t colon = options.user.find(':');
  if (options.password.empty() && colon != std::string::npos) {
    options.password = options.user.substr(colon + 1);
    options.user.resize(colon);
  }
  return options;
}

}  // namespace keel
