// Reads a file that the user has named, such as a certificate. A member's own data goes through
// FileSystem instead, so that tests can simulate faults. Any thread.
#pragma once

#include <string>

#include "base/result.h"

namespace keel {

// Returns NOT_FOUND if the file does not exist. Use this instead of an iterator over a stream,
// which throws when a read fails.
[[nodiscard]] Result<std::string> ReadFile(const std::string& path);

}  // namespace keel
