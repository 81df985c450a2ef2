#include "examples/shop/common/connection.h"

#include <gflags/gflags.h>

#include <cstdlib>
#include <iostream>
#include <sstream>
#include <thread>

DEFINE_string(endpoints, "127.0.0.1:2379", "Addresses of Keel's members, separated by commas.");
DEFINE_string(cacert, "", "File with the CA of Keel's members; empty: no TLS.");
DEFINE_string(cert, "", "File with this service's certificate, which names its Keel user.");
DEFINE_string(key, "", "File with the key of that certificate.");
DEFINE_uint32(timeout_ms, 1100, "Time for one request; keep it below the balancer's timeout.");

namespace shop {

namespace {

Async<> FollowChanges(std::string prefix, std::function<void(const keel::Event&)> on_change) {
  const auto start = co_await Keel().Get(keel::KeyRange::One(prefix), use_awaitable);
  keel::Watcher watcher(
      Keel(), {.range = keel::KeyRange::Prefix(prefix), .start = start.header.revision.Next()});
  on_change(keel::Event());
  while (true) {
    const auto batch = co_await watcher.Next(use_awaitable);
    for (const keel::Event& event : batch.events) on_change(event);
  }
}

}  // namespace

keel::Options KeelOptions() {
  keel::Options options{.timeout = 5s, .backoff_max = 100ms};
  options.observer.on_log = [](const keel::LogRecord& entry) {
    if (entry.level != keel::LogRecord::Level::kWarning) return;
    boost::asio::post(EventLoop(), [entry] { Log("failed", {{"error", entry.message}}); });
  };
  std::istringstream list(FLAGS_endpoints);
  for (std::string each; std::getline(list, each, ',');) options.endpoints.push_back(each);
  if (!FLAGS_cacert.empty()) {
    options.tls = keel::TlsOptions{
        .certificate_file = FLAGS_cert, .key_file = FLAGS_key, .trusted_ca_file = FLAGS_cacert};
  }
  return options;
}

const keel::Client& Keel() {
  static const keel::Client client(KeelOptions());
  return client;
}

Duration RequestTimeout() { return Duration(FLAGS_timeout_ms); }

keel::Kv Home(const RequestContext& context) { return Keel().WithTimeout(context.TimeLeft()); }

void RefuseToStart(const std::string& reason) {
  std::cerr << "cannot start: " << reason << "; --help lists the flags\n";
  std::_Exit(2);
}

void RepeatAtStart(const std::string& name, const std::function<keel::Status()>& call) {
  using enum keel::ErrorKind;
  for (keel::Status status = call(); !status.ok(); status = call()) {
    const keel::ErrorKind kind = keel::ErrorKindOf(status);
    if (kind == kDenied || kind == kTls || kind == kInvalidArgument) {
      RefuseToStart(status.ToString());
    }
    Log("failed", {{"work", name}, {"error", status.ToString()}});
    std::this_thread::sleep_for(250ms);
  }
}

Async<> RunTransaction(keel::Kv kv, std::function<Async<>(Transaction&)> work) {
  int attempts = 0;
  const auto counted = [&](Transaction& txn) {
    if (++attempts > 1) ++Metric("shop_conflicts_total");
    return work(txn);
  };
  co_await Transact(kv, counted, use_awaitable);
}

void Watch(std::string prefix, std::function<void(const keel::Event&)> on_change) {
  Repeat("watch " + prefix, [prefix, on_change] { return FollowChanges(prefix, on_change); });
}

}  // namespace shop
