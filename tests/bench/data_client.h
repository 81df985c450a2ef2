// The parts of data-load that all its modes share: a client that repeats refused calls, and a load
// with a fixed rate or a fixed number of open calls.
//
// Everything runs on the one thread of the program.
#pragma once

#include <gflags/gflags.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <deque>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/io/system_clock.h"
#include "net/transport/asio_channel.h"
#include "tests/bench/data_keys.h"

DECLARE_uint64(batch);
DECLARE_uint64(connections);
DECLARE_uint64(count);
DECLARE_uint64(in_flight);
DECLARE_uint64(rate);
DECLARE_double(seconds);

namespace keel::bench {

inline constexpr const char* kPut = "/etcdserverpb.KV/Put";
inline constexpr const char* kRange = "/etcdserverpb.KV/Range";
inline constexpr const char* kWatch = "/etcdserverpb.Watch/Watch";

// The measurements that data-load prints.
using Results = std::map<std::string, uint64_t>;

inline uint64_t LengthUs() { return static_cast<uint64_t>(FLAGS_seconds * 1e6); }

// Passes on the messages of a call without copying them.
class ForwardingObserver final : public net::CallObserver {
 public:
  using OnReply = std::function<void(std::string_view)>;
  ForwardingObserver(OnReply on_reply, std::function<void(const Status&)> on_done)
      : on_reply_(std::move(on_reply)), on_done_(std::move(on_done)) {}

  net::Flow OnMessage(std::string_view message) override {
    on_reply_(message);
    return net::Flow::kMore;
  }
  void OnDone(const Status& status, const net::Metadata& /*trailers*/) override {
    on_done_(status);
  }

 private:
  const OnReply on_reply_;
  const std::function<void(const Status&)> on_done_;
};

// A call with many messages in each direction. Its end is a failure.
class Stream {
 public:
  Stream(net::Channel* channel, const char* path, ForwardingObserver::OnReply on_reply)
      : channel_(channel),
        call_(channel->Start(
            {.path = path},
            std::make_unique<ForwardingObserver>(std::move(on_reply), [path](const Status& status) {
              Fail(std::string(path) + " has ended: " + status.ToString());
            }))) {}

  void Write(Payload message) const {
    if (channel_->Write(call_, std::move(message)) == net::WriteResult::kRefused) {
      Fail("the server does not read its stream");
    }
  }

 private:
  net::Channel* channel_;
  net::ClientCallId call_;
};

class Client {
 public:
  explicit Client(net::AsioChannelOptions options) {
    options.grpc.message_bytes_max = size_t{2} << 30;
    options.grpc.http2.stream_window_bytes = kWindowBytes;
    options.grpc.http2.connection_window_bytes = kWindowBytes;
    options.grpc.http2.held_bytes_max = size_t{4} * kWindowBytes;
    for (size_t i = 0; i <= FLAGS_connections; ++i) channels_.emplace_back(&executor_, options);
    for (net::AsioChannel& channel : channels_) {
      executor_.Post([&channel] { channel.Connect(); });
    }
    // No measurement includes the time to connect.
    WaitUntil([this] {
      return std::all_of(channels_.begin(), channels_.end(), [](const net::AsioChannel& channel) {
        return channel.state() == net::AsioChannel::State::kReady;
      });
    });
  }

  // Calls `on_reply` once. A call that the server refuses or drops is sent again.
  void Call(net::Channel* channel, const char* path, const Payload& request,
            ForwardingObserver::OnReply on_reply) {
    Send(std::make_shared<OpenCall>(
        OpenCall{channel, path, request, std::move(on_reply), NowUs() + kTimeoutUs}));
  }

  // Runs the executor until `is_done` returns true.
  void WaitUntil(const std::function<bool()>& is_done) {
    const uint64_t deadline_us = NowUs() + kWaitUsMax;
    while (!is_done()) {
      if (NowUs() > deadline_us) Fail("a connection or an event did not come within a minute");
      executor_.PostAfter(1000, [this] { executor_.Stop(); });
      executor_.Run();
    }
  }

  [[nodiscard]] net::Channel* NextChannel() { return &channels_[++turn_ % FLAGS_connections]; }
  // A connection that NextChannel never returns, for a second client such as a watcher.
  [[nodiscard]] net::Channel* separate_channel() { return &channels_.back(); }
  [[nodiscard]] net::EventLoop& executor() { return executor_; }
  [[nodiscard]] Prng* prng() { return &prng_; }
  [[nodiscard]] uint64_t NowUs() const { return clock_.MonotonicUs(); }
  [[nodiscard]] uint64_t retries() const { return retries_; }

 private:
  static constexpr uint32_t kWindowBytes = 16 << 20;
  static constexpr uint64_t kTimeoutUs = 120 * kUsPerSecond;
  static constexpr uint64_t kWaitUsMax = 60 * kUsPerSecond;
  static constexpr uint64_t kRetryPauseUs = 20'000;

  struct OpenCall {
    net::Channel* channel = nullptr;
    const char* path = nullptr;
    Payload request;
    ForwardingObserver::OnReply on_reply;
    uint64_t deadline_us = 0;
    bool has_reply = false;
  };

  void Send(const std::shared_ptr<OpenCall>& call) {
    auto observer = std::make_unique<ForwardingObserver>(
        [open = call.get()](std::string_view reply) {
          if (std::exchange(open->has_reply, true)) Fail("a call got two replies");
          open->on_reply(reply);
        },
        [this, call](const Status& status) { OnDone(call, status); });
    const net::ClientCallId id =
        call->channel->Start({.path = call->path, .timeout_us = kTimeoutUs}, std::move(observer));
    (void)call->channel->Write(id, call->request);
    call->channel->CloseWrites(id);
  }

