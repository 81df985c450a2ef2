#include "kv/index/log_time.h"

#include <algorithm>
#include <utility>

#include "base/timestamp.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

// The leader's monotonic clock may differ from the cluster's time by one part in so many.
constexpr uint64_t kDriftOneIn = 1'000;

std::string TimeJumpsKey() { return layout::NameKey(Family::kState, "time-jumps"); }

// The jump happened at an unknown moment between two commands. The state did not change meanwhile,
// so each of its two spans reaches into that time.
uint64_t BeginAfter(const TimeBreak& jump) {
  return jump.after_ms - std::min(jump.after_ms, jump.measured_ms);
}
uint64_t EndBefore(const TimeBreak& jump) {
  if (BeginAfter(jump) <= jump.before_ms) return jump.before_ms;
  return std::min(jump.before_ms + jump.measured_ms, BeginAfter(jump) - 1);
}

// `jumps[number]` ends the span.
TimeJumps::Span SpanBetween(const std::vector<TimeBreak>& jumps, size_t number) {
  TimeJumps::Span span;
  if (number > 0) {
    span.entries.after = jumps[number - 1].index;
    span.revisions.after = jumps[number - 1].revision;
  }
  if (number < jumps.size()) {
    span.entries.through = jumps[number].index;
    span.revisions.through = jumps[number].revision;
  }
  return span;
}

std::vector<TimeBreak> WithoutPauses(std::vector<TimeBreak> breaks) {
  std::erase_if(breaks, [](const TimeBreak& each) { return !each.is_jump; });
  return breaks;
}

Status RefuseTime(uint64_t time_ms, const std::vector<TimeBreak>& jumps) {
  const auto crossing = std::find_if(jumps.rbegin(), jumps.rend(), [&](const TimeBreak& jump) {
    return std::min(jump.before_ms, BeginAfter(jump)) <= time_ms &&
           time_ms <= std::max(jump.before_ms, jump.after_ms);
  });
  const TimeBreak& jump = crossing == jumps.rend() ? jumps.front() : *crossing;
  const std::string cause =
      jump.before_ms == 0
          ? "the cluster's clock was ahead from its first write on, when it showed "
          : "after revision " + std::to_string(jump.revision.value()) +
                " the cluster's clock jumped from " + FormatTimestamp(jump.before_ms) + " to ";
  return FailedPrecondition("the time " + FormatTimestamp(time_ms) + " is ambiguous, because " +
                            cause + FormatTimestamp(jump.after_ms) +
                            ": give a revision instead of a time");
}

}  // namespace

uint64_t NextLogTime(uint64_t log_time_ms, uint64_t stamped_ms) {
  return stamped_ms + kTimeJumpMsMin < log_time_ms ? stamped_ms : std::max(log_time_ms, stamped_ms);
}

std::optional<TimeBreak> LogClock::Advance(const TimeStamp& stamp) {
  const bool is_measured =
      !term.IsNone() && stamp.term == term && stamp.monotonic_ms >= monotonic_ms;
  TimeBreak step{.before_ms = time_ms,
                 .after_ms = NextLogTime(time_ms, stamp.time_ms),
                 .measured_ms = is_measured ? stamp.monotonic_ms - monotonic_ms : 0};
  *this = {.time_ms = step.after_ms,
           .elapsed_ms = elapsed_ms + step.measured_ms,
           .term = stamp.term,
           .monotonic_ms = stamp.monotonic_ms};
  const bool goes_back = step.after_ms < step.before_ms;
  const auto normal_ms = static_cast<int64_t>(kTimeJumpMsMin + step.measured_ms / kDriftOneIn);
  if (!goes_back && step.SizeMs() >= -normal_ms && step.SizeMs() <= normal_ms) return std::nullopt;
  step.is_jump = is_measured || goes_back;
  return step;
}

void LogClock::AppendTo(std::string* out) const {
  for (const uint64_t number : {time_ms, elapsed_ms, term.value(), monotonic_ms}) {
    AppendVarint64(out, number);
  }
}

void LogClock::ReadFrom(ByteReader* reader) {
  uint64_t numbers[4] = {};
  for (uint64_t& number : numbers) reader->ReadVarint64(&number);
  *this = {numbers[0], numbers[1], Term(numbers[2]), numbers[3]};
}

