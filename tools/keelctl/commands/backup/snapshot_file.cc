// snapshot status, verify, restore: the commands that work on a snapshot file and need no member.
#include <unordered_set>

#include "backup/crypt.h"
#include "backup/etcd/database.h"
#include "backup/snapshot_check.h"
#include "backup/snapshot_reader.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/text.h"
#include "net/io/system_clock.h"
#include "tools/backup/etcd_restore.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/backup_flags.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

struct CheckedSnapshot {
  bool is_etcd = false;  // `file` then has only the sizes
  backup::FileSummary file;
  backup::SnapshotFindings found;
  uint32_t hash = 0;
};

// Files of etcd are never encrypted, so anybody could have put one in the place of a snapshot.
Status RefuseKeyForEtcd(const std::string& path, const std::string& key) {
  return backup::OpenCipher({.file = path, .key = key, .is_encrypted = false}).status();
}

Result<CheckedSnapshot> CheckEtcdSnapshot(const backup::EtcdDatabase::Options& options) {
  KEEL_ASSIGN_OR_RETURN(const auto database, backup::EtcdDatabase::Open(options));
  const backup::EtcdDatabase::Facts& facts = database->facts();
  CheckedSnapshot checked{.is_etcd = true,
                          .file = {.file_bytes = facts.file_bytes},
                          .found = {.state = {.applied = facts.applied,
                                              .applied_term = facts.applied_term,
                                              .compacted = facts.compacted},
                                    .leases = facts.leases.size()}};
  std::unordered_set<uint64_t> live;
  const auto count = [&](const kv::KeyValue& version) {
    ++checked.found.versions;
    checked.file.raw_bytes += version.key.size() + version.value.size();
    version.version == 0 ? (void)live.erase(Checksum(version.key))
                         : (void)live.insert(Checksum(version.key));
    return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
  };
  KEEL_ASSIGN_OR_RETURN(checked.found.state.revision, database->ForEachVersion(count));
  KEEL_ASSIGN_OR_RETURN(checked.hash, database->Hash());
  checked.found.state.live_keys = live.size();
  checked.found.header = {facts.applied, facts.applied_term, checked.found.state.revision};
  return checked;
}

uint32_t ShortHash(const std::string& sum) {
  uint32_t hash = 0;
  for (size_t i = 0; i < 4; ++i) hash = hash << 8 | static_cast<uint8_t>(sum[i]);
  return hash;
}

// Reads and checks the complete file.
Result<CheckedSnapshot> CheckSnapshot(CommandContext& context, const std::string& path,
                                      bool requires_sum) {
  SnapshotFiles files(path, &context.terminal());
  KEEL_ASSIGN_OR_RETURN(const std::string key, KeyOf(context));
  if (backup::EtcdDatabase::Recognises(&files, path)) {
    KEEL_RETURN_IF_ERROR(RefuseKeyForEtcd(path, key));
    return CheckEtcdSnapshot({.files = &files, .path = path, .requires_sum = requires_sum});
  }
  KEEL_ASSIGN_OR_RETURN(
      auto source, backup::SnapshotFileReader::Open({.files = &files, .path = path, .key = key}));
  Progress progress(&context.terminal(), BytesOf("verified"));
  progress.SetTotal(source->summary().file_bytes);
  auto found = backup::CheckSnapshot(source.get(), [&](const std::string& /*chunk*/) {
    progress.Update(source->offset());
    return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
  });
  if (!found.ok()) return found.status();
  return CheckedSnapshot{
      .file = source->summary(), .found = *found, .hash = ShortHash(source->summary().sum)};
}

// Prints an error and adds the path of the file if the message does not contain it.
ExitCode FailFor(CommandContext& context, const std::string& path, const Status& status) {
  const std::string words(status.message());
  const std::string named = words.find(path) == std::string::npos ? path + ": " + words : words;
  switch (status.code()) {
    case Code::kNotFound:
    case Code::kPermissionDenied:
      return context.Fail(ExitCode::kIo, named);
    case Code::kCancelled:
      return context.Fail(ExitCode::kInterrupted, status.message());
    case Code::kUnimplemented:
      return context.Fail(ExitCode::kBadFeature, named);
    default:
      return context.Fail(ExitCode::kError, named);
  }
}

Printed PrintSummary(const Style& style, const CheckedSnapshot& snapshot) {
  const uint64_t hash = snapshot.hash;
  const std::vector<std::string> row = {
      Hex(hash, 8), std::to_string(snapshot.found.header.revision.value()),
      std::to_string(snapshot.found.versions), HumanBytes(snapshot.file.file_bytes)};
  return Show(style,
              {.simple = [&] { return Join(row, ", ") + "\n"; },
               .json =
                   [&] {
                     return JsonObject()
                                .Unsigned("hash", hash)
                                .Unsigned("revision", snapshot.found.header.revision.value())
                                .Unsigned("totalKey", snapshot.found.versions)
                                .Unsigned("totalSize", snapshot.file.file_bytes)
                                .Unsigned("appliedIndex", snapshot.found.header.applied.value())
                                .Unsigned("appliedTerm", snapshot.found.header.applied_term.value())
                                .Unsigned("compactedRevision",
                                          snapshot.found.state.compacted.value())
                                .Unsigned("liveKeys", snapshot.found.state.live_keys)
                                .Unsigned("leases", snapshot.found.leases)
                                .Unsigned("clusterId", snapshot.file.cluster_id)
                                .Unsigned("memberId", snapshot.file.member_id)
                                .Unsigned("savedMs", snapshot.file.saved_ms)
                                .End() +
                            "\n";
                   },
               .table =
                   [&] {
                     return Table{.heading = {"hash", "revision", "total keys", "total size"},
                                  .rows = {row}}
                         .Draw();
                   }});
}

