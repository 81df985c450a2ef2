#include "server/file_limit.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <sstream>

namespace keel::server {

Result<FileLimit> RaiseFileLimit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return ErrnoStatus(errno, "getrlimit");
  const uint64_t at_start = limit.rlim_cur;
  limit.rlim_cur = limit.rlim_max;
  if (at_start != limit.rlim_max && ::setrlimit(RLIMIT_NOFILE, &limit) != 0) {
    return ErrnoStatus(errno, "setrlimit");
  }
  // While Linux enlarges the table of files of a process with several threads, every thread that
  // opens a file or accepts a connection waits for tens of milliseconds. The table never shrinks.
  constexpr uint64_t kTableFiles = 32 * 1024;
  const int last = static_cast<int>(std::min<uint64_t>(limit.rlim_cur, kTableFiles) - 1);
  if (const int copy = ::fcntl(STDERR_FILENO, F_DUPFD, last); copy >= 0) ::close(copy);
  return FileLimit{.at_start = at_start, .now = limit.rlim_cur};
}

size_t ConnectionsMax(uint64_t files_max, size_t wanted) {
  const uint64_t left = files_max > kFilesReserved ? files_max - kFilesReserved : 0;
  return std::min<uint64_t>(wanted, std::max(left, files_max / 4));
}

uint64_t MemoryLimitBytes(const MemorySources& sources) {
  uint64_t lowest = sources.machine_bytes;
  std::istringstream lines(sources.cgroups);
  for (std::string line; std::getline(lines, line);) {
    const bool is_v1 = line.find(":memory:") != std::string::npos;
    if (!is_v1 && !line.starts_with("0::")) continue;
    const std::string group =
        line.substr(line.find(is_v1 ? ":memory:" : "0::") + (is_v1 ? 8 : 3)) + "/";
    for (size_t end = 0; (end = group.find('/', end)) != std::string::npos;) {
      const std::string parent = group.substr(0, ++end);
      std::ifstream file(is_v1 ? sources.root + "/memory" + parent + "memory.limit_in_bytes"
                               : sources.root + parent + "memory.max");
      if (uint64_t bytes = 0; file >> bytes) lowest = std::min(lowest, bytes);
    }
  }
  return lowest;
}

}  // namespace keel::server
