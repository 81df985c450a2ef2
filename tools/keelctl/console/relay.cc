#include "tools/keelctl/console/relay.h"

#include <google/protobuf/descriptor.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/check.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/outcome.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {
namespace {

constexpr const char* kRelayedServices[] = {
    "etcdserverpb.Auth",  "etcdserverpb.Cluster",     "etcdserverpb.KV",
    "etcdserverpb.Lease", "etcdserverpb.Maintenance", "etcdserverpb.Watch",
    "keel.api.Console",   "keel.api.History",         "keel.api.KV",
    "keel.api.Releases",  "keel.api.Tables"};
// The pages wait this long for a reply.
constexpr uint64_t kRelayTimeoutUs = 15'000'000;

keel::Route RelayRoute() { return {.kind = keel::Route::Kind::kPreferLeader}; }

keel::CallSpec MakeRelayedCall(std::string_view path) {
  return {.own_path = std::string(path),
          .route = RelayRoute(),
          .retry = keel::Retry::kUnsent,
          .timeout_us = kRelayTimeoutUs,
          .length = keel::Length::kLong};
}

// The relay never repeats a call, so a member's error is as much in doubt as the unknown outcome
// that libkeel has made of it, and it tells the pages more.
Status RestoreMemberError(const Status& status) {
  const Status cause = DetailsOf(status).cause;
  return !cause.ok() && keel::IsReplyOfMember(cause) ? cause : status;
}

// One streaming call. All its requests come in one HTTP body, whose size limits them.
class RelayedStream final : public net::CallHandler {
 public:
  RelayedStream(keel::Dispatcher* client, net::ServerCall call, std::string_view path)
      : client_(client), call_(call), path_(path) {}
  ~RelayedStream() override {
    if (stream_.channel == nullptr) return;
    client_->silence_detector().RemoveWatch(stream_.endpoint, this);
    stream_.channel->Cancel(stream_.call);
  }

  net::Flow OnMessage(std::string_view message) override {
    requests_.push_back(Payload::Of(std::string(message)));
    return net::Flow::kMore;
  }

  // Only a unary call renews an expired login, so one precedes the stream.
  void OnHalfClose() override {
    keel::CallSpec spec = MakeRelayedCall(method::kStatus);
    spec.done = alive_.Guard([this](const Result<std::string>& reply) { Open(reply.status()); });
    client_->Submit(std::move(spec));
  }

  void OnWritable() override {
    if (held_reply_.has_value() && SendReplies() == net::Flow::kMore) {
      stream_.channel->ResumeReads(stream_.call);
    }
  }

 private:
  // The channel owns it, so it may outlive the stream.
  class Observer final : public net::CallObserver {
   public:
    explicit Observer(RelayedStream* owner) : owner_(owner), alive_(owner->alive_.Watch()) {}

    void OnPartialMessage() override { NoteData(keel::SilenceDetector::Message::kPartial); }
    net::Flow OnMessage(std::string_view message) override {
      if (alive_.expired()) return net::Flow::kMore;
      NoteData(keel::SilenceDetector::Message::kComplete);
      owner_->held_reply_ = Payload::Of(std::string(message));
      return owner_->SendReplies();
    }
    void OnWritable() override {
      if (!alive_.expired()) owner_->SendRequests();
    }
    void OnDone(const Status& end, const net::Metadata& trailers) override {
      if (alive_.expired()) return;
      const Status status = keel::RecognizeEtcdError(end);
      owner_->client_->OnStreamEnd(owner_->stream_.endpoint, status,
                                   trailers.Find(net::kNeverSent).has_value());
      owner_->end_ = status;
      owner_->SendReplies();
    }

   private:
    void NoteData(keel::SilenceDetector::Message message) {
      if (alive_.expired()) return;
      owner_->client_->silence_detector().OnStreamData(owner_->stream_.endpoint, message);
    }

    RelayedStream* const owner_;
    const std::weak_ptr<const void> alive_;
  };

  void Open(const Status& reached) {
    if (!reached.ok()) return call_.Finish(RestoreMemberError(reached));
    stream_ =
        client_->OpenStream(path_, RelayRoute(), nullptr, {}, std::make_unique<Observer>(this));
    if (stream_.channel == nullptr) {
      return client_->AwaitMember(alive_.Guard([this](const Status& picked) { Open(picked); }));
    }
    // A watch at a frozen or isolated member would seem live, and show nothing.
    if (path_ == method::kWatch) {
      client_->silence_detector().AddWatch(stream_.endpoint, this, /*moves=*/0,
                                           [call = call_] { call.Finish(Status()); });
    }
    SendRequests();
  }

  void SendRequests() {
    for (; !requests_.empty(); requests_.pop_front()) {
      if (stream_.channel->Write(stream_.call, requests_.front()) == net::WriteResult::kRefused) {
        return;
      }
    }
    stream_.channel->CloseWrites(stream_.call);
  }

  net::Flow SendReplies() {
    if (held_reply_.has_value() && call_.Write(*held_reply_) == net::WriteResult::kRefused) {
      return net::Flow::kPause;
    }
    held_reply_.reset();
    if (end_.has_value()) call_.Finish(*end_);
    return net::Flow::kMore;
  }

  keel::Dispatcher* const client_;
  const net::ServerCall call_;
  const std::string path_;
  keel::Stream stream_;
  std::deque<Payload> requests_;
  // While the browser has no room for this reply, the member's stream is paused.
  std::optional<Payload> held_reply_;
  std::optional<Status> end_;
  net::LifetimeToken alive_;
};

}  // namespace

Relay::Relay(keel::Dispatcher* client) : client_(client) {
  const auto open_stream = [client](net::ServerCall call, const net::CallContext& context) {
    return std::make_unique<RelayedStream>(client, call, context.path);
  };
  for (const std::string name : kRelayedServices) {
    const auto* const service =
        google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(name);
    KEEL_CHECK(service != nullptr) << name << " is not linked into this program";
    for (int i = 0; i < service->method_count(); ++i) {
      std::string path = "/" + name + "/" + std::string(service->method(i)->name());
      if (service->method(i)->server_streaming()) {
        methods_.AddStreaming(std::move(path), open_stream);
      } else {
        methods_.AddUnary(std::move(path), std::bind_front(&Relay::Forward, this));
      }
    }
  }
}

void Relay::Forward(net::ServerCall call, const net::CallContext& context,
                    std::string_view request) {
  keel::CallSpec spec = MakeRelayedCall(context.path);
  spec.request = request;
  // No other metadata is passed on: it holds the page's token, and could name another identity.
  if (const auto note = context.metadata.Find("keel-note")) {
    spec.metadata.emplace_back("keel-note", *note);
  }
  // The pages poll this method, so it finds a failed member or a new leader for all other calls.
  if (context.path == kGetCluster) {
    spec.retry = keel::Retry::kRead;
    client_->member_discovery().RefreshSoon();
  }
  spec.done = alive_.Guard([call](Result<std::string> reply) {
    if (!reply.ok()) return call.Finish(RestoreMemberError(reply.status()));
    call.Reply(Payload::Of(*std::move(reply)));
  });
  client_->Submit(std::move(spec));
}

}  // namespace keel::ctl
