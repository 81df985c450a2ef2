// The identity of a span, as the header `traceparent` of W3C Trace Context carries it.
//
// A plain value; any thread may use it.
#pragma once

#include <cstdint>
#include <string_view>

namespace keel::server_api {

struct TraceContext {
  uint64_t trace_id_high = 0;
  uint64_t trace_id_low = 0;
  uint64_t span_id = 0;  // 0: there is no span
  bool is_sampled = false;

  // Parses "00-TRACE_ID-SPAN_ID-FLAGS". An invalid header counts as none, as the standard says.
  [[nodiscard]] static TraceContext Parse(std::string_view traceparent);
};

}  // namespace keel::server_api
