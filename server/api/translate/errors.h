// Translates the outcomes of the store and the node into the errors that clients get, which
// api/errors/list.h lists. Pure functions; any thread may call them.
#pragma once

#include <string>

#include "api/errors/list.h"
#include "base/status.h"
#include "kv/command/error.h"
#include "kv/command/outcome.h"
#include "raft/config.h"
#include "raft/io.h"
#include "server/node/messages/outcome.h"

namespace keel::server_api {

using keel::StatusOf;
// kNone becomes OK.
[[nodiscard]] Status StatusOf(kv::KvError error);
// An error about one key names it, in its message and in its details.
[[nodiscard]] Status StatusOf(const kv::Outcome& outcome);
[[nodiscard]] Status StatusOf(const node::Dropped& dropped);
[[nodiscard]] Status StatusOf(const node::Unknown& unknown);
[[nodiscard]] Status StatusOf(raft::ConfigRefusal refusal);
[[nodiscard]] Status StatusOf(raft::ReadRefusal refusal);

// Marks a refusal that a session has recorded as the result of a write.
[[nodiscard]] Status AsRecorded(const Status& refusal);
// Returns kTooManyRequests with the reason after its message.
[[nodiscard]] Status TooManyRequests(const std::string& reason);
// For errors that etcd's clients do not know, such as a failed disk: returns UNKNOWN with the
// original message, as etcd does. INTERNAL would make some clients retry for ever.
[[nodiscard]] Status Unmapped(const Status& failure);
// For a failed read of the store. DATA_LOSS becomes UNAVAILABLE, so that the client tries again:
// other members have the value, and this one fetches it from them. Other errors are unmapped.
[[nodiscard]] Status ReadFailure(const Status& failure);
// The failure as Go's gRPC library writes it: etcd's clients compare the reason for which a watch
// is canceled with such texts.
[[nodiscard]] std::string GoErrorText(const Status& failure);
// etcd's locks and elections use an internal client, which keeps the message of an error and
// replaces its code by UNKNOWN. UNAVAILABLE stays the same, because it makes clients try another
// member. The details stay too.
[[nodiscard]] Status AsEtcdClientError(const Status& failure);

}  // namespace keel::server_api
