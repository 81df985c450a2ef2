#include "examples/shop/common/connection.h"

#include <gflags/gflags.h>
#include <keel/async_transact.h>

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

Async<> FollowChanges(std::string prefix, std::function<void(const client::Event&)> on_change) {
  const client::GetRequest now{.range = client::KeyRange::One(prefix)};
  const client::Kv kv(Keel());
  const auto start = co_await kv.Get(now, kOrThrow);
  client::Watcher watcher(
      Keel(), {.range = client::KeyRange::Prefix(prefix), .start = start.header.revision.Next()});
  on_change(client::Event());
  while (true) {
    const auto batch = ValueOrThrow(co_await watcher.Next(use_awaitable));
    for (const client::Event& event : batch.events) on_change(event);
  }
}

}  // namespace

client::Options KeelOptions() {
  client::Options options{.endpoints = {}, .timeout = 5s, .backoff_max = 100ms};
  std::istringstream list(FLAGS_endpoints);
  for (std::string each; std::getline(list, each, ',');) options.endpoints.push_back(each);
  if (!FLAGS_cacert.empty()) {
    options.tls = client::TlsOptions{
        .certificate_file = FLAGS_cert, .key_file = FLAGS_key, .trusted_ca_file = FLAGS_cacert};
  }
  return options;
}

const client::Client* Keel() {
  static const client::Client client(KeelOptions());
  return &client;
}

Duration RequestTimeout() { return Duration(FLAGS_timeout_ms); }

client::Kv Home(const RequestContext& context) {
  return client::Kv(Keel(), {.timeout = context.TimeLeft()});
}

void ValueOrThrow(const keel::Status& status) {
  if (!status.ok()) throw Error(503, "unavailable", "Keel: " + status.ToString());
}

void RefuseToStart(const std::string& reason) {
  std::cerr << "cannot start: " << reason << "; --help lists the flags\n";
  std::_Exit(2);
}

void RepeatAtStart(const std::string& name, const std::function<keel::Status()>& call) {
  using enum client::ErrorKind;
  for (keel::Status status = call(); !status.ok(); status = call()) {
    const client::ErrorKind kind = client::ErrorKindOf(status);
    if (kind == kDenied || kind == kTls || kind == kInvalidArgument) {
      RefuseToStart(status.ToString());
    }
    Log("failed", {{"work", name}, {"error", status.ToString()}});
    std::this_thread::sleep_for(250ms);
  }
}

Async<> RunTransaction(client::Kv kv, std::function<Async<>(Transaction&)> work) {
  int attempts = 0;
  const auto counted = [&](Transaction& txn) {
    if (++attempts > 1) ++Metric("shop_conflicts_total");
    return work(txn);
  };
  ValueOrThrow(co_await client::AsyncTransact(kv, counted));
}

void Watch(std::string prefix, std::function<void(const client::Event&)> on_change) {
  Repeat("watch " + prefix, [prefix, on_change] { return FollowChanges(prefix, on_change); });
}

}  // namespace shop
