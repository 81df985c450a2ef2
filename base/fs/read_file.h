// Reads a file that the user has named, such as a certificate. A member's own data goes through
// FileSystem instead, so that tests can simulate faults. Any thread.
// The function is inline, because libkeel does not link the rest of this folder.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <string>

#include "base/result.h"

namespace keel {

// Returns NOT_FOUND if the file does not exist. Use this instead of an iterator over a stream,
// which throws when a read fails.
[[nodiscard]] inline Result<std::string> ReadFile(const std::string& path) {
  const std::string context = "cannot read " + path;
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return ErrnoStatus(errno, context);
  std::string text;
  std::array<char, 4096> buffer{};
  while (true) {
    const ssize_t got = read(file, buffer.data(), buffer.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) {
      const Status status = got < 0 ? ErrnoStatus(errno, context) : Status();
      close(file);
      if (!status.ok()) return status;
      return text;
    }
    text.append(buffer.data(), static_cast<size_t>(got));
  }
}

}  // namespace keel
