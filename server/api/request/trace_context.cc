#include "server/api/request/trace_context.h"

#include <charconv>
#include <cstddef>

namespace keel::server_api {

TraceContext TraceContext::Parse(std::string_view traceparent) {
  constexpr std::string_view kShape = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx";
  if (traceparent.size() < kShape.size() || traceparent.starts_with("ff")) return {};
  for (size_t i = 0; i < kShape.size(); ++i) {
    const char c = traceparent[i];
    const bool is_digit = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
    if (kShape[i] == '-' ? c != '-' : !is_digit) return {};
  }
  // Only later versions may have more fields.
  const std::string_view rest = traceparent.substr(kShape.size());
  if (!rest.empty() && (traceparent.starts_with("00") || rest.front() != '-')) return {};
  const auto number_at = [traceparent](size_t at, size_t digits) {
    uint64_t number = 0;
    std::from_chars(traceparent.data() + at, traceparent.data() + at + digits, number, 16);
    return number;
  };
  const TraceContext context{.trace_id_high = number_at(3, 16),
                             .trace_id_low = number_at(19, 16),
                             .span_id = number_at(36, 16),
                             .is_sampled = (number_at(53, 2) & 1) != 0};
  const bool has_trace = context.trace_id_high != 0 || context.trace_id_low != 0;
  return has_trace && context.span_id != 0 ? context : TraceContext();
}

}  // namespace keel::server_api
