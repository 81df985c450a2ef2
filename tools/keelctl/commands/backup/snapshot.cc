// snapshot save writes the state of a running or stopped member to a file, which is created only
// when it is complete. snapshot status, verify and restore work on such a file, and need no member.
#include <unistd.h>

#include <unordered_set>

#include "base/checksum.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/text.h"
#include "net/io/system_clock.h"
#include "server/backup/etcd/database.h"
#include "server/backup/restore/stopped_member.h"
#include "server/backup/s3/address.h"
#include "server/backup/snapshot_check.h"
#include "server/backup/snapshot_reader.h"
#include "server/etcd_import/etcd_restore.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/commands/backup/snapshot_keys.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/commands/snapshot_saver.h"
#include "tools/keelctl/commands/takeover_flags.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// ---- save ----

// Run with low priority, because clients may be waiting for a member on the same machine.
constexpr int kNiceness = 10;
constexpr const char* kSaveOffline =
    "if the majority is lost, stop the member and save it with --data-dir";

constexpr uint64_t kMemberCheckTimeoutUs = 3'000'000;

ExitCode ReportSaved(CommandContext& context, const std::string& path) {
  // A stream may be standard output.
  if (IsStream(path)) {
    context.terminal().Note("Snapshot written to " + (path == "-" ? "standard output" : path));
  } else {
    context.Out("Snapshot saved at " + path + "\n");
  }
  return ExitCode::kSuccess;
}

// A member that answers a linearizable read has every acknowledged write.
Result<std::string> FindCurrentMember(CommandContext& context) {
  etcdserverpb::RangeRequest read;
  read.set_key("health");
  std::string failures;
  for (const std::string& endpoint : context.endpoints()) {
    const Status status =
        context.calls()
            .At<etcdserverpb::RangeResponse>(endpoint, method::kRange, read,
                                             {.timeout_us = kMemberCheckTimeoutUs})
            .status();
    if (status.ok()) return endpoint;
    if (interrupt::StopRequested()) return Cancelled("interrupted; no file was saved");
    failures += "\n  " + endpoint + ": " + DescribeFailure(status);
  }
  return Unavailable(std::string("no member is known to be up to date; ") + kSaveOffline +
                     failures);
}

ExitCode SaveDataDirectory(CommandContext& context) {
  if (RunsAsEtcdctl()) {
    return context.Fail(ExitCode::kBadFeature,
                        "only a running member can be saved in etcd's format: start the member, or "
                        "run `keelctl snapshot save` with --data-dir for a file in Keel's format");
  }
  const std::string& path = context.words()[0];
  const auto member_key = MemberKeyOf(context);
  if (!member_key.ok()) return context.Fail(ExitCode::kIo, member_key.status().message());
  const auto keys = ChooseKeysOfDirectory(context, *member_key);
  if (!keys.ok()) return context.Fail(ExitCode::kIo, keys.status().message());
  const net::SystemClock clock;
  const auto member = restore::SaveStoppedMember(
      {.clock = &clock,
       .data_dir = context.flags().Text("data-dir"),
       .encryption_key = *member_key,
       .scratch_parent =
           IsStream(path) || backup::IsUrl(path) ? TemporaryDirectory() : DirectoryOf(path)},
      {.create_file = [&] { return CreateSnapshotFile(path); },
       .keys = *keys,
       .accepts_damage = context.flags().Switch("accept-damage"),
       .on_progress =
           [] {
             return interrupt::StopRequested() ? Cancelled("interrupted; no file was saved")
                                               : Status();
           }});
  if (!member.ok()) {
    const bool is_interrupted = member.status().code() == Code::kCancelled;
    return context.Fail(is_interrupted ? ExitCode::kInterrupted : ExitCode::kIo,
                        member.status().message());
  }
  if (!member->problem.empty()) {
    context.terminal().Note("acknowledged writes may be missing, because " + member->problem);
  }
  return ReportSaved(context, path);
}

// Such a member does not learn that its last entries were committed, and has not applied them.
bool HasNoLeader(Calls& calls) {
  const auto status =
      calls.Any<etcdserverpb::StatusResponse>(method::kStatus, etcdserverpb::StatusRequest());
  return status.ok() && status->leader() == 0;
}

