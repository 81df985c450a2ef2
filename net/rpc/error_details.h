// Converts the details of an error (api/errors/errors.h) to and from their forms on the wire.
//
// Pure functions; any thread may call them.
#pragma once

#include <string>
#include <string_view>

#include "api/errors/errors.h"
#include "base/status.h"
#include "net/rpc/http.h"
#include "net/rpc/metadata.h"

namespace keel::api {
class ErrorDetails;
}  // namespace keel::api

namespace keel::net {

inline constexpr std::string_view kDetailsTrailer = "grpc-status-details-bin";
inline constexpr std::string_view kDetailsType = "keel.api.ErrorDetails";

// Returns whether the failure of this call gets details. A call of etcd's API must ask for them:
// etcd's Go client compares whole errors, and would not recognise one with details.
[[nodiscard]] bool WantsErrorDetails(std::string_view path, const Metadata& metadata);

// ---- for servers ----

[[nodiscard]] api::ErrorDetails ToMessage(const Status& failure);
// Returns the failure as a google.rpc.Status, with the beginning of its message.
[[nodiscard]] std::string EncodeStatus(const Status& failure, bool has_details);
// Returns the value of kDetailsTrailer, which repeats the code and the beginning of the message.
[[nodiscard]] std::string EncodeDetailsTrailer(const Status& failure);
// Returns the failure as an error of the Connect protocol.
[[nodiscard]] std::string ToConnectJson(const Status& failure);
// Refuses a request before its path is known, so the body is one that Connect's clients can read.
[[nodiscard]] HttpResponse BodyTooLarge();
// The server ends the connection after such a failure. The client's address may lead to the other
// cluster by now, through a load balancer or a DNS name, but only a new connection would get there.
[[nodiscard]] inline bool AdvisesOtherCluster(const Status& failure) {
  return failure.details() != nullptr && failure.details()->retry == ErrorRetry::kAtOtherCluster;
}

// ---- for clients ----

// Each returns the failure with these details, and with their explanation in its message.
[[nodiscard]] Status FromMessage(const Status& failure, const api::ErrorDetails& message);
// A trailer that holds no details of Keel changes nothing.
[[nodiscard]] Status DecodeDetailsTrailer(const Status& failure, std::string_view trailer);

}  // namespace keel::net
