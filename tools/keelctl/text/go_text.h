// Reads and writes text as Go's standard library does, because users and scripts of etcdctl expect
// that.
//
// Pure functions over bytes; any thread may call them. Strings need not be UTF-8: invalid bytes are
// escaped one by one, as in Go.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

// Formats like "%q": in double quotes, with unprintable characters escaped.
[[nodiscard]] std::string Quote(std::string_view text);

// Removes a quoted string ("..." with escapes, or `...` without) from the start of *text and
// returns its content. Returns nothing if there is none or it has no end.
[[nodiscard]] std::optional<std::string> TakeQuoted(std::string_view* text);

// Splits a line into words as etcdctl's txn and watch do: "with escapes", 'as it is', or without
// quotes. Returns INVALID_ARGUMENT for an invalid escape.
[[nodiscard]] Result<std::vector<std::string>> SplitWords(std::string_view line);

// Writes every byte as \x61.
[[nodiscard]] std::string HexEscaped(std::string_view bytes);

// Formats a number in hexadecimal without a prefix, padded on the left with `fill` to `width`.
[[nodiscard]] std::string Hex(uint64_t number, size_t width = 0, char fill = '0');
// Formats a signed number like Go's %016x, which puts the sign first.
[[nodiscard]] std::string SignedHex16(int64_t number);

// Parses all of `text` as a number in `base` with an optional sign. Returns INVALID_ARGUMENT if
// it is not one.
[[nodiscard]] Result<int64_t> ParseInt(std::string_view text, int base);
[[nodiscard]] Result<uint64_t> ParseUint(std::string_view text, int base);

}  // namespace keel::ctl
