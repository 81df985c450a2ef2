// The leases, claims and keys with a TTL that the program holds. They all end when it stops
// renewing them. Use it on the run's thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "jepsen/sandbox/explore/member.h"
#include "jepsen/sandbox/explore/proxy.h"

namespace keel::api {
class TxnRequest;
class TxnResponse;
}  // namespace keel::api

namespace keel::jepsen::explore {

class Holdings {
 public:
  // A holding that lasts longer than `wait_max` is called long, because no run can wait for it.
  explicit Holdings(Duration wait_max) : wait_max_(wait_max) {}

  // Learns from the newest reply of an exchange of the program. If the program never gets that
  // reply, it does not know of its claim.
  void Note(const Exchange& exchange, bool is_reply_lost);

  // These three leave out the long ones.
  [[nodiscard]] bool empty() const { return End() == Time(); }
  // The time at which the last one ends, if none is renewed.
  [[nodiscard]] Time End() const;
  [[nodiscard]] Duration longest() const { return longest_; }
  // Describes a holding that has lasted longer than `wait_max`, or is empty.
  [[nodiscard]] const std::string& too_long() const { return too_long_; }

  // A short lease or claim stands for an owner. The others may also stand for data with an expiry.
  enum class Which : uint8_t { kAll, kShort, kOwnership, kOthers };
  // Forgets these holdings, and describes them. With a member, it first ends them there. That fails
  // if the program's user may not do so.
  Result<std::vector<std::string>> Take(Which which, Member* member);
  [[nodiscard]] bool HasClaim() const;
  [[nodiscard]] bool has_taken_key() const { return has_taken_key_; }
  // Describes a long holding that has been ended early, or is empty.
  [[nodiscard]] const std::string& ended_long() const { return ended_long_; }
  // Ends the claims that the program does not know of. Returns whether there were any.
  bool EndLostClaims(Member* member);

 private:
  enum class Kind : uint8_t { kLease, kClaim, kKey };
  struct Id {
    Kind kind = Kind::kLease;
    std::string name = {};  // the queue or the key
    int64_t number = 0;     // the lease or the task
    auto operator<=>(const Id&) const = default;
  };
  struct Holding {
    Duration duration{};
    Time end = {};
    int64_t claim = 0;
    bool is_lost = false;
  };

  void Add(const Id& id, Holding holding);
  void NoteTxn(const api::TxnRequest& request, const api::TxnResponse& reply, bool is_reply_lost);
  [[nodiscard]] static std::string Describe(const Id& id, Duration duration);
  Status EndNow(const Id& id, const Holding& holding, Member* member);

  const Duration wait_max_;
  std::map<Id, Holding> holdings_;
  Duration longest_{};
  std::string too_long_;
  std::string ended_long_;
  bool has_taken_key_ = false;
};

}  // namespace keel::jepsen::explore
