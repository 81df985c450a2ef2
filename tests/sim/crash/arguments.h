// Parses the command line of keel-crash and keel-crash-mutants. Plain data.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace keel::crash {

struct Arguments {
  bool wants_help = false;
  std::string workload;          // empty: all workloads
  std::optional<uint64_t> seed;  // if set, only this seed runs
  uint64_t first_seed = 1;
  uint64_t states_max = 60'000;
  uint64_t seconds_max = 3600;
  std::string mutant;  // empty: all mutants
};

// Returns nothing and prints an error to stderr if the command line is invalid.
[[nodiscard]] std::optional<Arguments> ParseArguments(int argc, char** argv);

}  // namespace keel::crash
