// Finds the memory, cores and open files that the process may use, and divides them among the
// caches, the store and the clients. Any thread may call these functions.
//
// The store gets its files first: if it cannot open one, the process must end, but a client whose
// connection is refused can use another member. Members may run on different machines, so no limit
// from here may decide the result of a command.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/api/limits/memory_shares.h"

namespace keel::kv {
struct LevelOptions;
}

namespace keel::server {

inline constexpr uint64_t kFilesPerThread = 4;
// With fewer files, besides those of the client threads, not even an empty member can run.
inline constexpr uint64_t kFilesMin = 96;

struct Machine {
  uint64_t memory_bytes = uint64_t{4} << 30;
  uint64_t files = 65'536;  // without those of the client threads
};

// These are upper limits, and reserve no memory.
struct MachineLimits {
  server_api::MemoryShares memory;
  int open_sstables = 0;
  size_t open_value_files = 0;
  size_t client_connections = 0;     // on all client addresses together
  size_t side_port_connections = 0;  // on each port for metrics or peers
};
[[nodiscard]] MachineLimits ShareMachine(const Machine& machine);
// Returns the default options of an engine, with these limits.
[[nodiscard]] kv::LevelOptions EngineLimitsOf(const MachineLimits& limits);

// Raises the soft limit on open files to the hard one if it can, and returns the limit. The usual
// soft limit of 1024 exists only for programs that use select(). It also makes room for many files
// in the kernel, which is fastest before other threads start.
[[nodiscard]] uint64_t RaiseFileLimit();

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

// Returns the number of client threads for the value of --client-threads, where 0 leaves the
// choice.
[[nodiscard]] uint64_t CountClientThreads(uint64_t wanted);

}  // namespace keel::server
