// import: puts the keys of an export into a cluster.
//
// Several transactions run at a time, on any members that answer. An import can be continued:
// NAME.imported records how many lines of the file have been imported without a gap, and the next
// run continues after them. The file is written once per second, so the next run may put some keys
// again, which changes only their versions. It also contains a checksum of those lines, the cluster
// id, and whether existing keys were skipped. If one of these differs, the next run starts with the
// first line.
//
// The keys in which a server keeps its tables are left out, and no counter of a table is lowered.
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <optional>
#include <utility>

#include "api/keel/kv.pb.h"
#include "base/checksum.h"
#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/table_prefixes.h"
#include "tools/keelctl/calls/bulk_writer.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/output/export_lines.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// These limits stay below the 128 operations and the 1.5 MiB that a server accepts in one
// transaction.
constexpr int kImportOpsMax = 100;
constexpr size_t kBatchBytesMax = size_t{1} << 20;
constexpr std::chrono::seconds kNoteEvery(1);
constexpr std::streamoff kEndLineBytesMax = 200;
constexpr std::string_view kInterrupted = "interrupted; run the same command again to continue";

// Checks that the last line is the end of an export, so that an incomplete file is refused before
// anything is imported.
Status CheckEnd(const std::string& path) {
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  if (!file) return NotFound("could not open " + path);
  const std::streamoff size = file.tellg();
  file.seekg(std::max<std::streamoff>(0, size - kEndLineBytesMax));
  std::string last;
  for (std::string text; std::getline(file, text);) last = text;
  const auto line = ParseExportLine(last);
  if (line.ok() && line->kind == ExportLine::Kind::kEnd) return {};
  return DataLoss(path + " is incomplete: export the keys again");
}

class Import {
 public:
  struct Options {
    std::string path;
    bool only_new = false;
  };
  Import(CommandContext* context, Options options)
      : context_(*context),
        options_(std::move(options)),
        note_path_(options_.path + ".imported"),
        progress_(&context->terminal(), {.what = "imported", .write = HumanCount}) {}

  Status Run() {
    KEEL_RETURN_IF_ERROR(CheckEnd(options_.path));
    // A member that has just started refuses this for a moment.
    const auto status = context_.calls().Any<pb::StatusResponse>(
        method::kStatus, pb::StatusRequest(), {.is_idempotent = true});
    if (!status.ok()) return status.status();
    cluster_id_ = status->header().cluster_id();
    began_revision_ = status->header().revision();
    const auto probe = context_.calls().Any<api::TxnResponse>(method::kKeelTxn, api::TxnRequest());
    has_deadlines_ = probe.status().code() != Code::kUnimplemented;
    KEEL_RETURN_IF_ERROR(FindStart());
    bulk_.emplace(context_.calls().options());
    const Status done = PutAll();
    if (done.ok()) return {};
    // Wait for the transactions in flight, so that they are counted, unless the writer itself
    // failed.
    (void)bulk_->Flush();
    KEEL_RETURN_IF_ERROR(WriteNote());
    return done.code() == Code::kCancelled ? Cancelled(std::string(kInterrupted)) : done;
  }
  [[nodiscard]] uint64_t keys() const { return read_.keys; }

 private:
  // A position in the file after a certain line.
  struct Position {
    uint64_t lines = 0;
    uint64_t checksum = 0;
    uint64_t keys = 0;
  };

  Status PutAll() {
    std::ifstream file(options_.path, std::ios::binary);
    StreamingChecksum checksum;
    for (std::string text; std::getline(file, text);) {
      if (interrupt::StopRequested()) return Cancelled(std::string(kInterrupted));
      const auto line = ParseExportLine(text);
      if (!line.ok()) {
        return line.status().WithContext(options_.path + ", line " +
                                         std::to_string(read_.lines + 1));
      }
      if ((line->kind == ExportLine::Kind::kHeader) != (read_.lines == 0)) {
        return InvalidArgument(options_.path +
                               " is not a valid export: its header is missing or appears twice");
      }
      if (line->kind == ExportLine::Kind::kEnd) return Finish(line->key_count);
      const bool is_key = line->kind == ExportLine::Kind::kKey;
      const bool is_new =
          is_key && read_.lines >= skipped_ && !line->kv.key().starts_with(kTablesPrefix);
      if (is_new) KEEL_RETURN_IF_ERROR(Put(line->kv));
      if (line->kind == ExportLine::Kind::kHeader) progress_.SetTotal(line->key_count);
      checksum.Append(text);
      checksum.Append("\n");
      read_ = {.lines = read_.lines + 1,
               .checksum = checksum.Digest(),
               .keys = read_.keys + (is_key ? 1 : 0)};
    }
    return DataLoss(options_.path +
                    " is incomplete: its last line is missing; export the keys again");
  }