Result<TimeJumps> TimeJumps::Load(Engine* engine) {
  TimeJumps jumps;
  std::string record;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(TimeJumpsKey(), &record));
  ByteReader reader(record);
  if (found) jumps.ReadFrom(&reader);
  if (!reader.AtEnd()) return UndecodableRecord(TimeJumpsKey());
  return jumps;
}

void TimeJumps::Save(WriteBatch* batch) const {
  std::string record;
  AppendTo(&record);
  batch->Put(TimeJumpsKey(), record);
}

void TimeJumps::AppendTo(std::string* out) const {
  AppendVarint64(out, breaks_.size());
  for (const TimeBreak& each : breaks_) {
    for (const uint64_t number : {uint64_t{each.is_jump}, each.before_ms, each.after_ms,
                                  each.measured_ms, each.index.value(), each.revision.value()}) {
      AppendVarint64(out, number);
    }
  }
}

void TimeJumps::ReadFrom(ByteReader* reader) {
  uint64_t count = 0;
  for (reader->ReadVarint64(&count); count > 0 && reader->ok(); --count) {
    uint64_t numbers[6] = {};
    for (uint64_t& number : numbers) reader->ReadVarint64(&number);
    breaks_.push_back({numbers[0] != 0, numbers[1], numbers[2], numbers[3], Index(numbers[4]),
                       Revision(numbers[5])});
  }
}

void TimeJumps::Add(TimeBreak added) {
  if (added.SizeMs() < 0) BlameBreak(added.before_ms + added.measured_ms - added.after_ms);
  // A pause that makes up for a jump back is probably its correction.
  if (const TimeBreak* const jump = NewestJump(); jump != nullptr && jump->SizeMs() < 0) {
    added.is_jump |= added.before_ms < jump->before_ms && jump->before_ms <= added.after_ms;
  }
  breaks_.push_back(added);
  for (const auto& [is_jump, count_max] : {std::pair(true, kJumpsMax), {false, kPausesMax}}) {
    while (std::cmp_greater(std::ranges::count(breaks_, is_jump, &TimeBreak::is_jump), count_max)) {
      breaks_.erase(std::ranges::find(breaks_, is_jump, &TimeBreak::is_jump));
    }
  }
}

void TimeJumps::BlameBreak(uint64_t ahead_ms) {
  const auto found = std::find_if(breaks_.rbegin(), breaks_.rend(), [&](const TimeBreak& each) {
    return each.SizeMs() > 0 && static_cast<uint64_t>(each.SizeMs()) + kTimeJumpMsMin >= ahead_ms;
  });
  if (found != breaks_.rend()) found->is_jump = true;
}

void TimeJumps::ClearIndexes() {
  for (TimeBreak& each : breaks_) each.index = Index();
}

const TimeBreak* TimeJumps::NewestJump() const {
  const auto found = std::ranges::find(breaks_.rbegin(), breaks_.rend(), true, &TimeBreak::is_jump);
  return found == breaks_.rend() ? nullptr : &*found;
}

Result<TimeJumps::Span> TimeJumps::Find(const Search& search) const {
  TimeJumps known = *this;
  if (search.caller_ms != 0 && search.end_ms > search.caller_ms + kCallerSkewMsMax) {
    known.BlameBreak(search.end_ms - search.caller_ms);
  }
  const std::vector<TimeBreak> jumps = WithoutPauses(std::move(known.breaks_));
  std::vector<size_t> spans;
  for (size_t i = jumps.size() >= kJumpsMax ? 1 : 0; i <= jumps.size(); ++i) {
    const uint64_t begin_ms = i == 0 ? 0 : BeginAfter(jumps[i - 1]);
    const uint64_t end_ms = i == jumps.size() ? search.end_ms : EndBefore(jumps[i]);
    if (begin_ms <= search.time_ms && search.time_ms <= end_ms) spans.push_back(i);
  }
  if (spans.empty() && search.time_ms > search.end_ms) spans.push_back(jumps.size());
  if (spans.size() != 1) return RefuseTime(search.time_ms, jumps);
  return SpanBetween(jumps, spans.front());
}

TimeJumps::Span TimeJumps::SpanOf(Index entry) const {
  const std::vector<TimeBreak> jumps = WithoutPauses(breaks_);
  return SpanBetween(jumps,
                     std::ranges::lower_bound(jumps, entry, {}, &TimeBreak::index) - jumps.begin());
}

}  // namespace keel::kv
