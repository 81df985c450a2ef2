// Stores a member's term and vote, with other facts that must never go back.
//
// The file has two pairs of slots. A save writes the same record to both slots of a pair with one
// sync, and the pairs take turns. So a crash can tear only the pair that does not have the last
// vote, and later damage to one slot loses nothing. Damage to a whole pair would look like a torn
// save and bring an older vote back, so the owner soon calls Mirror, when nobody waits for it.
// Open uses the valid record that was saved last. If no slot is valid, the member does not start,
// because it might vote twice.
//
// Owner and thread: the file belongs to the WAL role; every call blocks until its changes are
// durable. A failed save is final: every later call fails with the same Status, and the node stops.
// The class borrows the file system.
//
// Invariants: the term never goes back, the vote of a term never changes, and the boot count grows
// with every opening.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/file_system.h"
#include "base/ids.h"
#include "base/result.h"
#include "base/status.h"

namespace keel::wal {

struct VoteRecord {
  Term term;
  NodeId vote;  // none: this member has not voted in this term
  // The boot count: greater at every opening of this file than at any earlier one.
  uint64_t boot = 0;
  // The log has lost entries that it may have acknowledged, and they are not yet repaired.
  bool is_damaged = false;
  // Whether a log was begun. If it is missing then, it was lost.
  bool has_log = false;

  friend bool operator==(const VoteRecord&, const VoteRecord&) = default;
};

class VoteFile {
 public:
  struct Options {
    std::string path;
    NodeId member;
    // The smallest boot count: the wall clock's milliseconds, so that the count also grows after
    // the directory was lost. If the clock is wrong, the stored count still grows.
    uint64_t boot_min = 0;
  };

  // Creates the file at a member's first start. Returns ALREADY_EXISTS if it exists.
  static Result<std::unique_ptr<VoteFile>> Create(FileSystem* files, const Options& options);
  // Opens the file of a member that has started before. Returns NOT_FOUND if it is missing,
  // DATA_LOSS if no slot is valid (the member must then be replaced), and FAILED_PRECONDITION
  // if the file belongs to another member or has another format. On return the new
  // boot count is durable, and all slots have the same record.
  static Result<std::unique_ptr<VoteFile>> Open(FileSystem* files, const Options& options);

  VoteFile(const VoteFile&) = delete;
  VoteFile& operator=(const VoteFile&) = delete;
  ~VoteFile();

  // Returns whether a write or sync has failed permanently. Nothing is written after that.
  [[nodiscard]] bool has_failed() const { return !failure_.ok(); }
  [[nodiscard]] const VoteRecord& record() const { return record_; }
  // Returns how many slots could not be read at opening. If there are any, a crash tore a save,
  // which is harmless, or the disk is failing.
  [[nodiscard]] int slots_repaired() const { return slots_repaired_; }

  // A term and the vote in it; the vote is none when only the term changes.
  struct Ballot {
    Term term;
    NodeId vote;
  };
  Status Save(const Ballot& ballot);
  // Copies the last save to the other pair of slots, unless that has it already.
  Status Mirror();
  // These two write both pairs.
  Status SetDamaged(bool is_damaged);
  Status SetHasLog(bool has_log);

 private:
  VoteFile(std::unique_ptr<WritableFile> file, const Options& options);

  // Writes `record` to the slots with these numbers, with one sync.
  Status Write(const VoteRecord& record, std::initializer_list<size_t> slots);
  Status WriteNextPair(const VoteRecord& record);

  std::unique_ptr<WritableFile> file_;
  Options options_;
  VoteRecord record_;
  uint64_t save_count_ = 0;
  size_t next_pair_ = 0;
  bool is_mirrored_ = true;
  int slots_repaired_ = 0;
  Status failure_;
};

// ---- the format, for readers of the file; docs/design/wal_format.md describes it ----

inline constexpr size_t kVoteSlotBytes = 96;
// Slots 0 and 2 are one pair, 1 and 3 the other.
inline constexpr uint64_t kVoteSlotOffsets[] = {0, 4096, 8192, 12288};
inline constexpr uint64_t kVoteFileBytes = 16384;

struct VoteSlot {
  uint32_t format_version = 1;
  NodeId member;
  uint64_t save_count = 0;
  VoteRecord record;
};

[[nodiscard]] std::string EncodeVoteSlot(const VoteSlot& slot);
// Returns none if the bytes are no valid slot. A slot of a newer format is valid, but its record is
// not decoded.
[[nodiscard]] std::optional<VoteSlot> DecodeVoteSlot(std::string_view bytes);

}  // namespace keel::wal
