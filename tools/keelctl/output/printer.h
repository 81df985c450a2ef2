// Formats the replies of the cluster for each output format.
//
// `simple` and `json` are the same as in etcdctl 3.5, byte for byte. `table`, `fields` and
// `protobuf` exist where etcdctl has them. Every function is pure: it takes a reply and a style and
// returns the text with its last newline, or UNIMPLEMENTED if the format does not support this
// reply. Any thread may call them.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/keel/kv.pb.h"
#include "base/result.h"

namespace keel::ctl {

namespace pb = etcdserverpb;

enum class Format : uint8_t { kSimple, kJson, kTable, kFields, kProtobuf, kCsv };
[[nodiscard]] std::optional<Format> FormatNamed(std::string_view name);

struct Style {
  Format format = Format::kSimple;
  bool hex = false;  // write keys and values as \x61\x62, and member ids in JSON as hexadecimal
  bool value_only = false;  // omit the keys
};

using Printed = Result<std::string>;

// The functions that write one reply in each format. An empty function means that the format is not
// supported.
struct OutputFormats {
  std::function<std::string()> simple;
  std::function<std::string()> json;
  std::function<std::string()> table;
  std::function<std::string()> fields;
  std::function<std::string()> protobuf;
  std::function<std::string()> csv;
};
[[nodiscard]] Printed Show(const Style& style, const OutputFormats& formats);
// Fails for the other formats. A command calls it first if it must not write and then fail.
[[nodiscard]] Printed CheckSimpleOrJson(const Style& style);

// ---- keys ----
[[nodiscard]] Printed PrintPut(const Style& style, const pb::PutResponse& answer);
[[nodiscard]] Printed PrintGet(const Style& style, const pb::RangeResponse& answer);
[[nodiscard]] Printed PrintDelete(const Style& style, const pb::DeleteRangeResponse& answer);
[[nodiscard]] Printed PrintTxn(const Style& style, const api::TxnResponse& answer);
[[nodiscard]] Printed PrintWatch(const Style& style, const pb::WatchResponse& answer);

// ---- leases ----
[[nodiscard]] Printed PrintGrant(const Style& style, const pb::LeaseGrantResponse& answer);
[[nodiscard]] Printed PrintRevoke(const Style& style, int64_t lease,
                                  const pb::LeaseRevokeResponse& answer);
[[nodiscard]] Printed PrintKeepAlive(const Style& style, const pb::LeaseKeepAliveResponse& answer);
[[nodiscard]] Printed PrintTimeToLive(const Style& style, const pb::LeaseTimeToLiveResponse& answer,
                                      bool keys);
[[nodiscard]] Printed PrintLeases(const Style& style, const pb::LeaseLeasesResponse& answer);

// ---- members ----
struct AddedMember {
  std::string name;
  std::string peer_urls;  // as on the command line
};
[[nodiscard]] Printed PrintMemberAdd(const Style& style, const AddedMember& added,
                                     const pb::MemberAddResponse& answer);
[[nodiscard]] Printed PrintMemberRemove(const Style& style, uint64_t member,
                                        const pb::MemberRemoveResponse& answer);
[[nodiscard]] Printed PrintMemberUpdate(const Style& style, uint64_t member,
                                        const pb::MemberUpdateResponse& answer);
[[nodiscard]] Printed PrintMemberPromote(const Style& style, uint64_t member,
                                         const pb::MemberPromoteResponse& answer);
[[nodiscard]] Printed PrintMemberList(const Style& style, const pb::MemberListResponse& answer);

// ---- endpoints ----
struct EndpointHealth {
  std::string endpoint;
  bool healthy = false;
  std::string took;
  std::string error;
};
struct EndpointStatus {
  std::string endpoint;
  pb::StatusResponse status;
};
struct EndpointHash {
  std::string endpoint;
  pb::HashKVResponse hash;
};
// The simple format shows only healthy endpoints; the caller prints the others on standard error.
[[nodiscard]] Printed PrintHealth(const Style& style, const std::vector<EndpointHealth>& all);
[[nodiscard]] Printed PrintStatus(const Style& style, const std::vector<EndpointStatus>& all);
[[nodiscard]] Printed PrintHash(const Style& style, const std::vector<EndpointHash>& all);
[[nodiscard]] Printed PrintMoveLeader(const Style& style, uint64_t from, uint64_t to,
                                      const pb::MoveLeaderResponse& answer);
[[nodiscard]] Printed PrintAlarms(const Style& style, const pb::AlarmResponse& answer);

// ---- users and roles ----
[[nodiscard]] Printed PrintAuthStatus(const Style& style, const pb::AuthStatusResponse& answer);
[[nodiscard]] Printed PrintUser(const Style& style, const std::string& name,
                                const pb::AuthUserGetResponse& answer);
[[nodiscard]] Printed PrintRole(const Style& style, const std::string& name,
                                const pb::AuthRoleGetResponse& answer);
// Prints a list of users or roles.
[[nodiscard]] Printed PrintNames(const Style& style, const std::vector<std::string>& names,
                                 const google::protobuf::Message& answer);
// Prints a reply without content. `simple` is the line for the simple format.
[[nodiscard]] Printed PrintDone(const Style& style, const std::string& simple,
                                const google::protobuf::Message& answer);

// Returns the end of the range of all keys that begin with `prefix`.
[[nodiscard]] std::string PrefixEnd(std::string prefix);

}  // namespace keel::ctl
