// Sends the output of the scans that have started, and runs their further slices.
//
// The slices run on executors with low priority, where their users take turns. After each slice a
// scan returns to the client thread. There it ends if its client has left, and waits while the
// client thread has no room for its output. A scan that has waited too long fails, because its view
// keeps deleted data on the disk.
//
// Belongs to the client thread, which must be closed before this object is destroyed.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "net/lifetime_token.h"
#include "server/api/call/context.h"
#include "server/api/call/reply.h"
#include "server/api/scan/scan.h"

namespace keel::server_api {

// A scan with its view, and the result of its last slice. It moves between the executors.
class ScanWork {
 public:
  explicit ScanWork(std::unique_ptr<Scan> scan) : scan_(std::move(scan)) {}

  void Start(ViewPtr view);
  // Releases the scan and the view if this slice is the last.
  void RunSlice(const Slice::Options& options);
  [[nodiscard]] bool has_ended() const { return scan_ == nullptr; }
  [[nodiscard]] size_t held_bytes() const { return has_ended() ? 0 : scan_->held_bytes(); }

  Status status;
  Scan::Output output;

 private:
  ViewPtr view_;
  std::unique_ptr<Scan> scan_;
};

class LongScans {
 public:
  // The scans of all client threads share this.
  struct Shared {
    FairTurn privilege;  // of the one scan that may grow outside the budget
  };
  class Owner {
   public:
    // Called once for each Add, perhaps within it.
    virtual void OnEnded(const Reply& reply) = 0;

   protected:
    ~Owner() = default;
  };
  LongScans(ContextPtr context, const std::vector<Executor*>& executors, Shared* shared,
            Owner* owner);

  // Takes a scan after its first slice.
  void Add(const Reply& reply, std::unique_ptr<ScanWork> work);

 private:
  struct Running {
    Reply reply;
    Reservation memory;
    std::unique_ptr<ScanWork> work = nullptr;  // null while a slice runs
    std::deque<Payload> outbox = {};           // pieces that the client thread has not taken yet
    size_t outbox_bytes = 0;
    size_t held_bytes = 0;  // of the scan, after its last slice
    uint64_t progress_us = 0;
    size_t next_bytes = 0;  // the reservation that it needs for its next slice
    bool has_output = false;
    bool is_short = false;  // it lacks the memory for its next slice
    bool awaits_privilege = false;
    std::optional<uint64_t> privileged_since_us = {};
    bool is_parked = false;  // it has left the admission queue
  };
  struct Worker {
    Executor* executor = nullptr;
    size_t slices = 0;  // that run or wait there
  };
  using Iterator = std::map<uint64_t, Running>::iterator;

  void OnSlice(uint64_t id, std::unique_ptr<ScanWork> work);
  // Does what is possible now: sends pieces, ends the call, or posts the next slice.
  void Continue(uint64_t id);
  void Flush(Running* running);
  [[nodiscard]] uint64_t LimitFactor() const;
  [[nodiscard]] Status CountSlice(Running* running);
  // Returns false if the scan must wait for memory.
  [[nodiscard]] bool ReserveNextSlice(uint64_t id, Running* running);
  void OnPrivilege(uint64_t id, const std::string& consumer);
  void GiveUpPrivilege(Running* running);
  void ForEachScan(void (LongScans::*visit)(uint64_t id));
  void PostSlice(uint64_t id, Running* running);
  void End(Iterator at, Status status);
  void CheckLater();
  void Check(uint64_t id);

  const ContextPtr context_;
  Owner* const owner_;
  Shared* const shared_;
  std::vector<Worker> workers_;
  std::map<uint64_t, Running> running_;
  uint64_t last_id_ = 0;
  bool is_checking_ = false;
  bool awaits_memory_ = false;  // some scan does
  net::LifetimeToken alive_;
};

}  // namespace keel::server_api
