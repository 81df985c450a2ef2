// The simulated world of one seed: hosts, network, clients, clock and checker, and the loop that
// processes events.
//
// The world owns all of these and passes events between them. The nemesis decides which faults
// happen, the liveness phase what must be true after them, and the checker whether a rule is
// broken. One thread; worlds share no data.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/sim/raft/clients.h"
#include "tests/sim/raft/host.h"
#include "tests/sim/raft/network.h"
#include "tests/sim/raft/phases.h"
#include "tests/sim/raft/profile.h"
#include "tests/sim/raft/trace.h"
#include "tests/support/raft/invariants.h"

namespace keel::sim {

class World;

// Receives events of a world and acts on it from outside.
class Actor {
 public:
  virtual ~Actor() = default;
  virtual void OnPhaseBegun(Phase phase) = 0;
  virtual void OnChanged(const raft::ConfigChangeResult& result) = 0;
  virtual void OnTransferred(NodeId leader, const raft::TransferResult& result) = 0;
  // kNemesis, kStrike, kFaultEnds, kWatch.
  virtual void OnActorEvent(const Event& event) = 0;
};

class World final : public HostListener, public PhaseListener {
 public:
  // `trace_log` may be null. The profile is copied; the trace log must outlive the world.
  World(const Profile& profile, TraceLog* trace_log);

  void SetActor(Actor* actor) { actor_ = actor; }
  // Runs until the time `until`. Returns false if it stopped earlier because a rule was broken.
  bool RunUntil(Micros until);
  void StartClients();
  void StopClients() { clients_run_ = false; }

  // Adds and starts a host with an empty disk and no config.
  Host& AddJoiner();

  [[nodiscard]] Micros now() const { return context_.now; }
  [[nodiscard]] const Profile& profile() const { return profile_; }
  [[nodiscard]] const std::vector<std::unique_ptr<Host>>& hosts() const { return hosts_; }
  [[nodiscard]] Host& HostAt(Slot slot) { return *hosts_[slot]; }
  [[nodiscard]] Host& HostOf(NodeId id) { return *hosts_[id.value() - 1]; }
  [[nodiscard]] Network& network() { return network_; }
  [[nodiscard]] Clients& clients() { return clients_; }
  [[nodiscard]] PhaseTracker& phases() { return phases_; }
  [[nodiscard]] raft::ClusterChecker& checker() { return checker_; }
  [[nodiscard]] uint64_t trace_hash() const { return trace_.value(); }
  // The reachable leader of the latest term, or null.
  [[nodiscard]] Host* Leader();
  void Schedule(EventKind kind, Micros delay, uint64_t argument = 0);
  void Log(const std::string& line);

  // ---- HostListener ----
  void OnWritten(OpId op, Index index, const KvState::Result& result) override;
  void OnWriteRefused(OpId op) override;
  void OnWriteUnknown(OpId op) override;
  void OnRead(OpId op, Index state_index, const KvState::Cell& cell) override;
  void OnReadRefused(OpId op) override;
  void OnApplied(NodeId replica, const raft::Entry& entry, const KvState& state) override;
  void OnChanged(const raft::ConfigChangeResult& result) override;
  void OnTransferred(NodeId leader, const raft::TransferResult& result) override;
  // ---- PhaseListener ----
  void OnPhaseBegun(Phase phase) override;

 private:
  Host& AddHost(raft::SnapshotMeta base);
  void Dispatch(const Event& event);

  const Profile profile_;
  TraceLog* trace_log_;
  Prng prng_;
  EventQueue queue_;
  Network network_;
  raft::ClusterChecker checker_;
  PhaseTracker phases_;
  TraceHash trace_;
  HostContext context_;
  std::vector<std::unique_ptr<Host>> hosts_;
  Clients clients_;
  bool clients_run_ = false;
  Actor* actor_ = nullptr;
  // by index: the hash of the first replica that applied this entry
  std::vector<uint64_t> state_hashes_;
};

}  // namespace keel::sim