  // Returns the text of the progress file after the lines up to `position` have been imported,
  // without the revision at its end.
  [[nodiscard]] std::string NoteOf(const Position& position) const {
    return std::to_string(position.lines) + " lines, checksum " + Hex(position.checksum) +
           ", cluster " + Hex(cluster_id_) + (options_.only_new ? ", only new keys" : "") +
           ", began at revision ";
  }

  // Returns whether the key of this line was written after `revision`. A cluster that was restored
  // again may have the same id, and the key with its old value.
  Result<bool> WasImported(const std::string& text, int64_t revision) {
    KEEL_ASSIGN_OR_RETURN(const ExportLine line, ParseExportLine(text));
    if (line.kind != ExportLine::Kind::kKey) return true;
    pb::RangeRequest request;
    request.set_key(line.kv.key());
    request.set_keys_only(true);
    request.set_min_mod_revision(revision + 1);
    const auto answer = context_.calls().Any<pb::RangeResponse>(method::kRange, request);
    if (!answer.ok()) return answer.status();
    return answer->kvs_size() > 0;
  }

  // Skips the lines that an earlier run has imported, if the file, the cluster and the flags are
  // the same.
  Status FindStart() {
    if (context_.flags().Switch("restart")) unlink(note_path_.c_str());
    const auto note = ReadFile(note_path_);
    if (!note.ok()) return note.status().code() == Code::kNotFound ? Status() : note.status();
    const auto lines = ParseUint(note->substr(0, note->find(' ')), 10);
    std::ifstream file(options_.path, std::ios::binary);
    StreamingChecksum checksum;
    Position position;
    std::string last;
    for (std::string text; lines.ok() && position.lines < *lines && std::getline(file, text);
         ++position.lines) {
      checksum.Append(text);
      checksum.Append("\n");
      last = text;
    }
    position.checksum = checksum.Digest();
    const std::string expected = NoteOf(position);
    if (!note->starts_with(expected)) {
      context_.terminal().Note(
          note_path_ +
          " belongs to another file, cluster or mode of import: starting with the first line");
      return {};
    }
    const int64_t revision = std::strtoll(note->c_str() + expected.size(), nullptr, 10);
    KEEL_ASSIGN_OR_RETURN(const bool was_imported, WasImported(last, revision));
    if (!was_imported) {
      context_.terminal().Note(
          "the cluster lacks writes of the earlier run: starting with the first line");
      return {};
    }
    skipped_ = position.lines;
    began_revision_ = revision;
    context_.terminal().Note("continuing after line " + std::to_string(skipped_) +
                             " (use --restart to start with the first line)");
    return {};
  }

  [[nodiscard]] bool HasRoomFor(const mvccpb::KeyValue& kv) const {
    const int ops = request_.success_size();
    return ops == 0 || (!options_.only_new && ops < kImportOpsMax &&
                        batch_bytes_ + kv.key().size() + kv.value().size() <= kBatchBytesMax);
  }

  // A lower counter would give the numbers of deleted rows to new ones. A user who may only write
  // cannot find out, and gets false.
  Result<bool> LowersTableCounter(const mvccpb::KeyValue& kv) {
    if (!kv.key().starts_with(kCountersPrefix)) return false;
    pb::RangeRequest request;
    request.set_key(kv.key());
    const auto found = context_.calls().Any<pb::RangeResponse>(method::kRange, request);
    if (found.status().code() == Code::kPermissionDenied) return false;
    KEEL_RETURN_IF_ERROR(found.status());
    return !found->kvs().empty() && ParseNumber<uint64_t>(found->kvs(0).value()).value_or(0) >
                                        ParseNumber<uint64_t>(kv.value()).value_or(0);
  }

