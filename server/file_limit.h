// Raises the limit on open files and sockets, and computes how many of them clients may use.
// Also finds the limits on memory and cores.
//
// The usual soft limit of 1024 exists for programs that use select(); the hard limit is what the
// administrator allows. Some files are reserved for the state, the log and the peers: if the store
// cannot open a file, the process must end, but a client whose connection is refused can use
// another member.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

#include "base/result.h"

namespace keel::server {

// LevelDB's tables and the value files (500 each), the segments of the log, the connections to the
// peers, and a reserve.
inline constexpr uint64_t kFilesReserved = 1200;
inline constexpr uint64_t kFilesPerThread = 4;
// With fewer files, besides those of the client threads, not even an empty member can run.
inline constexpr uint64_t kFilesMin = 96;

struct FileLimit {
  uint64_t at_start = 0;
  uint64_t now = 0;
};
// Raises the soft limit to the hard one, and makes room for many files in the kernel. This is
// fastest before other threads start.
[[nodiscard]] Result<FileLimit> RaiseFileLimit();

// Returns the limit on client connections: at most `wanted`, and at most what the reserve leaves of
// `files_max`. If `files_max` is too small for the reserve, clients get a quarter of it.
[[nodiscard]] size_t ConnectionsMax(uint64_t files_max, size_t wanted);

// Returns the limit on the connections of a port for metrics or peers.
[[nodiscard]] constexpr size_t SidePortConnectionsMax(size_t client_connections_max) {
  return std::max<size_t>(client_connections_max / 20, 64);
}

// Returns the memory of the machine, or the lowest limit of the process's control groups.
// `cgroups` is the text of /proc/self/cgroup, and `root` the directory /sys/fs/cgroup.
struct MemorySources {
  uint64_t machine_bytes = 0;
  std::string cgroups;
  std::string root;
};
[[nodiscard]] uint64_t MemoryLimitBytes(const MemorySources& sources);

// Returns the cores that the process may run on, or the lowest CPU quota of its control groups in
// whole cores, but at least 1.
struct CoreSources {
  uint64_t machine_cores = 0;
  std::string cgroups;
  std::string root;
};
[[nodiscard]] uint64_t CoreLimit(const CoreSources& sources);

// Return the memory and the cores that this process may use.
[[nodiscard]] uint64_t MemoryBytes();
[[nodiscard]] uint64_t Cores();

}  // namespace keel::server
