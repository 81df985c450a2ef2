// Turns bytes into text that a person can read, for traces, failing tests and log lines.
//
// These are pure functions, which any thread may call.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace keel {

// Returns `bytes` with backslashes and everything that is not printable ASCII escaped, as in
// "\x00", so that two different inputs never look the same. The text shows at most
// `shown_bytes_max` bytes of the input and counts the rest: "abc...(97 more)".
[[nodiscard]] std::string ToPrintable(std::string_view bytes, size_t shown_bytes_max);

// Puts a value for a log line in quotes and escapes it, so that the line stays one line.
[[nodiscard]] std::string QuoteValue(std::string_view value);

// Writes each byte as two lower-case digits: "00ff".
[[nodiscard]] std::string Hex(std::string_view bytes);

}  // namespace keel
