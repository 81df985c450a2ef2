// The archive of a simulated cluster: a disk that all members have mounted, and one archiver beside
// each member's process.
//
// The disk belongs to a separate machine. If a member dies, its writes stay there, synced or not;
// the machine itself may also lose power. The disk can be slow, full or failing, and a leader can
// be killed between two of its file operations. This class remembers which bases were completed and
// which log entries members were allowed to delete, so that the checks can demand them. One thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "backup/store/directory_store.h"
#include "server/archive/archive_source.h"
#include "server/archive/archiver.h"
#include "tests/sim/node/profile.h"
#include "tests/sim/node/timeline.h"
#include "tests/sim/raft/phases.h"
#include "tests/support/node/sim_member.h"
#include "tests/support/raft/invariants.h"

namespace keel::nodesim {

class SharedArchive {
 public:
  static constexpr uint64_t kCluster = 7;
  // The directory that the operator mounts, and the one that members create in it.
  static constexpr std::string_view kMount = "/mount";
  static constexpr std::string_view kDirectory = "/mount/7";

  struct Options {
    node_test::World* world = nullptr;
    Timeline* timeline = nullptr;
    sim::PhaseTracker* phases = nullptr;
    ArchiveProfile profile;
    uint64_t seed = 0;
    std::function<void(const std::string& line)> log;
  };
  explicit SharedArchive(Options options);
  ~SharedArchive();

  // ---- processes ----
  void OnOpened(node_test::SimMember* member);
  // Must be called before the member's roles are destroyed, because the archiver uses them.
  void OnEnding(NodeId member);

  // ---- faults ----
  void SetSlow(bool slow);
  void SetFull(bool full);
  // How many of a thousand operations fail.
  void SetErrors(uint32_t per_mille);
  void LosePower();
  // Calls `dies` once, before one of the member's next operations on the archive. All later
  // operations of the member fail.
  void KillWithin(NodeId member, std::function<void()> dies);
  // Cancels all planned deaths.
  void CancelDeaths();
  void SetPaused(NodeId member, bool paused);

  // ---- state ----
  [[nodiscard]] bool is_on() const { return options_.profile.is_on; }
  [[nodiscard]] const ArchiveProfile& profile() const { return options_.profile; }
  [[nodiscard]] const simfs::SimulatedFileSystem& disk() const { return disk_; }
  [[nodiscard]] Prng& prng() { return prng_; }
  // Returns the archiver's counts; none if the member is not running.
  [[nodiscard]] std::optional<server::ArchiveCounts> CountsOf(NodeId member) const;
  // Returns the last index that members may delete from their log because it is archived or given
  // up.
  [[nodiscard]] Index marked();
  // The bases that leaders have completed, and the latest wall time of any leader.
  [[nodiscard]] const std::set<Index>& bases() const { return bases_; }
  [[nodiscard]] uint64_t wall_ms_max() const { return wall_ms_max_; }
  // The bases that a leader completed when a newer leader had already used the archive.
  [[nodiscard]] const std::set<Index>& late_bases() const { return late_bases_; }
  // Returns a name that was given to two objects, or an empty text.
  [[nodiscard]] const std::string& repeated_name() const { return repeated_name_; }

 private:
  struct Process;

  [[nodiscard]] simfs::Fault OnOperation(const simfs::Operation& operation);
  [[nodiscard]] Process* Current();
  void OnLine(const std::string& line);
  void Watch();
  void FollowSettings();
  void WatchHandOver(NodeId id, Process* process);
  [[nodiscard]] server::Archiver::Options ArchiverOptions(NodeId member, Term own_term) const;

  const Options options_;
  Prng prng_;
  simfs::SimulatedFileSystem disk_;
  backup::DirectoryStore store_{{.files = &disk_, .directory = std::string(kDirectory)}};
  std::set<std::string> names_;
  std::string repeated_name_;
  std::map<NodeId, std::unique_ptr<Process>> processes_;
  uint32_t errors_per_mille_ = 0;
  bool is_slow_ = false;
  Index marked_;
  std::set<Index> bases_;
  std::set<Index> late_bases_;
  Term newest_term_;  // of all leaders that have used the archive
  uint64_t wall_ms_max_ = 0;
};

}  // namespace keel::nodesim
