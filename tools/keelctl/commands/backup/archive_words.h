// Common parts of the commands for archives and restores, such as the progress bar.
#pragma once

#include <string>

#include "keel/history.h"
#include "server/restore/archive_restore.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

[[nodiscard]] inline Progress::Options BytesOf(std::string what) {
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

// The moment "now" stands for all that the archive has.
[[nodiscard]] inline restore::Target RestoreTargetAt(const client::Moment& moment) {
  using Kind = restore::Target::Kind;
  if (moment.time_ms.has_value()) return {.kind = Kind::kTime, .time_ms = *moment.time_ms};
  if (moment.revision.IsNone()) return {};
  return {.kind = Kind::kRevision, .revision = moment.revision};
}

inline void WarnAboutRestore(const Context& context, const restore::RestoredPoint& point) {
  for (const std::string& damage : point.damaged_bases) {
    context.terminal().Note("restored from an older base, because a newer one is damaged: " +
                            damage);
  }
  if (!point.warning.empty()) context.terminal().Note("warning: " + point.warning);
}

inline ExitCode FailForArchive(const Context& context, const Status& status) {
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
