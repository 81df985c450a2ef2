#include "jepsen/workload/sdk.h"

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>

#include "jepsen/workload/client.h"

namespace keel::jepsen {
namespace {

using std::chrono::milliseconds;

// libkeel can send these writes in a session. It then repeats them until it gets a reply, and they
// take effect once.
constexpr std::array<std::string_view, 4> kWrites = {"/etcdserverpb.KV/Put", "/etcdserverpb.KV/Txn",
                                                     "/etcdserverpb.KV/DeleteRange", kKeelTxnPath};

keel::Options OptionsOf(Network* network, size_t nodes, uint64_t seed) {
  keel::Options options;
  // A client may start during a fault.
  options.first_contact_timeout = keel::Milliseconds(0);
  options.endpoints.clear();
  for (size_t node = 0; node < nodes; node++) {
    const Network::NodePorts& ports = network->PortsOf(node);
    options.endpoints.push_back(ports.host + ":" + std::to_string(ports.client));
  }
  // Do not discover other addresses, because faults can only cut the connections through the
  // proxies.
  options.discover = false;
  options.seed = seed;
  // Calls in this test have short timeouts, and nodes fail often, so a retry must start soon.
  options.backoff_max = milliseconds(250);
  return options;
}

}  // namespace

keel::Retry RetryOf(std::string_view path) {
  if (path == "/etcdserverpb.KV/Range") return keel::Retry::kRead;
  const bool is_write = std::find(kWrites.begin(), kWrites.end(), path) != kWrites.end();
  return is_write ? keel::Retry::kOnce : keel::Retry::kSafe;
}

Sdk::Sdk(Network* network, size_t nodes, uint64_t seed)
    : executor_(network->executor()), client_(OptionsOf(network, nodes, seed)) {}

void Sdk::SendRequest(std::string_view path, std::string request, uint64_t timeout_us, Done done) {
  keel::RawOptions options;
  options.retry = RetryOf(path);
  options.timeout = milliseconds(timeout_us / 1'000);
  keel::StartRaw(
      client_, std::string(path), std::move(request), options,
      [executor = executor_, done = std::move(done)](Result<std::string> answer) {
        executor->Post([done, answer = std::move(answer)]() mutable { done(std::move(answer)); });
      });
}

void Sdk::Call(std::function<Status(const keel::Kv&)> function, uint64_t timeout_us,
               std::function<void(Status)> done) {
  const milliseconds timeout(timeout_us / 1'000);
  boost::asio::post(threads_, [=, this] {
    const Status status = function(client_.WithTimeout(timeout));
    executor_->Post([done, status] { done(status); });
  });
}

}  // namespace keel::jepsen
