// Parsers and formatters for gRPC's header values: status, message text, timeouts and content
// types.
//
// Pure functions for any thread, after the protocol's description (PROTOCOL-HTTP2.md of gRPC).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace keel::net {

// Longest part of a peer's text that an error message quotes.
inline constexpr size_t kShownBytesMax = 100;

// Encodes a grpc-message: '%', leading and trailing spaces, and all bytes but printable ASCII are
// percent-encoded.
[[nodiscard]] std::string PercentEncode(std::string_view text);
// Never fails: invalid escapes stay as they are, as the protocol requires.
[[nodiscard]] std::string PercentDecode(std::string_view text);

// Parses a grpc-timeout: 1 to 8 digits and a unit, one of H M S m u n. Returns nothing if it is
// malformed. Rounds nanoseconds up.
[[nodiscard]] std::optional<uint64_t> ParseTimeoutUs(std::string_view text);
// Uses the finest unit in which `timeout_us` fits eight digits, and rounds up.
[[nodiscard]] std::string FormatTimeout(uint64_t timeout_us);

// Accepts "application/grpc", alone or followed by '+' or ';'.
[[nodiscard]] bool IsGrpcContentType(std::string_view text);

// Parses a grpc-status; text that is not the number of a code gives kUnknown.
[[nodiscard]] Code ParseCode(std::string_view text);
[[nodiscard]] std::string_view CodeNumber(Code code);

// The gRPC code for a response that is not gRPC, or for a reset without trailers.
[[nodiscard]] Code CodeOfHttpStatus(std::string_view http_status);
[[nodiscard]] Code CodeOfHttp2Error(uint32_t error_code);

// Returns whether the list `accepted` of a grpc-accept-encoding contains `encoding`.
[[nodiscard]] bool AcceptsEncoding(std::string_view accepted, std::string_view encoding);

}  // namespace keel::net
