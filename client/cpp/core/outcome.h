// Interprets the end of one attempt: whether the server may have executed the request, and whether
// a retry can help.
//
// docs/reference/api.md describes the same rules for other clients ("The outcome of a write"). Pure
// functions; any thread may call them.
#pragma once

#include <cstdint>

#include "base/status.h"
#include "client/cpp/core/raw.h"
#include "net/rpc/metadata.h"

namespace keel {

enum class Outcome : uint8_t {
  // The call has its result, or an error that a retry would get again.
  kFinal,
  // The request was certainly not executed. Another member, or the same one a little later, may
  // accept it.
  kNotDone,
  // Like kNotDone, and the member cannot be reached.
  kUnreachable,
  // The request may have been executed.
  kUnknown,
  // Like kNotDone, and the session accepts the write when all earlier ones have ended.
  kSessionFull,
  // The server no longer has the session, or a clone of this process uses it. This attempt was not
  // executed.
  kSessionGone,
  // The request was probably executed, but its response is too large for the server to keep or for
  // this client to accept.
  kAnswerLost,
};

[[nodiscard]] Outcome OutcomeOf(const Status& status, const net::Metadata& trailers);

// Returns whether the leader may have changed.
[[nodiscard]] bool IndicatesLeaderChange(const Status& status);
// Returns whether the member is a learner, which does not serve this call.
[[nodiscard]] bool IndicatesLearner(const Status& status);
// Returns whether the address now leads to another cluster, which has refused the call unread.
[[nodiscard]] bool IndicatesOtherCluster(const Status& status);
// Returns whether a member has sent this result, as opposed to the transport or a proxy.
[[nodiscard]] bool IsReplyOfMember(const Status& status);
// Returns whether the client or the member has refused the other's certificate, or their TLS
// settings do not fit. The member has not read the request then, and a retry would fail again.
[[nodiscard]] bool IsTlsRefusal(const Status& status);
// Returns whether a member has refused the token, or wants one.
[[nodiscard]] bool IsTokenRefusal(const Status& status);
// Returns whether a member may have refused the request before it looked into the session. Such an
// error says nothing about other attempts of the same write.
[[nodiscard]] bool IsRefusalAtEntry(const Status& status);
// Returns whether the request itself may have caused the error. Such a call gets only a few
// attempts.
[[nodiscard]] bool IsAmbiguous(const Status& status);

// Returns an error for which IsOutcomeUnknown() is true.
[[nodiscard]] Status OutcomeUnknown(const Status& status);
// Returns OutcomeUnknown(status) for a write, and `status` unchanged for a read.
[[nodiscard]] Status OutcomeUnknownIfWrite(Retry retry, const Status& status);

}  // namespace keel
