#include "server/bootstrap/discovery.h"

#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "base/numbers.h"
#include "net/io/system_clock.h"
#include "net/tls/client.h"
#include "net/tls/context_source.h"
#include "net/transport/asio_channel.h"
#include "server/observe/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kDiscoveryTimeoutUs = 5'000'000;
constexpr std::chrono::milliseconds kDiscoveryRetry(250);
constexpr size_t kDiscoveryTriesPerLog = 20;

// One attempt at one endpoint of the discovery cluster. Its calls block.
class DiscoveryAttempt {
 public:
  DiscoveryAttempt(const Config& config, const net::Address& address, net::tls::Client* tls)
      : config_(config),
        prefix_("/_etcd/registry/" + config.discovery_token),
        channel_(&executor_, ChannelOptions(address, tls)) {}

  // Returns UNAVAILABLE while members are missing.
  Result<std::string> Run(NodeId member) {
    KEEL_ASSIGN_OR_RETURN(const uint32_t size, ReadSize());
    const std::string own_key = prefix_ + "/members/" + HexNumber(member.value());
    KEEL_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse first, ReadFirstMembers(size));
    std::set<std::string> names;
    std::string members;
    bool is_registered = false;
    for (const auto& entry : first.kvs()) {
      const std::string name = entry.value().substr(0, entry.value().find('='));
      if (!names.insert(name).second) {
        return FailedPrecondition("the name " + name + " is registered twice under " + prefix_ +
                                  ": start all members again, with a new token and unique names");
      }
      is_registered |= entry.key() == own_key || entry.value() == Registration();
      members += entry.value() + ',';
    }
    if (names.size() == size) {
      if (is_registered) return members;
      return FailedPrecondition("the cluster already has its " + std::to_string(size) +
                                " members: add this one with `keelctl member add`");
    }
    if (!is_registered) KEEL_RETURN_IF_ERROR(Register(own_key));
    return Unavailable(std::to_string(names.size()) + " of " + std::to_string(size) +
                       " members have registered");
  }

 private:
  static net::AsioChannelOptions ChannelOptions(const net::Address& address,
                                                net::tls::Client* tls) {
    net::AsioChannelOptions options{.address = address};
    options.grpc.authority = address.ToString();
    // The default would keep a dead connection for more than a minute.
    options.grpc.http2.keepalive_interval_us = 6'000'000;
    options.grpc.http2.keepalive_timeout_us = 3'000'000;
    if (address.tls == net::Address::Tls::kOff) return options;
    options.grpc.scheme = "https";
    options.tls = tls;
    return options;
  }

  Result<uint32_t> ReadSize() {
    etcdserverpb::RangeRequest request;
    request.set_key(prefix_ + "/_config/size");
    etcdserverpb::RangeResponse reply;
    KEEL_RETURN_IF_ERROR(Call("Range", request, &reply));
    const std::string text = reply.kvs().empty() ? "" : reply.kvs(0).value();
    if (const uint32_t size = ParseNumber<uint32_t>(text).value_or(0); size > 0) return size;
    return FailedPrecondition("put the number of members into the key " + request.key() +
                              " of the discovery cluster");
  }

  // If too many members register, all of them choose the same ones: those that came first.
  Result<etcdserverpb::RangeResponse> ReadFirstMembers(uint32_t size) {
    etcdserverpb::RangeRequest request;
    request.set_key(prefix_ + "/members/");
    request.set_range_end(prefix_ + "/members0");  // '0' follows '/'
    request.set_sort_target(etcdserverpb::RangeRequest::CREATE);
    request.set_sort_order(etcdserverpb::RangeRequest::ASCEND);
    request.set_limit(size);
    etcdserverpb::RangeResponse reply;
    KEEL_RETURN_IF_ERROR(Call("Range", request, &reply));
    return reply;
  }

  // A member that has lost its directory has another key, but the same value.
  [[nodiscard]] std::string Registration() const {
    std::string value;
    for (const std::string& url : config_.initial_advertise_peer_urls) {
      value += (value.empty() ? "" : ",") + config_.name + '=' + url;
    }
    return value;
  }

  Status Register(const std::string& key) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_value(Registration());
    etcdserverpb::PutResponse reply;
    return Call("Put", request, &reply);
  }

  Status Call(const std::string& method, const google::protobuf::Message& request,
              google::protobuf::Message* reply) {
    net::UnaryResult result;
    executor_.Post([&] {
      net::CallUnary(&channel_,
                     {.path = "/etcdserverpb.KV/" + method, .timeout_us = kDiscoveryTimeoutUs},
                     Payload::Of(request.SerializeAsString()), [&](net::UnaryResult done) {
                       result = std::move(done);
                       executor_.Stop();
                     });
    });
    executor_.Run();
    KEEL_RETURN_IF_ERROR(result.status);
    return reply->ParseFromString(result.response) ? Status() : DataLoss("invalid reply");
  }

  const Config& config_;
  const std::string prefix_;
  const net::SystemClock clock_;
  net::EventLoop executor_{&clock_};
  net::AsioChannel channel_;
};

}  // namespace

Result<std::string> DiscoverCluster(const Config& config, NodeId member, Inbox* inbox) {
  auto contexts = net::tls::ContextSource::Open(config.discovery_tls, /*on_change=*/nullptr);
  if (!contexts.ok()) return contexts.status().WithContext("discovery");
  net::tls::Client tls(contexts->get());
  for (size_t attempt = 0;; ++attempt) {
    const net::Address& address =
        config.discovery_addresses[attempt % config.discovery_addresses.size()];
    Result<std::string> members = DiscoveryAttempt(config, address, &tls).Run(member);
    if (members.ok()) return members;
    const Status why = members.status().WithContext("discovery at " + address.ToString());
    if (why.code() != Code::kUnavailable && why.code() != Code::kDeadlineExceeded) return why;
    if (attempt % kDiscoveryTriesPerLog == 0) {
      KEEL_LOG(kWarning, "discovery_waits").Text("reason", why.message());
    }
    if (inbox->TakeFor(kDiscoveryRetry).has_value()) {
      return Cancelled("the process was asked to stop during the discovery");
    }
  }
}

}  // namespace keel::server
