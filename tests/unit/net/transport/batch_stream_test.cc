#include "net/transport/batch_stream.h"

#include <gmock/gmock.h>

#include "api/errors/list.h"
#include "api/keel/batch.pb.h"
#include "api/keel/errors.pb.h"
#include "tests/unit/net/transport/grpc_server_fixture.h"

namespace keel::net {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using MergedReply = api::BatchResponse::Reply;

// The method Hold keeps its calls, and Say returns the request.
class BatchStreamTest : public GrpcServerSessionTest {
 protected:
  struct Held {
    ServerCall call;
    Metadata metadata;
    uint64_t deadline_us = 0;
  };

  BatchStreamTest() {
    table_.AddMergeable("/a.B/Hold", [this](ServerCall call, const CallContext& context, auto) {
      held_.push_back({call, context.metadata, context.deadline_us});
    });
    table_.AddMergeable("/a.B/Say", [](ServerCall call, const CallContext&, std::string_view text) {
      call.Reply(Payload::Of(std::string(text)));
    });
  }

  void OpenBatch(GrpcServerOptions options = {}, bool reads = true) {
    options.counts = &counts_;
    Open(options);
    std::vector<Metadata::Field> fields = frames::GrpcRequest(kBatchPath);
    fields.push_back({"x-proxy", "stream"});
    fields.push_back({"traceparent", "stream"});
    session_->Receive(frames::Headers(1, fields) + (reads ? OpenWindows({1}) : ""), kNowUs);
  }

  api::BatchRequest::Call* Add(const std::string& method, const std::string& request = "") {
    api::BatchRequest::Call* const call = batch_.add_calls();
    call->set_path("/a.B/" + method);
    call->set_request(request);
    return call;
  }

