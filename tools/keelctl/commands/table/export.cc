// table export: writes the rows of a table at one revision, as CSV or JSON lines.
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <utility>

#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/rows/row_file.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {
namespace {

// The file gets its name only when it is complete.
Result<WrittenRows> ExportRowsToFile(CommandContext& context, const api::QueryRequest& query,
                                     RowFormatter::Options options, const std::string& path) {
  struct stat old = {};
  if (stat(path.c_str(), &old) == 0 && !S_ISREG(old.st_mode))
    return FailedPrecondition(path + " is not a regular file: leave out --output, and redirect");
  const std::string part = path + ".part";
  const int descriptor = open(part.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0666);
  if (descriptor < 0) return LastFileError("could not create " + part);
  // The other export may have renamed the file just before it has released the lock.
  if (flock(descriptor, LOCK_EX | LOCK_NB) != 0 || access(part.c_str(), F_OK) != 0) {
    close(descriptor);
    return FailedPrecondition("another export is writing " + part + ": choose another --output");
  }
  const auto write = [&]() -> Result<WrittenRows> {
    // The rows must not become readable by more users than those of the old file.
    if (ftruncate(descriptor, 0) != 0 || (old.st_mode != 0 && fchmod(descriptor, old.st_mode) != 0))
      return LastFileError("could not write " + part);
    KEEL_ASSIGN_OR_RETURN(WrittenRows written,
                          WriteRowFile(context, query, std::move(options), descriptor));
    if (fsync(descriptor) != 0 || std::rename(part.c_str(), path.c_str()) != 0)
      return LastFileError("could not write " + path);
    return written;
  };
  Result<WrittenRows> written = write();
  if (!written.ok()) unlink(part.c_str());
  close(descriptor);
  if (written.ok()) KEEL_RETURN_IF_ERROR(SyncDirectoryOf(path));
  return written;
}

ExitCode RunTableExport(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1}, /*allows_csv=*/true)) return *refusal;
  const FlagValues& flags = context.flags();
  const std::string path = flags.Text("output").empty() ? "-" : flags.Text("output");
  const Result<RowFormat> format =
      context.style().format == Format::kCsv ? RowFormat::kCsv : ChooseRowFormat(flags, path);
  if (!format.ok()) return context.Fail(ExitCode::kBadFeature, format.status().message());
  api::QueryRequest query;
  query.set_table(context.words()[0]);
  query.set_revision(flags.Integer("rev"));
  if (query.revision() < 0)
    return context.Fail(ExitCode::kBadFeature, "--rev must not be negative");
  if (const Status status = AddFieldsOfFlag(flags, &query); !status.ok())
    return context.Fail(ExitCode::kBadFeature, status.message());
  const RowFormatter::Options options{.format = *format};
  const Result<WrittenRows> written = path == "-"
                                          ? WriteRowFile(context, query, options, STDOUT_FILENO)
                                          : ExportRowsToFile(context, query, options, path);
  if (written.status().code() == Code::kCancelled)
    return context.Fail(ExitCode::kInterrupted, "interrupted; the export is incomplete");
  if (!written.ok()) return context.Fail(written.status());
  const std::string summary = "Exported " + std::to_string(written->rows) + " rows at revision " +
                              std::to_string(written->revision);
  if (path == "-") {
    context.terminal().Note(summary);
    return ExitCode::kSuccess;
  }
  if (context.style().format != Format::kJson) return context.Print(summary + " to " + path + "\n");
  return context.Print(
      JsonObject().Unsigned("rows", written->rows).Number("revision", written->revision).End() +
      "\n");
}

constexpr Flag kTableExportFlags[] = {
    {"output", 0, FlagKind::kText, "", "the file to write (default: standard output)"},
    kRowFormatFlag,
    {"fields", 0, FlagKind::kList, "", "write only these fields, separated by commas"},
    {"rev", 0, FlagKind::kInteger, "0", "export this revision, such as that of another export"},
};
constexpr std::string_view kTableExportDetails =
    "The export is a consistent snapshot of one revision. The file appears only when it is\n"
    "complete.\n"
    "The ids are in the column id, or in _id if the rows have a field of that name.\n\n"
    "Example:\n"
    "  keelctl table export orders --output orders.csv\n";

const Registration kTableExportCommand(heading::kTables, 12,
                                       {{"table export", "<name> [options]",
                                         "Writes all rows as CSV or JSON lines", RunTableExport,
                                         kTableExportDetails, kTableExportFlags}});

}  // namespace
}  // namespace keel::ctl
