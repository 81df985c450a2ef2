// The checker of the model watch: a watcher receives every event once and in order, and only events
// that a client wrote.
//
//   :put, :delete   as in the model kv; the reply has a :revision
//   :watch          value {:from 5}; returns
//                   {:from 5, :to 42, :events [[revision key value] ...]} with all events of the
//                   revisions 5 to 42 in the order in which they arrived; nil means a delete
//
// A watch may name its keys as {:keys #{...}}. Otherwise it covers all keys.
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "jepsen/checker/check.h"
#include "jepsen/checker/search/parts.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {
namespace {

using Place = std::pair<int64_t, std::string>;  // revision and key

struct WatchedEvent {
  int64_t revision;
  std::string key;
  std::string value;
};

struct Watch {
  const Operation* operation;
  int64_t from = 0;
  int64_t to = 0;
  std::optional<std::set<std::string>> keys;
  std::vector<WatchedEvent> events;

  [[nodiscard]] bool Covers(const Place& place) const {
    return place.first >= from && place.first <= to && (!keys || keys->contains(place.second));
  }
};

Result<Watch> ParseWatch(const Operation& operation) {
  Watch watch{.operation = &operation};
  const Value* from = operation.output.Find("from");
  if (from == nullptr) from = operation.input.Find("from");
  const Value* to = operation.output.Find("to");
  const Value* events = operation.output.Find("events");
  const auto refused = BadOperation(
      operation,
      "the result must be {:from revision, :to revision, :events [[revision key value]]}");
  if (from == nullptr || !from->IsInteger() || to == nullptr || !to->IsInteger() ||
      events == nullptr || !events->IsSequence()) {
    return refused;
  }
  watch.from = from->integer;
  watch.to = to->integer;
  const Value* keys = operation.output.Find("keys");
  if (keys == nullptr) keys = operation.input.Find("keys");
  if (keys != nullptr && !keys->IsNil()) {
    watch.keys.emplace();
    for (const Value& key : keys->items) watch.keys->insert(key.Canonical());
  }
  for (const Value& event : events->items) {
    if (!event.IsSequence() || event.items.size() != 3 || !event.items[0].IsInteger()) {
      return refused;
    }
    watch.events.push_back({.revision = event.items[0].integer,
                            .key = event.items[1].Canonical(),
                            .value = event.items[2].Canonical()});
  }
  return watch;
}

std::string Shown(const Place& place) {
  return "revision " + std::to_string(place.first) + " of key " + place.second;
}

class WatchJudge {
 public:
  Status Add(const Operation& operation) {
    const bool is_write = operation.f == "put" || operation.f == "delete";
    if (operation.f == "watch" && operation.outcome == Outcome::kOk) {
      auto watch = ParseWatch(operation);
      if (!watch.ok()) return watch.status();
      watches_.push_back(*std::move(watch));
    } else if (is_write && operation.outcome != Outcome::kFailed) {
      const std::string key = operation.key.value_or(Value()).Canonical();
      const std::string value = operation.f == "delete" ? "nil" : operation.input.Canonical();
      const bool found_nothing =
          operation.f == "delete" && operation.output.IsInteger() && operation.output.integer == 0;
      if (operation.outcome == Outcome::kUnknown) {
        unknown_.emplace(key, value);
      } else if (!operation.revisions.store) {
        return BadOperation(operation, "a successful write needs its :revision");
      } else if (!found_nothing) {
        written_[{*operation.revisions.store, key}] = {value, &operation};
      }
    } else if (!is_write && operation.f != "watch") {
      return BadOperation(operation, "the model watch supports :put, :delete and :watch");
    }
    return {};
  }

  Judgement Judge() {
    for (const Watch& watch : watches_) {
      if (auto wrong = CheckEvents(watch)) return *std::move(wrong);
    }
    for (const Watch& watch : watches_) {
      if (auto wrong = CheckComplete(watch)) return *std::move(wrong);
    }
    return {};
  }

 private:
  std::optional<Judgement> CheckEvents(const Watch& watch) {
    std::set<Place> reported;
    int64_t last = 0;
    for (const WatchedEvent& event : watch.events) {
      const Place place{event.revision, event.key};
      if (!reported.insert(place).second) {
        return Wrong("duplicate", "a watcher received twice " + Shown(place), {watch.operation});
      }
      if (event.revision < last) {
        return Wrong(
            "order",
            "a watcher received revision " + std::to_string(last) + " before " + Shown(place),
            {watch.operation});
      }
      last = event.revision;
      if (!watch.Covers(place)) {
        return Wrong("unasked", "a watcher received an event outside its range, " + Shown(place),
                     {watch.operation});
      }
      const auto known = written_.try_emplace(place, event.value, nullptr).first->second;
      const bool nobody = known.second == nullptr && !unknown_.contains({event.key, event.value});
      if (known.first != event.value || nobody) {
        return Wrong("phantom",
                     "a watcher received a value that was not written at that revision, " +
                         event.value + " at " + Shown(place),
                     {watch.operation, known.second});
      }
    }
    return std::nullopt;
  }

  // Checks that the watcher received every event that was written or that another watcher received.
  [[nodiscard]] std::optional<Judgement> CheckComplete(const Watch& watch) const {
    std::set<Place> reported;
    for (const WatchedEvent& event : watch.events) reported.emplace(event.revision, event.key);
    const auto end = written_.upper_bound({watch.to, "\xFF"});
    for (auto at = written_.lower_bound({watch.from, ""}); at != end; ++at) {
      if (!watch.Covers(at->first) || reported.contains(at->first)) continue;
      return Wrong("gap", "a watcher did not receive " + Shown(at->first),
                   {at->second.second, watch.operation});
    }
    return std::nullopt;
  }

  std::vector<Watch> watches_;
  // The value written at each place, and the operation that wrote it. The operation is null if only
  // a watcher has shown the value.
  std::map<Place, std::pair<std::string, const Operation*>> written_;
  // key and value of each write with an unknown outcome
  std::set<std::pair<std::string, std::string>> unknown_;
};

}  // namespace

CheckResult CheckWatch(const CheckRequest& question) {
  WatchJudge judge;
  for (const Operation& operation : question.operations) KEEL_RETURN_IF_ERROR(judge.Add(operation));
  return std::vector{judge.Judge()};
}

}  // namespace keel::jepsen
