#include "kv/index/log_time.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/timestamp.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

// The leader's monotonic clock may differ from the cluster's time by one part in so many.
constexpr uint64_t kDriftOneIn = 1'000;
constexpr auto kSmallJumpMs = static_cast<int64_t>(kTimeJumpMsMin);
// A smaller step back is how a time service corrects an ordinary drift.
constexpr auto kLargeJumpMs = static_cast<int64_t>(kCallerSkewMsMax);
// The end of a live archive is at most this far behind its cluster.
constexpr int64_t kArchiveLagMsMax = 60'000;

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

// Returns for each span whether its clock has turned out to be wrong: a later jump has reversed the
// one that began it, or the step from the cluster's time to the caller's clock would.
std::vector<bool> FindWrongSpans(const std::vector<TimeBreak>& jumps, int64_t to_caller_ms) {
  std::vector<bool> is_wrong(jumps.size() + 1);
  std::vector<size_t> open;  // the jumps that are not reversed
  const auto reverse = [&](size_t last_span, int64_t sum_ms, int64_t rest_ms_max) {
    for (size_t i = open.size(); i-- > 0;) {
      sum_ms += jumps[open[i]].SizeMs();
      if (std::abs(sum_ms) > rest_ms_max) continue;
      for (size_t span = open[i] + 1; span <= last_span; ++span) is_wrong[span] = true;
      open.resize(i);
      return true;
    }
    return false;
  };
  for (size_t i = 0; i < jumps.size(); ++i) {
    // The size of a jump may include a downtime.
    if (!reverse(i, jumps[i].SizeMs(), std::abs(jumps[i].SizeMs()) / 2)) open.push_back(i);
  }
  if (std::abs(to_caller_ms) > kSmallJumpMs) {
    reverse(jumps.size(), to_caller_ms, std::min(std::abs(to_caller_ms) / 2, kArchiveLagMsMax));
  }
  // A large jump back that stays has corrected a clock that was ahead.
  for (const size_t i : open) {
    if (jumps[i].SizeMs() < -kLargeJumpMs) is_wrong[i] = true;
  }
  return is_wrong;
}

Status RefuseTime(uint64_t time_ms, const std::vector<TimeBreak>& jumps) {
  const auto crossing = std::find_if(jumps.rbegin(), jumps.rend(), [&](const TimeBreak& jump) {
    return std::min(jump.before_ms, BeginAfter(jump)) <= time_ms &&
           time_ms <= std::max(jump.before_ms, jump.after_ms);
  });
  const TimeBreak& jump = crossing == jumps.rend() ? jumps.back() : *crossing;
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
    const bool returns = added.before_ms < jump->before_ms && jump->before_ms <= added.after_ms;
    const int64_t rest_ms = std::abs(added.SizeMs() + jump->SizeMs());
    added.is_jump |= returns || (added.SizeMs() > kLargeJumpMs && rest_ms < added.SizeMs() / 4);
  }
  breaks_.push_back(added);
  while (std::cmp_greater(std::ranges::count(breaks_, true, &TimeBreak::is_jump), kJumpsMax)) {
    breaks_.erase(std::ranges::find(breaks_, true, &TimeBreak::is_jump));
  }
  if (std::cmp_greater(std::ranges::count(breaks_, false, &TimeBreak::is_jump), kPausesMax)) {
    // The newest pauses stay, and the longest of the others.
    breaks_.erase(std::ranges::min_element(
        breaks_.begin(), breaks_.end() - kPausesMax / 2, {},
        [](const TimeBreak& each) { return std::pair(each.is_jump, each.SizeMs()); }));
  }
}

void TimeJumps::BlameBreak(uint64_t ahead_ms) {
  auto rest_ms = static_cast<int64_t>(ahead_ms);
  for (auto each = breaks_.rbegin(); each != breaks_.rend() && rest_ms > kSmallJumpMs; ++each) {
    if (each->is_jump) {
      rest_ms -= each->SizeMs();
    } else if (each->SizeMs() >= rest_ms / 2) {
      each->is_jump = true;
      // A large error may also come from an earlier pause.
      if (rest_ms <= kLargeJumpMs) return;
    }
  }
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
  if (search.caller_ms != 0 &&
      search.end_ms - std::min(search.end_ms, search.caller_ms) > kCallerSkewMsMax) {
    known.BlameBreak(search.end_ms - search.caller_ms);
  }
  const std::vector<TimeBreak> jumps = WithoutPauses(std::move(known.breaks_));
  const uint64_t caller_ms =
      search.caller_ms == 0 ? search.end_ms : std::min<uint64_t>(search.caller_ms, INT64_MAX / 2);
  // Callers ask for the newest state with the largest time.
  if (search.time_ms >= INT64_MAX) {
    return SpanBetween(jumps, jumps.size());
  }
  const std::vector<bool> is_wrong =
      FindWrongSpans(jumps, static_cast<int64_t>(caller_ms - search.end_ms));
  std::vector<size_t> spans;
  for (size_t i = jumps.size() >= kJumpsMax ? 1 : 0; i <= jumps.size(); ++i) {
    uint64_t begin_ms = 0;
    uint64_t end_ms = search.end_ms;
    if (i > 0) begin_ms = is_wrong[i] ? jumps[i - 1].after_ms : BeginAfter(jumps[i - 1]);
    if (i < jumps.size()) end_ms = is_wrong[i] ? jumps[i].before_ms : EndBefore(jumps[i]);
    if (begin_ms <= search.time_ms && search.time_ms <= end_ms) spans.push_back(i);
  }
  if (spans.empty() && search.time_ms > search.end_ms) spans.push_back(jumps.size());
  if (spans.size() != 1 || is_wrong[spans.front()]) return RefuseTime(search.time_ms, jumps);
  return SpanBetween(jumps, spans.front());
}

TimeJumps::Span TimeJumps::SpanOf(Index entry) const {
  const std::vector<TimeBreak> jumps = WithoutPauses(breaks_);
  return SpanBetween(jumps,
                     std::ranges::lower_bound(jumps, entry, {}, &TimeBreak::index) - jumps.begin());
}

}  // namespace keel::kv
