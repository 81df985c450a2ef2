// A simulated member: a disk that survives, and a process that can be killed and started again.
//
// The process consists of four executors, a transport and a Node. Kill ends it like a power
// failure: waiting tasks never run, callbacks are never called, and the seed decides which unsynced
// data the disk keeps. A SimCluster owns the member. One thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/node/node.h"
#include "server/node/storage/level_engine_storage.h"
#include "tests/support/node/network.h"
#include "tests/support/node/sim_engine_storage.h"
#include "tests/support/node/world.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::node_test {

class SimDns;
class SimTcp;
class TcpTransport;

class SimMember {
 public:
  struct Options {
    World* world = nullptr;
    Network* network = nullptr;
    // If both are set, the member runs the real peer transport on them.
    SimTcp* tcp = nullptr;
    SimDns* dns = nullptr;
    uint64_t number = 1;  // distinguishes the members of one world
    uint64_t wall_ahead_us = 0;
    node::NodeOptions node;
    // Uses LevelDB on the simulated disk, without a background thread of its own. If false, the
    // state is kept in memory.
    bool level_engine = false;
    // Called at each start; may change the environment of the node.
    std::function<void(SimMember*, node::Node::Environment*)> on_environment;
    // Called at each start when the node has read its files but does not run yet.
    std::function<void(SimMember*)> on_opened;
  };
  explicit SimMember(Options options);
  ~SimMember();

  // Creates the directory and a new member id if there is no directory.
  [[nodiscard]] Result<std::unique_ptr<node::MemberFiles>> OpenFiles();
  // Creates the directory and saves the initial config, as a finished bootstrap does.
  Status Install(const raft::Config& config, const node::Membership& membership);
  // Creates the directory of a member that has not received a config yet.
  Status InstallAsJoiner();

  Status Start();
  // Sets node::NodeOptions::force_new_cluster for all later starts.
  void SetForcesNewCluster(bool forces) { forces_new_cluster_ = forces; }
  // Sets node::NodeOptions::void_entry for all later starts.
  void SetVoidEntry(std::optional<raft::Position> entry) { void_entry_ = entry; }
  // Sets the program version for all later starts.
  void SetProgramVersion(node::ProgramVersion program_version) {
    program_version_ = std::move(program_version);
  }
  [[nodiscard]] const node::ProgramVersion& program_version() const { return program_version_; }
  // `tune` is called at all later starts, when the directory is open, and may change the options.
  using Tune = std::function<void(node::NodeOptions*, kv::LevelOptions*)>;
  void SetTune(Tune tune) { tune_ = std::move(tune); }
  // Simulates a power failure of this member's machine, with a random loss of unsynced data.
  void Kill();
  // Simulates a power failure with the given loss.
  void KillWith(const simfs::Loss& loss);
  // Kills only the process, so the disk keeps everything that was written.
  void KillProcess() { KillWith({.mode = simfs::LossMode::kNothing}); }
  // Returns a random loss that is possible for this disk now.
  [[nodiscard]] simfs::Loss AnyLossNow();
  // Asks the node to stop, and runs the world until it has stopped.
  Status StopCleanly();
  // Together these do the same as StopCleanly: call EndStopped once HasStopped returns true.
  void BeginStop();
  [[nodiscard]] bool HasStopped() const { return has_stopped_; }
  void EndStopped();

  [[nodiscard]] bool IsUp() const { return node_ != nullptr; }
  // Returns whether a peer has refused this process because the member was removed.
  [[nodiscard]] bool IsRefusedAsRemoved() const;
  [[nodiscard]] node::Node& node() { return *node_; }
  [[nodiscard]] NodeId id() const { return id_; }
  [[nodiscard]] simfs::SimulatedFileSystem& files() { return files_; }
  [[nodiscard]] SimEngineStorage& states() { return states_; }
  [[nodiscard]] uint64_t starts() const { return starts_; }
  [[nodiscard]] const Status& failure() const { return failure_; }
  [[nodiscard]] const std::vector<raft::Notice>& notices() const { return notices_; }
  // Stalls the executor that writes the log, as a stalled disk would.
  void SetDiskStalled(bool stalled) { wal_role_->SetStalled(stalled); }
  // Sets how long each task of the log's executor takes.
  void SetDiskPace(SimExecutor::Pace pace) { wal_role_->SetPace(pace); }
  // Pauses the whole process, while its clocks continue.
  void SetPaused(bool paused);
  [[nodiscard]] bool is_paused() const { return is_paused_; }
  [[nodiscard]] SimClock& clock() { return clock_; }
  // Runs `task` after all tasks that the log's executor has now. Requires IsUp().
  void AfterDisk(Task task);
  // Deletes the whole state, as an operator would. The member must be down.
  Status LoseState();
  void SetApplyStalled(bool stalled) { apply_role_->SetStalled(stalled); }
  void SetPoolStalled(bool stalled) { pool_role_->SetStalled(stalled); }
  // Calls Node::CheckInvariants between the tasks of this process. Tests with long queues cannot
  // afford that. Requires IsUp().
  void CheckBetweenTasks();

 private:
  [[nodiscard]] Status OpenNode();
  void MakeTransport(const node::MemberFiles& files, node::Node::Environment* environment);
  void EndRoles();

  const Options options_;
  SimClock clock_;
  Prng prng_;
  simfs::SimulatedFileSystem files_;
  SimEngineStorage states_;
  std::unique_ptr<node::LevelEngineStorage> level_states_;
  NodeId id_;
  bool is_paused_ = false;
  bool forces_new_cluster_ = false;
  std::optional<raft::Position> void_entry_;
  node::ProgramVersion program_version_;
  Tune tune_;
  bool has_stopped_ = false;
  Status stopped_with_;
  uint64_t starts_ = 0;
  Status failure_;
  std::vector<raft::Notice> notices_;

  std::unique_ptr<SimExecutor> node_role_;
  std::unique_ptr<SimExecutor> wal_role_;
  std::unique_ptr<SimExecutor> apply_role_;
  std::unique_ptr<SimExecutor> pool_role_;
  std::unique_ptr<SimExecutor> transfer_role_;
  std::unique_ptr<SimTransport> transport_;
  std::unique_ptr<TcpTransport> tcp_transport_;
  std::unique_ptr<node::Node> node_;
};

}  // namespace keel::node_test
