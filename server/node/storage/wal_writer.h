// Writes the core's entries and votes to disk on the WAL role, in the order in which the core
// requests it.
//
// Requests that arrive during a write form the next group. A group first saves the newest vote,
// which must be durable before any entry of its term, then appends all entries with a single sync.
// One callback reports the whole group. When no more writes arrive, the writer seals the log and
// prepares the space for the next ones.
//
// If the disk is full, the writer retries and all requests wait. The core notices that its disk
// stalls, and a leader steps down. Any other error is final: it is reported once, and nothing is
// written after it (cockroach 37102).
//
// WalWriter owns the Log and the VoteFile. Its public methods are called on the node role and only
// post tasks; the callbacks run on the node role. Destroy it after the roles have ended.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/once_callback.h"
#include "base/status.h"
#include "raft/io.h"
#include "server/node/messages/roles.h"
#include "server/node/storage/log_places.h"
#include "wal/log.h"
#include "wal/vote_file.h"

namespace keel::node {

class WalWriter {
 public:
  struct Options {
    Roles roles;
    LogPlaces* places = nullptr;
    uint64_t seal_after_us = 10'000;
    uint64_t full_disk_retry_us = 200'000;
    std::function<void(raft::PersistId)> on_done;  // this write and all earlier ones are durable
    std::function<void(Status)> on_failed;         // final: the member must stop
  };
  struct Files {
    std::unique_ptr<wal::Log> log;
    std::unique_ptr<wal::VoteFile> vote;
  };
  WalWriter(Options options, Files files);

  // If the request contains a snapshot, that snapshot must already be installed.
  void Write(raft::Persist persist);
  // Saves the vote, if there is one, after all earlier writes.
  void WriteVote(const std::optional<raft::Vote>& vote, OnceCallback<> done);
  void Compact(const raft::Position& base);
  void SetDamaged(bool is_damaged);
  // See Log::BeginFreshSegment. `done` gets the last entry of the stale segments.
  void BeginFreshSegment(OnceCallback<Result<Index>> done);
  void HasStaleSegments(OnceCallback<bool> done);

  struct Fetch {
    Index first;
    size_t size_bytes_max = 0;
    // The member cannot go on without the first entry, so damage to it is a final error.
    bool is_required = false;
  };
  // Reads entries from `first` on: at least one, and more up to the size limit. The result is empty
  // if the log no longer has them, or if they cannot be read.
  void Read(const Fetch& fetch, OnceCallback<std::vector<raft::Entry>> done);
  // See Log::FindExtent. Any thread may call this, and `done` runs on the WAL role.
  void FindExtent(Index after, OnceCallback<std::optional<wal::Extent>> done);

  // Runs `save` on the WAL role before all later writes. If it fails, none of them is made.
  void Require(std::function<Status()> save);
  // Seals the log and stops writing.
  void Close(OnceCallback<Status> done);

  // The size of the log on disk after the last compaction.
  [[nodiscard]] uint64_t size_bytes() const { return size_bytes_; }

  // Unlike the other methods, this one belongs to the WAL role.
  void CheckInvariants() const;

 private:
  static constexpr size_t kReadEntriesMax = 4096;

  struct Item {
    raft::Persist persist;
    OnceCallback<> done;  // called after the write, in addition to on_done
  };

  // ---- on the WAL role ----
  void Schedule();
  void Drain();
  void Enqueue(Item item);
  void Gather();
  void Report();
  [[nodiscard]] Status Commit();
  [[nodiscard]] Status CutForSnapshot();
  [[nodiscard]] bool IsFinal(const Status& status) const;
  void OnFailure(const Status& status);
  void SealLater();
  void MirrorVoteLater();
  void PrepareLater();
  void Plan(const Fetch& fetch, OnceCallback<std::vector<raft::Entry>> done);
  void OnReadFailed(const Fetch& fetch, const Status& status);

  const Options options_;
  const std::unique_ptr<wal::Log> log_;
  const std::unique_ptr<wal::VoteFile> vote_;
  uint64_t size_bytes_ = 0;  // belongs to the node role

  std::deque<Item> queue_;
  // The group that is being written. It is kept until the write succeeds, so that it can be retried
  // when the disk is full.
  std::vector<Item> group_;
  bool scheduled_ = false;
  bool seal_armed_ = false;
  bool failed_ = false;
  bool closed_ = false;
  uint64_t writes_ = 0;
};

}  // namespace keel::node
