// Tests of KV.RangeStream, which etcd has since 3.7: the merged messages must equal the reply of
// Range.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

const std::string kMethod = "/etcdserverpb.KV/RangeStream";
// A message may exceed the server's target size by one value.
constexpr size_t kPieceBytesMax = size_t{512} << 10;

class RangeStreamTest : public testing::Test {
 protected:
  void Put(const std::string& key, const std::string& value) {
    const auto put = cluster_.Put(key, value);
    ASSERT_TRUE(put.status.ok()) << put.status;
  }
  void PutMany(int count) {
    for (int i = 0; i < count; ++i) Put("k" + std::to_string(1'000 + i), std::string(40'000, 'x'));
  }
  static pb::RangeRequest Everything() {
    pb::RangeRequest request;
    request.set_key("a");
    request.set_range_end("z");
    return request;
  }
  // The messages of one reply, and the status at its end.
  struct Answer {
    Status status;
    std::vector<pb::RangeResponse> pieces;
    pb::RangeResponse merged;
  };
  static Answer AnswerOf(const StreamLog& log) {
    Answer answer{.status = log.status};
    for (const std::string& bytes : log.messages) {
      pb::RangeStreamResponse response;
      EXPECT_TRUE(response.ParseFromString(bytes));
      answer.merged.MergeFrom(response.range_response());
      answer.pieces.push_back(response.range_response());
    }
    return answer;
  }
  Answer SendRequest(const pb::RangeRequest& request, size_t at = 0) {
    Stream stream(&cluster_, kMethod, at);
    stream.Send(request);
    stream.CloseWrites();
    EXPECT_TRUE(stream.WaitDone());
    return AnswerOf(stream.log());
  }
  void ExpectAsRange(const pb::RangeRequest& request) {
    const auto range = cluster_.Call<pb::RangeResponse>("/etcdserverpb.KV/Range", request);
    const Answer answer = SendRequest(request);
    EXPECT_EQ(answer.status, range.status);
    EXPECT_EQ(answer.merged.SerializeAsString(), range.response.SerializeAsString())
        << answer.merged.ShortDebugString().substr(0, 400);
  }

  ApiCluster cluster_{{.members = 3}};
};

TEST_F(RangeStreamTest, TheMergedMessagesEqualTheReplyOfRange) {
  PutMany(30);
  pb::RangeRequest request = Everything();
  ExpectAsRange(request);
  request.set_limit(7);
  ExpectAsRange(request);
  request.set_limit(30);
  ExpectAsRange(request);
  request.set_keys_only(true);
  ExpectAsRange(request);
  request.set_count_only(true);
  ExpectAsRange(request);
  request = Everything();
  request.set_revision(11);
  ExpectAsRange(request);
  request = Everything();
  request.set_sort_order(pb::RangeRequest::ASCEND);
  ExpectAsRange(request);
  request = pb::RangeRequest();
  request.set_key("k1003");
  ExpectAsRange(request);
  request.set_key("nothing");
  ExpectAsRange(request);
}

