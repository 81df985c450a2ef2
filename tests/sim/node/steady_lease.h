// A lease that its holder renews on time during the whole run. No fault may end it.
//
// The holder renews four times per TTL through a random member. If that member does not reply until
// the next renewal is due, the holder asks all members, so every leader hears of it in time. One
// thread.
#pragma once

#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class SteadyLease {
 public:
  explicit SteadyLease(RequestTracker* tracker) : tracker_(tracker) {}
  void Start();

 private:
  void Grant();
  void Renew();
  void RenewAt(node_test::SimMember* member);

  RequestTracker* const tracker_;
  bool is_granted_ = false;
  uint64_t sent_us_ = 0;     // when the last renewal began
  bool is_renewed_ = false;  // that renewal has succeeded
};

}  // namespace keel::nodesim
