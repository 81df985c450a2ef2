// Tests which writes a member refuses while long keys fill the memory.
#include "server/api/limits/request_limits.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

namespace keel::server_api {
namespace {

bool FitsInMemory(kv::Operation operation, size_t key_bytes_in_memory) {
  const RequestLimits limits{.request_bytes_max = 1 << 20,
                             .key_bytes_max = 16 << 10,
                             .key_bytes_in_memory = [=] { return key_bytes_in_memory; }};
  return limits.Check({.operation = std::move(operation)}, 1).ok();
}

TEST(RequestLimits, KeysAreRefusedFromTheLengthThatNoLongerFits) {
  for (const size_t fitting : {kShortKeyBytesMax, kLongKeyBytesMax}) {
    EXPECT_TRUE(FitsInMemory(kv::PutOp{.key = std::string(fitting, 'k')}, fitting));
    EXPECT_FALSE(FitsInMemory(kv::PutOp{.key = std::string(fitting + 1, 'k')}, fitting));
    EXPECT_TRUE(FitsInMemory(kv::DeleteRangeOp{.keys = {std::string(9'000, 'k')}}, fitting));
  }
}

TEST(RequestLimits, AStandbyCopiesMoreThanItWouldAcceptButStopsBeforeItsMemoryIsFull) {
  EXPECT_TRUE(FitsInMemory(kv::CopyOp(), kShortKeyBytesMax));
  EXPECT_TRUE(FitsInMemory(kv::PutOp{.key = "short"}, 0));
  EXPECT_FALSE(FitsInMemory(kv::CopyOp(), 0));
}

}  // namespace
}  // namespace keel::server_api
