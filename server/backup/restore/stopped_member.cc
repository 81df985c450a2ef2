#include "server/backup/restore/stopped_member.h"

#include <stdlib.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/fs/posix_file_system.h"
#include "base/numbers.h"
#include "kv/engine/level_engine.h"
#include "kv/snapshot/snapshot_reader.h"
#include "kv/snapshot/store_directory.h"
#include "server/backup/snapshot_writer.h"
#include "server/node/apply/state_machine.h"
#include "server/node/apply/voided_entries.h"
#include "server/node/members/membership.h"
#include "server/node/storage/log_reader.h"
#include "server/node/storage/member_files.h"
#include "server/storage/encryption/data_directory.h"
#include "server/storage/encryption/encrypted_files.h"
#include "wal/recovery.h"

namespace keel::restore {

namespace {

namespace fs = std::filesystem;

constexpr size_t kReplayedAtOnce = 256;

uint64_t FileNumberOf(std::string_view name) {
  return ParseNumber<uint64_t>(name.substr(0, name.find('.'))).value_or(0);
}

// Reads a log as a starting member does, and keeps the entries after `applied`.
class TailReader final : public wal::LogVisitor {
 public:
  explicit TailReader(Index applied) : applied_(applied) {}

  Status OnEntry(const wal::EntryView& entry) override {
    KEEL_RETURN_IF_ERROR(log.OnEntry(entry));
    while (!tail.empty() && tail.back().index >= entry.index) tail.pop_back();
    if (entry.index <= applied_) return {};
    tail.push_back({.term = entry.term,
                    .index = entry.index,
                    .kind = static_cast<raft::EntryKind>(entry.kind),
                    .payload = Payload::Of(std::string(entry.payload))});
    return {};
  }
  void OnBase(const wal::Position& base) override { log.OnBase(base); }
  void OnCleared(const wal::Position& base) override {
    log.OnCleared(base);
    tail.clear();
  }

  node::LogReader log;
  std::vector<raft::Entry> tail;

 private:
  const Index applied_;
};

// The temporary mirror of a store has links to the member's files. Whoever has written the store
// chooses the names of its next files, and could make a write follow such a link to any place.
class MirrorFileSystem final : public PosixFileSystem {
 public:
  Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                         OpenMode mode) override {
    KEEL_RETURN_IF_ERROR(CheckIsNoLink(path));
    return PosixFileSystem::OpenAppendable(path, mode);
  }
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     OpenMode mode) override {
    KEEL_RETURN_IF_ERROR(CheckIsNoLink(path));
    return PosixFileSystem::OpenWritable(path, mode);
  }

 private:
  static Status CheckIsNoLink(const std::string& path) {
    if (std::error_code ignored; !fs::is_symlink(path, ignored)) return {};
    return DataLoss("its store would overwrite its own file " + fs::path(path).filename().string());
  }
};

class DirectoryReader {
 public:
  explicit DirectoryReader(const StoppedMemberOptions& options) : options_(options) {}
  DirectoryReader(const DirectoryReader&) = delete;
  DirectoryReader& operator=(const DirectoryReader&) = delete;
  ~DirectoryReader() {
    machine_.reset();
    std::error_code ignored;
    if (!scratch_.empty()) fs::remove_all(scratch_, ignored);
  }

  Result<StoppedMember> Read(bool keeps_tail) {
    KEEL_RETURN_IF_ERROR(disk_.List(options_.data_dir).status());
    KEEL_RETURN_IF_ERROR(Lock());
    KEEL_RETURN_IF_ERROR(NoteDamage(ReadRecord()));
    if (member_.is_running) return member_;
    // The data does not depend on the record, so it can still be saved.
    if (has_lost_record_ && keeps_tail) member_.id = ReadVote().value_or(wal::VoteSlot()).member;
    if (member_.id.IsNone()) return member_;
    const Status loaded = CreateScratchAndLoadKeys();
    KEEL_RETURN_IF_ERROR(NoteDamage(loaded));
    if (!loaded.ok()) return member_;
    KEEL_RETURN_IF_ERROR(NoteDamage(OpenState()));
    KEEL_RETURN_IF_ERROR(NoteDamage(ReadLog(keeps_tail)));
    KEEL_RETURN_IF_ERROR(NoteDamage(CheckVote()));
    return member_;
  }

