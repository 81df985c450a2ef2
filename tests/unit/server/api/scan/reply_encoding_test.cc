#include "server/api/scan/reply_encoding.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "base/prng.h"
#include "server/api/translate/translate.h"

namespace keel::server_api {
namespace {

TEST(ReplyEncoding, ProducesTheBytesOfProtobuf) {
  Prng prng(1);
  const auto number = [&] { return prng.OneIn(4) ? 0 : prng.Next() >> prng.Below(64); };
  for (int i = 0; i < 2'000; ++i) {
    etcdserverpb::RangeResponse response;
    response.mutable_header()->set_cluster_id(number());
    response.mutable_header()->set_revision(static_cast<int64_t>(number()));
    kv::RangeResult result{.count = number(), .more = prng.OneIn(2)};
    while (!prng.OneIn(2)) {
      result.kvs.push_back({.key = std::string(1 + prng.Below(200), 'k'),
                            .value = std::string(prng.Below(3) * prng.Below(10'000), 'v'),
                            .create = Revision(number()),
                            .mod = Revision(number()),
                            .version = number(),
                            .lease = kv::LeaseId(number()),
                            .expires_at_ms = number()});
    }
    const Payload encoded = EncodeRange(response.header(), result);
    Write(std::move(result), &response);
    ASSERT_EQ(encoded.view(), response.SerializeAsString()) << i;
  }
}

}  // namespace
}  // namespace keel::server_api
