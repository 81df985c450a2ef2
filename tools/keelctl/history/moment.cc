#include "tools/keelctl/history/moment.h"

#include <algorithm>

#include "base/timestamp.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

Result<client::Moment> ParseMoment(std::string_view text, uint64_t now_ms) {
  constexpr uint64_t kSmallestTimeMs = 1'000'000'000'000;
  if (text == "now") return client::Moment();
  if (const Result<uint64_t> number = ParseUint(text, 10); number.ok()) {
    if (*number == 0) return InvalidArgument("there is no revision 0: the empty store is 1");
    return *number < kSmallestTimeMs ? client::Moment::AtRevision(Revision(*number))
                                     : client::Moment::AtTime(*number);
  }
  if (const Result<uint64_t> time_ms = ParseTimestamp(text); time_ms.ok()) {
    return client::Moment::AtTime(*time_ms);
  }
  std::string_view duration = text.substr(text.starts_with('-') ? 1 : 0);
  if (duration.ends_with(" ago")) duration.remove_suffix(4);
  if (const Result<uint64_t> age_us = ParseDurationUs(duration); age_us.ok()) {
    return client::Moment::AtTime(now_ms - std::min(now_ms, *age_us / 1000));
  }
  return InvalidArgument(Quote(text) +
                         " is not a moment: write a revision, an age such as 15m, or a time with "
                         "its zone, such as 2026-11-21T12:00:00Z");
}

}  // namespace keel::ctl
