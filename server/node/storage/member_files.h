// A member's data directory: the member's identity, and the paths of its log and its state.
//
//   VERSION   the directory's format; written last at the first start, read first at every other
//   LOCK      held while a node runs on the directory
//   member    the member record below, replaced as a whole
//   vote      term and vote (wal/vote_file.h), and the count of the member's starts
//   stopped   the last applied index; exists only between a clean stop and the next start
//   forced    exists if the last start had --force-new-cluster; holds the reason if it was refused
//   applying  how far entries were applied (server/node/apply/apply_marker.h)
//   wal/ kv/  the log, and the state
//   restoring/
//             what an unfinished restore has built so far; it moves VERSION to its place last
//   next/ before-TIME/
//             the new and the old member of a restore (server/backup/restore/data_exchange.h)
//   keel-takeover/ old-etcd/ proxy
//             a takeover's new member, etcd's files, and a guard (docs/design/takeover.md)
//   rehearsal/
//             the scratch copy of a running rehearsal (server/backup/rehearsal/rehearsal.h)
//   start_reserve
//             disk space for a start on a full disk (server/storage/disk_space.h)
//
// A restore must know every entry of a member, so list a new one in data_exchange.cc too.
//
// The member's id is drawn at random when the directory is created, and exists only there. If the
// directory is lost, the member must be replaced by one with a new id (pitfall 54). Every error
// says what is wrong and what to do. All calls block; one thread at a time may make them.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "raft/types.h"
#include "wal/vote_file.h"

namespace keel::node {

inline constexpr char kRestoringName[] = "restoring";
inline constexpr char kSetAsidePrefix[] = "before-";
inline constexpr char kOldEtcdName[] = "old-etcd";
// etcd expects a directory under this name, and so refuses to start while it is a plain file.
inline constexpr char kEtcdGuardName[] = "proxy";

// How far the member has come in joining a cluster.
enum class MemberPhase : uint8_t {
  kNew = 1,       // the member has no cluster and has never voted
  kPrepared = 2,  // static bootstrap: the member has agreed on all ids, and has never voted
  kMember = 3,    // the member runs, as an initial member or as one that joined later
  // The start with --force-new-cluster has begun: before the member runs, it becomes the only voter
  // of a new cluster.
  kForced = 4,
};

struct MemberRecord {
  NodeId member;
  MemberPhase phase = MemberPhase::kNew;
  std::string cluster_token;
  uint64_t cluster_id = 0;  // 0: unknown so far
  // The payload of a config entry (config and membership) that was valid at `base` or later, for
  // the part of the log that is gone: first the initial one, later that of the last compaction or
  // snapshot. Empty: none.
  raft::Position base;
  std::string config;
  std::vector<raft::Position> voided = {};  // see server/node/apply/voided_entries.h
  // The setting `archive` as this member has last applied it, for the time when its store is
  // unreadable. Empty: there is no archive, and then the next two fields are not saved.
  std::string archive = {};
  std::vector<std::string> former_archives = {};  // the newest first
  bool needs_archive = false;                     // see server/node/snapshots/archive_fallback.h

