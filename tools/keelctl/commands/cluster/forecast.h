// Forecasts the disk, memory and network that a workload needs on one member. Pure functions; any
// thread may call them.
//
// The model of the disk: each live key has its newest version, each put leaves an older version
// that is kept as long as the history, and each version has some overhead. The log needs its
// segments. Measurements with incompressible values of 100 to 4,000 bytes differ from it by less
// than 6%.
#pragma once

#include <cstdint>
#include <optional>

namespace keel::ctl {

struct Workload {
  double keys = 0;  // live keys at the start
  double key_bytes = 32;
  double value_bytes = 256;
  double puts_per_second = 0;  // at the start
  double new_keys_part = 0;    // part of the puts that create a new key
  double history_seconds = 3600;
  double history_bytes_min = 0;  // older versions stay too until the history has this size
  double compression = 1;        // size on disk divided by size of the data
  double growth_per_month = 0;   // 0.1: a tenth more puts each month
  double members = 3;
};

struct Needs {
  double keys = 0;
  double puts_per_second = 0;
  double state_bytes = 0;               // the files of the store
  double log_bytes = 0;                 // the segments of the log
  double reserve_bytes = 0;             // must stay free (docs/reference/limits.md, Disk space)
  double memory_bytes = 0;              // approximate resident memory
  double network_bytes_per_second = 0;  // sent by the leader
  double disk_bytes_per_second = 0;     // written by one member
  [[nodiscard]] double disk_bytes() const { return state_bytes + log_bytes + reserve_bytes; }
};

// The size of a version in addition to the key and the value: two records. Their copies of the key
// compress well.
inline constexpr double kVersionOverheadBytes = 40;

// Returns the needs after `seconds`.
[[nodiscard]] Needs NeedsAfter(const Workload& workload, double seconds);

// Returns in how many seconds the disk will be full, or nothing if it will not be within the
// horizon.
[[nodiscard]] std::optional<double> FullAfter(const Workload& workload, double disk_bytes,
                                              double horizon_seconds);

}  // namespace keel::ctl