  [[nodiscard]] bool has_state() const { return machine_ != nullptr; }

  Result<OldState> TakeOver(const RestoreOptions& options, const std::string& root,
                            const std::function<Status(const Status&)>& on_damage) {
    is_kept_ = true;
    disk_.ActAs(options_.owner);
    KEEL_RETURN_IF_ERROR(ReadRecord());
    KEEL_RETURN_IF_ERROR(LoadKeys({PathOf("wal")}));
    // The mirror does not only use `disk_`, and a link must not get the owner a copy of any file.
    KEEL_RETURN_IF_ERROR(options_.owner.Run([&] { return MirrorStore(root); }));
    KEEL_ASSIGN_OR_RETURN(auto engine, restore::OpenState(options, root));
    KEEL_ASSIGN_OR_RETURN(machine_, node::StateMachine::Open({.version_max = options.version_max},
                                                             std::move(engine)));
    NoteConfig(machine_->membership());
    KEEL_RETURN_IF_ERROR(ReadLog(/*keeps_tail=*/true));
    KEEL_RETURN_IF_ERROR(ApplyTail([&options] { return options.on_progress({}); }));
    KEEL_RETURN_IF_ERROR(machine_->Sync());
    const Status verified = VerifyStore(options);
    KEEL_RETURN_IF_ERROR(verified.code() == Code::kDataLoss ? on_damage(verified) : verified);
    return OldState{member_.cluster_id, HexNumber(machine_->store().state().chain_hash)};
  }

  Status Save(const StoppedSnapshotOptions& snapshot) {
    KEEL_RETURN_IF_ERROR(ApplyTail(snapshot.on_progress));
    KEEL_ASSIGN_OR_RETURN(auto file, snapshot.create_file());
    backup::SnapshotWriter writer(std::move(file), {.cluster_id = member_.cluster_id,
                                                    .member_id = member_.id.value(),
                                                    .saved_ms = options_.clock->WallMs(),
                                                    .keys = snapshot.keys,
                                                    .has_thread = true});
    kv::SnapshotReader reader(machine_->view(), {});
    while (true) {
      KEEL_ASSIGN_OR_RETURN(const std::string chunk, reader.Next());
      if (chunk.empty()) return writer.Complete();
      KEEL_RETURN_IF_ERROR(writer.AddChunk(chunk));
      KEEL_RETURN_IF_ERROR(snapshot.on_progress());
    }
  }

 private:
  [[nodiscard]] std::string PathOf(const std::string& name) const {
    return options_.data_dir + "/" + name;
  }

  Status ApplyTail(const std::function<Status()>& on_progress) {
    for (std::span<const raft::Entry> rest = tail_; !rest.empty();) {
      const auto entries = rest.first(std::min(rest.size(), kReplayedAtOnce));
      KEEL_ASSIGN_OR_RETURN(const node::AppliedBatch applied, machine_->Apply(entries));
      KEEL_RETURN_IF_ERROR(applied.damage);
      rest = rest.subspan(entries.size());
      KEEL_RETURN_IF_ERROR(on_progress());
    }
    return {};
  }

  Status VerifyStore(const RestoreOptions& options) {
    kv::SnapshotReader reader(machine_->view(), {});
    for (uint64_t done_bytes = 0;;) {
      KEEL_ASSIGN_OR_RETURN(const std::string chunk, reader.Next());
      if (chunk.empty()) return {};
      done_bytes += chunk.size();
      KEEL_RETURN_IF_ERROR(options.on_progress({done_bytes, std::max(done_bytes, store_bytes_)}));
    }
  }

