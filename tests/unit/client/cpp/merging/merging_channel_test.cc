// Tests how merged calls travel and end, with a member that the test plays, in simulated time.
#include "client/cpp/merging/merging_channel.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/errors/list.h"
#include "api/keel/batch.pb.h"
#include "client/cpp/core/outcome.h"
#include "keel/asio.h"
#include "net/rpc/error_details.h"
#include "net/transport/batch_stream.h"
#include "tests/unit/client/cpp/fake_members.h"
#include "tests/unit/net/manual_executor.h"

namespace keel {
namespace {

class MergingChannelTest : public testing::Test {
 protected:
  using Reply = api::BatchResponse::Reply;
  using Ending = std::optional<net::UnaryResult>;
  static constexpr const char* kPath = "/etcdserverpb.KV/Put";
  static constexpr size_t kReplyBytesMax = 100'000;

  // Records the calls that reach the connection. Only the test ends them.
  struct RecordingChannel final : net::Channel {
    struct Call {
      net::CallOptions options;
      std::unique_ptr<net::CallObserver> observer;
      std::vector<std::string> messages = {};
      bool is_closed = false;
      bool is_cancelled = false;
    };

    net::ClientCallId Start(net::CallOptions options,
                            std::unique_ptr<net::CallObserver> observer) override {
      calls.push_back({std::move(options), std::move(observer)});
      return net::ClientCallId(calls.size());
    }
    net::WriteResult Write(net::ClientCallId id, Payload message) override {
      if (is_full) return net::WriteResult::kRefused;
      calls[id.value() - 1].messages.emplace_back(message.view());
      return net::WriteResult::kMore;
    }
    void CloseWrites(net::ClientCallId id) override { calls[id.value() - 1].is_closed = true; }
    void Cancel(net::ClientCallId id) override { calls[id.value() - 1].is_cancelled = true; }
    void ResumeReads(net::ClientCallId /*id*/) override {}

    std::deque<Call> calls;
    bool is_full = false;
  };

  const Ending& Start(std::string request, net::CallOptions options = {.path = kPath}) {
    Ending* const ending = &endings_.emplace_back();
    last_id_ = net::CallUnary(&*channel_, std::move(options), Payload::Of(std::move(request)),
                              [ending](net::UnaryResult result) { *ending = std::move(result); });
    return *ending;
  }

  // Returns whether a further call opens a stream. The earlier ones keep running.
  bool OpensStream() {
    const size_t before = connection_.calls.size();
    Start("alone");
    if (connection_.calls[before].options.path != net::kBatchPath) return false;
    stream_ = &connection_.calls[before];
    return true;
  }

  void OpenStream() {
    ASSERT_FALSE(OpensStream());
    ASSERT_TRUE(OpensStream());
    EXPECT_EQ(std::exchange(stream_->messages, {}), std::vector<std::string>{""});
    (void)stream_->observer->OnMessage("");
  }

  std::vector<api::BatchRequest> TakeBatches() {
    executor_.Run();
    std::vector<api::BatchRequest> batches;
    for (const std::string& message : std::exchange(stream_->messages, {})) {
      EXPECT_LE(message.size(), net::kBatchBytesMax);
      EXPECT_TRUE(batches.emplace_back().ParseFromString(message));
    }
    return batches;
  }

  void Answer(uint64_t number, Reply::Content content, const std::string& data = "") {
    executor_.Run();
    api::BatchResponse batch;
    Reply* const reply = batch.add_replies();
    reply->set_call(number);
    reply->set_content(content);
    reply->set_data(data);
    (void)stream_->observer->OnMessage(batch.SerializeAsString());
  }

  void PassMs(uint64_t ms) { executor_.Pass(ms * 1000); }
  RecordingChannel::Call& LastSingle() { return connection_.calls.back(); }
  static Outcome Judge(const Ending& end) {
    return OutcomeOf(end.value().status, end.value().trailers);
  }

