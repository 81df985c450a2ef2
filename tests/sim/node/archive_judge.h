// Checks the archive against the committed log.
//
// It looks at the archive as a loss of power would leave it, and checks four things. No object
// changes. Every archived entry equals the committed one. Everything that the cluster has recorded
// exists, and a reader finds all that a leader has reported. Restores to random revisions and
// times, with the code of keelctl, give the state that the log gives there. One thread.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server/backup/archive/archive_reader.h"
#include "server/backup/archive/verify.h"
#include "tests/sim/node/revision_history.h"
#include "tests/sim/node/shared_archive.h"
#include "tests/support/backup/restored_state.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/raft/invariants.h"

namespace keel::nodesim {

// The committed log, with the state after each entry.
class CommittedLog {
 public:
  struct LogPoint {
    uint64_t time_ms = 0;  // time of the log after the entry
    Revision revision;
    bool has_content = false;  // whether a restore could show the entry
  };

  CommittedLog();
  void Add(std::span<const raft::Entry> entries);
  // Applies the known entries up to the first missing one, and returns its last index.
  [[nodiscard]] Index Advance();
  // Requires index <= Advance(). Index 0 gives the state before the first entry.
  [[nodiscard]] const LogPoint& At(Index index) const { return points_[index.value()]; }
  [[nodiscard]] const raft::Entry& Entry(Index index) const { return entries_.at(index); }
  [[nodiscard]] Index last() const { return Index(points_.size() - 1); }
  // Returns whether a write happened by `time_ms`. The log has no time before its first write.
  [[nodiscard]] bool HasWriteBy(uint64_t time_ms) const {
    const auto first = std::ranges::find_if(points_, &LogPoint::time_ms);
    return first != points_.end() && first->time_ms <= time_ms;
  }
  [[nodiscard]] bool HasTimeJumped() {
    return world_.store().view()->time_jumps().NewestJump() != nullptr;
  }
  // All revisions, computed from the log alone.
  [[nodiscard]] const RevisionHistory& revision_history() const { return revision_history_; }

 private:
  std::map<Index, raft::Entry> entries_;
  std::vector<LogPoint> points_{LogPoint{}};
  kv::StoreWorld world_;
  RevisionHistory revision_history_;
};

class ArchiveJudge {
 public:
  struct Options {
    SharedArchive* shared_archive = nullptr;
    raft::ClusterChecker* checker = nullptr;
    const Clock* clock = nullptr;
    uint64_t seed = 0;
    std::function<void(const std::string& line)> log;
  };
  explicit ArchiveJudge(Options options) : options_(std::move(options)), prng_(options_.seed) {}

  void OnCommitted(std::span<const raft::Entry> entries);
  // Checks the archive as a loss of power would leave it now.
  void JudgeNow();
  // Checks the archive after all faults have ended and no work is left: it must hold all entries up
  // to `applied`.
  void JudgeEnd(Index applied);
  [[nodiscard]] uint64_t restores() const { return restores_; }

 private:
  // The archive as a simulated loss of power left it.
  struct CrashedArchive {
    explicit CrashedArchive(const simfs::Image& its_image);
    const simfs::Image image;
    simfs::SimulatedFileSystem files;
    backup::DirectoryStore store;
    backup::Archive archive;  // its catalogue is empty if there is no manifest
  };

  // Returns the index at which the archived entries end.
  Index Judge(const simfs::Loss& loss, uint64_t restores);
  // Each of these functions returns the error that it found, or an empty string.
  [[nodiscard]] std::string Survey(CrashedArchive* crashed_archive);
  [[nodiscard]] std::string CheckEntries(const backup::Archive& archive);
  [[nodiscard]] std::string CheckPromises(CrashedArchive* crashed_archive);
  [[nodiscard]] std::string HoldRestore(CrashedArchive* crashed_archive);
  [[nodiscard]] restore::Target PickTarget(const backup::Catalogue& catalogue);
  // Returns the newest base that is not later than the target. A base before the start of the
  // archive serves only its own moment.
  [[nodiscard]] static const backup::Base* BaseFor(const backup::Catalogue& catalogue,
                                                   const restore::Target& target);
  struct Wanted {
    restore::Target target;
    Index end;  // the last archived entry after the base
  };
  [[nodiscard]] std::string Compare(const Wanted& wanted, const restore::RestoredState& state);
  void Report(const std::string& what);

  const Options options_;
  Prng prng_;
  CommittedLog log_;
  uint64_t restores_ = 0;
  std::map<backup::ObjectId, Index> reach_;  // where the recorded entries after each base ended
};

}  // namespace keel::nodesim
