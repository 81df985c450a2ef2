// The common part of `history`, `diff` and `undo`: libkeel's History with the command's archive,
// its progress and interruptions, and the wording of origins and errors. One thread may use it.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/process/temp_directory.h"
#include "keel/history.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"

namespace keel::ctl {

inline constexpr char kKeepHint[] =
    "keelctl history keep makes the history of a prefix last longer.";

inline constexpr Flag kOlderArchiveFlag = {
    "archive", 0, FlagKind::kText, "",
    "the address of the archive, to read history that is already compacted (or KEELCTL_ARCHIVE)"};

class HistoryAccess {
 public:
  // Checks the output format and the flags of the archive, and runs `command` with the access.
  static ExitCode Run(CommandContext& context,
                      ExitCode (*command)(CommandContext&, HistoryAccess&));

  [[nodiscard]] const keel::History& history() const { return *history_; }
  [[nodiscard]] const keel::Client& client() const { return *client_; }
  [[nodiscard]] bool has_archive() const { return archive_ != nullptr; }
  // Removes the progress bar. Call it before printing.
  void EndProgress() { progress_.reset(); }
  // Prints the error; for a moment before the kept history, with the way to reach it.
  ExitCode Fail(const Status& status, const keel::KeyRange& range);

 private:
  explicit HistoryAccess(CommandContext* context) : context_(context) {}
  [[nodiscard]] Status Open();
  [[nodiscard]] bool CountRead(size_t count);

  CommandContext* const context_;
  std::unique_ptr<TempDirectory> work_directory_;
  std::unique_ptr<keel::Client> client_;
  std::unique_ptr<keel::Archive> archive_;
  std::optional<keel::History> history_;
  std::optional<Progress> progress_;
  uint64_t read_ = 0;
};

// Returns "revision 12, 2026-11-21T12:00:00.123Z, by ann: the note" without the unknown parts.
[[nodiscard]] std::string DescribeOrigin(const keel::Origin& origin);
// Asks the user, and returns kSuccess if the answer is yes.
[[nodiscard]] ExitCode Confirm(const CommandContext& context, std::string_view question);

// Warns if a staged release covers the key or prefix, because its instances miss direct changes.
void WarnOfRelease(CommandContext& context, const std::string& key);

}  // namespace keel::ctl
