// Prints the results of runs to stdout.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "tests/sim/raft/campaign.h"

namespace keel::sim {

void PrintMatrix(const Matrix& matrix, const Chart& chart = CoreChart());
void PrintTotals(const Totals& totals, double real_s);
// Prints the trace hash and a summary of one seed.
void PrintSeed(const SeedResult& result);
// Prints the violations, the end of the trace and the command that replays the seed. `command`
// starts the simulator.
void PrintFailure(const SeedResult& result, const TraceLog& trace_log, uint32_t nodes,
                  std::string_view command = "./run sim");
// Returns a command such as "./run sim --seed 17".
[[nodiscard]] std::string ReplayCommand(uint64_t seed, uint32_t nodes,
                                        std::string_view command = "./run sim");

}  // namespace keel::sim
