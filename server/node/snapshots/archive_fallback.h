// Decides when a member stops waiting for its peers, and rebuilds its store from the archive. It
// also keeps the archive's address in the member record, where it survives the store.
//
// The rebuilt store is older than the one that clients have seen, and no view may go back. So the
// node only records its decision, and ends with StoreNeedsArchive(). The next start does the work
// (member_recovery.h). docs/design/archive.md explains the design.
//
// The node owns the object, and it belongs to the node role.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "raft/raft.h"
#include "server/node/apply/state_machine.h"
#include "server/node/storage/record_writer.h"

namespace keel::node {

class ArchiveFallback {
 public:
  struct Options {
    const raft::Raft* core = nullptr;
    const StateMachine* machine = nullptr;
    RecordWriter* record = nullptr;
    bool can_rebuild = false;                      // whether the next start would try it
    Status last_failure;                           // of the rebuild that this start has tried
    std::function<bool()> is_archive_complete;     // see NodeEnvironment
    std::function<void(const Status&)> on_failed;  // final: the member must stop
    // Called once if the store is incomplete, and neither a peer nor an archive helps. May be null.
    std::function<void(const Status&)> on_stuck;
  };
  explicit ArchiveFallback(Options options) : options_(std::move(options)) {}

  // The node calls these two periodically, the first one only while its state is complete.
  void RecordAddress();
  void CheckStore(uint64_t now_ms);
  // A peer is sending a snapshot or values, so the wait begins anew.
  void OnPeerHelps() { waits_since_ms_.reset(); }
  // Ends the node. If the cause is a damaged store, the next start may rebuild it.
  void Fail(const Status& failure);

 private:
  [[nodiscard]] bool HasArchive() const;
  [[nodiscard]] std::optional<uint64_t> FindPatienceMs() const;
  void RequestRebuild();

  const Options options_;
  std::optional<uint64_t> waits_since_ms_;
  bool has_requested_ = false;
  bool has_reported_ = false;
};

}  // namespace keel::node
