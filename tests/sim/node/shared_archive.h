// The archive of a simulated cluster: a disk that all members have mounted, and one archiver beside
// each member's process.
//
// The disk belongs to a separate machine. If a member dies, its writes stay there, synced or not;
// the machine itself may also lose power. The disk can be slow, full or failing, and a leader can
// be killed between two of its file operations. Its listings are late, and an upload that has
// failed may still arrive. This class remembers what the cluster has recorded and reported as
// archived, so that the checks can demand it. One thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "server/backup/archiver/archive_source.h"
#include "server/backup/archiver/archiver.h"
#include "server/backup/store/directory_store.h"
#include "tests/sim/node/profile.h"
#include "tests/sim/node/timeline.h"
#include "tests/sim/raft/phases.h"
#include "tests/support/backup/unreliable_store.h"
#include "tests/support/node/sim_member.h"
#include "tests/support/raft/invariants.h"

namespace keel::nodesim {

class SharedArchive {
 public:
  static constexpr uint64_t kCluster = 7;
  static constexpr std::string_view kMount = "/mount";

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
  // Returns the newest record of the catalogue that any member has applied.
  [[nodiscard]] const kv::ArchiveRecord& record();
  // The last index that any leader has reported as restorable.
  [[nodiscard]] Index shipped() const { return shipped_; }
  // Returns an object that was stored twice with different bytes, or an empty text.
  [[nodiscard]] const std::string& changed_object() const { return faults_.changed_object; }

 private:
  struct Process;

  [[nodiscard]] simfs::Fault OnOperation(const simfs::Operation& operation);
  [[nodiscard]] Process* Current();
  void OnLine(const std::string& line);
  void Watch();
  void FollowSettings();
  void WatchHandOver(NodeId id, Process* process);
  [[nodiscard]] server::Archiver::Options ArchiverOptions(NodeId member);

  const Options options_;
  Prng prng_;
  simfs::SimulatedFileSystem disk_;
  backup::StoreFaults faults_;
  backup::UnreliableStore store_{
      std::make_shared<backup::DirectoryStore>(
          backup::DirectoryStore::Options{.files = &disk_, .directory = std::string(kMount)}),
      &faults_};
  std::map<NodeId, std::unique_ptr<Process>> processes_;
  uint32_t errors_per_mille_ = 0;
  bool is_slow_ = false;
  kv::ArchiveRecord record_;
  Index shipped_;
};

}  // namespace keel::nodesim