  void Send() {
    const std::string bytes = frames::Message(std::exchange(batch_, {}).SerializeAsString());
    for (size_t at = 0; at < bytes.size(); at += 16'384)
      session_->Receive(frames::Data(1, bytes.substr(at, 16'384)), kNowUs);
  }

  std::vector<api::BatchResponse> TakeMessages() {
    Collect();
    MessageReader reader({.message_bytes_max = kBatchBytesMax});
    reader.Append(answers_[1].data);
    std::vector<api::BatchResponse> messages;
    for (std::string_view bytes; *reader.Read(&bytes) == MessageReader::Next::kMessage;)
      EXPECT_TRUE(messages.emplace_back().ParseFromString(std::string(bytes)));
    answers_[1].data.erase(0, answers_[1].data.size() - reader.buffered_bytes());
    return messages;
  }

  // Returns texts such as "2 said", "3 error 5" or "4 returned", in the order of their last pieces.
  std::vector<std::string> TakeReplies() {
    std::vector<std::string> replies;
    for (const api::BatchResponse& message : TakeMessages()) {
      for (const MergedReply& reply : message.replies()) {
        std::string& data = data_[reply.call()] += reply.data();
        const std::string number = std::to_string(reply.call());
        if (reply.content() == MergedReply::RESPONSE) replies.push_back(number + " " + data);
        if (reply.content() == MergedReply::RETURNED) replies.push_back(number + " returned");
        if (reply.content() != MergedReply::ERROR) continue;
        EXPECT_TRUE(error_.ParseFromString(data));
        replies.push_back(number + " error " + std::to_string(error_.code()));
      }
    }
    return replies;
  }

  [[nodiscard]] const CallCounts::MethodCounts& CountsOf(std::string_view path) const {
    return counts_.Of(table_.Find(path));
  }

  CallCounts counts_{"kind"};
  api::BatchRequest batch_;
  std::vector<Held> held_;
  std::map<uint64_t, std::string> data_;
  api::ErrorTrailer error_;
};

TEST_F(BatchStreamTest, AnswersAnEmptyBatchWhileCallsAreRunning) {
  OpenBatch();
  Add("Hold");
  Send();
  EXPECT_THAT(TakeMessages(), IsEmpty());
  Send();
  EXPECT_EQ(TakeMessages().size(), 1U);
}

TEST_F(BatchStreamTest, ASlowOrRefusedCallHoldsNoOtherBack) {
  OpenBatch();
  for (const char* method : {"Hold", "Hold", "Say"}) Add(method, "a");
  Send();
  EXPECT_THAT(TakeReplies(), ElementsAre("3 a"));
  held_[1].call.Finish(NotFound("no"));
  EXPECT_THAT(TakeReplies(), ElementsAre("2 error 5"));
  held_[0].call.Reply(Payload::Of("late"));
  held_[0].call.Reply(Payload::Of("again"));
  EXPECT_THAT(TakeReplies(), ElementsAre("1 late"));
}

TEST_F(BatchStreamTest, RepliesThatHaveQueuedUpShareAMessage) {
  OpenBatch();
  for (int i = 0; i < 100; ++i) Add("Hold");
  Send();
  (void)TakeMessages();
  const auto flushes = host_.wanted;
  for (const Held& each : held_) each.call.Reply(Payload::Of("a"));
  EXPECT_EQ(host_.wanted, flushes + 1);
  const std::vector<api::BatchResponse> messages = TakeMessages();
  ASSERT_EQ(messages.size(), 1U);
  EXPECT_EQ(messages[0].replies_size(), 100);
}

TEST_F(BatchStreamTest, EachCallHasItsOwnMetadataAfterThatOfTheStream) {
  OpenBatch();
  Add("Hold")->set_metadata("token:a:b\nx-proxy:call\ntraceparent:call\n");
  Add("Hold");
  Send();
  EXPECT_EQ(held_.at(0).metadata.Find("token"), "a:b");
  EXPECT_EQ(held_[0].metadata.Find("x-proxy"), "stream");
  EXPECT_EQ(held_[0].metadata.Find("traceparent"), "call");
  EXPECT_EQ(held_.at(1).metadata.Find("token"), std::nullopt);
  EXPECT_EQ(held_[1].metadata.Find("traceparent"), std::nullopt);
}

TEST_F(BatchStreamTest, MergedAndSingleCallsShareTheirConnectionsId) {
  OpenBatch();
  Add("Hold");
  Send();
  session_->Receive(frames::Unary(3, "/a.B/Hold", ""), kNowUs);
  EXPECT_EQ(held_.at(0).call.id().connection, held_.at(1).call.id().connection);
}

TEST_F(BatchStreamTest, OnlyACallThatAsksForDetailsGetsThem) {
  OpenBatch();
  Add("Hold")->set_metadata("keel-details:true\n");
  Add("Hold");
  Send();
  for (const int details : {1, 0}) {
    held_.at(1 - details).call.Finish(StatusOf(ApiError::kNoLeader));
    EXPECT_EQ(TakeReplies().size(), 1U);
    EXPECT_EQ(error_.message(), StatusOf(ApiError::kNoLeader).message());
    EXPECT_EQ(error_.details_size(), details);
  }
}

TEST_F(BatchStreamTest, EachCallHasItsOwnDeadline) {
  OpenBatch();
  for (const uint64_t timeout_us : {uint64_t{2000}, uint64_t{1000}, uint64_t{0}, UINT64_MAX})
    Add("Hold")->set_timeout_us(timeout_us);
  Send();
  EXPECT_EQ(held_.at(1).deadline_us, kNowUs + 1000);
  EXPECT_EQ(session_->NextWakeUs(), kNowUs + 1000);
  session_->OnTime(kNowUs + 1999);
  EXPECT_THAT(TakeReplies(), ElementsAre("2 error 4"));
  EXPECT_FALSE(held_[1].call.IsOpen());
  session_->OnTime(kNowUs + 1'000'000);
  EXPECT_THAT(TakeReplies(), ElementsAre("1 error 4"));
}

TEST_F(BatchStreamTest, ACancelledCallIsClosedAndGetsNoReply) {
  OpenBatch();
  Add("Hold");
  Add("Hold");
  for (const uint64_t number : {uint64_t{0}, uint64_t{1}, uint64_t{1}, (uint64_t{1} << 63) + 2})
    batch_.add_cancelled(number);
  Send();
  EXPECT_FALSE(held_.at(0).call.IsOpen());
  for (const Held& each : held_) each.call.Reply(Payload::Of("a"));
  EXPECT_THAT(TakeReplies(), ElementsAre("2 a"));
}

TEST_F(BatchStreamTest, ReturnsTheCallsThatItCannotTake) {
  OpenBatch({.http2 = {.streams_max = 3}});
  Add("Unknown");
  batch_.add_calls()->set_path("/keel.test.Echo/Unary");
  for (const char* lines : {"no colon\n", "no:end", "Upper:a\n", "grpc-timeout:1S\n", "a:\r\n"})
    Add("Hold")->set_metadata(lines);
  Add("Hold")->set_metadata("long:" + std::string(9'000, 'a') + "\n");
  for (int i = 0; i < 3; ++i) Add("Hold");
  Send();
  EXPECT_THAT(TakeReplies(),
              ElementsAre("1 returned", "2 returned", "3 returned", "4 returned", "5 returned",
                          "6 returned", "7 returned", "8 returned", "11 returned"));
  EXPECT_EQ(held_.size(), 2U);
  EXPECT_EQ(log_.unary, 0U);
}

TEST_F(BatchStreamTest, ReturnedAndCancelledCallsCountAsWaste) {
  OpenBatch();
  const uint64_t before = session_->wasteful_frames();
  for (const char* method : {"Hold", "Unknown", "Say"}) Add(method);
  batch_.add_cancelled(1);
  Send();
  EXPECT_EQ(session_->wasteful_frames(), before + 2);
}

TEST_F(BatchStreamTest, NeverKeepsTheLastPlaceOfItsConnection) {
  OpenBatch({.http2 = {.streams_max = 2}});
  (void)SendRequest(frames::Unary(3, "/a.B/Hold", ""));
  EXPECT_EQ(answers_[1].Status(), "0 ");
  EXPECT_THAT(SendRequest(frames::Headers(5, frames::GrpcRequest(kBatchPath)), 5).Status(),
              testing::StartsWith("12 "));
}

TEST_F(BatchStreamTest, AConnectionHasAtMostSixteenStreams) {
  for (uint32_t stream = 1; stream <= 33; stream += 2) {
    const Answer answer =
        SendRequest(frames::Headers(stream, frames::GrpcRequest(kBatchPath)), stream);
    EXPECT_EQ(answer.ended, stream == 33);
  }
}

TEST_F(BatchStreamTest, RefusesACompressedStream) {
  std::vector<Metadata::Field> fields = frames::GrpcRequest(kBatchPath);
  fields.push_back({"grpc-encoding", "gzip"});
  EXPECT_THAT(SendRequest(frames::Headers(1, fields)).Status(), testing::StartsWith("12 "));
}

TEST_F(BatchStreamTest, AnUnreadStreamOfTheConnectionHoldsNoReplyBack) {
  OpenBatch({.http2 = {.connection_queue_bytes_max = 100'000}});
  session_->Receive(frames::Unary(3, "/a.B/Hold", ""), kNowUs);
  Add("Hold");
  Send();
  for (const Held& each : held_) each.call.Reply(Payload::Of(std::string(1'000'000, 'a')));
  EXPECT_EQ(TakeReplies().size(), 1U);
}

TEST_F(BatchStreamTest, ASmallReplyPassesALargeOne) {
  OpenBatch();
  Add("Hold");
  Add("Hold");
  Send();
  std::string large;
  while (large.size() < 3'000'000) large += std::to_string(large.size());
  EXPECT_EQ(held_[0].call.Write(Payload::Of(large)), WriteResult::kMore);
  held_[0].call.Finish(Status());
  held_[1].call.Reply(Payload::Of("small"));
  EXPECT_TRUE(TakeReplies() == (std::vector<std::string>{"2 small", "1 " + large}));
}

TEST_F(BatchStreamTest, UnreadRepliesCountForTheConnectionUntilTheyAreCancelled) {
  OpenBatch({.answers_bytes_max = 1'000'000}, /*reads=*/false);
  Add("Hold");
  Send();
  held_[0].call.Reply(Payload::Of(std::string(2'000'000, 'a')));
  Collect();
  EXPECT_TRUE(held_[0].call.IsSending());
  EXPECT_GE(session_->memory_usage().answers_bytes, 2'000'000U);
  Add("Hold");
  Send();
  session_->Receive(frames::Unary(3, "/a.B/Hold", ""), kNowUs);
  EXPECT_EQ(held_.size(), 1U) << "neither a merged nor a single call begins";
  batch_.add_cancelled(1);
  Send();
  EXPECT_EQ(held_.size(), 2U);
  EXPECT_FALSE(held_[0].call.IsSending());
  EXPECT_LT(session_->memory_usage().answers_bytes, 400'000U);
}

TEST_F(BatchStreamTest, AClientThatReadsNothingIsNotReadUntilItDoes) {
  OpenBatch({}, /*reads=*/false);
  size_t sent = 0;
  for (; session_->http2().held_bytes() < 10'000; sent += kBatchCallsMax) {
    ASSERT_LT(sent, 100'000U);
    for (size_t i = 0; i < kBatchCallsMax; ++i) Add("Say", "0123456789");
    Send();
    Collect();
  }
  EXPECT_LT(CountsOf("/a.B/Say").started, sent);
  session_->Receive(OpenWindows({1}), kNowUs);
  size_t replies = TakeReplies().size();
  replies += TakeReplies().size();
  EXPECT_EQ(replies, sent);
}

TEST_F(BatchStreamTest, RefusalsSlowTheConnectionDown) {
  OpenBatch();
  while (session_->WantsInput()) {
    ASSERT_LT(held_.size(), 20'000U);
    Add("Hold");
    Send();
    held_.back().call.Finish(ResourceExhausted("too many"));
    (void)TakeMessages();
  }
}

TEST_F(BatchStreamTest, EndsAfterTheLastReplyOnceTheClientHasClosedItsSide) {
  OpenBatch();
  Add("Hold");
  Send();
  EXPECT_FALSE(SendRequest(frames::Data(1, "", frames::kEndStream)).ended);
  held_[0].call.Reply(Payload::Of("a"));
  EXPECT_THAT(TakeReplies(), ElementsAre("1 a"));
  EXPECT_EQ(answers_[1].Status(), "0 ");
}

TEST_F(BatchStreamTest, ADrainFinishesTheRunningCallsAndReturnsNewOnes) {
  OpenBatch();
  Add("Hold");
  Send();
  session_->StartDrain(kNowUs);
  Add("Say");
  Send();
  EXPECT_THAT(TakeReplies(), ElementsAre("2 returned"));
  EXPECT_FALSE(answers_[1].ended);
  held_[0].call.Reply(Payload::Of("a"));
  EXPECT_THAT(TakeReplies(), ElementsAre("1 a"));
  EXPECT_EQ(answers_[1].Status(), "0 ");
}

TEST_F(BatchStreamTest, AnIdleStreamDoesNotDelayADrain) {
  OpenBatch();
  Collect();
  session_->StartDrain(kNowUs);
  Collect();
  EXPECT_EQ(answers_[1].Status(), "0 ");
}

TEST_F(BatchStreamTest, AFencedMemberEndsTheStreamWithItsConnection) {
  OpenBatch();
  Add("Hold");
  Send();
  session_->OnTime(kNowUs + 1'000'000);
  held_[0].call.Finish(StatusOf(ApiError::kFenced));
  EXPECT_EQ(TakeReplies().size(), 1U);
  EXPECT_EQ(answers_[1].Status(), "0 ");
}

TEST_F(BatchStreamTest, AnInvalidBatchEndsTheStreamAndItsCalls) {
  for (const int calls : {257, 1}) {
    SCOPED_TRACE(calls);
    answers_.clear();
    held_.clear();
    OpenBatch();
    Add("Hold");
    Send();
    for (int i = 0; i < calls; ++i) Add("Hold", std::string(calls == 1 ? kBatchBytesMax : 0, 'a'));
    Send();
    ASSERT_EQ(held_.size(), 1U);
    EXPECT_FALSE(held_[0].call.IsOpen());
    EXPECT_EQ(session_->calls(), 0U);
  }
}

TEST_F(BatchStreamTest, EachCallIsCountedOnceUnderItsOwnMethod) {
  OpenBatch();
  Add("Say", "abc");
  Add("Hold", "de");
  Send();
  Collect();
  EXPECT_EQ(counts_.merged(), 2U);
  EXPECT_EQ(counts_.received_bytes(), 5U);
  EXPECT_EQ(counts_.sent_bytes(), 3U);
  EXPECT_EQ(CountsOf(kBatchPath).received, 1U);
  EXPECT_EQ(CountsOf("/a.B/Say").ended[static_cast<size_t>(Code::kOk)], 1U);
  session_->OnTransportClosed(Unavailable("gone"));
  held_[0].call.Reply(Payload::Of("late"));
  EXPECT_EQ(CountsOf("/a.B/Hold").ended[static_cast<size_t>(Code::kCancelled)], 1U);
  EXPECT_EQ(CountsOf("/a.B/Hold").ended[static_cast<size_t>(Code::kOk)], 0U);
}

}  // namespace
}  // namespace keel::net
