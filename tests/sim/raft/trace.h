// The trace of a run: a hash of the whole run, and its last lines for people.
//
// The hash covers every event and every output of every core. It must be the same each time a seed
// runs, on every machine and with every compiler. The lines are recorded only if a TraceLog is
// given. One thread.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "raft/trace_writer.h"
#include "tests/sim/raft/event_queue.h"

namespace keel::sim {

class TraceHash {
 public:
  void Mix(uint64_t number) {
    state_ = std::rotl((state_ ^ number) * 0x9e3779b97f4a7c15u, 29) + 0x165667b19e3779f9u;
  }
  [[nodiscard]] uint64_t value() const { return state_; }

 private:
  uint64_t state_ = 0;
};

// Keeps the last trace lines, each with its time.
class TraceLog final : public raft::TraceSink {
 public:
  explicit TraceLog(bool prints_at_once) : prints_at_once_(prints_at_once) {}

  void SetTime(Micros now) { now_ = now; }
  void WriteLine(NodeId who, std::string_view line) override;
  // Adds a line that does not belong to one member.
  void Log(std::string_view line);
  [[nodiscard]] const std::deque<std::string>& lines() const { return lines_; }

 private:
  static constexpr size_t kLinesKept = 60;

  void Keep(std::string line);

  Micros now_ = 0;
  bool prints_at_once_ = false;
  std::deque<std::string> lines_;
};

}  // namespace keel::sim
