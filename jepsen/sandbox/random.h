// The endless schedule of `keel-sandbox random`: one fault at a time, each followed by `heal`.
//
// The steps are commands that the user could type. They depend only on the options, and every kind
// of fault occurs once before any occurs again. The libraries hide every fault that ends within
// their timeout, so a few kinds are outages, which last longer. Any one thread may use a schedule.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/prng.h"
#include "base/result.h"

namespace keel::jepsen {

class RandomSchedule {
 public:
  struct Options {
    uint64_t seed = 0;
    size_t nodes = 0;
    std::chrono::milliseconds interval{0};  // the mean time between two steps
    std::vector<std::string> faults;        // the commands to use; empty means all
  };
  struct Step {
    std::string command;
    std::chrono::milliseconds pause{0};  // before the next step
    bool is_outage = false;
  };

  struct Kind {
    std::string_view command;  // MEMBER and DELAY are drawn each time
    bool is_outage = false;
    bool is_early = false;  // whether it follows the first fault of each round
  };

  // Fails if a name in `faults` is unknown.
  static Result<RandomSchedule> Make(const Options& options);
  Step Next();

 private:
  explicit RandomSchedule(const Options& options) : options_(options), prng_(options.seed) {}
  void Deal();
  std::string DrawWords(std::string_view command);

  Options options_;
  Prng prng_;
  std::vector<Kind> kinds_;
  std::vector<Kind> deck_;  // the rest of this round, in order
  bool is_broken_ = false;
};

}  // namespace keel::jepsen