ExitCode RunSnapshotSave(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot save expects one argument");
  }
  if (context.flags().IsSet("data-dir")) return SaveDataDirectory(context);
  const std::string& path = context.words()[0];
  const auto rate = ParseBytes(context.flags().Text("rate"));
  if (!rate.ok()) return context.Fail(ExitCode::kBadFeature, rate.status().message());
  const auto keys = ChooseKeysOfCluster(context);
  if (!keys.ok())
    return NeverSent(keys.status()) ? context.Fail(keys.status())
                                    : context.Fail(ExitCode::kIo, keys.status().message());
  net::SystemClock clock;
  auto file = CreateSnapshotFile(path);
  if (!file.ok()) return context.Fail(ExitCode::kIo, file.status().message());
  SnapshotSaver saving(*std::move(file), {.keys = *keys, .clock = &clock});
  CallsOptions options = context.calls().options();
  if (context.endpoints().size() > 1) {
    const Result<std::string> endpoint = FindCurrentMember(context);
    if (!endpoint.ok()) return context.Fail(ExitCode::kError, endpoint.status().message());
    context.terminal().Note("saving from " + *endpoint);
    options.endpoints = {*endpoint};
  }
  options.avoid_fenced = false;  // it may have writes that the living cluster lacks
  Calls calls(std::move(options));
  // This applies to this thread and the threads that it starts. A failure is harmless.
  (void)!nice(kNiceness);
  const Status status = ReceiveSnapshot({.calls = &calls,
                                         .terminal = &context.terminal(),
                                         .bytes_per_s = *rate,
                                         .wants_chunks = !RunsAsEtcdctl()},
                                        &saving);
  if (!status.ok()) {
    if (backup::IsUrl(path) && saving.has_failed())
      return context.Fail(ExitCode::kIo, status.message());
    if (NeverSent(status)) return context.Fail(status);
    const std::string advice =
        status.code() == Code::kUnavailable ? std::string("; ") + kSaveOffline : "";
    return context.Fail(ExitCode::kInterrupted, DescribeFailure(status) + advice, status);
  }
  if (HasNoLeader(calls)) {
    context.terminal().Note(
        std::string("the member has no leader, so the snapshot may lack acknowledged writes; ") +
        kSaveOffline);
  }
  if (RunsAsEtcdctl()) {
    context.terminal().Note(
        "the file has etcd's format, without Keel's settings; `keelctl snapshot save` keeps them");
  }
  return ReportSaved(context, path);
}

// ---- status, verify and restore ----

constexpr int64_t kBumpRevisionMax = 1'000'000'000'000'000'000;
constexpr std::string_view kBadBumpRevision = "--bump-revision must not be negative or above 10^18";

struct CheckedSnapshot {
  bool is_etcd = false;  // `file` then has only the sizes
  backup::FileSummary file;
  backup::SnapshotFindings found;
  uint32_t hash = 0;
};

// Files of etcd are never encrypted, so anybody could have put one in the place of a snapshot.
Status RefuseKeyForEtcd(const std::string& path, const backup::Keys& keys) {
  return keys.OpenCipher(path, {}).status();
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
  KEEL_ASSIGN_OR_RETURN(const backup::Keys keys, KeysOf(context));
  if (backup::EtcdDatabase::Recognises(&files, path)) {
    KEEL_RETURN_IF_ERROR(RefuseKeyForEtcd(path, keys));
    return CheckEtcdSnapshot({.files = &files, .path = path, .requires_sum = requires_sum});
  }
  KEEL_ASSIGN_OR_RETURN(
      auto source, backup::SnapshotFileReader::Open({.files = &files, .path = path, .keys = keys}));
  Progress progress(&context.terminal(), ProgressInBytes("verified"));
  progress.SetTotal(source->summary().file_bytes);
  auto found = backup::CheckSnapshot(source.get(), [&](const std::string& /*chunk*/) {
    progress.Update(source->offset());
    return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
  });
  if (!found.ok()) return found.status();
  return CheckedSnapshot{
      .file = source->summary(), .found = *found, .hash = ShortHash(source->summary().sum)};
}

