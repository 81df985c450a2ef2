#include "tools/keelctl/history/history_access.h"

#include <utility>

#include "api/releases/records.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/history/archive_reader.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {

ExitCode HistoryAccess::Run(CommandContext& context,
                            ExitCode (*command)(CommandContext&, HistoryAccess&)) {
  const Printed format = CheckSimpleOrJson(context.style());
  if (!format.ok()) return context.Print(format);
  HistoryAccess access(&context);
  if (const Status opened = access.Open(); !opened.ok()) {
    return context.Fail(ExitCode::kIo, opened.message());
  }
  return command(context, access);
}

Status HistoryAccess::Open() {
  std::string directory = context_->flags().Text("archive");
  if (directory.empty()) directory = context_->Variable("KEELCTL_ARCHIVE");
  if (!directory.empty()) {
    KEEL_ASSIGN_OR_RETURN(work_directory_, TempDirectory::Start("keelctl-archive"));
  }
  const CallsOptions& options = context_->calls().options();
  client_ = MakeClientWithSession(options);
  if (!directory.empty()) {
    KEEL_ASSIGN_OR_RETURN(const backup::Keys keys, KeysOf(*context_));
    KEEL_ASSIGN_OR_RETURN(archive_,
                          keel::OpenArchive(*client_,
                                            {.directory = directory,
                                             .work_directory = work_directory_->directory(),
                                             .on_progress = [this] { return CountRead(1); }},
                                            keys));
  }
  history_.emplace(client_->WithNote(options.note),
                   keel::HistoryOptions{.archive = archive_.get(),
                                        .on_read = [this](size_t n) { return CountRead(n); }});
  return {};
}

bool HistoryAccess::CountRead(size_t count) {
  if (!progress_.has_value()) {
    progress_.emplace(&context_->terminal(),
                      Progress::Options{.what = "read", .write = HumanCount});
    read_ = 0;
  }
  progress_->Update(read_ += count);
  return !interrupt::StopRequested();
}

ExitCode HistoryAccess::Fail(const Status& status, const keel::KeyRange& range) {
  EndProgress();
  if (status.code() == Code::kUnimplemented) {
    return context_->Fail(ExitCode::kError, status.message());
  }
  if (status.code() != Code::kOutOfRange) return context_->Fail(status);
  std::string words(status.message());
  if (has_archive()) {
    return context_->Fail(ExitCode::kError, words + ": keelctl archive status shows what it has");
  }
  if (const auto found = history_->FindRevision({.range = range}); found.ok()) {
    words += ", which begins at " + DescribeOrigin(found->start);
  }
  return context_->Fail(
      ExitCode::kError,
      words + ": choose a later moment, or add --archive with keeld's archive. " + kKeepHint);
}

std::string DescribeOrigin(const keel::Origin& origin) {
  return "revision " + std::to_string(origin.revision.value()) +
         (origin.time_ms == 0 ? "" : ", " + FormatTimestamp(origin.time_ms)) +
         (origin.user.empty() ? "" : ", by " + Printable(origin.user)) +
         (origin.note.empty() ? "" : ": " + Printable(origin.note));
}

ExitCode Confirm(const CommandContext& context, std::string_view question) {
  context.terminal().Note(std::string(question) + " [y/N]");
  const std::optional<std::string> line = context.terminal().ReadLine(/*take_unended=*/true);
  if (interrupt::StopRequested()) {
    return context.Fail(ExitCode::kInterrupted, "interrupted; nothing was written");
  }
  if (!line.has_value()) {
    return context.Fail(ExitCode::kError, "nothing was written: add --yes to write without asking");
  }
  const std::string_view answer = Trim(*line);
  if (answer == "y" || answer == "Y" || answer == "yes") return ExitCode::kSuccess;
  return context.Fail(ExitCode::kError, "nothing was written, because the answer was not y");
}

void WarnOfRelease(CommandContext& context, const std::string& key) {
  for (const std::string& outer : releases::ListOuterPrefixes(key + "/")) {
    const auto release = context.calls().client().Get(releases::ReleaseKey(outer));
    if (!release.ok() || !release->has_value()) continue;
    const std::string prefix = Printable(outer);
    context.terminal().Note(("Warning: " + prefix)
                                .append(" has a release, whose instances do not get these changes: "
                                        "run keelctl rollout abort --prefix ")
                                .append(prefix));
  }
}

}  // namespace keel::ctl