std::string Findings(const CheckedSnapshot& snapshot) {
  const kv::StoreState& state = snapshot.found.state;
  std::string text;
  if (!snapshot.is_etcd) {
    text += "  cluster " + Hex(snapshot.file.cluster_id, 1) + ", member " +
            Hex(snapshot.file.member_id, 1) + (snapshot.file.is_encrypted ? ", encrypted" : "") +
            "\n";
  }
  return text + "  revision " + std::to_string(state.revision.value()) + ", compacted at " +
         std::to_string(state.compacted.value()) + "; index " +
         std::to_string(state.applied.value()) + ", term " +
         std::to_string(state.applied_term.value()) + "\n  " + std::to_string(state.live_keys) +
         " keys in " + std::to_string(snapshot.found.versions) + " versions, " +
         std::to_string(snapshot.found.leases) + " leases; " + HumanBytes(snapshot.file.raw_bytes) +
         " in " + HumanBytes(snapshot.file.file_bytes) + "\n";
}

Result<restore::Restored> RestoreAny(CommandContext& context,
                                     const restore::RestoreOptions& member) {
  if (!restore::IsEtcdData(member.files, member.snapshot)) return restore::Restore(member);
  KEEL_RETURN_IF_ERROR(RefuseKeyForEtcd(member.snapshot, member.key));
  const FlagValues& flags = context.flags();
  restore::EtcdRestoreOptions options{.member = member,
                                      .skips_hash_check = flags.Switch("skip-hash-check"),
                                      .applies_uncommitted = flags.Switch("with-uncommitted")};
  if (flags.IsSet("bump-revision")) options.bump_revision = member.bump_revision;
  if (flags.IsSet("mark-compacted")) options.mark_compacted = member.mark_compacted;
  KEEL_ASSIGN_OR_RETURN(const restore::RestoredEtcd restored, restore::RestoreEtcd(options));
  if (restored.applied_entries != 0) {
    context.terminal().Note("applied " + std::to_string(restored.applied_entries) +
                            " requests from etcd's log that its database lacked");
  }
  if (restored.uncommitted_entries != 0) {
    context.terminal().Note(
        "left out the last " + std::to_string(restored.uncommitted_entries) +
        " entries of etcd's log, because this member did not know them to be committed. If it was "
        "the leader and has crashed, they may include acknowledged writes: --with-uncommitted "
        "applies them");
  }
  return restored.member;
}

}  // namespace

ExitCode RunSnapshotStatus(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot status requires exactly one argument");
  }
  const auto snapshot = CheckSnapshot(context, context.words()[0], /*requires_sum=*/false);
  if (!snapshot.ok()) return FailFor(context, context.words()[0], snapshot.status());
  return context.Print(PrintSummary(context.style(), *snapshot));
}

ExitCode RunSnapshotVerify(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot verify requires exactly one argument");
  }
  const auto snapshot = CheckSnapshot(context, context.words()[0], /*requires_sum=*/true);
  if (!snapshot.ok()) return FailFor(context, context.words()[0], snapshot.status());
  context.Out(context.words()[0] + " is complete and consistent\n" + Findings(*snapshot));
  return ExitCode::kSuccess;
}

ExitCode RunSnapshotRestore(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot restore requires exactly one argument");
  }
  const FlagValues& flags = context.flags();
  const int64_t bump = flags.Integer("bump-revision");
  if (bump < 0 || bump > kBumpRevisionMax)
    return context.Fail(ExitCode::kBadFeature, kBadBumpRevision);
  const auto key = KeyOf(context);
  if (!key.ok()) return context.Fail(ExitCode::kIo, key.status().message());
  SnapshotFiles files(context.words()[0], &context.terminal());
  net::SystemClock clock;
  const Result<std::string> initial_cluster = InitialClusterOf(context);
  if (!initial_cluster.ok()) return context.Fail(initial_cluster.status());
  restore::RestoreOptions options{.files = &files,
                                  .clock = &clock,
                                  .snapshot = context.words()[0],
                                  .key = *key,
                                  .name = flags.Text("name"),
                                  .data_dir = flags.Text("data-dir"),
                                  .initial_cluster = *initial_cluster,
                                  .token = flags.Text("initial-cluster-token"),
                                  .bump_revision = static_cast<uint64_t>(bump),
                                  .mark_compacted = flags.Switch("mark-compacted")};
  if (options.data_dir.empty()) options.data_dir = options.name + ".keel";
  auto progress = std::make_unique<Progress>(&context.terminal(), BytesOf("restored"));
  options.on_progress = ShowRestoreProgress(progress.get());
  const auto restored = RestoreAny(context, options);
  progress.reset();
  if (!restored.ok()) return FailFor(context, options.snapshot, restored.status());
  context.Out("Restored " + options.name + ", member " + Hex(restored->member_id, 1) +
              " of the new cluster " + Hex(restored->cluster_id, 1) + ", in " + options.data_dir +
              "\nThe new cluster starts at revision " + std::to_string(restored->revision.value()) +
              ". Start it with --name=" + options.name + " --data-dir=" + options.data_dir +
              " --initial-cluster-token=" + options.token + "\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