ExitCode FailForFile(CommandContext& context, const Status& status) {
  switch (status.code()) {
    case Code::kNotFound:
    case Code::kPermissionDenied:
      return context.Fail(ExitCode::kIo, status.message());
    case Code::kCancelled:
      return context.Fail(ExitCode::kInterrupted, status.message());
    case Code::kUnimplemented:
      return context.Fail(ExitCode::kBadFeature, status.message());
    default:
      return context.Fail(ExitCode::kError, status.message());
  }
}

Printed PrintSummary(const Style& style, const CheckedSnapshot& snapshot) {
  const uint64_t hash = snapshot.hash;
  const std::vector<std::string> row = {
      Hex(hash, 1), std::to_string(snapshot.found.header.revision.value()),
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
  KEEL_RETURN_IF_ERROR(RefuseKeyForEtcd(member.snapshot, member.keys));
  const FlagValues& flags = context.flags();
  restore::EtcdRestoreOptions options{.member = member,
                                      .skips_hash_check = flags.Switch("skip-hash-check"),
                                      .applies_uncommitted = flags.Switch("with-uncommitted")};
  if (flags.IsSet("bump-revision")) options.bump_revision = member.bump_revision;
  if (flags.IsSet("mark-compacted")) options.mark_compacted = member.mark_compacted;
  KEEL_ASSIGN_OR_RETURN(const restore::RestoredEtcd restored, restore::RestoreEtcd(options));
  if (const auto warning = restore::WarnOfV2Keys(member.files, member.snapshot))
    context.terminal().Note(*warning);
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

ExitCode RunSnapshotStatus(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot status requires exactly one argument");
  }
  const auto snapshot = CheckSnapshot(context, context.words()[0], /*requires_sum=*/false);
  if (!snapshot.ok()) return FailForFile(context, snapshot.status());
  return context.Print(PrintSummary(context.style(), *snapshot));
}

ExitCode RunSnapshotVerify(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot verify requires exactly one argument");
  }
  const auto snapshot = CheckSnapshot(context, context.words()[0], /*requires_sum=*/true);
  if (!snapshot.ok()) return FailForFile(context, snapshot.status());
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
  const auto keys = KeysOf(context);
  if (!keys.ok()) return context.Fail(ExitCode::kIo, keys.status().message());
  const auto member_key = MemberKeyOf(context);
  if (!member_key.ok()) return context.Fail(ExitCode::kIo, member_key.status().message());
  SnapshotFiles files(context.words()[0], &context.terminal());
  net::SystemClock clock;
  const Result<std::string> initial_cluster = InitialClusterOf(context);
  if (!initial_cluster.ok()) return context.Fail(initial_cluster.status());
  restore::RestoreOptions options{.files = &files,
                                  .clock = &clock,
                                  .snapshot = context.words()[0],
                                  .keys = *keys,
                                  .name = flags.Text("name"),
                                  .data_dir = flags.Text("data-dir"),
                                  .initial_cluster = *initial_cluster,
                                  .token = flags.Text("initial-cluster-token"),
                                  .bump_revision = static_cast<uint64_t>(bump),
                                  .mark_compacted = flags.Switch("mark-compacted"),
                                  .drops_encryption = flags.Switch("drop-encryption"),
                                  .encryption_key = *member_key};
  if (options.data_dir.empty()) options.data_dir = options.name + ".keel";
  auto progress = std::make_unique<Progress>(&context.terminal(), ProgressInBytes("restored"));
  options.on_progress = ShowRestoreProgress(progress.get());
  const auto restored = RestoreAny(context, options);
  progress.reset();
  if (!restored.ok()) return FailForFile(context, restored.status());
  context.Out("Restored " + options.name + ", member " + Hex(restored->member_id, 1) +
              " of the new cluster " + Hex(restored->cluster_id, 1) + ", in " + options.data_dir +
              "\nThe new cluster starts at revision " + std::to_string(restored->revision.value()) +
              ". Start it with --name=" + options.name + " --data-dir=" + options.data_dir +
              " --initial-cluster-token=" + options.token + "\n");
  if (RunsAsEtcdctl()) {
    context.terminal().Note(
        "this directory is for Keel; to go back to etcd, restore the file with etcd's own etcdutl");
  }
  return ExitCode::kSuccess;
}

