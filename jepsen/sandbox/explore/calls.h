// Reads the requests that pass the proxy: which of them are calls of the program, what they do to
// the data, and how a report shows them. Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace keel::jepsen::explore {

inline constexpr std::string_view kRangePath = "/etcdserverpb.KV/Range";
inline constexpr std::string_view kKeelTxnPath = "/keel.api.KV/Txn";
inline constexpr std::string_view kWatchPath = "/etcdserverpb.Watch/Watch";
inline constexpr std::string_view kLockPath = "/v3lockpb.Lock/Lock";
inline constexpr std::string_view kGrantPath = "/etcdserverpb.Lease/LeaseGrant";
inline constexpr std::string_view kRevokePath = "/etcdserverpb.Lease/LeaseRevoke";
inline constexpr std::string_view kKeepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";

enum class Access : uint8_t {
  kBackground,  // a library's own request, such as a probe
  kRenewal,     // of a lease or a claim
  kRead,
  kWrite,
  kWatch,
};

struct Request {
  Access access = Access::kBackground;
  // The operations without their keys, such as "add+put". A fault finds its call by this.
  std::string name = {};
  std::string keys = {};  // the operations with their keys, but without values
  std::string text = {};  // the operations with their keys and values
  // The member replies only after another client has acted, as for a lock.
  bool may_block = false;
  int64_t start_revision = 0;  // of a watch

  [[nodiscard]] bool is_call() const { return access >= Access::kRead; }
};

// `path` is that of the gRPC method. A request that cannot be parsed is left to the member.
[[nodiscard]] Request ReadRequest(std::string_view path, const std::string& bytes);
// Returns the part of a reply that a reader of the report needs, which is often nothing.
[[nodiscard]] std::string DescribeReply(std::string_view path, const std::string& bytes);
[[nodiscard]] bool HasFoundNoTask(std::string_view path, const std::string& reply);

}  // namespace keel::jepsen::explore
