// The --format of `render`: text with fields such as {address}, which lists the instances of a
// service.
//
// An instance chooses its own registration, so the output has only an address that was checked, and
// numbers. No registration can add a line or a directive to a file. A ServiceFormat is an immutable
// value.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "keel/services.h"

namespace keel::ctl {

// The host must be a name, an IPv4 address, or an IPv6 address in brackets.
[[nodiscard]] bool IsHostAndPort(const std::string& address);

class ServiceFormat {
 public:
  // Returns INVALID_ARGUMENT for an unknown field, or if no line has a field of an instance. Braces
  // that do not enclose one word are text.
  [[nodiscard]] static Result<ServiceFormat> Parse(std::string_view text);

  // Writes a line that has a field of an instance once for each instance, and any other line once.
  // Leaves out instances with the weight 0, and with a warning those whose address does not fit.
  [[nodiscard]] std::string Format(const std::string& service,
                                   std::vector<keel::ServiceInstance> instances,
                                   std::set<std::string>* warnings) const;

 private:
  struct Line {
    // Text and the names of fields take turns. The first and the last part are text.
    std::vector<std::string> parts;
    bool is_for_each_instance = false;
  };

  std::vector<Line> lines_;
  bool needs_ip_ = false;
};

}  // namespace keel::ctl