  void OnDone(const std::shared_ptr<OpenCall>& call, const Status& status) {
    if (status.ok() && call->has_reply) return;
    const bool may_pass =
        status.code() == Code::kUnavailable || status.code() == Code::kResourceExhausted;
    if (!may_pass || call->has_reply || NowUs() > call->deadline_us) {
      Fail(std::string(call->path) + " failed: " + status.ToString());
    }
    if (++retries_ == 1) std::cerr << "data-load: repeating a call after " << status << "\n";
    executor_.PostAfter(kRetryPauseUs, [this, call] { Send(call); });
  }

  const net::SystemClock clock_;
  net::EventLoop executor_{&clock_};
  std::deque<net::AsioChannel> channels_;
  Prng prng_{static_cast<uint64_t>(::getpid())};
  uint64_t turn_ = 0;
  uint64_t retries_ = 0;
};

// Starts operations until one of its limits is reached, and records how long each takes. With a
// rate, the time counts from the moment at which the operation was due, so that a server that
// stalls cannot hide the calls that had to wait.
class Load {
 public:
  struct Options {
    uint64_t operations = UINT64_MAX;
    uint64_t length_us = UINT64_MAX;
    uint64_t in_flight = 1;
    uint64_t per_second = 0;  // 0: each operation that ends starts the next
  };
  struct Step {
    uint64_t number = 0;
    uint64_t due_us = 0;
  };
  // The operation must call Finish in a later task.
  using Operation = std::function<void(Load*, Step)>;

  Load(Client* client, const Options& options, Operation operation)
      : client_(client), options_(options), operation_(std::move(operation)) {
    // Growing a long vector would stall the client, and would count as latency.
    if (options.length_us != UINT64_MAX) {
      took_us_.reserve((options.length_us / kUsPerSecond + 1) * options.per_second);
    }
  }

  void Start() {
    began_us_ = client_->NowUs();
    client_->executor().Post([this] { StartDueOperations(); });
  }
  void Stop() { options_.operations = started_; }
  void Run() {
    stops_executor_ = true;
    Start();
    client_->executor().Run();
  }

  void Finish(const Step& step) {
    ended_us_ = client_->NowUs();
    took_us_.push_back(ended_us_ - step.due_us);
    StartDueOperations();
  }

  [[nodiscard]] bool is_idle() const { return took_us_.size() == started_; }
  [[nodiscard]] const std::vector<uint64_t>& took_us() const { return took_us_; }
  [[nodiscard]] uint64_t elapsed_us() const { return ended_us_ - began_us_; }

 private:
  void StartDueOperations() {
    const uint64_t now_us = client_->NowUs();
    while (started_ < options_.operations && started_ - took_us_.size() < options_.in_flight) {
      const uint64_t rate = options_.per_second;
      const uint64_t due_us = rate == 0 ? now_us : began_us_ + started_ * kUsPerSecond / rate;
      if (started_ > 0 && due_us - began_us_ >= options_.length_us) {
        Stop();
      } else if (due_us > now_us) {
        return WakeAfter(due_us - now_us);
      } else {
        operation_(this, {.number = started_++, .due_us = due_us});
      }
    }
    if (!is_idle()) return;
    (void)client_->executor().Cancel(timer_);
    if (stops_executor_) client_->executor().Stop();
  }

  void WakeAfter(uint64_t delay_us) {
    if (std::exchange(has_timer_, true)) return;
    timer_ = client_->executor().PostAfter(delay_us, [this] {
      has_timer_ = false;
      StartDueOperations();
    });
  }

  Client* const client_;
  Options options_;
  const Operation operation_;
  uint64_t began_us_ = 0;
  uint64_t ended_us_ = 0;
  uint64_t started_ = 0;
  TimerId timer_;
  bool has_timer_ = false;
  bool stops_executor_ = false;
  std::vector<uint64_t> took_us_;
};

inline void RecordTimes(std::span<const uint64_t> took_us, const std::string& prefix,
                        Results* results) {
  std::vector<uint64_t> sorted(took_us.begin(), took_us.end());
  std::sort(sorted.begin(), sorted.end());
  (*results)[prefix + "calls"] = sorted.size();
  for (const auto& [name, per_mille] : Results{{"p50_us", 500}, {"p99_us", 990}}) {
    (*results)[prefix + name] = sorted.empty() ? 0 : sorted[sorted.size() * per_mille / 1000];
  }
}

// Runs the operation within the limits that the flags give.
inline Results RunLoad(Client* client, Load::Operation operation) {
  const uint64_t calls = (FLAGS_count + FLAGS_batch - 1) / FLAGS_batch;
  Load load(client,
            {.operations = calls == 0 ? UINT64_MAX : calls,
             .length_us = LengthUs(),
             .in_flight = FLAGS_in_flight,
             .per_second = FLAGS_rate},
            std::move(operation));
  const std::clock_t cpu_before = std::clock();
  load.Run();
  const uint64_t cpu_us =
      static_cast<uint64_t>(std::clock() - cpu_before) * kUsPerSecond / CLOCKS_PER_SEC;
  const std::span<const uint64_t> took_us = load.took_us();
  Results results = {
      {"count", took_us.size()}, {"elapsed_us", load.elapsed_us()}, {"client_cpu_us", cpu_us}};
  RecordTimes(took_us, "", &results);
  return results;
}

}  // namespace keel::bench