  friend bool operator==(const MemberRecord&, const MemberRecord&) = default;
};

// Syncs the parent of `directory`, so that the directory's name is durable. Does nothing if the
// user may not read the parent: somebody else has created the directory then.
[[nodiscard]] Status SyncParentOf(FileSystem* files, const std::string& directory);

// Returns whether an interrupted first start may leave this name.
[[nodiscard]] bool IsPartOfFirstStart(const std::string& name);

// Checks `version`, the text of the file VERSION. Returns FAILED_PRECONDITION if the directory has
// another format, and DATA_LOSS if the text is damaged.
[[nodiscard]] Status CheckDirectoryFormat(std::string_view version, const std::string& directory);

[[nodiscard]] std::string EncodeMemberRecord(const MemberRecord& record);
[[nodiscard]] std::optional<MemberRecord> DecodeMemberRecord(std::string_view bytes);

class MemberFiles {
 public:
  struct Options {
    std::string directory;
    std::string cluster_token;
    // Becomes the id of a new member, so it must be unpredictable and different for each member.
    uint64_t random = 0;
    // The wall clock, which wal::VoteFile needs.
    uint64_t wall_ms = 0;
  };
  // Opens a member's directory, or creates one. Returns FAILED_PRECONDITION if the directory
  // contains parts of a member, another format, or a member of another cluster; UNAVAILABLE if
  // another node uses it; DATA_LOSS if the member record or the vote is damaged.
  [[nodiscard]] static Result<std::unique_ptr<MemberFiles>> Open(FileSystem* files,
                                                                 const Options& options);
  // Returns the record, or the error that Open() would find in the directory's files. It neither
  // locks nor changes anything. Returns nothing if Open() would create a new member.
  [[nodiscard]] static Result<std::optional<MemberRecord>> Inspect(FileSystem* files,
                                                                   const Options& options);

  [[nodiscard]] const MemberRecord& record() const { return record_; }
  // Replaces the record durably.
  Status Save(const MemberRecord& record);
  // These two require the phase kNew, in which the member has promised nothing. After Erase, the
  // directory is empty and this object must not be used.
  Status ChangeId(NodeId member);
  Status Erase();
  // Makes a restored member begin after this term. Requires that TakeVoteFile() was not called.
  Status SaveTerm(Term term) { return vote_->Save({.term = term, .vote = {}}); }

  // Returns the open vote file, whose boot count is already that of this start. May be called once.
  [[nodiscard]] std::unique_ptr<wal::VoteFile> TakeVoteFile() { return std::move(vote_); }
  [[nodiscard]] const wal::VoteRecord& vote() const { return vote_->record(); }

  // Records that the member has stopped, and has shown clients no state beyond entry `shown`.
  Status MarkStop(Index shown);
  // Returns that index and removes it durably. Returns nothing after a crash.
  [[nodiscard]] Result<std::optional<Index>> TakeStopMark();

  // Returns whether the last start had --force-new-cluster, or the error with which it was refused.
  [[nodiscard]] static Result<bool> ReadForceMark(FileSystem* files, const std::string& directory);
  [[nodiscard]] Result<bool> ReadForceMark() { return ReadForceMark(files_, options_.directory); }
  Status SaveForceMark(const Status& outcome);
  Status RemoveForceMark();

  [[nodiscard]] std::string wal_directory() const { return options_.directory + "/wal"; }
  [[nodiscard]] std::string kv_directory() const { return options_.directory + "/kv"; }

 private:
  MemberFiles(FileSystem* files, const Options& options) : files_(files), options_(options) {}

  [[nodiscard]] Status Make(NodeId member);
  [[nodiscard]] Status RemoveVersion();
  // Returns FAILED_PRECONDITION if the directory has more files of a member than an interrupted
  // first start leaves behind, or other files under their names.
  [[nodiscard]] Status CheckUnfinished();
  [[nodiscard]] Status ClearUnfinished();
  [[nodiscard]] Result<bool> IsWrittenByKeel(const std::string& name, std::string_view begin);
  [[nodiscard]] Status CheckFormat();
  [[nodiscard]] Status LoadRecord();
  [[nodiscard]] Status Load();
  [[nodiscard]] Status WriteVersion();
  [[nodiscard]] Status Replace(const std::string& name, const std::string& bytes);
  [[nodiscard]] Result<std::string> Read(const std::string& name);
  [[nodiscard]] std::string PathOf(const std::string& name) const;
  [[nodiscard]] wal::VoteFile::Options VoteOptions() const;

  FileSystem* const files_;
  const Options options_;
  std::unique_ptr<FileLock> lock_;
  MemberRecord record_;
  std::unique_ptr<wal::VoteFile> vote_;
};

}  // namespace keel::node
