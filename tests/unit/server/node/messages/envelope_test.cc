#include "server/node/messages/envelope.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

namespace keel::node {
namespace {

TEST(Envelope, DecodesWhatItEncodesAndRefusesTruncatedBytes) {
  const Envelope envelope{.id = {NodeId(UINT64_MAX), raft::BootId(300), 70'000},
                          .stamped_ms = 1'700'000'000'123,
                          .monotonic_ms = 456,
                          .command = "put"};
  const std::string bytes(EncodeEnvelopes({&envelope, 1}).at(0).view());
  const auto back = DecodeEnvelope(bytes);
  ASSERT_TRUE(back.has_value());
  EXPECT_EQ(back->id, envelope.id);
  EXPECT_EQ(back->stamped_ms, envelope.stamped_ms);
  EXPECT_EQ(back->monotonic_ms, envelope.monotonic_ms);
  EXPECT_EQ(back->command, "put");
  for (size_t size = 0; size + 3 < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeEnvelope(bytes.substr(0, size)).has_value()) << size;
  }
}

TEST(Envelope, EachPayloadOfABatchOutlivesTheOthers) {
  std::vector<std::string> commands;
  for (size_t i = 0; i < 200; ++i)
    commands.emplace_back(i % 50 == 7 ? 70'000 : 9 * i, 'a' + i % 26);
  std::vector<Envelope> envelopes;
  for (const std::string& command : commands) {
    envelopes.push_back({.id = {NodeId(UINT64_MAX), raft::BootId(UINT64_MAX), ~envelopes.size()},
                         .command = command});
  }
  std::vector<Payload> payloads = EncodeEnvelopes(envelopes);
  ASSERT_EQ(payloads.size(), envelopes.size());
  for (size_t i = 0; i < payloads.size(); ++i) {
    const Payload payload = std::exchange(payloads[i], {});
    const auto back = DecodeEnvelope(payload.view());
    ASSERT_TRUE(back.has_value());
    EXPECT_EQ(back->id, envelopes[i].id);
    EXPECT_EQ(back->command, commands[i]);
  }
}

}  // namespace
}  // namespace keel::node