constexpr Flag kSnapshotSaveFlags[] = {
    {"rate", 0, FlagKind::kText, "64MB",
     "the highest transfer rate per second, before compression (0: no limit)"},
    kRecoveryKeyFlag,
    kKeyFileFlag,
    {"plain", 0, FlagKind::kSwitch, "false", "do not encrypt the file"},
    {"data-dir", 0, FlagKind::kText, "", "read this data directory of a stopped member instead"},
    kMemberKeyFileFlag,
    kMemberKeyCommandFlag,
    {"accept-damage", 0, FlagKind::kSwitch, "false",
     "save what is left of a damaged data directory; acknowledged writes may be missing"},
};
constexpr std::string_view kSnapshotSaveDetails =
    "The file is compressed, and appears only when it is complete, synced and verified. etcd\n"
    "cannot read it. To get etcd's format, which cannot be encrypted, run keelctl through a link\n"
    "named etcdctl.\n"
    "If the cluster was set up with `cluster init`, the file is encrypted, unless you give\n"
    "--plain or the cluster's archive is not encrypted either.\n"
    "The file name may also be s3://BUCKET/NAME, a FIFO, or - for standard output. If you give\n"
    "several endpoints, the snapshot comes from the first one that is up to date.\n"
    "If the cluster has lost its quorum, stop a member and use --data-dir. That also saves the\n"
    "writes that are only in its log.\n";
constexpr Flag kSnapshotFileFlags[] = {kRecoveryKeyFlag, kKeyFileFlag};
constexpr Flag kSnapshotRestoreFlags[] = {
    {"name", 0, FlagKind::kText, "default", "the member's name"},
    {"data-dir", 0, FlagKind::kText, "", "the directory to create (default: NAME.keel)"},
    {"initial-cluster", 0, FlagKind::kText, "",
     "all members as NAME=PEER-URL, separated by commas (default: only this member)"},
    {"initial-cluster-token", 0, FlagKind::kText, "keel-cluster",
     "use a different token for each restore: it becomes part of the new cluster's identity"},
    {"initial-advertise-peer-urls", 0, FlagKind::kText, "http://localhost:2380",
     "the peer URL if this is the only member"},
    {"bump-revision", 0, FlagKind::kInteger, "1000000000",
     "how much to add to the snapshot's revision, so that revisions never repeat"},
    {"mark-compacted", 0, FlagKind::kSwitch, "true",
     "mark the old history as compacted, so that clients do not read it"},
    kRecoveryKeyFlag,
    kKeyFileFlag,
    kMemberKeyFileFlag,
    kMemberKeyCommandFlag,
    kDropEncryptionFlag,
    {"skip-hash-check", 0, FlagKind::kSwitch, "false",
     "accept a database file of etcd that has no checksum"},
    {"with-uncommitted", 0, FlagKind::kSwitch, "false",
     "also apply the entries of etcd's log that its member did not know to be committed"},
};
constexpr std::string_view kSnapshotRestoreDetails =
    "Run it for each member with the same file and flags, except --name and --data-dir, and then\n"
    "start all of them. The members' ids are computed from the file and the flags, so to restore\n"
    "the same file a second time, choose another --initial-cluster-token.\n"
    "A snapshot of etcd, or the data directory of a stopped etcd, keeps its revisions and "
    "history.\n";

const Registration kSnapshotCommands(
    heading::kBackup, 10,
    {{"snapshot save", "<filename>", "Saves a snapshot of one member to a file", RunSnapshotSave,
      kSnapshotSaveDetails, kSnapshotSaveFlags},
     {"snapshot status", "<filename>", "Checks the checksums of a snapshot and shows a summary",
      RunSnapshotStatus,
      "The simple format is hash, revision, total keys (counting all versions), total size.\n",
      kSnapshotFileFlags},
     {"snapshot verify", "<filename>",
      "Checks every byte of a snapshot and the consistency of its data", RunSnapshotVerify, "",
      kSnapshotFileFlags},
     {"snapshot restore", "<filename> [options]",
      "Creates a data directory for a member of a new cluster from a snapshot", RunSnapshotRestore,
      kSnapshotRestoreDetails, kSnapshotRestoreFlags}},
    "Snapshots of the store");

}  // namespace
}  // namespace keel::ctl
