#include "server/node/storage/member_files.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/file_system.h"
#include "base/magic.h"
#include "base/numbers.h"

namespace keel::node {

namespace {

constexpr uint8_t kRecordFormat = 1;
constexpr uint64_t kRecordBytesMax = uint64_t{16} << 20;
constexpr uint64_t kDirectoryFormat = 6;
constexpr std::string_view kPrereleaseVersionPrefix = "keel ";

// The files that an interrupted first start may leave behind, and the first bytes of each.
constexpr std::pair<std::string_view, std::string_view> kUnfinishedFiles[] = {
    {"member", magic::kMember},
    {"member.new", magic::kMember},
    {"vote", magic::kVote},
    {"vote.new", magic::kVote},
    {"VERSION.new", magic::kDirectory}};

std::string VersionPrefix() { return std::string(magic::kDirectory) + " "; }

void ReadArchiveFields(ByteReader* reader, MemberRecord* record) {
  uint8_t needs_archive = 0;
  std::string_view address;
  reader->ReadByte(&needs_archive);
  reader->ReadLengthPrefixed(&address);
  record->needs_archive = needs_archive != 0;
  record->archive = address;
  while (reader->ok() && !reader->rest().empty()) {
    reader->ReadLengthPrefixed(&address);
    record->former_archives.emplace_back(address);
  }
}

}  // namespace

bool IsPartOfFirstStart(const std::string& name) {
  return name == "LOCK" || std::ranges::any_of(kUnfinishedFiles, [&](const auto& file) {
           return file.first == name;
         });
}

Status SyncParentOf(FileSystem* files, const std::string& directory) {
  Status synced = files->SyncDirectory(DirectoryOf(directory));
  return synced.code() == Code::kPermissionDenied ? Status() : synced;
}

Status CheckDirectoryFormat(std::string_view version, const std::string& directory) {
  if (version.starts_with(kPrereleaseVersionPrefix)) return magic::RefusePrerelease(directory);
  std::optional<uint64_t> format;
  if (version.starts_with(VersionPrefix()) && version.ends_with('\n')) {
    version.remove_suffix(1);
    format = ParseNumber<uint64_t>(version.substr(VersionPrefix().size()));
  }
  if (format.value_or(0) == 0) {
    return DataLoss(directory +
                    "/VERSION is damaged: replace this member (keelctl member replace)");
  }
  if (*format < kDirectoryFormat) return magic::RefusePrerelease(directory);
  if (*format == kDirectoryFormat) return {};
  return FailedPrecondition(directory + " has format " + std::to_string(*format) +
                            ", but this version of Keel reads only up to " +
                            std::to_string(kDirectoryFormat) +
                            ": run the newer version that wrote it");
}

std::string EncodeMemberRecord(const MemberRecord& record) {
  std::string bytes(magic::kMember);
  bytes.push_back(static_cast<char>(kRecordFormat));
  AppendVarint64(&bytes, record.member.value());
  bytes.push_back(static_cast<char>(record.phase));
  AppendLengthPrefixed(&bytes, record.cluster_token);
  AppendFixed64(&bytes, record.cluster_id);
  AppendVarint64(&bytes, record.base.index.value());
  AppendVarint64(&bytes, record.base.term.value());
  AppendLengthPrefixed(&bytes, record.config);
  for (const raft::Position& entry : record.voided) {
    AppendVarint64(&bytes, entry.index.value());
    AppendVarint64(&bytes, entry.term.value());
  }
  if (!record.archive.empty()) {
    AppendVarint64(&bytes, 0);  // no entry has this index
    bytes.push_back(record.needs_archive ? 1 : 0);
    AppendLengthPrefixed(&bytes, record.archive);
    for (const std::string& address : record.former_archives) AppendLengthPrefixed(&bytes, address);
  }
  AppendFixed64(&bytes, Checksum(bytes));
  return bytes;
}

std::optional<MemberRecord> DecodeMemberRecord(std::string_view bytes) {
  if (bytes.size() < magic::kMember.size() + 8) return std::nullopt;
  const std::string_view body = bytes.substr(0, bytes.size() - 8);
  if (DecodeFixed64(bytes.data() + body.size()) != Checksum(body)) return std::nullopt;
  ByteReader reader(body);
  std::string_view begin;
  uint8_t format = 0;
  uint64_t member = 0;
  uint8_t phase = 0;
  std::string_view token;
  uint64_t index = 0;
  uint64_t term = 0;
  std::string_view config;
  MemberRecord record;
  reader.ReadBytes(magic::kMember.size(), &begin);
  reader.ReadByte(&format);
  reader.ReadVarint64(&member);
  reader.ReadByte(&phase);
  reader.ReadLengthPrefixed(&token);
  reader.ReadFixed64(&record.cluster_id);
  reader.ReadVarint64(&index);
  reader.ReadVarint64(&term);
  reader.ReadLengthPrefixed(&config);
  record.base = {Index(index), Term(term)};
  while (reader.ok() && !reader.rest().empty()) {
    reader.ReadVarint64(&index);
    if (index == 0) {
      ReadArchiveFields(&reader, &record);
    } else {
      reader.ReadVarint64(&term);
      record.voided.push_back({Index(index), Term(term)});
    }
  }
  if (!reader.AtEnd() || begin != magic::kMember || format != kRecordFormat || member == 0) {
    return std::nullopt;
  }
  if (phase < static_cast<uint8_t>(MemberPhase::kNew) ||
      phase > static_cast<uint8_t>(MemberPhase::kForced)) {
    return std::nullopt;
  }
  record.member = NodeId(member);
  record.phase = static_cast<MemberPhase>(phase);
  record.cluster_token = token;
  record.config = config;
  return record;
}

Result<std::unique_ptr<MemberFiles>> MemberFiles::Open(FileSystem* files, const Options& options) {
  std::unique_ptr<MemberFiles> opened(new MemberFiles(files, options));
  const Status made = files->CreateDirectory(options.directory);
  if (!made.ok() && made.code() != Code::kAlreadyExists) return made;
  // Check this before creating anything in the directory, even the lock file.
  KEEL_ASSIGN_OR_RETURN(const bool was_made, files->Exists(opened->PathOf("VERSION")));
  KEEL_RETURN_IF_ERROR(was_made ? opened->CheckFormat() : opened->CheckUnfinished());
  Result<std::unique_ptr<FileLock>> lock = files->Lock(opened->PathOf("LOCK"));
  if (lock.status().code() == Code::kUnavailable) {
    return lock.status().WithContext("another process uses the data directory " +
                                     options.directory + ": stop it, or choose another --data-dir");
  }
  if (!lock.ok()) return lock.status();
  opened->lock_ = std::move(*lock);
  KEEL_ASSIGN_OR_RETURN(const bool is_made, files->Exists(opened->PathOf("VERSION")));
  const NodeId new_id(std::max<uint64_t>(1, options.random));
  KEEL_RETURN_IF_ERROR(is_made ? opened->Load() : opened->Make(new_id));
  return opened;
}

Result<std::optional<MemberRecord>> MemberFiles::Inspect(FileSystem* files,
                                                         const Options& options) {
  MemberFiles member(files, options);
  KEEL_ASSIGN_OR_RETURN(const bool is_made, files->Exists(member.PathOf("VERSION")));
  if (!is_made) {
    KEEL_ASSIGN_OR_RETURN(const bool exists, files->Exists(options.directory));
    if (exists) KEEL_RETURN_IF_ERROR(member.CheckUnfinished());
    return std::optional<MemberRecord>();
  }
  KEEL_RETURN_IF_ERROR(member.LoadRecord());
  KEEL_ASSIGN_OR_RETURN(const std::string votes, member.Read("vote"));
  for (const uint64_t offset : wal::kVoteSlotOffsets) {
    const auto slot = wal::DecodeVoteSlot(votes.substr(std::min(offset, votes.size())));
    if (slot.has_value() && slot->member == member.record_.member) {
      return std::optional(member.record_);
    }
  }
  return DataLoss(member.PathOf("vote") +
                  " is damaged: replace this member (keelctl member replace)");
}

std::string MemberFiles::PathOf(const std::string& name) const {
  return options_.directory + "/" + name;
}

wal::VoteFile::Options MemberFiles::VoteOptions() const {
  return {.path = PathOf("vote"), .member = record_.member, .boot_min = options_.wall_ms};
}

// VERSION is written last. Without that file, the member has not yet contacted anybody and may
// start over.
Status MemberFiles::Make(NodeId member) {
  KEEL_RETURN_IF_ERROR(ClearUnfinished());
  record_.member = member;
  record_.cluster_token = options_.cluster_token;
  KEEL_RETURN_IF_ERROR(Save(record_));
  KEEL_ASSIGN_OR_RETURN(vote_, wal::VoteFile::Create(files_, VoteOptions()));
  const Status made = files_->CreateDirectory(kv_directory());
  if (!made.ok() && made.code() != Code::kAlreadyExists) return made;
  KEEL_RETURN_IF_ERROR(WriteVersion());
  return SyncParentOf(files_, options_.directory);
}

// Afterwards the directory looks like that of an interrupted first start, so a crash does no harm.
Status MemberFiles::RemoveVersion() {
  KEEL_CHECK(record_.phase == MemberPhase::kNew) << "only a new member may start over";
  vote_.reset();
  KEEL_RETURN_IF_ERROR(files_->Remove(PathOf("VERSION")));
  return files_->SyncDirectory(options_.directory);
}

Status MemberFiles::ChangeId(NodeId member) {
  KEEL_RETURN_IF_ERROR(RemoveVersion());
  return Make(member);
}

Status MemberFiles::Erase() {
  KEEL_RETURN_IF_ERROR(RemoveVersion());
  KEEL_RETURN_IF_ERROR(ClearUnfinished());
  KEEL_RETURN_IF_ERROR(files_->RemoveDirectory(kv_directory()));
  return files_->Remove(PathOf("LOCK"));
}

Status MemberFiles::WriteVersion() {
  return Replace("VERSION", VersionPrefix() + std::to_string(kDirectoryFormat) + "\n");
}

Status MemberFiles::CheckUnfinished() {
  KEEL_ASSIGN_OR_RETURN(const auto names, files_->List(options_.directory));
  const auto refuse = [this](const std::string& what) {
    return FailedPrecondition(options_.directory + " contains " + what +
                              ", but no VERSION, so it is not a data directory of Keel: check "
                              "--data-dir. If a member has lost files here, replace it (keelctl "
                              "member replace), or restore a backup. Keel has changed nothing");
  };
  if (files_->List(PathOf("member")).ok()) return refuse("a directory \"member\"");
  if (std::find(names.begin(), names.end(), kRestoringName) != names.end()) {
    return FailedPrecondition(
        options_.directory +
        " holds an unfinished restore: wait until it is finished, or, if none "
        "runs, remove what is in the directory, except any folder before-TIME, and restore again");
  }
  if (files_->Exists(PathOf("next/exchange")).value_or(false)) {
    return FailedPrecondition(options_.directory +
                              " is in the middle of a restore or a join: repeat that command");
  }
  // A restore fills kv/ before it creates the member.
  for (const std::string name : {"wal", "applying", "stopped", "forced"}) {
    if (std::ranges::count(names, name) == 0) continue;
    Result<std::vector<std::string>> inside = files_->List(PathOf(name));
    if (inside.ok()) std::erase(*inside, "lost+found");
    if (!inside.ok() || !inside->empty()) return refuse("\"" + name + "\"");
  }
  for (const auto& [name, begin] : kUnfinishedFiles) {
    if (std::find(names.begin(), names.end(), name) == names.end()) continue;
    KEEL_ASSIGN_OR_RETURN(const bool is_keel_file, IsWrittenByKeel(std::string(name), begin));
    if (!is_keel_file)
      return refuse("a file \"" + std::string(name) + "\" that Keel did not write");
  }
  return {};
}

// After a crash, the file may contain any part of the new bytes, and zeros in place of the rest.
Result<bool> MemberFiles::IsWrittenByKeel(const std::string& name, std::string_view begin) {
  KEEL_ASSIGN_OR_RETURN(const std::string bytes, Read(name));
  for (size_t i = 0; i < std::min(bytes.size(), begin.size()); ++i) {
    if (bytes[i] != begin[i] && bytes[i] != '\0') return false;
  }
  return true;
}

Status MemberFiles::ClearUnfinished() {
  KEEL_RETURN_IF_ERROR(CheckUnfinished());
  for (const auto& [name, begin] : kUnfinishedFiles) {
    const Status removed = files_->Remove(PathOf(std::string(name)));
    if (!removed.ok() && removed.code() != Code::kNotFound) return removed;
  }
  return files_->SyncDirectory(options_.directory);
}

Status MemberFiles::CheckFormat() {
  KEEL_ASSIGN_OR_RETURN(const std::string version, Read("VERSION"));
  return CheckDirectoryFormat(version, options_.directory);
}

Status MemberFiles::LoadRecord() {
  KEEL_RETURN_IF_ERROR(CheckFormat());
  const Result<std::string> bytes = Read("member");
  if (!bytes.ok() && bytes.status().code() != Code::kNotFound) return bytes.status();
  const std::optional<MemberRecord> record = DecodeMemberRecord(bytes.value_or(""));
  if (!record.has_value()) {
    return DataLoss(PathOf("member") + (bytes.ok() ? " is damaged" : " is missing") +
                    ": without its id this member must not vote; replace it (keelctl "
                    "member replace). If it was the only one, save its data with `keelctl snapshot "
                    "save FILE --accept-damage --data-dir " +
                    options_.directory + "`, and restore that");
  }
  record_ = *record;
  if (!options_.cluster_token.empty() && record_.cluster_token != options_.cluster_token) {
    return FailedPrecondition(options_.directory + " belongs to the cluster with the token \"" +
                              record_.cluster_token + "\", not \"" + options_.cluster_token +
                              "\": correct --initial-cluster-token or --data-dir");
  }
  return {};
}

Status MemberFiles::Load() {
  KEEL_RETURN_IF_ERROR(LoadRecord());
  Result<std::unique_ptr<wal::VoteFile>> vote = wal::VoteFile::Open(files_, VoteOptions());
  if (!vote.ok() && vote.status().code() == Code::kNotFound) {
    return DataLoss(PathOf("vote") +
                    " is missing: this member may already have voted, and without the file it "
                    "could vote twice; replace it (keelctl member replace)");
  }
  if (!vote.ok()) return vote.status();
  vote_ = std::move(*vote);
  return {};
}

Status MemberFiles::Save(const MemberRecord& record) {
  KEEL_RETURN_IF_ERROR(Replace("member", EncodeMemberRecord(record)));
  record_ = record;
  return {};
}

Status MemberFiles::MarkStop(Index shown) {
  std::string bytes;
  AppendFixed64(&bytes, shown.value());
  AppendFixed64(&bytes, Checksum(bytes));
  return Replace("stopped", bytes);
}

Result<std::optional<Index>> MemberFiles::TakeStopMark() {
  const Result<std::string> bytes = Read("stopped");
  const Status removed = files_->Remove(PathOf("stopped"));
  if (!removed.ok() && removed.code() != Code::kNotFound) return removed;
  // An earlier start may have removed the mark and died before its sync.
  KEEL_RETURN_IF_ERROR(files_->SyncDirectory(options_.directory));
  if (!bytes.ok() || bytes->size() != 16 ||
      DecodeFixed64(bytes->data() + 8) != Checksum(bytes->substr(0, 8))) {
    return std::optional<Index>();
  }
  return std::optional(Index(DecodeFixed64(bytes->data())));
}

Result<bool> MemberFiles::ReadForceMark(FileSystem* files, const std::string& directory) {
  MemberFiles member(files, {.directory = directory});
  const Result<std::string> refusal = member.Read("forced");
  if (refusal.status().code() == Code::kNotFound) return false;
  if (!refusal.ok()) return refusal.status();
  if (refusal->empty()) return true;
  return FailedPrecondition(
      "--force-new-cluster was refused, because " + *refusal +
      ". Remove the flag to start as usual. To force a new cluster all the same, stop all other "
      "members for good, delete " +
      member.PathOf("forced") + ", and start again");
}

Status MemberFiles::SaveForceMark(const Status& outcome) {
  return Replace("forced", std::string(outcome.message()));
}

Status MemberFiles::RemoveForceMark() {
  KEEL_ASSIGN_OR_RETURN(const bool exists, files_->Exists(PathOf("forced")));
  if (!exists) return {};
  KEEL_RETURN_IF_ERROR(files_->Remove(PathOf("forced")));
  return files_->SyncDirectory(options_.directory);
}

Status MemberFiles::Replace(const std::string& name, const std::string& bytes) {
  const std::string path = PathOf(name + ".new");
  KEEL_ASSIGN_OR_RETURN(const auto file, files_->OpenWritable(path, OpenMode::kCreateOrEmpty));
  const std::string_view piece = bytes;
  KEEL_RETURN_IF_ERROR(file->WriteAt(0, {&piece, 1}));
  KEEL_RETURN_IF_ERROR(file->Sync());
  KEEL_RETURN_IF_ERROR(file->Close());
  KEEL_RETURN_IF_ERROR(files_->Rename({.from = path, .to = PathOf(name)}));
  return files_->SyncDirectory(options_.directory);
}

Result<std::string> MemberFiles::Read(const std::string& name) {
  KEEL_ASSIGN_OR_RETURN(const auto file,
                        files_->OpenReadable(PathOf(name), AccessPattern::kSequential));
  KEEL_ASSIGN_OR_RETURN(const uint64_t size, file->SizeBytes());
  std::string bytes(std::min(size, kRecordBytesMax), '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t read, file->ReadAt(0, bytes));
  bytes.resize(read);
  return bytes;
}

}  // namespace keel::node
