// table import: inserts the rows of a file of CSV or JSON lines.
//
// One transaction runs at a time, so the rows get their numbers in the order of the file, and of
// two rows that contradict each other the first one wins. Meanwhile this thread reads the next
// rows.
#include <unistd.h>

#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/text.h"
#include "kv/table/table.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/rows/row_importer.h"
#include "tools/keelctl/rows/row_reader.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// A transaction takes a few milliseconds to apply, so other writers hardly wait. With one more row
// of the largest size, it stays below the default of max-request-bytes.
constexpr size_t kImportedRowsPerTxn = 1'000;
constexpr size_t kImportedBytesPerTxn = 400'000;

// Refuses the rows that the server would refuse whatever else the table holds, because each refusal
// there costs several transactions. It also decides whether the rows keep their ids.
class RowChecker {
 public:
  RowChecker(const api::Table& table, bool assigns_ids)
      : table_{.name = table.name()}, drops_ids_(assigns_ids) {
    for (const api::Index& index : table.indexes()) {
      if (index.state() == api::Index::FAILED) continue;
      table_.indexes.push_back({.shape = {{index.fields().begin(), index.fields().end()}}});
    }
  }

  Status Check(FileRow* row) {
    if (drops_ids_) row->id.reset();
    if (!has_ids_.has_value()) has_ids_ = row->id.has_value();
    if (*has_ids_ ? row->id.value_or("").empty() : row->id.has_value()) {
      return InvalidArgument(std::string(*has_ids_ ? "it has no id" : "the first row has no id") +
                             ": give each row an id, or use --new-ids");
    }
    const std::string id = EncodeRowId(row->id.value_or("1"));
    KEEL_ASSIGN_OR_RETURN(const kv::JsonFields fields,
                          table_.ParseRow({.key = table_.name + "/" + id, .value = row->value}));
    for (const kv::TableIndex& index : table_.indexes)
      KEEL_RETURN_IF_ERROR(index.EntryOf(fields, id).status());
    return {};
  }

 private:
  kv::Table table_;
  const bool drops_ids_;
  std::optional<bool> has_ids_;  // the first row decides
};

Result<std::vector<FileRow>> ReadImportBatch(RowReader* reader, RowChecker* checker) {
  std::vector<FileRow> rows;
  for (size_t bytes = 0; rows.size() < kImportedRowsPerTxn && bytes < kImportedBytesPerTxn;) {
    KEEL_ASSIGN_OR_RETURN(std::optional<FileRow> row, reader->Next());
    if (!row.has_value()) break;
    if (row->error.empty()) row->error = checker->Check(&*row).message();
    bytes += row->value.size() + row->id.value_or("").size();
    rows.push_back(*std::move(row));
  }
  return rows;
}

Status ImportRowFile(CommandContext& context, const RowReader::Options& options,
                     RowChecker* checker, RowImporter* importer) {
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<LineReader> lines,
                        LineReader::Open(context.words()[1], options.format == RowFormat::kCsv));
  RowReader reader(lines.get(), options);
  Progress::Options bar{.what = "examined", .write = HumanBytes, .total = lines->size_bytes()};
  std::optional<Progress> progress(std::in_place, &context.terminal(), bar);
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> notes,
                        reader.Begin([&] { progress->Update(lines->position().offset); }));
  bar.what = "imported";
  progress.emplace(&context.terminal(), bar);
  for (const std::string& note : notes) context.terminal().Note(note);
  std::future<Status> writing;  // its destructor waits
  while (true) {
    KEEL_ASSIGN_OR_RETURN(std::vector<FileRow> rows, ReadImportBatch(&reader, checker));
    if (writing.valid()) KEEL_RETURN_IF_ERROR(writing.get());
    if (rows.empty()) return importer->Finish();
    progress->Update(lines->position().offset);
    const interrupt::BlockedSignals blocked;
    writing = std::async(std::launch::async, &RowImporter::Import, importer, std::move(rows));
  }
}

Result<RowReader::Options> RowReaderOptionsOf(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  RowReader::Options options;
  KEEL_ASSIGN_OR_RETURN(options.format, ChooseRowFormat(flags, context.words()[1]));
  if (flags.IsSet("id-column")) options.id_column = flags.Text("id-column");
  for (const std::string& word : SplitList(Join(flags.All("type"), ","))) {
    const size_t equals = word.rfind('=');
    const std::optional<CellType> type = ParseCellType(word.substr(equals + 1));
    if (equals == std::string::npos || !type.has_value()) {
      return InvalidArgument("invalid --type " + Quote(word) +
                             ": want COLUMN=string, number, boolean, time or json");
    }
    if (options.format != RowFormat::kCsv)
      return InvalidArgument("--type is for CSV, because JSON has its own types");
    options.types[word.substr(0, equals)] = *type;
  }
  return options;
}