  std::deque<Ending> endings_;
  net::ManualExecutor executor_;
  RecordingChannel connection_;
  std::optional<MergingChannel> channel_{
      MergingChannel::Environment{.channel = &connection_,
                                  .executor = &executor_,
                                  .clock = &executor_,
                                  .reply_bytes_max = kReplyBytesMax}};
  RecordingChannel::Call* stream_ = nullptr;
  net::ClientCallId last_id_;
};

TEST_F(MergingChannelTest, QueuedCallsTravelTogetherAndEachGetsItsOwnReply) {
  OpenStream();
  net::CallOptions options{.path = kPath, .timeout_us = 700};
  options.metadata.Add({"token", "secret"});
  options.metadata.Add({"traceparent", "two\nlines"});
  const Ending& first = Start("a", options);
  const Ending& second = Start("b");
  const std::vector<api::BatchRequest> batches = TakeBatches();
  ASSERT_EQ(batches.size(), 1U);
  ASSERT_EQ(batches[0].calls_size(), 2);
  EXPECT_EQ(batches[0].calls(0).metadata(), "token:secret\n");
  EXPECT_EQ(batches[0].calls(0).timeout_us(), 700U);
  Answer(2, Reply::ERROR, net::EncodeStatus(StatusOf(ApiError::kFenced), /*has_details=*/true));
  EXPECT_EQ(Judge(second), Outcome::kFenced);
  EXPECT_FALSE(first.has_value());
  Answer(1, Reply::RESPONSE, "done");
  EXPECT_EQ(first.value().response, "done");
}

TEST_F(MergingChannelTest, ABacklogWaitsForRoomAndKeepsTheLimitsOfABatch) {
  OpenStream();
  connection_.is_full = true;
  for (int i = 0; i < 2'000; ++i) Start(std::string(i < 10 ? 16'000 : 1, 'x'));
  EXPECT_TRUE(TakeBatches().empty());
  connection_.is_full = false;
  stream_->observer->OnWritable();
  int calls = 0;
  for (const api::BatchRequest& batch : TakeBatches()) {
    EXPECT_LE(static_cast<size_t>(batch.calls_size()), net::kBatchCallsMax);
    calls += batch.calls_size();
  }
  EXPECT_EQ(calls, 2'000);
  for (uint64_t id = 3; id <= last_id_.value(); ++id) channel_->Cancel(net::ClientCallId(id));
  const std::vector<api::BatchRequest> batches = TakeBatches();
  ASSERT_EQ(batches.size(), 2U);
  EXPECT_EQ(static_cast<size_t>(batches[0].cancelled_size()), net::kBatchCancelledMax);
  EXPECT_EQ(batches[0].cancelled_size() + batches[1].cancelled_size(), 2'000);
}

TEST_F(MergingChannelTest, LargeRequestsOtherMethodsAndForeignMetadataTravelAlone) {
  OpenStream();
  const size_t before = connection_.calls.size();
  Start(std::string(size_t{16} * 1024, 'x'));
  Start("", {.path = "/etcdserverpb.Lease/LeaseGrant"});
  net::CallOptions options{.path = kPath};
  options.metadata.Add({"authorization", "for a proxy"});
  Start("", options);
  EXPECT_TRUE(TakeBatches().empty());
  EXPECT_EQ(connection_.calls.size(), before + 3);
}

TEST_F(MergingChannelTest, AReturnedCallTravelsAloneWithTheRestOfItsTime) {
  OpenStream();
  const Ending& end = Start("a", {.path = kPath, .timeout_us = 100'000});
  PassMs(30);
  Answer(1, Reply::RETURNED);
  EXPECT_EQ(LastSingle().messages, std::vector<std::string>{"a"});
  EXPECT_EQ(LastSingle().options.timeout_us, 70'000U);
  PassMs(100);
  channel_->Cancel(last_id_);
  EXPECT_TRUE(LastSingle().is_cancelled);
  EXPECT_FALSE(end.has_value());
  LastSingle().observer->OnDone(Cancelled("alone"), {});
  EXPECT_EQ(end.value().status.message(), "alone");
}

TEST_F(MergingChannelTest, AWithdrawnCallIsInDoubtOnlyIfItWasSent) {
  OpenStream();
  const Ending& sent = Start("sent", {.path = kPath, .timeout_us = 1'000});
  EXPECT_EQ(TakeBatches().size(), 1U);
  connection_.is_full = true;
  const Ending& expired = Start("expired", {.path = kPath, .timeout_us = 1'000});
  const Ending& cancelled = Start("cancelled");
  channel_->Cancel(last_id_);
  EXPECT_FALSE(cancelled.has_value());
  PassMs(1);
  EXPECT_EQ(sent.value().status.code(), Code::kDeadlineExceeded);
  EXPECT_EQ(Judge(sent), Outcome::kUnknown);
  EXPECT_EQ(Judge(expired), Outcome::kUnreachable);
  EXPECT_EQ(Judge(cancelled), Outcome::kUnreachable);
  connection_.is_full = false;
  stream_->observer->OnWritable();
  const api::BatchRequest batch = TakeBatches().at(0);
  EXPECT_EQ(batch.calls_size(), 0);
  EXPECT_EQ(std::vector(batch.cancelled().begin(), batch.cancelled().end()),
            std::vector<uint64_t>{1});
  // The reply may cross the cancellation.
  Answer(1, Reply::RESPONSE);
}

TEST_F(MergingChannelTest, TheErrorOfTheStreamSaysNothingAboutItsCalls) {
  OpenStream();
  const Ending& sent = Start("sent");
  executor_.Run();
  const Ending& unsent = Start("unsent");
  net::Metadata trailers;
  trailers.Add({net::kNeverSent, "true"});
  stream_->observer->OnDone(StatusOf(ApiError::kFenced), trailers);
  EXPECT_EQ(sent.value().status.code(), Code::kUnavailable);
  EXPECT_EQ(sent.value().status.details(), nullptr);
  EXPECT_EQ(Judge(sent), Outcome::kUnknown);
  EXPECT_FALSE(unsent.has_value());
  EXPECT_EQ(LastSingle().messages, std::vector<std::string>{"unsent"});
}

TEST_F(MergingChannelTest, ACallTravelsAloneIfTheMemberEndsTheStreamWithoutBeginningIt) {
  OpenStream();
  const Ending& end = Start("a");
  executor_.Run();
  stream_->observer->OnDone(Status(), {});
  EXPECT_FALSE(end.has_value());
  EXPECT_EQ(LastSingle().messages, std::vector<std::string>{"a"});
  EXPECT_TRUE(OpensStream());
}

TEST_F(MergingChannelTest, AReplyArrivesInPiecesUpToTheLimitOfAMessage) {
  OpenStream();
  const Ending& large = Start("large");
  const Ending& too_large = Start("too large");
  Answer(1, Reply::PIECE, "one ");
  Answer(2, Reply::PIECE, std::string(kReplyBytesMax, 'x'));
  Answer(1, Reply::PIECE, "two ");
  EXPECT_FALSE(large.has_value() || too_large.has_value());
  Answer(2, Reply::PIECE, "x");
  Answer(1, Reply::RESPONSE, "three");
  EXPECT_EQ(large.value().response, "one two three");
  EXPECT_EQ(Judge(too_large), Outcome::kAnswerLost);
  EXPECT_EQ(TakeBatches().back().cancelled_size(), 1);
}

TEST_F(MergingChannelTest, ThePauseAfterARefusedStreamDoublesUpToAMinute) {
  Start("alone");
  for (const uint64_t pause_s : {1U, 2U, 4U, 8U, 16U, 32U, 60U, 60U}) {
    ASSERT_TRUE(OpensStream());
    stream_->observer->OnDone(Status(Code::kUnimplemented, "unknown service"), {});
    PassMs(pause_s * 1000 - 1);
    EXPECT_FALSE(OpensStream());
    PassMs(1);
  }
}

TEST_F(MergingChannelTest, NoCallWaitsForAStreamThatIsNeverAnswered) {
  Start("alone");
  ASSERT_TRUE(OpensStream());
  Start("meanwhile");
  EXPECT_EQ(LastSingle().messages, std::vector<std::string>{"meanwhile"});
  PassMs(2'000);
  EXPECT_TRUE(stream_->is_cancelled);
  EXPECT_FALSE(OpensStream());
}

TEST_F(MergingChannelTest, ASlowCallFailsOnlyIfPingsGoUnansweredToo) {
  OpenStream();
  const Ending& end = Start("slow");
  for (int check = 0; check < 50; ++check) {
    PassMs(400);
    for (const api::BatchRequest& batch : TakeBatches()) {
      if (batch.calls().empty()) (void)stream_->observer->OnMessage("");
    }
  }
  PassMs(4'400);
  EXPECT_FALSE(end.has_value() || stream_->is_closed);
  PassMs(800);
  EXPECT_EQ(Judge(end), Outcome::kUnknown);
  EXPECT_TRUE(stream_->is_cancelled);
}

TEST_F(MergingChannelTest, ABusyStreamClosesAfterAMinuteAndFinishesItsCalls) {
  OpenStream();
  RecordingChannel::Call* const old = stream_;
  const Ending& slow = Start("slow");
  for (uint64_t number = 2; number <= 151; ++number) {
    Start("quick");
    Answer(number, Reply::RESPONSE);
    PassMs(400);
  }
  ASSERT_TRUE(OpensStream());
  stream_ = old;
  EXPECT_FALSE(old->is_closed);
  Answer(1, Reply::RESPONSE, "done");
  EXPECT_EQ(slow.value().response, "done");
  EXPECT_TRUE(old->is_closed);
}

TEST_F(MergingChannelTest, DestroyingTheChannelEndsItsMergedCallsAndLeavesNoTimer) {
  OpenStream();
  const Ending& sent = Start("sent", {.path = kPath, .timeout_us = 1'000});
  executor_.Run();
  const Ending& unsent = Start("unsent");
  channel_.reset();
  EXPECT_EQ(sent.value().status.code(), Code::kCancelled);
  EXPECT_EQ(unsent.value().status.code(), Code::kCancelled);
  EXPECT_TRUE(stream_->is_cancelled);
  EXPECT_EQ(executor_.timers(), 0U);
  executor_.Run();
  for (auto& call : connection_.calls) call.observer->OnDone(Cancelled("closed"), {});
  for (const Ending& end : endings_) EXPECT_TRUE(end.has_value());
}

// A member's side of the stream that answers pings, and holds all calls.
class HoldingBatchHandler final : public net::CallHandler {
 public:
  HoldingBatchHandler(net::ServerCall call, std::vector<std::string>* paths)
      : call_(call), paths_(paths) {}

  net::Flow OnMessage(std::string_view message) override {
    api::BatchRequest batch;
    EXPECT_TRUE(batch.ParseFromString(std::string(message)));
    for (const api::BatchRequest::Call& call : batch.calls()) paths_->push_back(call.path());
    if (message.empty()) (void)call_.Write(Payload());
    return net::Flow::kMore;
  }
  void OnHalfClose() override {}

 private:
  const net::ServerCall call_;
  std::vector<std::string>* const paths_;
};

TEST(MergingClient, MergesOnlyShortCallsThatItMayRepeatAndEndsThemWhenItCloses) {
  const std::string range = "/etcdserverpb.KV/Range";
  const std::string put = "/etcdserverpb.KV/Put";
  FakeMembers members(1);
  for (const std::string& path : {range, put})
    members.Serve(path, [](const ReceivedRequest&) { return FakeMembers::Answer{.silent = true}; });
  std::vector<std::string> merged;
  members.ServeStream(std::string(net::kBatchPath), [&](net::ServerCall call, const auto&) {
    return std::make_unique<HoldingBatchHandler>(call, &merged);
  });
  Options options = members.ClientOptions();
  options.single_calls = false;
  options.exactly_once = false;
  options.own_thread = false;
  std::vector<Code> codes;
  const auto done = [&codes](const auto& result) { codes.push_back(result.status().code()); };
  {
    Client client(options);
    client.Get("first", done);
    client.Get("opens the stream", done);
    client.RunReady();
    client.Get("merged", done);
    client.Get(KeyRange::Prefix("range/"), done);
    client.Put("without a session", "", done);
    client.RunReady();
    EXPECT_EQ(merged, std::vector{range});
    EXPECT_EQ(members.RequestsTo(range).size(), 3U);
    EXPECT_EQ(members.RequestsTo(put).size(), 1U);
  }
  EXPECT_EQ(codes, std::vector(5, Code::kCancelled));
}

}  // namespace
}  // namespace keel
