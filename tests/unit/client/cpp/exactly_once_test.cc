// Tests a client whose process was cloned.
#include <gtest/gtest.h>

#include <string>

#include "keel/kv.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

using Answer = FakeMembers::Answer;

TEST(Clones, AWriteLeavesASessionThatACloneUses) {
  for (const ApiError refusal : {ApiError::kSessionShared, ApiError::kSessionAcknowledged}) {
    FakeMembers members(1);
    members.Serve("/etcdserverpb.KV/Put", [refusal](const ReceivedRequest& received) {
      return received.session == "1" ? Answer{.status = StatusOf(refusal)} : Answer();
    });
    const Client client(members.ClientOptions());
    EXPECT_TRUE(client.Put("k", "v").ok());
  }
}

}  // namespace
}  // namespace keel