ExitCode ReportImportedRows(CommandContext& context, const RowImporter& importer) {
  const RowImporter::Counts& counts = importer.counts();
  const auto simple = [&] {
    std::string text =
        "Imported " + std::to_string(counts.imported) + " rows into " + context.words()[0];
    if (counts.present != 0) {
      text +=
          "; " + std::to_string(counts.present) +
          (importer.has_continued() ? " were imported by an earlier run" : " were there already");
    }
    return text + "\n";
  };
  const auto json = [&] {
    JsonObject object;
    object.Unsigned("imported", counts.imported).Unsigned("present", counts.present);
    return object.Unsigned("refused", counts.refused()).End() + "\n";
  };
  const ExitCode code = context.Print(Show(context.style(), {simple, json}));
  // The earlier rows may have been deleted since, so this is also said after a partial import.
  if (importer.has_continued())
    context.terminal().Note("To add the same rows once more, with new ids, add --name NEW_NAME.");
  if (counts.refused() == 0) return code;
  if (counts.refused() == counts.read && context.words()[1] == "-" &&
      !context.flags().IsSet("format"))
    context.terminal().Note("Standard input is read as JSON lines. For CSV, add --format csv.");
  return context.Fail(
      ExitCode::kError,
      std::to_string(counts.refused()) + " of " + std::to_string(counts.read) +
          " rows were refused: correct them, and import them from a file of their own");
}

ExitCode RunTableImport(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 2, .max = 2})) return *refusal;
  const Result<RowReader::Options> options = RowReaderOptionsOf(context);
  if (!options.ok()) return context.Fail(ExitCode::kBadFeature, options.status().message());
  const Result<api::TablesResponse> listed = ListTables(context, context.words()[0]);
  if (!listed.ok()) return context.Fail(listed.status());
  const api::Table& table = listed->tables(0);
  if (table.has_queue()) {
    return context.Fail(ExitCode::kError, table.name() +
                                              " is a queue, whose tasks have claims and times: "
                                              "add tasks with keelctl queue enqueue");
  }
  // The progress bar may be on the line.
  const std::string clear = isatty(STDERR_FILENO) == 1 ? "\r\x1b[K" : "";
  const auto on_refusal = [&](const FileRow& row) {
    context.terminal().Note(clear + "line " + std::to_string(row.line) + ": " +
                            Printable(row.error));
  };
  RowChecker checker(table, context.flags().Switch("new-ids"));
  RowImporter importer(
      context.calls().options(),
      {.table = table.name(), .name = context.flags().Text("name"), .on_refusal = on_refusal});
  const Status status = ImportRowFile(context, *options, &checker, &importer);
  if (status.ok()) return ReportImportedRows(context, importer);
  if (interrupt::StopRequested())
    return context.Fail(ExitCode::kInterrupted,
                        "interrupted; run the same command again to continue");
  const ExitCode code = context.Fail(status);
  if (importer.counts().imported != 0 || keel::IsOutcomeUnknown(status))
    context.terminal().Note("The import is incomplete. Run the same command again to continue.");
  return code;
}

constexpr Flag kTableImportFlags[] = {
    kRowFormatFlag,
    {"new-ids", 0, FlagKind::kSwitch, "false",
     "ignore the ids in the file, and give the rows auto-increment ids"},
    {"id-column", 0, FlagKind::kText, "",
     "the column with the ids (default: id); with '', all columns are fields"},
    {"type", 0, FlagKind::kList, "",
     "read a column of CSV as COLUMN=string, number, boolean, time or json; may be repeated"},
    {"name", 0, FlagKind::kText, "",
     "the name of this import; choose a new one to import the same rows without ids again"},
    kNoteFlag,
};
constexpr std::string_view kTableImportDetails =
    "Use - to read standard input. A CSV file needs a header. The column id is the primary key;\n"
    "without it, the rows get auto-increment ids. Existing rows are never changed.\n"
    "If rows are refused, the command prints their line numbers, imports the rest, and exits\n"
    "with 1.\n"
    "After an interruption, run the same command again: it adds no row twice.\n\n"
    "Example:\n"
    "  keelctl table import orders orders.csv --type zip=string\n";

const Registration kTableImportCommand(heading::kTables, 13,
                                       {{"table import", "<name> <filename> [options]",
                                         "Adds the rows of a file of CSV or JSON lines",
                                         RunTableImport, kTableImportDetails, kTableImportFlags}});

}  // namespace
}  // namespace keel::ctl
