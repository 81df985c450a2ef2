#include "client/cpp/core/pool.h"

#include <algorithm>
#include <tuple>

#include "api/errors/errors.h"
#include "client/cpp/merging/merging_channel.h"
#include "net/io/url.h"

namespace keel {

namespace {

constexpr uint16_t kDefaultPort = 2379;
constexpr uint64_t kDownUsMin = 100'000;
constexpr uint64_t kDownUsMax = 5'000'000;
constexpr uint32_t kDoublingsMax = 6;

// Returns whether endpoints without a scheme use TLS.
net::Address::Tls DefaultTls(const Options& options) {
  return options.tls.has_value() ? net::Address::Tls::kOn : net::Address::Tls::kOff;
}

}  // namespace

Route Route::Of(const Target& target) {
  switch (target.kind) {
    case Target::Kind::kAny:
      return {.kind = Kind::kVoter};
    case Target::Kind::kLeader:
      return {.kind = Kind::kLeader};
    case Target::Kind::kEndpoint:
      return {.kind = Kind::kEndpoint, .endpoint = target.endpoint};
  }
  return {};
}

Route Route::Of(ReadMode mode) {
  switch (mode) {
    case ReadMode::kLinearizable:
      return {.kind = Kind::kVoter};
    case ReadMode::kSerializable:
      return {.kind = Kind::kMember};
    case ReadMode::kNearest:
      return {.kind = Kind::kNearest};
  }
  return {};
}

EndpointPool::EndpointPool(Environment environment)
    : environment_(std::move(environment)), prng_(environment_.seed) {}

Result<net::Address> EndpointPool::Parse(std::string_view text) const {
  return net::ParseUrl(text, {.scheme_optional = true,
                              .default_tls = DefaultTls(*environment_.options),
                              .allows_unix = false,
                              .default_port = kDefaultPort});
}

std::string EndpointPool::NameOf(const net::Address& address) const {
  if (address.tls == DefaultTls(*environment_.options)) return address.ToString();
  const bool has_tls = address.tls != net::Address::Tls::kOff;
  return (has_tls ? "https://" : "http://") + address.ToString();
}

Status EndpointPool::AddSeeds() {
  const Options& options = *environment_.options;
  if (options.endpoints.empty()) return InvalidArgument("no endpoints are given");
  for (const std::string& text : options.endpoints) {
    KEEL_RETURN_IF_ERROR(Parse(text).status());
    Endpoint* const endpoint = Add(text);
    endpoint->seed = true;
  }
  return {};
}

EndpointPool::Endpoint* EndpointPool::Add(const std::string& text) {
  const Result<net::Address> address = Parse(text);
  if (!address.ok()) return nullptr;
  const std::string name = NameOf(*address);
  for (const auto& endpoint : endpoints_) {
    if (endpoint->name == name) return endpoint.get();
  }
  endpoints_.push_back(std::make_unique<Endpoint>());
  endpoints_.back()->name = name;
  return endpoints_.back().get();
}

void EndpointPool::SetListed(const std::vector<std::string>& addresses) {
  for (const auto& endpoint : endpoints_) endpoint->listed = false;
  const auto is_plain = [this](const std::string& text) {
    const Result<net::Address> address = Parse(text);
    return address.ok() && address->tls == net::Address::Tls::kOff;
  };
  // A client that was given only TLS endpoints must not send its password or its data without TLS.
  const bool needs_tls = std::ranges::none_of(environment_.options->endpoints, is_plain);
  for (const std::string& address : addresses) {
    if (needs_tls && is_plain(address)) continue;
    if (Endpoint* const endpoint = Add(address)) endpoint->listed = true;
  }
}

bool EndpointPool::IsUp(const Endpoint& endpoint) const {
  return !endpoint.silent && endpoint.fenced_at_us == 0 &&
         endpoint.down_until_us <= environment_.clock->MonotonicUs();
}

EndpointPool::Endpoint* EndpointPool::Pick(const Route& route, const Endpoint* not_this) {
  if (route.kind == Route::Kind::kEndpoint) return Add(route.endpoint);
  if (route.WantsLeader() && leader_ != nullptr && IsUp(*leader_) && leader_ != not_this)
    return leader_;
  if (route.kind == Route::Kind::kLeader) return leader_;
  // Discovery picks no fenced member, so if all are fenced, they take turns below.
  if (environment_.options->balance == Balance::kPickFirst && CountCandidates() > 1 &&
      !AreSeedsFencedSince(1)) {
    return first_;
  }
  FindCandidates(route);
  if (candidates_.size() > 1) std::erase(candidates_, not_this);
  // If only learners are left, take the first endpoint.
  if (candidates_.empty()) return endpoints_.front().get();
  const auto is_down = [this](const Endpoint* endpoint) { return !IsUp(*endpoint); };
  if (std::ranges::all_of(candidates_, is_down)) {
    // A silent member would hold the call, so even the one that has just failed is better.
    FindCandidates(route);
    return *std::ranges::min_element(candidates_, {}, [not_this](const Endpoint* endpoint) {
      return std::tuple(endpoint->silent, endpoint == not_this, endpoint->fenced_at_us,
                        endpoint->down_until_us);
    });
  }
  std::erase_if(candidates_, is_down);
  if (route.kind == Route::Kind::kNearest) return Nearest(candidates_);
  return Choose(candidates_);
}

EndpointPool::Endpoint* EndpointPool::PickAnother(const Route& route,
                                                  const std::vector<Endpoint*>& taken) {
  if (route.kind == Route::Kind::kEndpoint) return nullptr;
  FindCandidates(route);
  std::erase_if(candidates_, [&](const Endpoint* endpoint) {
    return !IsUp(*endpoint) || std::ranges::count(taken, endpoint) != 0;
  });
  if (route.WantsLeader() && std::ranges::count(candidates_, leader_) != 0) return leader_;
  if (route.kind == Route::Kind::kLeader || candidates_.empty()) return nullptr;
  if (route.kind == Route::Kind::kNearest) return Nearest(candidates_);
  return Choose(candidates_);
}

void EndpointPool::FindCandidates(const Route& route) {
  const bool learners = route.kind == Route::Kind::kMember || route.kind == Route::Kind::kNearest;
  candidates_.clear();
  for (const auto& endpoint : endpoints_) {
    if (endpoint->IsCandidate() && (learners || !endpoint->learner))
      candidates_.push_back(endpoint.get());
  }
}

size_t EndpointPool::CountCandidates() const {
  return static_cast<size_t>(
      std::count_if(endpoints_.begin(), endpoints_.end(),
                    [](const auto& endpoint) { return endpoint->IsCandidate(); }));
}

bool EndpointPool::AllRefuseTls() const {
  return !has_contact_ && std::ranges::all_of(endpoints_, [](const auto& endpoint) {
    return endpoint->refuses_tls || !endpoint->IsCandidate();
  });
}

Status EndpointPool::CheckFirstContact(uint64_t begun_us, const Status& failure) const {
  const Milliseconds limit = environment_.options->first_contact_timeout;
  const auto waited_ms = static_cast<int64_t>(environment_.clock->MonotonicUs() - begun_us) / 1000;
  if (has_contact_ || limit.count() <= 0 || waited_ms < limit.count()) return {};
  const Status cause = ErrorKindOf(failure) == ErrorKind::kTls
                           ? failure
                           : Unavailable(std::string(failure.message()));
  return cause.WithContext("no member answers at " + Names() +
                           ": check the endpoints, and whether they need TLS; the last failure");
}

EndpointPool::Endpoint* EndpointPool::Choose(const std::vector<Endpoint*>& from) {
  Endpoint* best = from.front();
  for (Endpoint* const endpoint : from) {
    if (++endpoint->credit > best->credit) best = endpoint;
  }
  best->credit -= std::ssize(from);
  return best;
}

EndpointPool::Endpoint* EndpointPool::Nearest(const std::vector<Endpoint*>& from) {
  return *std::min_element(from.begin(), from.end(), [](const Endpoint* a, const Endpoint* b) {
    // An endpoint whose latency was never measured is tried first.
    return a->latency_us < b->latency_us;
  });
}

net::Channel* EndpointPool::ChannelOf(Endpoint* endpoint) {
  if (endpoint->channel == nullptr) {
    endpoint->channel = environment_.make_channel(endpoint->name);
  }
  return endpoint->channel.get();
}

net::Channel* EndpointPool::MergingChannelOf(Endpoint* endpoint) {
  if (endpoint->merging_channel == nullptr) {
    endpoint->merging_channel = std::make_unique<MergingChannel>(
        MergingChannel::Environment{.channel = ChannelOf(endpoint),
                                    .executor = environment_.executor,
                                    .clock = environment_.clock,
                                    .reply_bytes_max = environment_.options->message_bytes_max});
  }
  return endpoint->merging_channel.get();
}

net::Channel* EndpointPool::ProbeChannelOf(Endpoint* endpoint) {
  if (endpoint->probe_channel == nullptr) {
    endpoint->probe_channel = environment_.make_channel(endpoint->name);
  }
  return endpoint->probe_channel.get();
}

void EndpointPool::OnAnswered(Endpoint* endpoint, uint64_t latency_us) {
  endpoint->failures = 0;
  endpoint->refuses_tls = false;
  endpoint->down_until_us = 0;
  // Keep a moving average over about the last eight calls.
  endpoint->latency_us = endpoint->latency_us == 0
                             ? std::max<uint64_t>(1, latency_us)
                             : (endpoint->latency_us * 7 + latency_us) / 8 + 1;
}

void EndpointPool::OnUnreachable(Endpoint* endpoint) {
  const uint64_t wait_us =
      std::min(kDownUsMax, kDownUsMin << std::min(endpoint->failures, kDoublingsMax));
  ++endpoint->failures;
  const uint64_t jittered_us = prng_.Between(wait_us - wait_us / 4, wait_us);
  endpoint->down_until_us = environment_.clock->MonotonicUs() + jittered_us;
  if (leader_ == endpoint) leader_ = nullptr;
  ForgetFirstIf(endpoint);
}

void EndpointPool::OnSilent(Endpoint* endpoint, Endpoint* successor) {
  endpoint->silent = true;
  if (first_ == endpoint) first_ = successor;
  if (leader_ == endpoint) leader_ = nullptr;
}

void EndpointPool::OnFenced(Endpoint* endpoint) {
  if (!avoids_fenced()) return;
  endpoint->fenced_at_us = environment_.clock->MonotonicUs();
  if (leader_ == endpoint) leader_ = nullptr;
  ForgetFirstIf(endpoint);
}

bool EndpointPool::AreSeedsFencedSince(uint64_t since_us) const {
  return std::ranges::all_of(endpoints_, [since_us](const auto& endpoint) {
    return !endpoint->seed || endpoint->fenced_at_us >= since_us;
  });
}

std::string EndpointPool::Names() const {
  std::string names;
  for (const auto& endpoint : endpoints_) {
    if (!names.empty()) names += ",";
    names += endpoint->name;
  }
  return names;
}

void EndpointPool::CloseChannels() {
  for (const auto& endpoint : endpoints_) {
    endpoint->merging_channel.reset();
    endpoint->channel.reset();
    endpoint->probe_channel.reset();
  }
}

}  // namespace keel
