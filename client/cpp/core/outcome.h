// Interprets the end of one attempt: whether the server may have executed the request, and whether
// a retry can help.
//
// A member says both in the details of its error (docs/design/errors.md). Pure functions; any
// thread may call them.
#pragma once

#include <cstdint>
#include <string_view>

#include "api/errors/errors.h"
#include "base/status.h"
#include "client/cpp/core/raw.h"
#include "net/rpc/metadata.h"

namespace keel {

enum class Outcome : uint8_t {
  // The call has its result, or a refusal that its session has recorded.
  kFinal,
  // A retry would be refused again. That says nothing about other attempts of the same write.
  kRefused,
  // The request was certainly not executed. Another member, or the same one a little later, may
  // accept it.
  kNotDone,
  // Like kNotDone, and the member cannot be reached.
  kUnreachable,
  // Like kNotDone, and only another cluster may accept the request.
  kFenced,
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

// etcd sends no details, so this finds them from the message. It is the only code that reads the
// words of an error. A failure that has details, or that is not etcd's, stays as it is.
[[nodiscard]] Status RecognizeEtcdError(const Status& status);
// Returns the error for etcd's reason for cancelling a watch.
[[nodiscard]] Status RecognizeEtcdCancellation(std::string_view reason, bool is_at_creation);

[[nodiscard]] Outcome OutcomeOf(const Status& status, const net::Metadata& trailers);

// Returns whether the leader may have changed.
[[nodiscard]] bool IndicatesLeaderChange(const Status& status);
// Returns whether a member has sent this error, with this advice for a retry.
[[nodiscard]] bool AdvisesRetry(const Status& status, ErrorRetry retry);
// Returns whether a member has sent this result, as opposed to the transport or a proxy.
[[nodiscard]] bool IsReplyOfMember(const Status& status);
// Returns whether the client or the member has refused the other's certificate, or their TLS
// settings do not fit. The member has not read the request then, and a retry would fail again.
[[nodiscard]] bool IsTlsRefusal(const Status& status);
// Marks the failure of a request that never left the client, because no connection could be made.
[[nodiscard]] Status AsUnreachable(const Status& status);
// Returns whether AsUnreachable() has made this failure, or TLS has refused the connection.
[[nodiscard]] bool IsUnreachable(const Status& status);
// Returns whether a member has refused the token, or wants one.
[[nodiscard]] bool IsTokenRefusal(const Status& status);
// Returns whether the request itself may have caused the error. Such a call gets only a few
// attempts.
[[nodiscard]] bool IsAmbiguous(const Status& status);

// Returns an error for which IsOutcomeUnknown() is true.
[[nodiscard]] Status OutcomeUnknown(const Status& status);
// Returns OutcomeUnknown(status) for a write, and `status` unchanged for a read.
[[nodiscard]] Status OutcomeUnknownIfWrite(Retry retry, const Status& status);

}  // namespace keel
