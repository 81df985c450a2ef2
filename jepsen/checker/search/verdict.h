// The result of a checker: its verdict, and a counterexample as proof.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "jepsen/history/op.h"

namespace keel::jepsen {

// keel-check uses these numbers as exit codes.
enum class Verdict : uint8_t { kLinearizable = 0, kNotLinearizable = 1, kUnknown = 2 };
[[nodiscard]] std::string_view ToString(Verdict verdict);

struct Judgement {
  Verdict verdict = Verdict::kLinearizable;
  // The name of the anomaly, such as "G1c", if it has one.
  std::string anomaly;
  // An explanation for people; empty if the history is linearizable.
  std::string reason;
  // The key to which the operations belong, if the history was checked key by key.
  std::optional<Value> key;
  // The operations that no order can explain, in order of their calls.
  std::vector<Operation> counterexample;
};

// Returns the judgement that a history is not linearizable. The operations in `shown` become the
// counterexample; null pointers are ignored.
[[nodiscard]] Judgement Wrong(std::string anomaly, std::string reason,
                              const std::vector<const Operation*>& shown);

// Limits for a check. If it exceeds one of them, its verdict is kUnknown.
struct Limits {
  size_t cache_bytes_max = size_t{512} << 20;
  std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
};

// Returns whether `a` decides the verdict of a report that contains both. The order from worst to
// best is not-linearizable, unknown, linearizable.
[[nodiscard]] bool IsWorse(Verdict a, Verdict b);

}  // namespace keel::jepsen