  Status Put(const mvccpb::KeyValue& kv) {
    const Result<bool> lowers = LowersTableCounter(kv);
    if (!lowers.ok() || *lowers) return lowers.status();
    if (!HasRoomFor(kv)) KEEL_RETURN_IF_ERROR(Commit());
    if (options_.only_new) {
      api::Compare* compare = request_.add_compare();
      compare->set_key(kv.key());
      compare->set_target(api::Compare::VERSION);
      compare->set_result(pb::Compare::EQUAL);
      compare->set_version(0);
    }
    api::PutRequest* put = request_.add_success()->mutable_request_put();
    put->set_key(kv.key());
    put->set_value(kv.value());
    if (has_deadlines_) {
      put->set_expires_at_ms(kv.expires_at_ms());
    } else if (kv.expires_at_ms() != 0 && !std::exchange(has_noted_deadlines_, true)) {
      context_.terminal().Note("the server is etcd, which has no keys with a TTL: " +
                               Quote(kv.key()) + " and other such keys will never expire");
    }
    batch_bytes_ += kv.key().size() + kv.value().size();
    return {};
  }

  // Sends the current transaction. It ends with the line that was read last.
  Status Commit() {
    KEEL_RETURN_IF_ERROR(bulk_->Send(request_));
    sent_.push_back(read_);
    request_.Clear();
    batch_bytes_ = 0;
    Account();
    const auto now = std::chrono::steady_clock::now();
    if (now - noted_ < kNoteEvery) return {};
    noted_ = now;
    return WriteNote();
  }
  // Updates the position up to which all lines have been imported.
  void Account() {
    for (const uint64_t done = bulk_->done(); accounted_ < done; ++accounted_) {
      committed_ = sent_.front();
      progress_.Update(committed_.keys);
      sent_.pop_front();
    }
  }
  // Saves the progress. If the import stops now, the next run puts the later keys again, with the
  // same result.
  Status WriteNote() {
    Account();
    if (committed_.lines == 0) return {};
    return WriteFile(note_path_, NoteOf(committed_) + std::to_string(began_revision_) + "\n");
  }

  Status Finish(uint64_t expected) {
    if (expected != read_.keys) {
      return DataLoss(options_.path + " should contain " + std::to_string(expected) +
                      " keys, but contains " + std::to_string(read_.keys));
    }
    if (!request_.success().empty()) KEEL_RETURN_IF_ERROR(Commit());
    KEEL_RETURN_IF_ERROR(bulk_->Flush());
    Account();
    unlink(note_path_.c_str());
    return {};
  }

  CommandContext& context_;
  const Options options_;
  const std::string note_path_;
  Progress progress_;
  uint64_t cluster_id_ = 0;
  int64_t began_revision_ = 0;  // the cluster's revision before the first run
  uint64_t skipped_ = 0;        // lines that an earlier run has imported
  bool has_deadlines_ = true;   // the server supports them
  bool has_noted_deadlines_ = false;
  Position read_;
  api::TxnRequest request_;
  size_t batch_bytes_ = 0;
  std::optional<BulkWriter> bulk_;
  std::deque<Position> sent_;  // ends of the transactions that are still running
  uint64_t accounted_ = 0;
  Position committed_;
  std::chrono::steady_clock::time_point noted_ = std::chrono::steady_clock::now();
};

ExitCode RunImport(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "import needs one argument: the file");
  }
  Import import(&context,
                {.path = context.words()[0], .only_new = context.flags().Switch("only-new")});
  const Status done = import.Run();
  if (done.code() == Code::kCancelled) return context.Fail(ExitCode::kInterrupted, done.message());
  if (!done.ok()) return context.Fail(done);
  context.Out("Imported " + std::to_string(import.keys()) + " keys from " + context.words()[0] +
              "\n");
  return ExitCode::kSuccess;
}

constexpr Flag kImportFlags[] = {
    {"only-new", 0, FlagKind::kSwitch, "false", "do not change keys that exist already"},
    {"restart", 0, FlagKind::kSwitch, "false",
     "start over instead of continuing an interrupted run"},
};
constexpr std::string_view kImportDetails =
    "Keys are imported without their leases. FILE.imported records the progress: after an\n"
    "interruption, the same command continues there if the file and the cluster are the same.\n";

const Registration kImportCommand(heading::kBackup, 60,
                                  {{"import", "[options] <filename>",
                                    "Imports the keys of an export into the cluster", RunImport,
                                    kImportDetails, kImportFlags}});

}  // namespace
}  // namespace keel::ctl
