// The participants of a run, and the clock by which a run waits for them. Plain values.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <string>

namespace keel::jepsen::explore {

using Time = std::chrono::steady_clock::time_point;
using Duration = std::chrono::steady_clock::duration;

[[nodiscard]] inline Time Now() { return std::chrono::steady_clock::now(); }

// Returns a text such as "30 s", rounded up.
[[nodiscard]] inline std::string ShowSeconds(Duration time) {
  return std::to_string(std::chrono::ceil<std::chrono::seconds>(time).count()) + " s";
}

// kRestart is the program's second start, which gets no fault.
enum class Role : uint8_t { kSetup, kProgram, kRestart, kDriver, kRival, kCheck };

[[nodiscard]] inline std::string NameOf(Role role) {
  constexpr std::array kNames = {"setup", "program", "program", "driver", "rival", "check"};
  return kNames.at(static_cast<size_t>(role));
}

[[nodiscard]] inline bool IsProgram(Role role) {
  return role == Role::kProgram || role == Role::kRestart;
}

}  // namespace keel::jepsen::explore
