#include "jepsen/workload/padding.h"

#include <gtest/gtest.h>

#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr ValueSizes kPaddedSizes{.bytes_min = 100, .bytes_max = 200};

mvccpb::KeyValue MakePaddedValue() {
  etcdserverpb::PutRequest put = PutOf("key", "12");
  Padding(kPaddedSizes).Add(&put);
  mvccpb::KeyValue kv;
  kv.set_key(put.key());
  kv.set_value(put.value());
  return kv;
}

bool IsReportedAsWrong(mvccpb::KeyValue kv) {
  Padding padding(kPaddedSizes);
  padding.Remove(&kv);
  return !padding.first_error().empty();
}

TEST(Padding, AReaderGetsTheTextBack) {
  mvccpb::KeyValue kv = MakePaddedValue();
  EXPECT_GE(kv.value().size(), kPaddedSizes.bytes_min);
  EXPECT_LE(kv.value().size(), kPaddedSizes.bytes_max);
  EXPECT_FALSE(IsReportedAsWrong(kv));
  Padding(kPaddedSizes).Remove(&kv);
  EXPECT_EQ(kv.value(), "12");
}

TEST(Padding, EveryFlippedByteAndEveryCutIsReported) {
  for (size_t at = 0; at < MakePaddedValue().value().size(); at++) {
    mvccpb::KeyValue kv = MakePaddedValue();
    (*kv.mutable_value())[at] ^= 1;
    EXPECT_TRUE(IsReportedAsWrong(kv)) << at;
    kv.mutable_value()->resize(at);
    EXPECT_TRUE(IsReportedAsWrong(kv)) << at;
  }
}

TEST(Padding, TheValueOfAnotherKeyIsReported) {
  mvccpb::KeyValue kv = MakePaddedValue();
  kv.set_key("other");
  EXPECT_TRUE(IsReportedAsWrong(kv));
}

}  // namespace
}  // namespace keel::jepsen
