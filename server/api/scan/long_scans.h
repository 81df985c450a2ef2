// Sends the output of the scans that have started, and runs their further slices.
//
// The slices run on executors with low priority, where the scans take turns. After each slice a
// scan returns to the client thread. There it ends if its client has left, and waits while the
// client thread has no room for its output. A scan that has waited too long fails, because its view
// keeps deleted data on the disk.
//
// Belongs to the client thread, which must be closed before this object is destroyed.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "net/lifetime_token.h"
#include "server/api/call/context.h"
#include "server/api/call/reply.h"
#include "server/api/scan/scan.h"

namespace keel::server_api {

// The memory that the scans of all client threads take together. Any thread may use it.
struct ScanMemory {
  std::atomic<uint64_t> last_id = 0;
  std::atomic<size_t> held_bytes = 0;       // of all long scans and their outboxes
  std::atomic<uint64_t> privileged_id = 0;  // the scan that may grow although memory is short
  std::atomic<size_t> parked_bytes = 0;     // of the requests of clients that do not read
};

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

// The error for a request that cannot wait until its client reads earlier replies.
[[nodiscard]] Status UnreadReplies();

class LongScans {
 public:
  class Owner {
   public:
    // Takes a waiting request out of the admission queue. Returns its size, or 0 if too many wait.
    [[nodiscard]] virtual size_t Park(const Reply& reply) = 0;
    // Called once for each Add, perhaps within it. `parked_bytes` is the result of Park, or 0.
    virtual void OnEnded(const Reply& reply, size_t parked_bytes) = 0;

   protected:
    ~Owner() = default;
  };
  LongScans(ContextPtr context, const std::vector<Executor*>& executors, ScanMemory* memory,
            Owner* owner);

  // Takes a scan after its first slice.
  void Add(const Reply& reply, std::unique_ptr<ScanWork> work);
  [[nodiscard]] bool is_short_of_memory() const;

 private:
  struct Running {
    Reply reply;
    std::unique_ptr<ScanWork> work = nullptr;  // null while a slice runs
    std::deque<Payload> outbox = {};           // pieces that the client thread has not taken yet
    size_t outbox_bytes = 0;
    size_t held_bytes = 0;  // of the scan, after its last slice
    bool grows = false;     // that slice has increased held_bytes
    uint64_t progress_us = 0;
    bool has_continued = false;  // it has had a slice after its first
    size_t parked_bytes = 0;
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
  [[nodiscard]] bool HasMemory(uint64_t id, const Running& running);
  void PostSlice(uint64_t id, Running* running);
  void End(Iterator at, Status status);
  void CheckLater();
  void Check(uint64_t id);

  const ContextPtr context_;
  Owner* const owner_;
  ScanMemory* const memory_;
  std::vector<Worker> workers_;
  std::map<uint64_t, Running> running_;
  bool is_checking_ = false;
  net::LifetimeToken alive_;
};

}  // namespace keel::server_api
