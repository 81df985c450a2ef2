// The options of a client for the real members whose addresses the suite passes in KEEL_ENDPOINTS.
#pragma once

#include <chrono>
#include <cstdlib>
#include <sstream>
#include <string>

#include "keel/options.h"

namespace keel {

inline Options LiveOptions() {
  Options options{.timeout = std::chrono::minutes(10), .first_contact_timeout = Milliseconds(0)};
  const char* const given = std::getenv("KEEL_ENDPOINTS");
  std::stringstream text(given == nullptr ? "" : given);
  for (std::string each; std::getline(text, each, ',');) options.endpoints.push_back(each);
  return options;
}

}  // namespace keel
