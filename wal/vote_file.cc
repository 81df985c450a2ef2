#include "wal/vote_file.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/file_system.h"
#include "base/magic.h"
#include "base/mutant.h"
#include "base/numbers.h"
#include "wal/start_reads.h"

namespace keel::wal {

namespace {

constexpr uint32_t kVoteFormatVersion = 1;
constexpr uint64_t kDamagedFlag = 1;
constexpr uint64_t kHasLogFlag = 2;

Status SyncName(FileSystem* files, const std::string& path) {
  if (KEEL_MUTANT(kVoteNoDirectorySync43)) return {};
  return files->SyncDirectory(DirectoryOf(path));
}

Status CheckOwner(const VoteSlot& slot, const VoteFile::Options& options) {
  if (slot.format_version > kVoteFormatVersion) {
    return FailedPrecondition(
        options.path + ": has format version " + std::to_string(slot.format_version) +
        ", but this version of Keel reads only up to " + std::to_string(kVoteFormatVersion) +
        ": start the newer version that wrote it");
  }
  if (slot.member == options.member) return {};
  return FailedPrecondition(options.path + ": belongs to member " + HexNumber(slot.member.value()) +
                            ": restore this member's own data directory");
}

struct SlotsRead {
  std::array<std::optional<VoteSlot>, std::size(kVoteSlotOffsets)> slots;

  // Returns the number of an invalid slot, or else of the one that was saved first.
  [[nodiscard]] size_t Oldest() const {
    const auto count_of = [](const auto& slot) { return slot ? slot->save_count : 0; };
    return static_cast<size_t>(std::ranges::min_element(slots, {}, count_of) - slots.begin());
  }

