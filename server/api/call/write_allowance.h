// How many bytes of puts a member may still send to the log before its disk is measured again.
//
// The NOSPACE alarm alone cannot protect a disk: it takes time to raise, and a put that it refuses
// is already in the log of every member. So the Quota (server/space/quota.h) renews this allowance
// at each measurement, and the Proposer holds puts back while it is used up. Any thread may use it.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <limits>

namespace keel::server_api {

class WriteAllowance {
 public:
  // The default sets no limit.
  struct Renewal {
    int64_t added_bytes = std::numeric_limits<int64_t>::max() / 2;
    int64_t saved_bytes_max = added_bytes;  // the allowance does not grow beyond this
  };
  void Renew(const Renewal& renewal) {
    int64_t bytes = bytes_;
    while (!bytes_.compare_exchange_weak(
        bytes, std::min(bytes + renewal.added_bytes, renewal.saved_bytes_max))) {
    }
  }

  // Returns false if nothing is left. A write may take more than is left, so that no write is too
  // large; later renewals pay that back.
  [[nodiscard]] bool Take(uint64_t bytes) {
    if (bytes_ <= 0) return false;
    bytes_ -= static_cast<int64_t>(bytes);
    return true;
  }

 private:
  std::atomic<int64_t> bytes_ = Renewal().added_bytes;
};

}  // namespace keel::server_api
