#include "client/cpp/core/outcome.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "net/rpc/channel.h"

namespace keel {

namespace {

struct ErrorPattern {
  std::string_view words;
  Outcome outcome;
};

// The beginnings of server errors, with the outcome that each one means for the request.
constexpr auto kErrorPatterns = std::to_array<ErrorPattern>({
    {"etcdserver: no leader", Outcome::kNotDone},
    {"etcdserver: leader changed", Outcome::kNotDone},
    {"etcdserver: not leader", Outcome::kNotDone},
    {"etcdserver: too many requests", Outcome::kNotDone},
    {"etcdserver: too many unacknowledged answers in the session", Outcome::kSessionFull},
    {"etcdserver: rpc not supported for learner", Outcome::kNotDone},
    {"etcdserver: this member is new or has crashed, and must catch up with a leader first: use "
     "another member, or run keelctl doctor",
     Outcome::kNotDone},
    {"etcdserver: this restored cluster takes no writes until a second member", Outcome::kNotDone},
    {"etcdserver: unhealthy cluster", Outcome::kFinal},
    {"election: no leader", Outcome::kFinal},
    {"election: not leader", Outcome::kFinal},
    {"etcdserver: session not found", Outcome::kSessionGone},
    {"etcdserver: another call has used this sequence number", Outcome::kSessionGone},
    {"etcdserver: the answer was acknowledged and is gone", Outcome::kSessionGone},
    {"etcdserver: carried out before; the answer is not kept", Outcome::kAnswerLost},
});

constexpr auto kTlsRefusals = std::to_array<std::string_view>(
    {"the server refused the certificate", "the server requires a certificate",
     "the server's certificate (", "the server shares no TLS version",
     "the server does not speak TLS", "this port speaks TLS"});

}  // namespace

Outcome OutcomeOf(const Status& status, const net::Metadata& trailers) {
  if (status.ok()) return Outcome::kFinal;
  // With TLS 1.3, a client sends its request before it hears that its certificate is refused.
  if (trailers.Find(net::kNeverSent).has_value() || IsTlsRefusal(status))
    return Outcome::kUnreachable;
  if (IndicatesOtherCluster(status)) return Outcome::kUnreachable;
  for (const ErrorPattern& pattern : kErrorPatterns) {
    if (status.message().starts_with(pattern.words)) return pattern.outcome;
  }
  switch (status.code()) {
    case Code::kUnavailable:
    case Code::kDeadlineExceeded:
    case Code::kCancelled:
    case Code::kUnknown:
    case Code::kInternal:
      return Outcome::kUnknown;
    default:
      // The error is final only if the server sent it, and not if the client lost the reply.
      return trailers.Find(net::kAnswerLost).has_value() ? Outcome::kAnswerLost : Outcome::kFinal;
  }
}

bool IndicatesLeaderChange(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded ||
         status.message() == "etcdserver: not leader";
}

bool IndicatesLearner(const Status& status) {
  return status.message() == "etcdserver: rpc not supported for learner";
}

bool IndicatesOtherCluster(const Status& status) {
  return status.message() == "etcdserver: this member belongs to another cluster";
}

bool IsReplyOfMember(const Status& status) {
  return status.ok() || status.message().starts_with("etcdserver:");
}

bool IsTlsRefusal(const Status& status) {
  if (status.code() != Code::kUnavailable) return false;
  // These are parts of the explanations in net/tls/.
  return std::ranges::any_of(kTlsRefusals, [&](std::string_view words) {
    return status.message().find(words) != std::string_view::npos;
  });
}

bool IsTokenRefusal(const Status& status) {
  // The last of these errors means that authentication was enabled after the client had learned
  // that it was off.
  for (const std::string_view refusal :
       {"invalid auth token", "revision of auth store is old", "user name is empty"}) {
    if (status.message().find(refusal) != std::string_view::npos) return true;
  }
  return false;
}

bool IsRefusalAtEntry(const Status& status) {
  return status.code() == Code::kUnimplemented || status.code() == Code::kResourceExhausted ||
         status.code() == Code::kPermissionDenied || status.code() == Code::kUnauthenticated;
}

bool IsAmbiguous(const Status& status) {
  return status.code() == Code::kUnknown || status.code() == Code::kInternal;
}

Status OutcomeUnknown(const Status& status) {
  return {status.code(), "outcome unknown: " + std::string(status.message())};
}

Status OutcomeUnknownIfWrite(Retry retry, const Status& status) {
  return retry == Retry::kRead ? status : OutcomeUnknown(status);
}

}  // namespace keel
