#include <gtest/gtest.h>

#include <string>

#include "api/etcdserverpb/watch.pb.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

TEST(WatcherMemory, IsLimitedAcrossStreamsAndFreedByACancel) {
  ApiCluster::Options options;
  options.services.user_watchers_bytes_max = 50'000;
  ApiCluster cluster(options);
  Stream first(&cluster, "/etcdserverpb.Watch/Watch");
  Stream second(&cluster, "/etcdserverpb.Watch/Watch");
  const auto is_created = [](Stream* stream) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(std::string(10'000, 'k'));
    stream->Send(request);
    pb::WatchResponse response;
    return stream->Next(&response) && !response.canceled();
  };
  EXPECT_TRUE(is_created(&first));
  EXPECT_FALSE(is_created(&second));
  first.Cancel();
  cluster.RunFor(1'000);
  EXPECT_TRUE(is_created(&second));
}

}  // namespace
}  // namespace keel::api_test