  // Damaged and missing files are problems of the member. Other errors are those of this call.
  Status NoteDamage(Status status) {
    if (status.code() != Code::kDataLoss && status.code() != Code::kNotFound) return status;
    if (member_.problem.empty()) member_.problem = status.message();
    return {};
  }

  // Other failures do not count, because the disk may be mounted read-only.
  Status Lock() {
    KEEL_ASSIGN_OR_RETURN(const bool has_file, disk_.Exists(PathOf("LOCK")));
    if (!has_file) return {};
    auto lock = disk_.Lock(PathOf("LOCK"));
    if (lock.ok()) lock_ = std::move(*lock);
    member_.is_running = lock.status().code() == Code::kUnavailable;
    return {};
  }

  Status ReadRecord() {
    KEEL_ASSIGN_OR_RETURN(const bool is_made, disk_.Exists(PathOf("VERSION")));
    if (!is_made) return NotFound("it is not a data directory of Keel");
    KEEL_ASSIGN_OR_RETURN(const std::string version, kv::ReadWholeFile(&disk_, PathOf("VERSION")));
    KEEL_RETURN_IF_ERROR(node::CheckDirectoryFormat(version, options_.data_dir));
    has_lost_record_ = true;
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, kv::ReadWholeFile(&disk_, PathOf("member")));
    const std::optional<node::MemberRecord> record = node::DecodeMemberRecord(bytes);
    if (!record.has_value()) return DataLoss("its file \"member\" is damaged");
    has_lost_record_ = false;
    if (record->phase < node::MemberPhase::kMember)
      return NotFound("it has never joined a cluster");
    member_.id = record->member;
    member_.cluster_id = record->cluster_id;
    member_.archive = record->archive;
    voided_ = record->voided;
    NoteConfig(record->config);
    return {};
  }

  Status CreateScratchAndLoadKeys() {
    scratch_ = options_.scratch_parent + "/keelctl-store-XXXXXX";
    if (::mkdtemp(scratch_.data()) == nullptr) {
      scratch_.clear();
      return FailedPrecondition(
          "no temporary directory can be created in " + options_.scratch_parent +
          ": make it writable. TMPDIR names a directory to use instead of /tmp");
    }
    return LoadKeys({PathOf("wal"), scratch_});
  }

  Status LoadKeys(const std::vector<std::string>& directories) {
    const std::string ring_path = encryption::KeyRingPath(options_.data_dir);
    KEEL_ASSIGN_OR_RETURN(const bool is_encrypted, disk_.Exists(ring_path));
    if (!is_encrypted || options_.encryption_key.empty()) {
      return encryption::CheckKeys(&disk_, {.data_directory = options_.data_dir});
    }
    KEEL_ASSIGN_OR_RETURN(encryption::KeyRing ring,
                          encryption::ReadKeyRing(
                              &disk_, {.path = ring_path, .master_key = options_.encryption_key}));
    if (!ring.is_complete) {
      return FailedPrecondition(options_.data_dir +
                                " is encrypted only in part: start keeld to finish the encryption");
    }
    member_.ring = ring;
    files_.Enable(std::move(ring), directories);
    return {};
  }

  // An open store never changes its old SSTables and value files, but may delete their names. An
  // SSTable that is newer than LevelDB's logs may be left from a crash, and be written again.
  Status Mirror(const std::string& from, const std::string& to) {
    KEEL_ASSIGN_OR_RETURN(const auto names, disk_.List(from));
    KEEL_RETURN_IF_ERROR(disk_.CreateDirectory(to));
    uint64_t newest_log = 0;
    for (const std::string& name : names) {
      if (name.ends_with(".log")) newest_log = std::max(newest_log, FileNumberOf(name));
    }
    for (const std::string& name : names) {
      const std::string source = from + "/" + name;
      std::error_code error;
      const fs::file_type type = fs::symlink_status(source, error).type();
      if (type == fs::file_type::directory && name.starts_with("store-")) {
        KEEL_RETURN_IF_ERROR(Mirror(source, to + "/" + name));
      } else if (type == fs::file_type::regular) {
        const uint64_t number = FileNumberOf(name);
        const bool is_old_sstable = name.ends_with(".ldb") && number < newest_log;
        // A link with another name could pass for an old store, which is then emptied.
        const bool never_changes = number != 0 && (is_old_sstable || name.ends_with(".values"));
        KEEL_RETURN_IF_ERROR(MirrorFile({.from = source, .to = to + "/" + name}, never_changes));
      }
    }
    return is_kept_ ? disk_.SyncDirectory(to) : Status();
  }

  Status MirrorFile(const FileSystem::RenameOptions& file, bool never_changes) {
    std::error_code error;
    store_bytes_ += fs::file_size(file.from, error);
    if (never_changes && !is_kept_) {
      fs::create_symlink(fs::absolute(file.from, error), file.to, error);
    } else if (!never_changes || !disk_.Link(file).ok()) {
      if (fs::copy_file(file.from, file.to, error))
        fs::permissions(file.to, fs::perms::owner_write, fs::perm_options::add, error);
    }
    if (error == std::errc::permission_denied) return ErrnoStatus(EACCES, "copy " + file.from);
    // The fault may be in the place of the copy, so it must not count as damage of the member.
    if (error) return FailedPrecondition(file.from + " cannot be copied: " + error.message());
    if (!is_kept_) return {};
    KEEL_ASSIGN_OR_RETURN(const auto copy, disk_.OpenWritable(file.to, OpenMode::kExisting));
    return copy->Sync();
  }

  // Without a store, the log may still have everything.
  Status MirrorStore(const std::string& root) {
    KEEL_ASSIGN_OR_RETURN(const bool has_store, disk_.Exists(PathOf("kv")));
    return has_store ? Mirror(PathOf("kv"), root) : disk_.CreateDirectory(root);
  }

  Status OpenState() {
    const std::string root = scratch_ + "/kv";
    KEEL_RETURN_IF_ERROR(MirrorStore(root));
    KEEL_ASSIGN_OR_RETURN(const auto directory, kv::StoreDirectory::Open(&files_, root));
    KEEL_ASSIGN_OR_RETURN(
        std::unique_ptr<kv::Engine> engine,
        kv::LevelEngine::Open(
            {.files = &files_, .directory = directory.active(), .clock = options_.clock}));
    KEEL_ASSIGN_OR_RETURN(machine_, node::StateMachine::Open({}, std::move(engine)));
    NoteConfig(machine_->membership());
    const std::shared_ptr<const kv::ReadView> view = machine_->view();
    member_.revision = view->revision();
    member_.archive = view->settings().TextOr(kv::Setting::kArchive, member_.archive);
    KEEL_ASSIGN_OR_RETURN(member_.catalogue, backup::DecodeCatalogue(view->archive()->catalogue()));
    member_.catalogue.rejected = view->rejected();  // the archive may not have learnt of it
    if (!machine_->store().alarms().raised().contains({kv::AlarmKind::kCorrupt, member_.id}))
      return {};
    return DataLoss("its data differs from that of the other members (alarm CORRUPT)");
  }

  Status ReadLog(bool keeps_tail) {
    wal::Position applied;
    if (has_state()) {
      applied = {machine_->store().state().applied, machine_->store().state().applied_term};
    }
    TailReader reader(keeps_tail ? applied.index : Index(UINT64_MAX));
    KEEL_ASSIGN_OR_RETURN(const wal::Recovered recovered,
                          wal::Recover(&files_, {.directory = PathOf("wal"), .member = member_.id},
                                       &reader, applied));
    has_log_ = recovered.report.found;
    const wal::StateFit fit = recovered.Fit(applied);
    const wal::Position last = fit == wal::StateFit::kLogBehind ? applied : recovered.report.last;
    member_.last = {last.index, last.term};
    if (fit != wal::StateFit::kLogBehind) {
      member_.log = reader.log.Finish(nullptr).log();
      for (const auto& [index, entry] : reader.log.configs()) NoteConfig(entry.payload.view());
      tail_ = std::move(reader.tail);
      node::ReplaceVoided(voided_, tail_);
    }
    if (fit == wal::StateFit::kGap) {
      machine_.reset();
      return DataLoss("its store is lost or incomplete");
    }
    if (const auto& damage = recovered.report.damage) {
      return DataLoss("its log is damaged at offset " + std::to_string(damage->offset) + " of " +
                      damage->path + ", and has lost the entries " +
                      std::to_string(damage->first.value()) + " to " +
                      std::to_string(damage->last.value()) + " or more");
    }
    const raft::Config* config = member_.cluster.config.get();
    if (config != nullptr && config->Find(member_.id) != nullptr) return {};
    return NotFound("it was removed from its cluster, or never took part");
  }

  Result<wal::VoteSlot> ReadVote() {
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, kv::ReadWholeFile(&disk_, PathOf("vote")));
    std::optional<wal::VoteSlot> newest;
    for (const uint64_t offset : wal::kVoteSlotOffsets) {
      const auto slot = wal::DecodeVoteSlot(
          std::string_view(bytes).substr(std::min<size_t>(offset, bytes.size())));
      if (slot.has_value() && (!newest.has_value() || slot->save_count > newest->save_count))
        newest = slot;
    }
    if (!newest.has_value()) return DataLoss("its file \"vote\" is damaged");
    return *newest;
  }

  Status CheckVote() {
    KEEL_ASSIGN_OR_RETURN(const wal::VoteSlot vote, ReadVote());
    if (vote.record.has_log && !has_log_) return DataLoss("its log is lost");
    if (vote.record.is_damaged) return DataLoss("its log is damaged, and has lost entries");
    return {};
  }

  // A config entry that the core has created itself has no names.
  void NoteConfig(std::string_view payload) {
    const node::ConfigAndMembers decoded = node::DecodeConfigEntry(payload);
    if (decoded.config == nullptr) return;
    member_.cluster.config = decoded.config;
    if (decoded.membership.has_value()) member_.cluster.membership = decoded.membership;
  }

  const StoppedMemberOptions options_;
  MirrorFileSystem disk_;
  encryption::EncryptedFiles files_{&disk_};
  std::unique_ptr<FileLock> lock_;
  std::string scratch_;
  std::unique_ptr<node::StateMachine> machine_;  // null if the store cannot be used
  std::vector<raft::Entry> tail_;                // the entries that the store lacks
  std::vector<raft::Position> voided_;
  bool has_log_ = false;
  bool has_lost_record_ = false;
  bool is_kept_ = false;  // the mirror becomes the store of a new member
  uint64_t store_bytes_ = 0;
  StoppedMember member_;
};

}  // namespace

