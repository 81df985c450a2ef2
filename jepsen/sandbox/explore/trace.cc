#include "jepsen/sandbox/explore/trace.h"

#include <algorithm>

namespace keel::jepsen::explore {
namespace {

// The same read counts this often between two writes. Further ones are a poll.
constexpr size_t kSameReadsMax = 2;
constexpr size_t kRoleColumns = 9;

// Each idle worker makes the same claim, so the first one stands for all.
std::vector<Call> WithoutIdleClaims(const std::vector<Call>& calls) {
  std::vector<Call> kept;
  std::set<std::pair<Role, std::string>> idle;
  for (const Call& call : calls) {
    const bool repeats =
        call.has_found_no_task && !idle.emplace(call.role, call.request.text).second;
    if (call.has_fault || !repeats) kept.push_back(call);
  }
  return kept;
}

}  // namespace

Trace::Added Trace::Add(Role role, const Request& request, const std::string& identity) {
  if (!identity.empty() && request.access == Access::kWrite) {
    const auto [known, is_new] = place_by_sequence_.emplace(identity, calls_.size());
    if (!is_new) return {known->second};
  }
  if (request.access == Access::kWrite) reads_since_write_.erase(role);
  if (request.access == Access::kRead) {
    std::vector<size_t>& places = reads_since_write_[role][identity];
    if (places.size() == kSameReadsMax) {
      calls_[places.back()].is_polled = true;
      return {places.back()};
    }
    places.push_back(calls_.size());
  }
  if (seen_.emplace(role, request.keys).second) progress_time_ = Now();
  calls_.push_back({role, request, ++count_by_name_[{role, request.name}]});
  return {calls_.size() - 1, true};
}

size_t Trace::AddEvent(std::string text) {
  calls_.push_back({.request = {.text = std::move(text)}});
  return calls_.size() - 1;
}

std::vector<Call> Trace::ExploredCalls() const {
  std::vector<Call> explored = WithoutIdleClaims(calls_);
  std::erase_if(explored, [](const Call& call) { return !call.is_explored; });
  return explored;
}

std::string Trace::ToText(size_t lines_max) const {
  const std::vector<Call> calls = WithoutIdleClaims(calls_);
  const auto fault = std::ranges::find_if(calls, &Call::has_fault);
  const auto middle = static_cast<size_t>(fault - calls.begin());
  const size_t end = std::min(calls.size(), middle - std::min(middle, lines_max / 3) + lines_max);
  const size_t begin = end - std::min(end, lines_max);
  std::string text = begin == 0 ? "" : "    (" + std::to_string(begin) + " earlier lines)\n";
  for (size_t place = begin; place < end; place++) {
    const Call& call = calls[place];
    std::string role = call.request.is_call() ? NameOf(call.role) : "--";
    role.resize(kRoleColumns, ' ');
    text += (call.has_fault ? "  > " : "    ") + role + call.request.text +
            (call.is_polled ? " (polled)" : "") + (call.result.empty() ? "" : "  -> ") +
            call.result +
            (call.failure.empty() ? "" : "  [the program gets: " + call.failure + "]") + "\n";
  }
  if (end == calls.size()) return text;
  return text + "    (" + std::to_string(calls.size() - end) + " later lines)\n";
}

}  // namespace keel::jepsen::explore
