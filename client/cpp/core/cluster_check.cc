#include "client/cpp/core/cluster_check.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "api/etcdserverpb/cluster.pb.h"

namespace keel {

namespace {

constexpr uint64_t kConfirmationTimeoutUs = 2'000'000;

// The outcome of a write is unknown, because that cluster may be a restored one that the client
// will follow.
Status ForeignAnswer() { return Unavailable("another cluster may have answered at this address"); }

// Returns 0 unless the reply begins with a header, as those of etcd do. Its length takes one byte.
uint64_t ReadClusterId(std::string_view reply) {
  if (reply.size() < 2 || reply[0] != '\n') return 0;
  const std::string_view bytes = reply.substr(2, static_cast<uint8_t>(reply[1]));
  etcdserverpb::ResponseHeader header;
  const bool is_valid = header.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
  return is_valid ? header.cluster_id() : 0;
}

// An error has no header, and one without details may come from etcd, which ignores the cluster's
// id. These errors are rare, and would mislead if another cluster sent them.
bool NeedsConfirmation(const Status& status) {
  return status.details() == nullptr &&
         (status.code() == Code::kUnimplemented || status.code() == Code::kOutOfRange ||
          status.code() == Code::kNotFound);
}

class ClusterCheck final : public net::CallObserver {
 public:
  ClusterCheck(net::Channel* channel, const ExpectedCluster& cluster,
               const net::CallOptions& options, std::unique_ptr<net::CallObserver> inner)
      : channel_(channel),
        cluster_(cluster),
        deadline_us_(options.timeout_us == 0 ? UINT64_MAX
                                             : cluster.clock->MonotonicUs() + options.timeout_us),
        has_headers_(options.path.starts_with("/etcdserverpb.") || options.path.starts_with("/v3")),
        inner_(std::move(inner)) {}

  void set_call(net::ClientCallId call) { call_ = call; }

  void OnPartialMessage() override { inner_->OnPartialMessage(); }
  void OnWritable() override { inner_->OnWritable(); }

  net::Flow OnMessage(std::string_view message) override {
    if (is_foreign_) return net::Flow::kMore;
    const uint64_t id = has_headers_ ? ReadClusterId(message) : 0;
    if (id == 0 || id == cluster_.id) return inner_->OnMessage(message);
    is_foreign_ = true;
    channel_->Cancel(call_);
    return net::Flow::kMore;
  }

  void OnDone(const Status& status, const net::Metadata& trailers) override {
    if (is_foreign_) return inner_->OnDone(ForeignAnswer(), {});
    if (!NeedsConfirmation(status)) return inner_->OnDone(status, trailers);
    const uint64_t now_us = cluster_.clock->MonotonicUs();
    if (now_us >= deadline_us_) return inner_->OnDone(ForeignAnswer(), trailers);
    net::CallOptions options{.path = "/etcdserverpb.Cluster/MemberList",
                             .metadata = (*cluster_.credentials)(),
                             .timeout_us = std::min(kConfirmationTimeoutUs, deadline_us_ - now_us)};
    net::CallUnary(channel_, std::move(options), Payload(),
                   [inner = std::shared_ptr(std::move(inner_)), id = cluster_.id, status,
                    trailers](const net::UnaryResult& list) {
                     etcdserverpb::MemberListResponse reply;
                     const bool is_confirmed =
                         reply.ParseFromString(list.response) && reply.header().cluster_id() == id;
                     inner->OnDone(is_confirmed ? status : ForeignAnswer(), trailers);
                   });
  }

 private:
  net::Channel* const channel_;
  const ExpectedCluster cluster_;
  const uint64_t deadline_us_;
  // Only Keel serves the other methods, and their replies may begin with something else.
  const bool has_headers_;
  std::unique_ptr<net::CallObserver> inner_;
  net::ClientCallId call_;
  bool is_foreign_ = false;
};

}  // namespace

net::ClientCallId StartInCluster(net::Channel* channel, const ExpectedCluster& cluster,
                                 net::CallOptions options,
                                 std::unique_ptr<net::CallObserver> observer) {
  options.metadata.Add({"keel-cluster-id", std::to_string(cluster.id)});
  auto owned = std::make_unique<ClusterCheck>(channel, cluster, options, std::move(observer));
  ClusterCheck* const check = owned.get();
  const net::ClientCallId call = channel->Start(std::move(options), std::move(owned));
  check->set_call(call);
  return call;
}

}  // namespace keel
