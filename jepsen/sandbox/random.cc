#include "jepsen/sandbox/random.h"

#include <algorithm>
#include <array>
#include <set>

#include "base/text.h"

namespace keel::jepsen {
namespace {

// MEMBER and DELAY are drawn each time. Only "cut all" takes the majority away.
constexpr std::array<std::string_view, 16> kRandomKinds = {"cut leader",
                                                           "cut leader --clients",
                                                           "cut leader --one-way",
                                                           "cut leader follower",
                                                           "cut MEMBER",
                                                           "cut MEMBER clients",
                                                           "cut all",
                                                           "split",
                                                           "bridge MEMBER",
                                                           "delay DELAY",
                                                           "delay DELAY clients",
                                                           "freeze leader",
                                                           "freeze MEMBER",
                                                           "kill leader",
                                                           "kill MEMBER",
                                                           "restart MEMBER"};

std::string CommandOfKind(std::string_view kind) { return Split(kind, ' ').front(); }

}  // namespace

Result<RandomSchedule> RandomSchedule::Make(const Options& options) {
  std::set<std::string> known;
  for (const std::string_view kind : kRandomKinds) known.insert(CommandOfKind(kind));
  for (const std::string& name : options.faults) {
    if (!known.contains(name)) {
      return InvalidArgument("unknown fault '" + name + "'; choose from: " + Join(known, ", "));
    }
  }
  RandomSchedule schedule(options);
  for (const std::string_view kind : kRandomKinds) {
    if (options.faults.empty() || std::ranges::count(options.faults, CommandOfKind(kind)) > 0) {
      schedule.kinds_.push_back(kind);
    }
  }
  return schedule;
}

RandomSchedule::Step RandomSchedule::Next() {
  is_broken_ = !is_broken_;
  const auto mean_ms = static_cast<uint64_t>(options_.interval.count());
  return {.command = is_broken_ ? DrawFault() : "heal",
          .pause = std::chrono::milliseconds(prng_.Between(mean_ms / 2, mean_ms * 3 / 2))};
}

std::string RandomSchedule::DrawFault() {
  if (deck_.empty()) deck_ = kinds_;
  std::swap(deck_[prng_.Below(deck_.size())], deck_.back());
  std::vector<std::string> words = Split(deck_.back(), ' ');
  deck_.pop_back();
  for (std::string& word : words) {
    if (word == "MEMBER") word = "n" + std::to_string(prng_.Between(1, options_.nodes));
    if (word == "DELAY") {
      const uint64_t delay_ms = prng_.Between(10, 80);
      word = std::to_string(delay_ms) + "ms-" + std::to_string(delay_ms * 3 / 2) + "ms";
    }
  }
  return Join(words, " ");
}

}  // namespace keel::jepsen