  // Returns the slot that was saved last, or none.
  [[nodiscard]] const VoteSlot* Newest() const {
    const VoteSlot* newest = nullptr;
    for (const auto& slot : slots) {
      if (slot && (newest == nullptr || slot->save_count > newest->save_count)) newest = &*slot;
    }
    return newest;
  }
};

Result<SlotsRead> ReadSlots(const ReadableFile& file, const std::string& path) {
  SlotsRead read;
  for (size_t i = 0; i < read.slots.size(); ++i) {
    std::array<char, kVoteSlotBytes> buffer;
    const auto count = file.ReadAt(kVoteSlotOffsets[i], buffer);
    if (!count.ok()) return ExplainFailedRead(count.status(), path, kVoteSlotOffsets[i]);
    if (magic::IsPrerelease({buffer.data(), *count})) return magic::RefusePrerelease(path);
    read.slots[i] = DecodeVoteSlot({buffer.data(), *count});
  }
  return read;
}

}  // namespace

std::string EncodeVoteSlot(const VoteSlot& slot) {
  std::string bytes(magic::kVote);
  AppendFixed32(&bytes, slot.format_version);
  AppendFixed32(&bytes, 0);
  const uint64_t flags =
      (slot.record.is_damaged ? kDamagedFlag : 0) | (slot.record.has_log ? kHasLogFlag : 0);
  for (uint64_t field :
       {slot.member.value(), slot.save_count, slot.record.term.value(), slot.record.vote.value(),
        slot.record.boot, flags, uint64_t{0}, uint64_t{0}, uint64_t{0}}) {
    AppendFixed64(&bytes, field);
  }
  AppendFixed64(&bytes, Checksum(bytes));
  KEEL_CHECK(bytes.size() == kVoteSlotBytes);
  return bytes;
}

std::optional<VoteSlot> DecodeVoteSlot(std::string_view bytes) {
  if (bytes.size() < kVoteSlotBytes || bytes.substr(0, magic::kVote.size()) != magic::kVote) {
    return std::nullopt;
  }
  const auto field = [bytes](size_t at) { return DecodeFixed64(bytes.data() + at); };
  if (field(kVoteSlotBytes - 8) != Checksum(bytes.substr(0, kVoteSlotBytes - 8))) {
    return std::nullopt;
  }
  VoteSlot slot;
  slot.format_version = DecodeFixed32(bytes.data() + 8);
  slot.member = NodeId(field(16));
  slot.save_count = field(24);
  slot.record.term = Term(field(32));
  slot.record.vote = NodeId(field(40));
  slot.record.boot = field(48);
  slot.record.is_damaged = (field(56) & kDamagedFlag) != 0;
  slot.record.has_log = (field(56) & kHasLogFlag) != 0;
  return slot;
}

VoteFile::VoteFile(std::unique_ptr<WritableFile> file, const Options& options)
    : file_(std::move(file)), options_(options) {}

VoteFile::~VoteFile() = default;

Result<std::unique_ptr<VoteFile>> VoteFile::Create(FileSystem* files, const Options& options) {
  KEEL_ASSIGN_OR_RETURN(const bool exists, files->Exists(options.path));
  if (exists) {
    return AlreadyExists(options.path +
                         ": the file exists, so this member has started before: open it instead");
  }
  // The file has a temporary name until it is complete, so that every vote file has a valid slot.
  const std::string draft = options.path + ".new";
  KEEL_ASSIGN_OR_RETURN(auto file, files->OpenWritable(draft, OpenMode::kCreateOrEmpty));
  KEEL_RETURN_IF_ERROR(file->Preallocate(kVoteFileBytes));
  std::unique_ptr<VoteFile> votes(new VoteFile(std::move(file), options));
  KEEL_RETURN_IF_ERROR(
      votes->Write({.boot = std::max<uint64_t>(1, options.boot_min)}, {0, 1, 2, 3}));
  KEEL_RETURN_IF_ERROR(files->Rename({.from = draft, .to = options.path}));
  KEEL_RETURN_IF_ERROR(SyncName(files, options.path));
  return votes;
}

Result<std::unique_ptr<VoteFile>> VoteFile::Open(FileSystem* files, const Options& options) {
  KEEL_ASSIGN_OR_RETURN(auto file, files->OpenWritable(options.path, OpenMode::kExisting));
  KEEL_ASSIGN_OR_RETURN(const SlotsRead read, ReadSlots(*file, options.path));
  const VoteSlot* newest = read.Newest();
  if (newest == nullptr) {
    return DataLoss(
        options.path +
        ": no slot (offsets 0, 4096, 8192 and 12288) holds a valid vote. This member might vote "
        "twice if it started; replace it: `keelctl member replace`");
  }
  for (const auto& slot : read.slots) {
    if (slot) KEEL_RETURN_IF_ERROR(CheckOwner(*slot, options));
  }
  // An earlier start may have crashed before it made the name durable.
  KEEL_RETURN_IF_ERROR(SyncName(files, options.path));
  std::unique_ptr<VoteFile> votes(new VoteFile(std::move(file), options));
  votes->save_count_ = newest->save_count;
  votes->slots_repaired_ =
      static_cast<int>(std::ranges::count(read.slots, false, &std::optional<VoteSlot>::has_value));
  VoteRecord record = newest->record;
  record.boot = std::max(record.boot + 1, options.boot_min);
  // The newest slots may be only in the page cache, so either pair may have the last durable vote.
  // That is why the first pair is written one slot at a time.
  const size_t oldest = read.Oldest();
  KEEL_RETURN_IF_ERROR(votes->Write(record, {oldest}));
  KEEL_RETURN_IF_ERROR(votes->Write(record, {oldest ^ 2}));
  KEEL_RETURN_IF_ERROR(votes->Write(record, {oldest ^ 1, oldest ^ 3}));
  return votes;
}

Status VoteFile::Write(const VoteRecord& record, std::initializer_list<size_t> slots) {
  KEEL_RETURN_IF_ERROR(failure_);
  std::string page =
      EncodeVoteSlot({.member = options_.member, .save_count = ++save_count_, .record = record});
  page.resize(kFilePageBytes);  // the kernel would read the rest of a page first
  const std::string_view piece = page;
  // Every failure is final, even RESOURCE_EXHAUSTED: the slots were allocated with the file, so
  // freeing disk space would not help.
  for (const size_t slot : slots) {
    failure_ = file_->WriteAt(kVoteSlotOffsets[slot], {&piece, 1});
    KEEL_RETURN_IF_ERROR(failure_);
  }
  if (!KEEL_MUTANT(kVoteUnsynced) || save_count_ == 1) failure_ = file_->Sync();
  KEEL_RETURN_IF_ERROR(failure_);
  record_ = record;
  return {};
}

Status VoteFile::WriteNextPair(const VoteRecord& record) {
  const size_t pair = next_pair_;
  if (!KEEL_MUTANT(kVoteSamePair56)) next_pair_ ^= 1;
  is_mirrored_ = record == record_;
  if (KEEL_MUTANT(kVoteOneSlot56)) return Write(record, {pair});
  if (KEEL_MUTANT(kVoteOneSync56)) return Write(record, {0, 1, 2, 3});
  return Write(record, {pair, pair + 2});
}

Status VoteFile::Mirror() { return is_mirrored_ ? failure_ : WriteNextPair(record_); }

Status VoteFile::Save(const Ballot& ballot) {
  KEEL_CHECK(ballot.term >= record_.term) << "cannot save an older term than the stored one";
  KEEL_CHECK(ballot.term > record_.term || record_.vote.IsNone() || ballot.vote == record_.vote)
      << "cannot vote twice in term " << ballot.term.value();
  VoteRecord record = record_;
  record.term = ballot.term;
  record.vote = ballot.vote;
  return WriteNextPair(record);
}

Status VoteFile::SetDamaged(bool is_damaged) {
  VoteRecord record = record_;
  record.is_damaged = is_damaged;
  KEEL_RETURN_IF_ERROR(WriteNextPair(record));
  return Mirror();
}

Status VoteFile::SetHasLog(bool has_log) {
  VoteRecord record = record_;
  record.has_log = has_log;
  KEEL_RETURN_IF_ERROR(WriteNextPair(record));
  return Mirror();
}

}  // namespace keel::wal