Result<StoppedMember> InspectStoppedMember(const StoppedMemberOptions& options) {
  return DirectoryReader(options).Read(/*keeps_tail=*/false);
}

Result<StoppedMember> SaveStoppedMember(const StoppedMemberOptions& options,
                                        const StoppedSnapshotOptions& snapshot) {
  DirectoryReader reader(options);
  KEEL_ASSIGN_OR_RETURN(StoppedMember member, reader.Read(/*keeps_tail=*/true));
  if (member.is_running)
    return FailedPrecondition("a member is running on " + options.data_dir + ": stop it first");
  if (!member.problem.empty() && !(snapshot.accepts_damage && reader.has_state())) {
    return DataLoss(options.data_dir + " cannot be saved, because " + member.problem +
                    ": use another member" +
                    (reader.has_state() ? ", or save what is left with --accept-damage" : ""));
  }
  KEEL_RETURN_IF_ERROR(reader.Save(snapshot));
  return member;
}

Builder BuilderOfStoppedMember(const StoppedMemberOptions& options,
                               std::function<Status(const Status&)> on_damage) {
  return [options, on_damage = std::move(on_damage)](const RestoreOptions& restore,
                                                     const std::string& root) {
    return DirectoryReader(options).TakeOver(restore, root, on_damage);
  };
}

}  // namespace keel::restore
