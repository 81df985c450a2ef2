// The parts of data-load that all its modes share: the keys and values, a client that repeats
// refused calls, and a load with a fixed rate or a fixed number of open calls.
//
// Everything runs on the one thread of the program. A wrong reply ends the program.
#pragma once

#include <gflags/gflags.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <functional>
#include <iostream>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "net/asio_channel.h"
#include "net/system_clock.h"

DECLARE_uint64(value_bytes);
DECLARE_uint64(connections);

namespace keel::bench {

inline constexpr std::string_view kKeyPattern = "/registry/pods/ns000/p000000000";

[[noreturn]] inline void Fail(const std::string& why) {
  std::cerr << "data-load: " << why << "\n";
  std::_Exit(1);
}

inline void Expect(const char* what, uint64_t found, uint64_t wanted) {
  if (found == wanted) return;
  Fail(std::string(what) + " is " + std::to_string(found) + ", want " + std::to_string(wanted));
}

// Spreads `size` keys over 1,000 namespaces, so that the keys sort like their numbers.
struct KeySpace {
  uint64_t size = 0;

  // The number `size` gives the end of the range of all keys.
  [[nodiscard]] std::string Key(uint64_t number) const {
    std::string key(kKeyPattern);
    const auto write = [&key](size_t end, uint64_t digits) {
      for (; digits > 0; digits /= 10) key[--end] = static_cast<char>('0' + digits % 10);
    };
    write(kKeyPattern.rfind('/'), std::min<uint64_t>(number * 1000 / size, 999));
    write(key.size(), number);
    return key;
  }
};

// The first bytes of each value. Random bytes follow, so that no server can compress it.
struct ValueHead {
  uint64_t key_number = 0;
  uint64_t due_us = 0;  // when the put was due to be sent
};

inline std::string MakeValue(const ValueHead& head, Prng* prng) {
  std::string value(FLAGS_value_bytes, '\0');
  std::memcpy(value.data(), &head, sizeof(head));
  for (size_t at = sizeof(head); at < value.size(); at += sizeof(uint64_t)) {
    const uint64_t word = prng->Next();
    std::memcpy(&value[at], &word, std::min(sizeof(word), value.size() - at));
  }
  return value;
}

inline ValueHead ReadValueHead(std::string_view value) {
  Expect("the size of a value", value.size(), FLAGS_value_bytes);
  ValueHead head;
  std::memcpy(&head, value.data(), sizeof(head));
  return head;
}

// Reads the fields of a Protobuf message in place. The generated parser copies every key and value,
// which takes about as long as a fast server needs to send them.
class FieldReader {
 public:
  explicit FieldReader(std::string_view message) : rest_(message) {}

  // Moves to the next field. Returns false at the end of the message.
  bool Next() {
    if (rest_.empty()) return false;
    const uint64_t tag = ReadVarint();
    number_ = tag >> 3;
    integer_ = ReadVarint();
    if ((tag & 7) == 0) return true;
    if ((tag & 7) != 2 || integer_ > rest_.size()) Fail("a reply is not a valid message");
    bytes_ = rest_.substr(0, integer_);
    rest_.remove_prefix(integer_);
    return true;
  }

  // Moves to the next field with this number. Returns false if there is none.
  bool Find(uint64_t number) {
    while (Next()) {
      if (number_ == number) return true;
    }
    return false;
  }

  [[nodiscard]] uint64_t number() const { return number_; }
  [[nodiscard]] uint64_t integer() const { return integer_; }
  [[nodiscard]] std::string_view bytes() const { return bytes_; }

 private:
  uint64_t ReadVarint() {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && !rest_.empty(); shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      value |= uint64_t{byte & 127U} << shift;
      if (byte < 128) return value;
    }
    Fail("a reply ends inside a number");
  }

  std::string_view rest_;
  uint64_t number_ = 0;
  uint64_t integer_ = 0;
  std::string_view bytes_;
};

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

class Client {
 public:
  explicit Client(const net::Address& address) {
    net::AsioChannelOptions options;
    options.address = address;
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
  [[nodiscard]] net::AsioExecutor& executor() { return executor_; }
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
  net::AsioExecutor executor_{&clock_};
  std::deque<net::AsioChannel> channels_;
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
      : client_(client), options_(options), operation_(std::move(operation)) {}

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
      if (due_us - began_us_ >= options_.length_us) {
        Stop();
      } else if (due_us > now_us) {
        return WakeAfter(due_us - now_us);
      } else {
        operation_(this, {.number = started_++, .due_us = due_us});
      }
    }
    if (stops_executor_ && is_idle()) client_->executor().Stop();
  }

  void WakeAfter(uint64_t delay_us) {
    if (std::exchange(has_timer_, true)) return;
    client_->executor().PostAfter(delay_us, [this] {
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
  bool has_timer_ = false;
  bool stops_executor_ = false;
  std::vector<uint64_t> took_us_;
};

}  // namespace keel::bench
