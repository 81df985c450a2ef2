// Fuzzes the streams of merged calls: valid and invalid batches, cancellations, deadlines, drains,
// replies of any size in any order, and a client that reads only now and then.
//
// A reply must be that of its own call, and come at most once. Every call must be counted as ended
// once, and the connection must hold no memory for calls once its streams have ended.
#include <fuzzer/FuzzedDataProvider.h>

#include <map>
#include <numeric>
#include <set>
#include <string>

#include "api/keel/batch.pb.h"
#include "base/check.h"
#include "net/transport/grpc_server_session.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/sans_io.h"

namespace keel::net {
namespace {

using BatchReply = api::BatchResponse::Reply;

// The client's view of one stream.
struct FuzzedStream {
  uint64_t last_number = 0;
  bool has_garbage = false;  // the numbers of its calls are unknown
  MessageReader reader{{.message_bytes_max = kBatchBytesMax}};
  std::map<uint64_t, std::string> pieces;
  std::set<uint64_t> answered;
};

class BatchRun {
 public:
  explicit BatchRun(FuzzedDataProvider* input) : input_(input) {
    table_.AddMergeable("/a.B/C", [this](ServerCall call, const CallContext&, auto request) {
      calls_.emplace_back(call, request);
      if (input_->ConsumeBool()) Answer(calls_.size() - 1);
    });
    Receive(frames::Preface());
    for (const uint32_t stream : {1, 3})
      Receive(frames::Headers(stream, frames::GrpcRequest(kBatchPath)));
  }

  void Step() {
    const uint32_t stream = input_->ConsumeBool() ? 1 : 3;
    const int choice = input_->ConsumeIntegralInRange(0, 31);
    if (choice < 12) return SendBatch(stream);
    if (choice < 20) return Answer(input_->ConsumeIntegral<uint8_t>());
    if (choice < 24) return Read();
    if (choice < 26)
      return Receive(frames::WindowUpdate(0, 99'999) + frames::WindowUpdate(stream, 99'999));
    if (choice < 28) return session_.OnTime(now_us_ += 100);
    if (choice == 28) return session_.StartDrain(now_us_);
    if (choice == 29) return Receive(frames::RstStream(stream, 8));
    if (choice == 30) return Receive(frames::Data(stream, "", frames::kEndStream));
    streams_[stream].has_garbage = true;
    Receive(frames::Data(stream, frames::Message(input_->ConsumeRandomLengthString(200))));
  }

  void Finish() {
    Read();
    session_.OnTransportClosed(Unavailable("gone"));
    for (size_t i = 0; i < calls_.size(); ++i) {
      KEEL_CHECK(!calls_[i].first.IsOpen() && !calls_[i].first.IsSending());
      Answer(i);
    }
    const CallCounts::MethodCounts& counts = counts_.Of(table_.Find("/a.B/C"));
    KEEL_CHECK(counts.started == calls_.size());
    KEEL_CHECK(counts.started == std::reduce(counts.ended.begin(), counts.ended.end()));
    KEEL_CHECK(session_.memory_usage().answers_bytes == session_.http2().queued_bytes());
  }

 private:
  static std::string NameOf(uint32_t stream, uint64_t number) {
    return std::to_string(stream) + "/" + std::to_string(number) + "/";
  }

  void Receive(const std::string& bytes) { session_.Receive(bytes, now_us_); }

  void SendBatch(uint32_t stream) {
    api::BatchRequest batch;
    FuzzedStream& state = streams_[stream];
    for (int left = input_->ConsumeIntegralInRange(0, 8); left > 0; --left) {
      api::BatchRequest::Call* const call = batch.add_calls();
      call->set_path(input_->ConsumeIntegral<uint8_t>() < 240 ? "/a.B/C" : "/a.B/D");
      call->set_request(NameOf(stream, ++state.last_number));
      call->set_timeout_us(input_->ConsumeIntegral<uint8_t>());
      for (int bytes = input_->ConsumeIntegralInRange(-20, 8); bytes > 0; --bytes)
        call->mutable_metadata()->push_back("a:\n "[input_->ConsumeIntegralInRange(0, 3)]);
    }
    if (input_->ConsumeBool())
      batch.add_cancelled(input_->ConsumeIntegralInRange<uint64_t>(0, state.last_number + 1));
    Receive(frames::Data(stream, frames::Message(batch.SerializeAsString())));
  }

  void Answer(size_t choice) {
    if (calls_.empty()) return;
    const auto& [call, request] = calls_[choice % calls_.size()];
    const size_t size = input_->PickValueInArray<size_t>({0, 1, 100, 16'380, 200'000});
    if (size == 1) return call.Finish(ResourceExhausted(request));
    call.Reply(Payload::Of(request + std::string(size, 'r')));
  }

  void Read() {
    for (const frames::Frame& frame : frames::Of(frames::Parse(Take(&session_)), frames::kData)) {
      FuzzedStream& state = streams_[frame.stream];
      state.reader.Append(frame.payload);
      for (std::string_view bytes; *state.reader.Read(&bytes) == MessageReader::Next::kMessage;) {
        api::BatchResponse response;
        KEEL_CHECK(response.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
        for (const BatchReply& reply : response.replies()) Check(frame.stream, reply, &state);
      }
    }
  }

  static void Check(uint32_t stream, const BatchReply& reply, FuzzedStream* state) {
    KEEL_CHECK(!state->answered.contains(reply.call())) << "a call has two replies";
    const std::string& data = state->pieces[reply.call()] += reply.data();
    if (reply.content() == BatchReply::PIECE) return;
    state->answered.insert(reply.call());
    if (reply.content() == BatchReply::RESPONSE && !state->has_garbage)
      KEEL_CHECK(data.starts_with(NameOf(stream, reply.call()))) << "a call has another's reply";
    state->pieces.erase(reply.call());
  }

  FuzzedDataProvider* const input_;
  uint64_t now_us_ = 0;
  MethodTable table_;
  CallRegistry registry_;
  CallCounts counts_{"kind"};
  CountingHost host_;
  // The limits are small, so that the fuzzer reaches them often.
  GrpcServerSession session_{
      {.http2 = {.streams_max = 20}, .answers_bytes_max = 700'000, .counts = &counts_},
      {&table_, &registry_, &host_, "fuzz"},
      now_us_};
  std::map<uint32_t, FuzzedStream> streams_;
  std::vector<std::pair<ServerCall, std::string>> calls_;
};

}  // namespace
}  // namespace keel::net

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  FuzzedDataProvider input(data, size);
  keel::net::BatchRun run(&input);
  while (input.remaining_bytes() > 0) run.Step();
  run.Finish();
  return 0;
}
