// Common parts of the commands for archives: the progress bar, and the exit code for each error.
#pragma once

#include <string>

#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

[[nodiscard]] inline Progress::Options BytesOf(std::string what) {
  return {.what = std::move(what),
          .write = [](double bytes) { return HumanBytes(static_cast<uint64_t>(bytes)); }};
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
