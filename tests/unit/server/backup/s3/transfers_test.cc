#include "server/backup/s3/transfers.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>

namespace keel::backup {
namespace {

TEST(UploadParts, TenThousandHoldFiveTebibytesAndEachIsASmallShareOfTheObject) {
  uint64_t offset = 0;
  for (int part = 0; part < 10'000; ++part) {
    const uint64_t size_bytes = UploadPartBytes(offset);
    ASSERT_GE(size_bytes, 5u << 20) << "S3 refuses smaller parts";
    ASSERT_LE(size_bytes, std::clamp<uint64_t>(offset / 1'000, 16 << 20, 1 << 30));
    offset += size_bytes;
  }
  EXPECT_GE(offset, uint64_t{5} << 40);
}

}  // namespace
}  // namespace keel::backup
