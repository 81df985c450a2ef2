// Describes what a request does, for admission, rate limits and the audit log.
//
// The keys of a transaction or a table come from the declarations in kv/command/traits.h. Other
// keys and all arguments are found by the names of the Protobuf fields, so a new method needs no
// code here. A summary never contains values, passwords or tokens. Pure functions; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kv/command/types.h"

namespace google::protobuf {
class Message;
}

namespace keel::server_api {

enum class RequestKind : uint8_t { kRead, kWrite, kAdmin };

// Each lane has its own admission queue, so a flood in one does not keep the others waiting. Urgent
// requests free space or locks, or let an operator repair the cluster. Local ones need no quorum.
enum class Lane : uint8_t { kReads, kWrites, kUrgent, kLocal };
inline constexpr std::string_view kLaneNames[] = {"reads", "writes", "urgent", "local"};

struct RequestClass {
  RequestKind kind = RequestKind::kAdmin;
  Lane lane = Lane::kUrgent;
  bool is_rate_limited = false;
};

struct MethodInfo {
  std::string path;  // for example "/etcdserverpb.KV/Put"
  RequestClass usual;
  bool is_txn = false;
  bool is_range = false;

  [[nodiscard]] static MethodInfo Of(std::string_view path);
  // The class of a transaction or a range depends on its content.
  [[nodiscard]] RequestClass Classify(const google::protobuf::Message& request) const;
};

struct KeyAccess {
  kv::KeyRange keys;
  bool reads = false;
  bool writes = false;

  // Returns whether the range contains a key that begins with `prefix`.
  [[nodiscard]] bool Touches(std::string_view prefix) const;
};

struct RequestSummary {
  std::string_view method;
  RequestClass request_class;
  std::string user;
  std::string address;
  std::vector<KeyAccess> keys;  // of a transaction: those of both branches
  // The users, roles, members, leases and revisions that the request names, by field.
  std::vector<std::pair<std::string_view, std::string>> arguments;

  // Fills `keys` and `arguments`.
  void Read(const google::protobuf::Message& request);
};

}  // namespace keel::server_api
