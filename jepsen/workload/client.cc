#include "jepsen/workload/client.h"

#include "client/cpp/core/outcome.h"
#include "jepsen/workload/sdk.h"

#include <utility>

namespace keel::jepsen {
namespace {

constexpr uint64_t kBackoffUsMax = 250'000;
// Clients avoid a node if calls are waiting and the node has not replied for this long.
constexpr uint64_t kQuietUsMax = 400'000;
constexpr uint64_t kAvoidUs = 400'000;

}  // namespace

bool CertainlyNotDone(const Status& status) {
  if (IsUnreachable(status)) return true;
  // A failure without details proves nothing, and neither does an unknown outcome of libkeel.
  if (status.ok() || !IsReplyOfMember(status)) return false;
  const ErrorEffect effect = status.details()->effect;
  return effect == ErrorEffect::kNotByThisAttempt || effect == ErrorEffect::kNone;
}

Client::~Client() = default;

Client::Client(Network* network, size_t nodes, uint64_t seed)
    : network_(network), node_health_(nodes) {
  for (size_t i = 0; i < nodes; i++) {
    net::AsioChannelOptions options;
    options.address = {.host = network->PortsOf(i).host, .port = network->PortsOf(i).client};
    options.backoff_us_max = kBackoffUsMax;
    options.seed = seed + i;
    channels_.push_back(std::make_unique<net::AsioChannel>(network->executor(), options));
  }
  sdk_ = std::make_unique<Sdk>(network, nodes, seed + nodes);
}

// The vector keeps its size and holds null pointers, because callbacks of cancelled calls may still
// look up a channel.
void Client::Close() {
  is_closed_ = true;
  sdk_.reset();
  for (auto& channel : channels_) channel.reset();
}

size_t Client::Connected(size_t wanted) {
  if (is_closed_) return wanted % nodes();
  for (size_t i = 0; i < nodes(); i++) {
    const size_t node = (wanted + i) % nodes();
    channels_[node]->Connect();
    if (channels_[node]->state() == net::AsioChannel::State::kReady) return node;
  }
  return wanted % nodes();
}

size_t Client::Responsive(size_t wanted) {
  if (is_closed_) return wanted % nodes();
  for (size_t i = 0; i < nodes(); i++) {
    const size_t node = (wanted + i) % nodes();
    channels_[node]->Connect();
    const bool is_ready = channels_[node]->state() == net::AsioChannel::State::kReady;
    if (is_ready && IsResponsive(node)) return node;
  }
  return Connected(wanted);
}

bool Client::IsResponsive(size_t node) const {
  const NodeHealth& health = node_health_[node];
  const uint64_t now_us = clock().MonotonicUs();
  if (now_us < health.avoided_until_us) return false;
  return health.waiting == 0 || now_us < health.quiet_since_us + kQuietUsMax;
}

void Client::NoteAnswer(size_t node, const Status& status) {
  NodeHealth& health = node_health_[node];
  health.waiting--;
  const uint64_t now_us = clock().MonotonicUs();
  const bool is_deaf =
      status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded;
  health.avoided_until_us = is_deaf ? now_us + kAvoidUs : 0;
  if (status.code() != Code::kDeadlineExceeded) health.quiet_since_us = now_us;
}

void Client::SendRequestBytes(Where where, std::string request,
                              std::function<void(net::UnaryResult)> done) {
  if (is_closed_) return;
  if (where.through_sdk) {
    return sdk_->SendRequest(where.path, std::move(request), where.timeout_us,
                             [done = std::move(done)](Result<std::string> answer) {
                               done({.status = answer.status(),
                                     .response = answer.ok() ? *std::move(answer) : std::string(),
                                     .trailers = {}});
                             });
  }
  net::AsioChannel* channel = channels_[where.node].get();
  if (channel->state() != net::AsioChannel::State::kReady) {
    channel->Connect();
    executor()->Post([done = std::move(done)] {
      const Status unsent = Unavailable("not connected, so the request was not sent");
      done({.status = AsUnreachable(unsent), .response = {}, .trailers = {}});
    });
    return;
  }
  net::CallOptions options;
  options.path = where.path;
  options.metadata = std::move(where.metadata);
  options.metadata.Add({"keel-details", "true"});
  options.timeout_us = where.timeout_us;
  NodeHealth& health = node_health_[where.node];
  if (health.waiting++ == 0) health.quiet_since_us = clock().MonotonicUs();
  net::CallUnary(channel, std::move(options), Payload::Of(std::move(request)),
                 [this, node = where.node, done = std::move(done)](net::UnaryResult result) {
                   result.status = RecognizeEtcdError(result.status);
                   NoteAnswer(node, result.status);
                   done(std::move(result));
                 });
}

}  // namespace keel::jepsen
