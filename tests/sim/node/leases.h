// Lease holders: each one takes a lease, attaches a key to it, renews it for a while, and lets it
// expire.
//
// A lease must last at least its TTL, counted from the start of the last successful renewal, even
// if the leader changes or clocks drift within the allowed limit. And every lease must expire in
// the end. One thread.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "tests/sim/node/request_tracker.h"
#include "tests/sim/raft/phases.h"

namespace keel::nodesim {

class Leases {
 public:
  Leases(RequestTracker* tracker, sim::PhaseTracker* phases) : tracker_(tracker), phases_(phases) {}
  void Start();
  // Some holders renew just when a leader appends the revocation of their lease.
  void OnAppended(std::span<const raft::Entry> entries);

  // Called after the clients have stopped. Returns the key whose lease has not expired yet, or an
  // empty string.
  [[nodiscard]] std::string WhyNotExpired() const;
  [[nodiscard]] uint64_t LongestUs() const;
  // Called when the revision history is complete.
  void Check() const;

 private:
  struct Holder {
    uint64_t number = 0;
    kv::LeaseId id;
    uint64_t ttl_s = 0;
    std::string key;
    bool is_tied = false;  // the put of its key has succeeded
    uint64_t renew_until_us = 0;
    uint64_t renewed_us = 0;  // when the last successful renewal began
  };
  struct Past {
    std::string key;
    uint64_t ttl_s = 0;
    uint64_t renewed_us = 0;
  };

  void Take(Holder* holder);
  void Tie(Holder* holder, uint64_t requested_us);
  void Renew(Holder* holder);
  void RenewLate(const Holder& holder);
  void LetGo(Holder* holder);
  void Await(Holder* holder);
  [[nodiscard]] bool IsGone(const std::string& key) const;
  [[nodiscard]] uint64_t PhaseKey(const Holder& holder) const { return 5'000 + holder.number; }

  RequestTracker* const tracker_;
  sim::PhaseTracker* const phases_;
  std::vector<std::unique_ptr<Holder>> holders_;
  std::vector<Past> past_;
};

}  // namespace keel::nodesim
