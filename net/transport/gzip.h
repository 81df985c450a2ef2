// Compresses and decompresses whole messages in gzip's format.
//
// Pure functions; any thread. The caller limits the output of Gunzip, because a small input can
// expand to an enormous one.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/result.h"

namespace keel::net {

[[nodiscard]] std::string Gzip(std::string_view bytes);

// Returns RESOURCE_EXHAUSTED if the output exceeds `size_bytes_max`, and INTERNAL if `bytes` is not
// exactly one gzip stream.
[[nodiscard]] Result<std::string> Gunzip(std::string_view bytes, size_t size_bytes_max);

}  // namespace keel::net
