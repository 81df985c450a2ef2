#include "client/cpp/merging/merging_channel.h"

#include <algorithm>
#include <array>
#include <utility>

#include "net/transport/batch_stream.h"

namespace keel {

namespace {

constexpr std::array<std::string_view, 5> kMergeablePaths = {
    "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/keel.api.KV/Txn", "/etcdserverpb.KV/Txn",
    "/etcdserverpb.KV/DeleteRange"};
// A larger request gains little, and would delay the calls behind it.
constexpr size_t kMergedRequestBytesMax = size_t{16} * 1024 - 1;
// After a failure, calls travel alone for a time that doubles within these limits.
constexpr uint64_t kMergePauseUsMin = 1'000'000;
constexpr uint64_t kMergePauseUsMax = 60'000'000;

// A proxy may need to see the application's own metadata, such as that of Options::credentials.
bool HasForeignMetadata(const net::Metadata& metadata) {
  for (size_t i = 0; i < metadata.size(); ++i) {
    const std::string_view name = metadata[i].name;
    if (!name.starts_with("keel-") && name != "token" && name != "traceparent") return true;
  }
  return false;
}

}  // namespace

// Wraps the observer of a call that travels alone, so that the channel forgets it when it ends.
class MergingChannel::SingleObserver final : public net::CallObserver {
 public:
  SingleObserver(MergingChannel* channel, Call* call)
      : channel_(channel),
        alive_(channel->alive_.Watch()),
        id_(call->id),
        inner_(std::move(call->observer)) {}

  void OnPartialMessage() override { inner_->OnPartialMessage(); }
  net::Flow OnMessage(std::string_view message) override { return inner_->OnMessage(message); }
  void OnDone(const Status& status, const net::Metadata& trailers) override {
    if (!alive_.expired()) channel_->Take(id_);
    inner_->OnDone(status, trailers);
  }

 private:
  MergingChannel* const channel_;
  const std::weak_ptr<const void> alive_;
  const uint64_t id_;
  const std::unique_ptr<net::CallObserver> inner_;
};

MergingChannel::~MergingChannel() {
  streams_.clear();
  for (auto& [id, call] : std::exchange(calls_, {})) {
    environment_.executor->Cancel(call.timer);
    if (call.observer != nullptr) call.observer->OnDone(Cancelled("the channel was destroyed"), {});
  }
}

net::ClientCallId MergingChannel::Start(net::CallOptions options,
                                        std::unique_ptr<net::CallObserver> observer) {
  Call& call = calls_[++last_id_];
  call.id = last_id_;
  if (options.timeout_us != 0)
    call.deadline_us = environment_.clock->MonotonicUs() + options.timeout_us;
  call.options = std::move(options);
  call.observer = std::move(observer);
  return net::ClientCallId(call.id);
}

net::WriteResult MergingChannel::Write(net::ClientCallId id, Payload message) {
  const auto found = calls_.find(id.value());
  if (found == calls_.end()) return net::WriteResult::kGone;
  Call* const call = &found->second;
  call->request = std::move(message);
  call->is_mergeable = MayMerge(*call);
  if (call->is_mergeable) {
    ++mergeable_calls_;
    call->stream = FindStream();
  }
  if (call->stream == nullptr) {
    SendAlone(call);
    return net::WriteResult::kMore;
  }
  call->stream->Add(call);
  if (call->deadline_us != 0) {
    call->timer = environment_.executor->PostAfter(call->options.timeout_us, [this, call] {
      Abort(call, DeadlineExceeded("the call's deadline has passed"));
    });
  }
  return net::WriteResult::kMore;
}

void MergingChannel::Cancel(net::ClientCallId id) {
  const auto found = calls_.find(id.value());
  if (found == calls_.end()) return;
  Call* const call = &found->second;
  if (call->observer == nullptr) return environment_.channel->Cancel(call->single);
  Abort(call, Cancelled("the call was cancelled"));
}

bool MergingChannel::MayMerge(const Call& call) const {
  const net::Metadata& metadata = call.options.metadata;
  // A batch of replies must fit into a message.
  return environment_.reply_bytes_max >= net::kBatchBytesMax &&
         call.request.size() + metadata.ListBytes() <= kMergedRequestBytesMax &&
         std::ranges::find(kMergeablePaths, call.options.path) != kMergeablePaths.end() &&
         !HasForeignMetadata(metadata);
}

MergedStream* MergingChannel::FindStream() {
  if (!streams_.empty() && !streams_.back()->IsClosed())
    return streams_.back()->TakesCalls() ? streams_.back().get() : nullptr;
  if (mergeable_calls_ < 2 || environment_.clock->MonotonicUs() < paused_until_us_) return nullptr;
  std::erase_if(streams_, [](const auto& stream) { return stream->HasEnded(); });
  streams_.push_back(std::make_unique<MergedStream>(
      MergedStream::Environment{.owner = this,
                                .channel = environment_.channel,
                                .executor = environment_.executor,
                                .reply_bytes_max = environment_.reply_bytes_max}));
  return nullptr;
}

void MergingChannel::SendAlone(Call* call) {
  net::Channel* const channel = environment_.channel;
  call->single =
      channel->Start(std::move(call->options), std::make_unique<SingleObserver>(this, call));
  (void)channel->Write(call->single, std::move(call->request));
  channel->CloseWrites(call->single);
}

void MergingChannel::Abort(Call* call, const Status& status) {
  if (call->stream != nullptr) call->stream->Withdraw(call);
  net::Metadata trailers;
  if (call->number == 0) trailers.Add({net::kNeverSent, "true"});
  environment_.executor->Post([observer = std::move(Take(call->id).mapped().observer), status,
                               trailers] { observer->OnDone(status, trailers); });
}

MergingChannel::Calls::node_type MergingChannel::Take(uint64_t id) {
  Calls::node_type node = calls_.extract(id);
  if (node.empty()) return node;
  if (!node.mapped().timer.IsNone()) environment_.executor->Cancel(node.mapped().timer);
  if (node.mapped().is_mergeable) --mergeable_calls_;
  return node;
}

uint64_t MergingChannel::TimeoutUs(const MergedStream::Call& call) const {
  const uint64_t deadline_us = static_cast<const Call&>(call).deadline_us;
  if (deadline_us == 0) return 0;
  return deadline_us - std::min(deadline_us - 1, environment_.clock->MonotonicUs());
}

void MergingChannel::OnCallAnswered(MergedStream::Call* call, std::string_view response) {
  const Calls::node_type node = Take(call->id);
  (void)call->observer->OnMessage(response);
  call->observer->OnDone(Status(), {});
}

void MergingChannel::OnCallFailed(MergedStream::Call* call, const Status& status,
                                  const net::Metadata& trailers) {
  Take(call->id).mapped().observer->OnDone(status, trailers);
}

void MergingChannel::OnCallReturned(MergedStream::Call* call) {
  Call* const returned = static_cast<Call*>(call);
  returned->stream = nullptr;
  environment_.executor->Cancel(std::exchange(returned->timer, {}));
  returned->options.timeout_us = TimeoutUs(*returned);
  SendAlone(returned);
}

void MergingChannel::OnStreamClosed(bool has_failed) {
  pause_us_ = has_failed ? std::clamp(2 * pause_us_, kMergePauseUsMin, kMergePauseUsMax) : 0;
  paused_until_us_ = environment_.clock->MonotonicUs() + pause_us_;
}

}  // namespace keel
