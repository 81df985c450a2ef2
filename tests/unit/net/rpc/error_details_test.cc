#include "net/rpc/error_details.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "api/errors/list.h"
#include "api/keel/errors.pb.h"
#include "base/text.h"

namespace keel::net {
namespace {

Status SendAndReceive(const Status& failure) {
  return DecodeDetailsTrailer({failure.code(), std::string(failure.message())},
                              EncodeDetailsTrailer(failure));
}

template <class Enum>
void ExpectSameValues(const google::protobuf::EnumDescriptor* proto,
                      const std::vector<std::pair<Enum, std::string>>& values) {
  EXPECT_EQ(proto->value_count(), std::ssize(values)) << proto->name();
  for (const auto& [value, name] : values) {
    ASSERT_NE(proto->FindValueByName(name), nullptr) << name;
    EXPECT_EQ(proto->FindValueByName(name)->number(), static_cast<int>(value)) << name;
  }
}

TEST(ErrorDetails, HaveTheValuesOfTheProtoFile) {
  ExpectSameValues<ErrorKind>(api::ErrorDetails::Kind_descriptor(),
                              {{ErrorKind::kOther, "OTHER"},
                               {ErrorKind::kUnavailable, "UNAVAILABLE"},
                               {ErrorKind::kInvalidArgument, "INVALID_ARGUMENT"},
                               {ErrorKind::kDenied, "PERMISSION_DENIED"},
                               {ErrorKind::kNotFound, "NOT_FOUND"},
                               {ErrorKind::kAlreadyExists, "ALREADY_EXISTS"},
                               {ErrorKind::kNotAsExpected, "NOT_AS_EXPECTED"},
                               {ErrorKind::kOutOfRange, "OUT_OF_RANGE"},
                               {ErrorKind::kCompacted, "COMPACTED"},
                               {ErrorKind::kLeaseNotFound, "LEASE_NOT_FOUND"},
                               {ErrorKind::kClaimLost, "CLAIM_LOST"},
                               {ErrorKind::kConflict, "CONFLICT"},
                               {ErrorKind::kNoSpace, "NO_SPACE"},
                               {ErrorKind::kReadOnly, "READ_ONLY"},
                               {ErrorKind::kFenced, "FENCED"},
                               {ErrorKind::kUnsupported, "UNSUPPORTED"},
                               {ErrorKind::kOutcomeUnknown, "OUTCOME_UNKNOWN"},
                               {ErrorKind::kTls, "TLS"},
                               {ErrorKind::kClusterChanged, "CLUSTER_CHANGED"},
                               {ErrorKind::kClosed, "CLOSED"}});
  ExpectSameValues<ErrorRetry>(api::ErrorDetails::Retry_descriptor(),
                               {{ErrorRetry::kNever, "NEVER"},
                                {ErrorRetry::kLater, "LATER"},
                                {ErrorRetry::kAtOtherMember, "AT_OTHER_MEMBER"},
                                {ErrorRetry::kAtVoter, "AT_VOTER"},
                                {ErrorRetry::kAtOtherAddress, "AT_OTHER_ADDRESS"},
                                {ErrorRetry::kAtOtherCluster, "AT_OTHER_CLUSTER"},
                                {ErrorRetry::kAfterLogin, "AFTER_LOGIN"},
                                {ErrorRetry::kAfterEarlierWrites, "AFTER_EARLIER_WRITES"},
                                {ErrorRetry::kInNewSession, "IN_NEW_SESSION"}});
  ExpectSameValues<ErrorEffect>(api::ErrorDetails::Effect_descriptor(),
                                {{ErrorEffect::kMaybe, "MAYBE"},
                                 {ErrorEffect::kNotByThisAttempt, "NOT_BY_THIS_ATTEMPT"},
                                 {ErrorEffect::kNone, "NONE"},
                                 {ErrorEffect::kDone, "DONE"}});
}

TEST(ErrorDetails, CrossTheWireWithAnyKeyAndMessage) {
  ErrorDetails sent = DetailsOf(StatusOf(ApiError::kNotUnique));
  sent.key = std::string("users/\xff\0", 8);
  sent.index = "shop,mail";
  sent.explanation = "choose another";
  const Status received = SendAndReceive(WithDetails(AlreadyExists("not UTF-8: \xff"), sent));
  EXPECT_EQ(received, AlreadyExists("not UTF-8: \xff: choose another"));
  EXPECT_TRUE(HasReason(received, ApiError::kNotUnique));
  const ErrorDetails details = DetailsOf(received);
  EXPECT_EQ(details.kind, ErrorKind::kAlreadyExists);
  EXPECT_EQ(details.effect, ErrorEffect::kNotByThisAttempt);
  EXPECT_EQ(details.key, sent.key);
  EXPECT_EQ(details.index, sent.index);
  EXPECT_TRUE(details.is_from_server);
}

TEST(ErrorDetails, OfAPlainStatusLeaveABreakdownInDoubt) {
  for (const Status& failure : {Unavailable(""), Internal(""), Unknown(""), Cancelled("")})
    EXPECT_EQ(DetailsOf(SendAndReceive(failure)).effect, ErrorEffect::kMaybe) << failure;
  EXPECT_EQ(ErrorKindOf(SendAndReceive(Cancelled(""))), ErrorKind::kUnavailable);
}

TEST(ErrorDetails, OfANewerServerProveNothing) {
  api::ErrorDetails newer;
  newer.set_kind(static_cast<api::ErrorDetails::Kind>(77));
  newer.set_retry(static_cast<api::ErrorDetails::Retry>(77));
  newer.set_effect(static_cast<api::ErrorDetails::Effect>(77));
  const ErrorDetails details = DetailsOf(FromMessage(Aborted(""), newer));
  EXPECT_EQ(details.kind, ErrorKind::kOther);
  EXPECT_EQ(details.retry, ErrorRetry::kNever);
  EXPECT_EQ(details.effect, ErrorEffect::kMaybe);
}

TEST(ErrorDetails, OfOtherServersAreIgnored) {
  api::ErrorTrailer foreign;
  foreign.add_details()->set_type_url("type.googleapis.com/google.rpc.RetryInfo");
  for (const std::string& trailer : {EncodeBase64(foreign.SerializeAsString()), std::string("?!")})
    EXPECT_EQ(DecodeDetailsTrailer(Aborted(""), trailer).details(), nullptr);
}

TEST(ErrorDetails, GoToCallsOfEtcdOnlyOnRequest) {
  Metadata metadata;
  EXPECT_TRUE(WantsErrorDetails("/keel.api.KV/Txn", metadata));
  EXPECT_FALSE(WantsErrorDetails("/etcdserverpb.KV/Txn", metadata));
  metadata.Add({"keel-details", "true"});
  EXPECT_TRUE(WantsErrorDetails("/etcdserverpb.KV/Txn", metadata));
}

}  // namespace
}  // namespace keel::net
