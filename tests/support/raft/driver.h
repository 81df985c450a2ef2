// Drives one Raft core in a test: it carries out each output of the core as raft/io.h describes it.
//
// The driver owns the core and its disk, and keeps the work that the core has requested. A derived
// class decides when a piece of this work is done and what fails: it calls CompleteWrite,
// ApplyCommitted, MakeSnapshot and FetchEntries in the order that it wants. It also provides the
// network and the state machine, and passes results on to the clients. The disk survives a crash;
// the core and all waiting work do not. Every event is reported to the cluster's checker. One
// thread.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "raft/raft.h"
#include "tests/support/raft/disk.h"
#include "tests/support/raft/inspector.h"
#include "tests/support/raft/invariants.h"

namespace keel::raft {

class Driver {
 public:
  // Messages that the driver sends once the write `after` is durable.
  struct DelayedMessages {
    PersistId after;
    std::vector<Message> messages;
  };

  // The checker must outlive the driver.
  Driver(NodeId id, Disk disk, ClusterChecker* checker);
  virtual ~Driver() = default;
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  [[nodiscard]] NodeId id() const { return id_; }
  [[nodiscard]] bool IsUp() const { return core_ != nullptr; }
  // Requires IsUp().
  [[nodiscard]] const Raft& core() const { return *core_; }
  [[nodiscard]] const Disk& disk() const { return disk_; }
  // When the core needs its next Tick.
  [[nodiscard]] Instant wake_at() const { return out_.wake_at; }
  [[nodiscard]] const std::deque<DelayedMessages>& delayed() const { return delayed_; }
  [[nodiscard]] const std::deque<Entry>& to_apply() const { return to_apply_; }

  // ---- start, crash and faults of the disk ----
  // Starts a core from the disk. `state` describes the state machine that the member has kept. If
  // the log ends before this state, a new log begins after it.
  void StartCore(const Options& options, const SnapshotMeta& state, TraceSink* sink);
  // Stops the core. Its waiting writes are lost, or with a `prng`, a random part of them survives.
  void StopCore(Prng* prng = nullptr);
  // These require !IsUp(). For `is_marked`, see Disk::LoseEntriesFrom.
  void LoseEntriesFrom(Index from, bool is_marked);
  void WipeDisk();

  // ---- steps; these and all below require IsUp() ----
  // Adds an event to the inputs of the next step.
  void AddInput(Instant now, Event event);
  [[nodiscard]] bool HasInputs() const { return !inputs_.empty(); }
  // Passes all inputs to the core in one step. The derived class may look at the output before
  // HandleOutput moves its contents, and afterwards passes on the results for clients.
  const Output& StepCore();
  void HandleOutput();
  // Lets a timer expire before its time. Does nothing if the core has no such timer in its role.
  void Expire(Timer timer);

  // ---- work that the core has requested ----
  // Completes the oldest waiting write. Requires disk().HasWaiting().
  void CompleteWrite();
  // Applies the next committed entries, `count_max` at most.
  void ApplyCommitted(size_t count_max);
  void MakeSnapshot(NodeId peer);
  void FetchEntries(const EntriesWanted& wanted);
  // Drops the log up to `index`. Does nothing if that is not possible now.
  void CompactLog(Index index);

 protected:
  // Returns the metadata of a snapshot of the current state, or nothing if the core cannot describe
  // this state now.
  [[nodiscard]] std::optional<SnapshotMeta> DescribeState() const;
  [[nodiscard]] ClusterChecker& checker() const { return *checker_; }

 private:
  // ---- order and time ----
  // Passes an event to the core, at once or later.
  virtual void Feed(Event event) = 0;
  // New work waits. By default the derived class notices this itself.
  virtual void OnWriteWaiting(const Persist& /*write*/) {}
  virtual void OnApplyWaiting() {}
  virtual void OnSnapshotWanted(const SnapshotWanted& wanted) = 0;
  virtual void OnEntriesWanted(const EntriesWanted& wanted) = 0;

  // ---- network, state machine and clients ----
  virtual void Send(Message message) = 0;
  [[nodiscard]] virtual Index applied() const = 0;
  virtual void Apply(const Entry& entry) = 0;
  // Keeps a copy of the state machine, which the next InstallSnapshot to a peer refers to.
  virtual void KeepSnapshot(const SnapshotMeta& meta) = 0;
  // Replaces the state machine by the received snapshot, which is now durable.
  virtual void InstallSnapshot(const SnapshotMeta& meta) = 0;
  // The state machine has reached the read's index.
  virtual void AnswerRead(const ReadReady& ready) = 0;

  void SendChecked(Message message);
  void OnDurable(const Persist& done);
  void AnswerReads();

  const NodeId id_;
  ClusterChecker* checker_;
  Disk disk_;
  std::unique_ptr<Raft> core_;
  std::vector<Input> inputs_;
  Output out_;
  std::deque<DelayedMessages> delayed_;
  std::deque<Entry> to_apply_;
  std::vector<ReadReady> reads_;  // wait until the state machine has reached their index
};

}  // namespace keel::raft
