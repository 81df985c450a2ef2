#include "tools/keelctl/history/moment.h"

#include <algorithm>
#include <chrono>
#include <string>

#include "base/timestamp.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

uint64_t WallClockMs() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
}

}  // namespace

Result<keel::Moment> ParseMoment(std::string_view text, uint64_t now_ms) {
  // The revisions of a restored cluster begin above the times.
  constexpr uint64_t kSmallestTimeMs = 1'000'000'000'000;
  constexpr uint64_t kLargestTimeMs = 9'999'999'999'999;
  if (text == "now") return keel::Moment();
  if (const Result<uint64_t> number = ParseUint(text, 10); number.ok()) {
    if (*number == 0) return InvalidArgument("there is no revision 0: the empty store is 1");
    // No revision is above INT64_MAX, so such a number is refused like any time in the future.
    const bool is_time =
        (*number >= kSmallestTimeMs && *number <= kLargestTimeMs) || *number > uint64_t{INT64_MAX};
    return is_time ? keel::Moment::AtTime(*number) : keel::Moment::AtRevision(Revision(*number));
  }
  if (const Result<uint64_t> time_ms = ParseTimestamp(text); time_ms.ok()) {
    return keel::Moment::AtTime(*time_ms);
  }
  std::string_view duration = text.substr(text.starts_with('-') ? 1 : 0);
  if (duration.ends_with(" ago")) duration.remove_suffix(4);
  if (const Result<uint64_t> age_us = ParseDurationUs(duration); age_us.ok()) {
    return keel::Moment::AtTime(now_ms - std::min(now_ms, *age_us / 1000));
  }
  return InvalidArgument(Quote(text) +
                         " is not a moment: write a revision, an age such as 15m, or a time with "
                         "its zone, such as 2026-11-21T12:00:00Z");
}

Result<keel::Moment> MomentOf(const CommandContext& context, std::string_view flag) {
  if (!context.flags().IsSet(flag)) return keel::Moment();
  auto moment = ParseMoment(context.flags().Text(flag), WallClockMs());
  if (!moment.ok()) return moment.status().WithContext("--" + std::string(flag));
  return moment;
}

Result<keel::DiffRequest> BoundsOf(const CommandContext& context) {
  keel::DiffRequest bounds;
  KEEL_ASSIGN_OR_RETURN(bounds.from, MomentOf(context, "from"));
  KEEL_RETURN_IF_ERROR(CheckIsPast(bounds.from).WithContext("--from"));
  KEEL_ASSIGN_OR_RETURN(bounds.to, MomentOf(context, "to"));
  return bounds;
}

int CountTargetFlags(const CommandContext& context) {
  int count = 0;
  for (const std::string_view flag : {"to", "to-time", "to-revision"}) {
    if (context.flags().IsSet(flag)) ++count;
  }
  return count;
}

Result<keel::Moment> TargetMomentOf(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (flags.IsSet("to-revision")) {
    const int64_t revision = flags.Integer("to-revision");
    if (revision <= 0) return InvalidArgument("--to-revision must be greater than 0");
    return keel::Moment::AtRevision(Revision(static_cast<uint64_t>(revision)));
  }
  if (!flags.IsSet("to-time")) return MomentOf(context, "to");
  KEEL_ASSIGN_OR_RETURN(const keel::Moment moment, MomentOf(context, "to-time"));
  if (moment.revision.IsNone()) return moment;
  return InvalidArgument(
      "--to-time takes a time such as 2026-11-21T12:00:00Z, or an age such as 15m; for a revision, "
      "use --to-revision");
}

Status CheckIsPast(const keel::Moment& moment) {
  constexpr uint64_t kClockSkewMsMax = 60'000;
  if (moment.time_ms.value_or(0) <= WallClockMs() + kClockSkewMsMax) return {};
  return InvalidArgument("the moment is neither a revision nor a time in the past; it is now " +
                         FormatTimestamp(WallClockMs()));
}

Result<int64_t> FindRevisionAt(CommandContext& context, std::string_view text) {
  if (const Result<int64_t> number = ParseInt(text, 10); number.ok()) return *number;
  KEEL_ASSIGN_OR_RETURN(const keel::Moment moment, ParseMoment(text, WallClockMs()));
  // The newest revision would be the answer, and a compaction there would delete all history.
  KEEL_RETURN_IF_ERROR(CheckIsPast(moment).WithContext(Quote(text)));
  KEEL_RETURN_IF_ERROR(context.calls().AwaitLeader());
  const keel::History history(context.calls().client());
  KEEL_ASSIGN_OR_RETURN(const keel::FindRevisionResult found,
                        history.FindRevision({.time_ms = moment.time_ms.value_or(INT64_MAX)}));
  if (!found.revision.IsNone()) return static_cast<int64_t>(found.revision.value());
  return OutOfRange(Quote(text) +
                    " is before the history of the cluster, which begins at revision " +
                    std::to_string(found.start.revision.value()));
}

}  // namespace keel::ctl