// Range sorts by a target other than the key even if the request names no order, and it does so
// after it has applied the limit.
TEST_F(RangeStreamTest, SortsByATargetWithoutAnOrderAsRangeDoes) {
  for (int i = 0; i < 30; ++i) {
    Put("k" + std::to_string(10 + i), std::to_string(90 - i) + std::string(40'000, 'x'));
  }
  Put("k12", "first");
  pb::RangeRequest request = Everything();
  for (const auto target : {pb::RangeRequest::VALUE, pb::RangeRequest::MOD,
                            pb::RangeRequest::VERSION, pb::RangeRequest::CREATE}) {
    request.set_sort_target(target);
    request.set_limit(0);
    ExpectAsRange(request);
    request.set_limit(7);
    ExpectAsRange(request);
  }
  request.set_limit(0);
  request.set_sort_target(pb::RangeRequest::VALUE);
  const Answer answer = SendRequest(request);
  EXPECT_GT(answer.pieces.size(), 4u);
  for (const pb::RangeResponse& piece : answer.pieces) {
    EXPECT_LE(piece.ByteSizeLong(), kPieceBytesMax);
  }
  request.set_keys_only(true);
  ExpectAsRange(request);
  request.set_count_only(true);
  ExpectAsRange(request);
}

TEST_F(RangeStreamTest, SkipCountCountsOnlyTheReturnedKeysUnlessCountOnlyIsSet) {
  PutMany(30);
  pb::RangeRequest request = Everything();
  request.set_limit(7);
  request.set_skip_count(true);
  ExpectAsRange(request);
  EXPECT_EQ(SendRequest(request).pieces.back().count(), 7);
  EXPECT_TRUE(SendRequest(request).pieces.back().more());
  request.set_count_only(true);
  ExpectAsRange(request);
  EXPECT_EQ(SendRequest(request).pieces.back().count(), 30);
}

TEST_F(RangeStreamTest, LimitsEachMessageAndSendsTheHeaderInTheLastOne) {
  PutMany(60);
  const Answer answer = SendRequest(Everything());
  ASSERT_TRUE(answer.status.ok()) << answer.status;
  ASSERT_GT(answer.pieces.size(), 4u);
  for (size_t i = 0; i < answer.pieces.size(); ++i) {
    const bool last = i + 1 == answer.pieces.size();
    EXPECT_LE(answer.pieces[i].ByteSizeLong(), kPieceBytesMax);
    EXPECT_GT(answer.pieces[i].kvs_size(), 0);
    EXPECT_EQ(answer.pieces[i].has_header(), last);
    EXPECT_EQ(answer.pieces[i].count(), last ? 60 : 0);
  }
}

TEST_F(RangeStreamTest, AllMessagesShowOneRevisionDespiteLaterWrites) {
  PutMany(60);
  Stream stream(&cluster_, kMethod);
  stream.Pause();
  stream.Send(Everything());
  stream.CloseWrites();
  cluster_.RunFor(1'000'000);
  ASSERT_FALSE(stream.log().done) << "the reader is paused, so the stream must still be open";
  for (int i = 0; i < 60; ++i) Put("k" + std::to_string(1'000 + i), "new");
  pb::CompactionRequest compact;
  compact.set_revision(120);
  compact.set_physical(true);
  ASSERT_TRUE(
      cluster_.Call<pb::CompactionResponse>("/etcdserverpb.KV/Compact", compact).status.ok());
  stream.Resume();
  ASSERT_TRUE(stream.WaitDone());
  const Answer answer = AnswerOf(stream.log());
  ASSERT_TRUE(answer.status.ok()) << answer.status;
  ASSERT_EQ(answer.merged.kvs_size(), 60);
  EXPECT_EQ(answer.merged.header().revision(), 61);
  for (const auto& kv : answer.merged.kvs()) EXPECT_EQ(kv.value().size(), 40'000u) << kv.key();
}

TEST_F(RangeStreamTest, EveryMemberShowsAllAcknowledgedWrites) {
  for (int i = 0; i < 5; ++i) {
    Put("k", std::to_string(i));
    for (size_t at = 0; at < cluster_.size(); ++at) {
      const Answer answer = SendRequest(Everything(), at);
      ASSERT_TRUE(answer.status.ok()) << answer.status;
      ASSERT_EQ(answer.merged.kvs_size(), 1);
      EXPECT_EQ(answer.merged.kvs(0).value(), std::to_string(i));
    }
  }
}

TEST_F(RangeStreamTest, WithoutALeaderOnlySerializableRangesAreServed) {
  Put("k", "v");
  const size_t left = cluster_.FollowerAt();
  cluster_.RunFor(1'000'000);
  for (size_t at = 0; at < cluster_.size(); ++at) {
    if (at != left) cluster_.Kill(at);
  }
  cluster_.RunFor(5'000'000);
  EXPECT_EQ(SendRequest(Everything(), left).status.code(), Code::kUnavailable);
  pb::RangeRequest request = Everything();
  request.set_serializable(true);
  const Answer answer = SendRequest(request, left);
  EXPECT_TRUE(answer.status.ok()) << answer.status;
  EXPECT_EQ(answer.merged.kvs_size(), 1);
}

TEST_F(RangeStreamTest, RefusesSortOrdersAndRevisionFilters) {
  Put("k", "v");
  const Status sorts = Unimplemented("RangeStream does not support custom sort orders");
  const Status hides = Unimplemented("RangeStream does not support revision filters");
  pb::RangeRequest request = Everything();
  request.set_sort_target(pb::RangeRequest::VALUE);
  EXPECT_TRUE(SendRequest(request).status.ok());
  request.set_sort_order(pb::RangeRequest::ASCEND);
  EXPECT_EQ(SendRequest(request).status, sorts);
  request.set_sort_target(pb::RangeRequest::KEY);
  request.set_sort_order(pb::RangeRequest::DESCEND);
  request.set_min_mod_revision(1);
  EXPECT_EQ(SendRequest(request).status, sorts);
  request.set_sort_order(pb::RangeRequest::NONE);
  EXPECT_EQ(SendRequest(request).status, hides);
  request = Everything();
  request.set_max_create_revision(1);
  EXPECT_EQ(SendRequest(request).status, hides);
}

TEST_F(RangeStreamTest, RefusesTheSameRequestsAsRange) {
  Put("k", "v");
  ExpectAsRange(pb::RangeRequest());
  pb::RangeRequest request = Everything();
  request.set_revision(99);
  ExpectAsRange(request);
  pb::CompactionRequest compact;
  compact.set_revision(2);
  cluster_.Call<pb::CompactionResponse>("/etcdserverpb.KV/Compact", compact);
  request.set_revision(1);
  ExpectAsRange(request);
  request.set_sort_target(static_cast<pb::RangeRequest::SortTarget>(9));
  ExpectAsRange(request);
  Stream empty(&cluster_, kMethod);
  empty.CloseWrites();
  ASSERT_TRUE(empty.WaitDone());
  EXPECT_EQ(empty.log().status.code(), Code::kInternal);
}

TEST_F(RangeStreamTest, ACancelledStreamLeavesNothingBehind) {
  PutMany(60);
  Stream stream(&cluster_, kMethod);
  stream.Pause();
  stream.Send(Everything());
  stream.CloseWrites();
  cluster_.RunFor(1'000'000);
  stream.Cancel();
  cluster_.RunFor(1'000'000);
  ExpectAsRange(Everything());
}

}  // namespace
}  // namespace keel::api_test
