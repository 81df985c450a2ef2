// Common parts of the commands for archives and restores, such as the progress bar.
#pragma once

#include <algorithm>
#include <string>

#include "server/backup/restore/restore.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

[[nodiscard]] inline Progress::Options ProgressInBytes(std::string what) {
  return {.what = std::move(what),
          .write = [](double bytes) { return HumanBytes(static_cast<uint64_t>(bytes)); }};
}

// The result is a RestoreOptions::on_progress, which also notices Ctrl-C.
[[nodiscard]] inline auto ShowRestoreProgress(Progress* progress) {
  return [progress](const restore::RestoreOptions::Progress& at) {
    if (at.total_bytes > 0) {
      progress->SetTotal(at.total_bytes);
      progress->Update(at.done_bytes);
    }
    return interrupt::StopRequested() ? Cancelled("interrupted; nothing was created") : Status();
  };
}

[[nodiscard]] inline std::string DescribeCost(const backup::RestoreCost& cost) {
  const double seconds = std::max(1.0, static_cast<double>(cost.time_ms) / 1e3);
  return "about " + (cost.time_ms == 0 ? "" : HumanSeconds(seconds) + " and ") +
         HumanBytes(cost.disk_bytes) + " of disk";
}

inline ExitCode FailForArchive(const CommandContext& context, const Status& status) {
  switch (status.code()) {
    case Code::kNotFound:
    case Code::kPermissionDenied:
      return context.Fail(ExitCode::kIo, status.message());
    case Code::kInvalidArgument:
      return context.Fail(ExitCode::kBadArguments, status.message());
    case Code::kCancelled:
      return context.Fail(ExitCode::kInterrupted, status.message());
    default:
      return context.Fail(ExitCode::kError, status.message());
  }
}

}  // namespace keel::ctl
