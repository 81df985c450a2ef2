#include "server/file_limit.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <sstream>
#include <thread>
#include <vector>

namespace keel::server {

namespace {

constexpr char kCgroupRoot[] = "/sys/fs/cgroup";

std::string ReadOwnCgroups() {
  std::string cgroups;
  std::ifstream file("/proc/self/cgroup");
  std::getline(file, cgroups, '\0');
  return cgroups;
}

struct Cgroup {
  bool is_v1 = false;
  std::string directory;  // below the root, with a slash at both ends
};

// Returns the groups in which `controller` limits the process, with all their parents.
std::vector<Cgroup> FindCgroups(const std::string& cgroups, const char* controller) {
  std::vector<Cgroup> found;
  std::istringstream lines(cgroups);
  // A line is "NUMBER:CONTROLLERS:PATH", and lists no controllers in version 2.
  for (std::string number, controllers, path; std::getline(lines, number, ':') &&
                                              std::getline(lines, controllers, ':') &&
                                              std::getline(lines, path);) {
    const bool is_v1 =
        ("," + controllers + ",").find(std::string(",") + controller + ",") != std::string::npos;
    if (!is_v1 && !controllers.empty()) continue;
    const std::string mount = is_v1 ? std::string("/") + controller : "";
    path += '/';
    for (size_t end = 0; (end = path.find('/', end)) != std::string::npos;) {
      found.push_back({is_v1, mount + path.substr(0, ++end)});
    }
  }
  return found;
}

}  // namespace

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
  // Each port has an overflow area of an eighth (net/transport/connection_limit.h).
  return std::min<uint64_t>(wanted, std::max(left - left / 9, files_max / 4));
}

uint64_t MemoryLimitBytes(const MemorySources& sources) {
  uint64_t lowest = sources.machine_bytes;
  for (const Cgroup& group : FindCgroups(sources.cgroups, "memory")) {
    std::ifstream file(sources.root + group.directory +
                       (group.is_v1 ? "memory.limit_in_bytes" : "memory.max"));
    if (uint64_t bytes = 0; file >> bytes) lowest = std::min(lowest, bytes);
  }
  return lowest;
}

uint64_t CoreLimit(const CoreSources& sources) {
  uint64_t lowest = sources.machine_cores;
  for (const Cgroup& group : FindCgroups(sources.cgroups, "cpu")) {
    const std::string directory = sources.root + group.directory;
    // Without a limit, the quota is -1 or "max".
    int64_t quota_us = 0;
    int64_t period_us = 0;
    if (group.is_v1) {
      std::ifstream(directory + "cpu.cfs_quota_us") >> quota_us;
      std::ifstream(directory + "cpu.cfs_period_us") >> period_us;
    } else {
      std::ifstream(directory + "cpu.max") >> quota_us >> period_us;
    }
    if (quota_us > 0 && period_us > 0) lowest = std::min<uint64_t>(lowest, quota_us / period_us);
  }
  return std::max<uint64_t>(lowest, 1);
}

uint64_t MemoryBytes() {
  return MemoryLimitBytes(
      {.machine_bytes = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE)),
       .cgroups = ReadOwnCgroups(),
       .root = kCgroupRoot});
}

uint64_t Cores() {
  uint64_t cores = std::thread::hardware_concurrency();
  if (cpu_set_t allowed; ::sched_getaffinity(0, sizeof(allowed), &allowed) == 0) {
    cores = CPU_COUNT(&allowed);
  }
  return CoreLimit({.machine_cores = cores, .cgroups = ReadOwnCgroups(), .root = kCgroupRoot});
}

}  // namespace keel::server
