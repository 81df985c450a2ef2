#include "jepsen/sandbox/random.h"

#include <algorithm>
#include <array>
#include <set>

#include "base/text.h"

namespace keel::jepsen {
namespace {

// With the default interval, an outage lasts 40 s, and the libraries give up after 30 s.
constexpr int kOutageIntervals = 4;

// Only the kinds with "all" leave the clients without a working member.
constexpr std::array<RandomSchedule::Kind, 21> kRandomKinds = {{
    {.command = "cut all clients --one-way", .is_outage = true, .is_early = true},
    {.command = "kill all", .is_outage = true, .is_early = true},
    {.command = "cut all", .is_outage = true},
    {"cut all"},
    {"cut leader"},
    {"cut leader --clients"},
    {"cut leader --one-way"},
    {"cut leader follower"},
    {"cut leader clients --one-way"},
    {"cut MEMBER"},
    {"cut MEMBER clients"},
    {"cut MEMBER clients --one-way"},
    {"split"},
    {"bridge MEMBER"},
    {"delay DELAY"},
    {"delay DELAY clients"},
    {"freeze leader"},
    {"freeze MEMBER"},
    {"kill leader"},
    {"kill MEMBER"},
    {"restart MEMBER"},
}};

std::string CommandOfKind(const RandomSchedule::Kind& kind) {
  return Split(kind.command, ' ').front();
}

}  // namespace

Result<RandomSchedule> RandomSchedule::Make(const Options& options) {
  std::set<std::string> known;
  for (const Kind& kind : kRandomKinds) known.insert(CommandOfKind(kind));
  for (const std::string& name : options.faults) {
    if (!known.contains(name)) {
      return InvalidArgument("unknown fault '" + name + "'; choose from: " + Join(known, ", "));
    }
  }
  RandomSchedule schedule(options);
  for (const Kind& kind : kRandomKinds) {
    if (options.faults.empty() || std::ranges::count(options.faults, CommandOfKind(kind)) > 0) {
      schedule.kinds_.push_back(kind);
    }
  }
  return schedule;
}

RandomSchedule::Step RandomSchedule::Next() {
  is_broken_ = !is_broken_;
  const auto mean_ms = static_cast<uint64_t>(options_.interval.count());
  const std::chrono::milliseconds pause(prng_.Between(mean_ms / 2, mean_ms * 3 / 2));
  if (!is_broken_) return {.command = "heal", .pause = pause};
  if (deck_.empty()) Deal();
  const Kind kind = deck_.front();
  deck_.erase(deck_.begin());
  return {.command = DrawWords(kind.command),
          .pause = kind.is_outage ? kOutageIntervals * options_.interval : pause,
          .is_outage = kind.is_outage};
}

// A short fault comes first, because a program must have connected before it can lose a reply.
void RandomSchedule::Deal() {
  std::vector<Kind> early;
  for (const Kind& kind : kinds_) (kind.is_early ? early : deck_).push_back(kind);
  for (size_t i = deck_.size(); i > 1; i--) std::swap(deck_[i - 1], deck_[prng_.Below(i)]);
  std::iter_swap(deck_.begin(), std::ranges::find(deck_, false, &Kind::is_outage));
  deck_.insert(deck_.begin() + 1, early.begin(), early.end());
}

std::string RandomSchedule::DrawWords(std::string_view command) {
  std::vector<std::string> words = Split(command, ' ');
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
