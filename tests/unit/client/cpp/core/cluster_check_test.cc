// Tests how long the client asks a member for its cluster's id, in simulated time.
#include "client/cpp/core/cluster_check.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "net/rpc/method_table.h"
#include "tests/support/net/local_channel.h"
#include "tests/unit/net/manual_executor.h"

namespace keel {
namespace {

class EndObserver final : public net::CallObserver {
 public:
  explicit EndObserver(std::optional<Status>* end) : end_(end) {}
  net::Flow OnMessage(std::string_view /*message*/) override { return net::Flow::kMore; }
  void OnDone(const Status& status, const net::Metadata& /*trailers*/) override { *end_ = status; }

 private:
  std::optional<Status>* const end_;
};

TEST(ClusterCheckTest, TheQuestionForTheIdEndsWithTheTimeoutOfItsCall) {
  net::ManualExecutor executor;
  net::MethodTable methods;
  std::optional<net::ServerCall> range;
  std::optional<net::ServerCall> list;
  const auto hold = [](std::optional<net::ServerCall>* held) {
    return [held](net::ServerCall call, const net::CallContext& /*context*/,
                  std::string_view /*request*/) { *held = call; };
  };
  methods.AddUnary("/etcdserverpb.KV/Range", hold(&range));
  methods.AddUnary("/etcdserverpb.Cluster/MemberList", hold(&list));
  net::LocalChannel channel({.methods = &methods, .executor = &executor, .clock = &executor});
  const std::function<net::Metadata()> credentials = [] { return net::Metadata(); };

  std::optional<Status> end;
  const net::ClientCallId call =
      StartInCluster(&channel, {.id = 7, .clock = &executor, .credentials = &credentials},
                     {.path = "/etcdserverpb.KV/Range", .timeout_us = 500'000},
                     std::make_unique<EndObserver>(&end));
  ASSERT_NE(channel.Write(call, Payload()), net::WriteResult::kRefused);
  channel.CloseWrites(call);
  executor.Pass(300'000);
  ASSERT_TRUE(range.has_value());
  range->Finish(OutOfRange("etcdserver: mvcc: required revision has been compacted"));

  executor.Pass(199'000);
  EXPECT_TRUE(list.has_value());
  EXPECT_FALSE(end.has_value());
  executor.Pass(2'000);
  ASSERT_TRUE(end.has_value());
  EXPECT_EQ(end->code(), Code::kUnavailable);
}

}  // namespace
}  // namespace keel
