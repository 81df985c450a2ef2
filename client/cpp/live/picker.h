// A list of instances, and the state with which picks rotate through it.
//
// One thread at a time may use a Picker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "keel/services.h"

namespace keel {

class Picker {
 public:
  [[nodiscard]] const std::vector<ServiceInstance>& instances() const { return instances_; }

  void Set(std::vector<ServiceInstance> instances) {
    instances_ = std::move(instances);
    credits_.assign(instances_.size(), 0);
    // If each new list began at its first instance, frequent changes would overload that one.
    first_ = picks_;
  }

  // Each instance earns its weight in every round. The richest is picked, and pays for all.
  [[nodiscard]] std::optional<ServiceInstance> PickByWeight() {
    int64_t total = 0;
    std::optional<size_t> best;
    for (size_t step = 0; step < instances_.size(); ++step) {
      const size_t i = (first_ + step) % instances_.size();
      if (instances_[i].weight == 0) continue;
      total += instances_[i].weight;
      credits_[i] += instances_[i].weight;
      if (!best || credits_[i] > credits_[*best]) best = i;
    }
    if (!best) return std::nullopt;
    ++picks_;
    credits_[*best] -= total;
    return instances_[*best];
  }

  [[nodiscard]] std::optional<ServiceInstance> PickInTurn() {
    for (size_t step = 0; step < instances_.size(); ++step) {
      const ServiceInstance& next = instances_[turn_++ % instances_.size()];
      if (next.weight != 0) return next;
    }
    return std::nullopt;
  }

 private:
  std::vector<ServiceInstance> instances_;
  std::vector<int64_t> credits_;
  size_t first_ = 0;  // wins if the credits are equal
  size_t picks_ = 0;
  size_t turn_ = 0;
};

}  // namespace keel
