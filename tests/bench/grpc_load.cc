// Keeps a number of calls open at one member for some seconds, and prints how they ended as JSON.
// Unlike libkeel it never backs off: each call that ends, also by a refusal, starts the next.
#include <gflags/gflags.h>
#include <unistd.h>

#include <algorithm>
#include <deque>
#include <iostream>
#include <string>
#include <vector>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "net/asio_channel.h"
#include "net/services/proto_call.h"
#include "net/system_clock.h"
#include "net/tls/client.h"
#include "net/url.h"

DEFINE_string(url, "http://127.0.0.1:2379", "client URL of the member");
DEFINE_string(certificates, "", "for https: directory with ca.pem, client.pem and client.key");
DEFINE_string(token, "", "token of a login");
DEFINE_string(operation, "put", "put or get of random keys, or login as bench:bench");
DEFINE_string(prefix, "bench/", "prefix of the keys");
DEFINE_uint64(connections, 8, "number of connections");
DEFINE_uint64(streams, 64, "open calls on each connection");
DEFINE_uint64(seconds, 5, "length of the measurement, which follows a second of warm-up");

namespace keel::net {
namespace {

class OpenCalls {
 public:
  OpenCalls() {
    for (char& byte : values_) byte = static_cast<char>(prng_.Next());
  }

  void Run(const AsioChannelOptions& options) {
    std::deque<AsioChannel> channels;
    executor_.Post([&] {
      for (uint64_t i = 0; i < FLAGS_connections; ++i) {
        Channel* const channel = &channels.emplace_back(&executor_, options);
        for (uint64_t stream = 0; stream < FLAGS_streams; ++stream) Call(channel);
      }
    });
    executor_.PostAfter(kUsPerSecond, [this] { took_us_.clear(); });
    executor_.PostAfter((FLAGS_seconds + 1) * kUsPerSecond, [this] { executor_.Stop(); });
    executor_.Run();
    is_over_ = true;
    std::sort(took_us_.begin(), took_us_.end());
    std::cout << "{\"per_second\":" << took_us_.size() / FLAGS_seconds
              << ",\"p99_us\":" << (took_us_.empty() ? 0 : took_us_[took_us_.size() * 99 / 100])
              << ",\"refused\":" << refused_ << ",\"failed\":" << failed_ << "}\n";
  }

 private:
  static constexpr size_t kValueBytes = 1024;

  Payload MakeRequest(std::string* path) {
    if (FLAGS_operation == "login") {
      *path = "/etcdserverpb.Auth/Authenticate";
      etcdserverpb::AuthenticateRequest login;
      login.set_name("bench");
      login.set_password("bench");
      return SerializeMessage(login);
    }
    const bool puts = FLAGS_operation == "put";
    *path = puts ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range";
    etcdserverpb::PutRequest put;  // without a value, this is also a RangeRequest
    put.set_key(FLAGS_prefix + std::to_string(prng_.Below(100'000)));
    if (puts) put.set_value(values_.substr(prng_.Below(values_.size() - kValueBytes), kValueBytes));
    return SerializeMessage(put);
  }

  void Call(Channel* channel) {
    CallOptions options{.timeout_us = 5 * kUsPerSecond, .wait_for_ready = true};
    if (!FLAGS_token.empty()) options.metadata.Add({"token", FLAGS_token});
    Payload request = MakeRequest(&options.path);
    auto done = [this, channel, began_us = clock_.MonotonicUs()](const UnaryResult& result) {
      if (is_over_) return;
      if (result.status.ok()) {
        took_us_.push_back(clock_.MonotonicUs() - began_us);
      } else if (result.status.code() == Code::kResourceExhausted) {
        ++refused_;
      } else if (++failed_ == 1) {
        std::cerr << "the first failure: " << result.status << "\n";
      }
      Call(channel);
    };
    CallUnary(channel, std::move(options), std::move(request), std::move(done));
  }

  const SystemClock clock_;
  AsioExecutor executor_{&clock_};
  Prng prng_{static_cast<uint64_t>(::getpid())};
  std::string values_ = std::string(size_t{1} << 20, '\0');
  std::vector<uint64_t> took_us_;
  uint64_t refused_ = 0;
  uint64_t failed_ = 0;
  bool is_over_ = false;
};

Status RunLoad() {
  AsioChannelOptions options;
  KEEL_ASSIGN_OR_RETURN(options.address, ParseUrl(FLAGS_url));
  std::unique_ptr<tls::ContextSource> contexts;
  if (!FLAGS_certificates.empty()) {
    const tls::Options files{.certificate_file = FLAGS_certificates + "/client.pem",
                             .key_file = FLAGS_certificates + "/client.key",
                             .trusted_ca_file = FLAGS_certificates + "/ca.pem",
                             .protocols = {"h2"}};
    KEEL_ASSIGN_OR_RETURN(contexts, tls::ContextSource::Open(files, nullptr));
  }
  tls::Client client(contexts.get());
  options.tls = &client;
  OpenCalls().Run(options);
  return {};
}

}  // namespace
}  // namespace keel::net

int main(int argc, char** argv) {
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  const keel::Status status = keel::net::RunLoad();
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
