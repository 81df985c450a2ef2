#include "jepsen/workload/client.h"

#include <gtest/gtest.h>

#include "api/errors/list.h"
#include "client/cpp/core/outcome.h"

namespace keel::jepsen {
namespace {

TEST(CertainlyNotDone, HoldsForARefusalOfAMemberAndForARequestThatNeverLeft) {
  EXPECT_TRUE(CertainlyNotDone(StatusOf(ApiError::kNoLeader)));
  EXPECT_TRUE(CertainlyNotDone(RecognizeEtcdError(Unavailable("etcdserver: no leader"))));
  EXPECT_TRUE(CertainlyNotDone(AsUnreachable(Unavailable("connection refused"))));
}

TEST(CertainlyNotDone, NeverFollowsFromACodeAlone) {
  EXPECT_FALSE(CertainlyNotDone(RecognizeEtcdError(PermissionDenied("a proxy says no"))));
  EXPECT_FALSE(CertainlyNotDone(StatusOf(ApiError::kSessionAnswerDropped)));
  EXPECT_FALSE(CertainlyNotDone(StatusOf(ApiError::kTimeout)));
  EXPECT_FALSE(CertainlyNotDone(OutcomeUnknown(StatusOf(ApiError::kNoLeader))));
}

}  // namespace
}  // namespace keel::jepsen
