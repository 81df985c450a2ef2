#include "server/config/machine.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <thread>
#include <vector>

#include "base/check.h"
#include "kv/engine/level_engine.h"

namespace keel::server {

namespace {

constexpr char kCgroupRoot[] = "/sys/fs/cgroup";
// For the log, the archive, the peers, and the smallest limits of the side ports.
constexpr uint64_t kOtherFiles = 512;
// A second store is open while a snapshot arrives, and during a rehearsal.
constexpr uint64_t kOpenStores = 2;
// The memory of a connection without calls.
constexpr uint64_t kIdleConnectionBytes = uint64_t{32} << 10;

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

// LevelDB keeps the index of each open SSTable in memory, with up to one key for each block of
// 4 KiB. The count is for ordinary keys. In the worst case, each block has one key of 4 KiB, and
// Snappy shrinks it 21 times, so an index has twenty times the size of its file. Even with the
// smallest and fewest files that LevelDB allows, a member of 256 MiB would then need huge blocks,
// and every read would pay for them. So blocks and files do not depend on the memory.
uint64_t CountOpenSSTables(const server_api::MemoryShares& memory, uint64_t files) {
  constexpr uint64_t kIndexAndFilterBytes = uint64_t{320} << 10;  // of a file of 4 MiB
  // LevelDB accepts no limit outside this range.
  return std::clamp<uint64_t>(
      std::min(files / 12, memory.open_sstables_bytes / kIndexAndFilterBytes), 74, 50'000);
}

}  // namespace

MachineLimits ShareMachine(const Machine& machine) {
  const auto [memory_bytes, files] = machine;
  const server_api::MemoryShares memory{.limit_bytes = memory_bytes};
  const uint64_t sstables = CountOpenSSTables(memory, files);
  // Opening a value file again is cheap, because it has no index.
  const uint64_t value_files = files / 24;
  const uint64_t sockets =
      files - std::min(files, kOtherFiles + kOpenStores * (sstables + value_files));
  // A fifth is for the side ports, and for the overflow areas (net/transport/connection_limit.h).
  const uint64_t connections = std::min(std::max(sockets / 5 * 4, files / 4),
                                        memory.idle_connections_bytes / kIdleConnectionBytes);
  return {.memory = memory,
          .open_sstables = static_cast<int>(sstables),
          .open_value_files = value_files,
          .client_connections = connections,
          .side_port_connections = std::max<size_t>(connections / 20, 64)};
}

kv::LevelOptions EngineLimitsOf(const MachineLimits& limits) {
  return {.cache_bytes = limits.memory.block_cache_bytes,
          .write_buffer_bytes = std::min<size_t>(kv::LevelOptions().write_buffer_bytes,
                                                 limits.memory.write_buffer_bytes_max),
          .open_files_max = limits.open_sstables,
          .open_value_files_max = limits.open_value_files};
}

uint64_t RaiseFileLimit() {
  rlimit limit{};
  KEEL_CHECK(::getrlimit(RLIMIT_NOFILE, &limit) == 0);
  const rlimit raised{.rlim_cur = limit.rlim_max, .rlim_max = limit.rlim_max};
  if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  // While Linux enlarges the table of files of a process with several threads, every thread that
  // opens a file or accepts a connection waits for tens of milliseconds. The table never shrinks.
  constexpr uint64_t kTableFiles = 128 * 1024;
  const int last = static_cast<int>(std::min<uint64_t>(limit.rlim_cur, kTableFiles) - 1);
  if (const int copy = ::fcntl(STDERR_FILENO, F_DUPFD, last); copy >= 0) ::close(copy);
  return limit.rlim_cur;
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

uint64_t CountClientThreads(uint64_t wanted) {
  return wanted != 0 ? wanted : std::clamp<uint64_t>(Cores() / 2, 1, 8);
}

}  // namespace keel::server
