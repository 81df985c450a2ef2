// Tests of Dialer and NameCache, on a network and a name server that the test controls.
#include "net/io/dialer.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "net/io/system_clock.h"
#include "net/io/system_network.h"
#include "tests/unit/net/manual_executor.h"

namespace keel::net {
namespace {

class NamedStream final : public ByteStream {
 public:
  explicit NamedStream(std::string ip) : ip_(std::move(ip)) {}
  void SetOwner(StreamOwner* /*owner*/) override {}
  Outcome Read(std::span<char> /*into*/) override { return {}; }
  Outcome Peek(std::span<char> /*into*/) override { return {}; }
  Outcome Write(std::span<const std::string_view> /*spans*/) override { return {}; }
  void WaitReadable() override {}
  void WaitWritable() override {}
  void Close() override {}
  [[nodiscard]] std::string_view peer() const override { return ip_; }

 private:
  const std::string ip_;
};

// Addresses that are neither open nor closed drop packets. Lookups wait for Answer().
struct ScriptedNetwork final : Network {
  struct Connecting final : Operation {
    LifetimeToken alive;
  };
  Result<Listener> Listen(const ListenOptions& /*options*/,
                          TcpListener::OnAccept /*on_accept*/) override {
    return Unavailable("not needed");
  }
  std::unique_ptr<Operation> Connect(const ConnectOptions& options,
                                     OnceCallback<ConnectResult> done) override {
    auto connecting = std::make_unique<Connecting>();
    auto reply = [this, ip = options.address.host, callback = std::move(done)]() mutable {
      if (closed.contains(ip)) callback({.stream = Unavailable("refused"), .is_refused = true});
      if (!open.contains(ip)) return;
      callback({.stream = std::unique_ptr<ByteStream>(std::make_unique<NamedStream>(ip))});
    };
    executor.PostAfter(round_trip_us, connecting->alive.Guard(std::move(reply)));
    return connecting;
  }
  void LookUp(const std::string& name, OnceCallback<LookupResult> done) override {
    EXPECT_TRUE(lookups.emplace(name, std::move(done)).second) << "two lookups of " << name;
  }
  void Answer(const std::string& name, LookupResult result) {
    executor.Run();
    ASSERT_TRUE(lookups.contains(name));
    lookups.extract(name).mapped()(std::move(result));
    executor.Pass(0);
  }

  ManualExecutor executor;
  uint64_t round_trip_us = 0;
  std::set<std::string> open = {"10.0.0.1", "10.0.0.2"};
  std::set<std::string> closed = {"10.0.0.3"};
  std::map<std::string, OnceCallback<LookupResult>> lookups;
};

class DialerTest : public testing::Test {
 protected:
  using Ips = std::vector<std::string>;
  static constexpr uint64_t kStepTimeoutUs = 2'000'000;

  void Dial(const std::vector<std::string>& hosts, size_t rotation = 0) {
    Dialer::Options options{.rotation = rotation, .step_timeout_us = kStepTimeoutUs};
    for (const std::string& host : hosts) options.addresses.push_back({.host = host, .port = 1});
    outcome_.reset();
    dialer_ = std::make_unique<Dialer>(
        Dialer::Environment{.executor = &network_.executor, .network = &network_, .names = &names_},
        options, [this](Dialer::Outcome outcome) {
          dialer_.reset();
          outcome_.emplace(std::move(outcome));
        });
    network_.executor.Pass(0);
  }
  // Returns the connected address, the error, or "" if the attempt still runs.
  std::string After(uint64_t us) {
    network_.executor.Pass(us);
    if (!outcome_.has_value()) return "";
    if (outcome_->stream.ok()) return std::string((*outcome_->stream)->peer());
    return std::string(outcome_->stream.status().message());
  }

  ScriptedNetwork network_;
  NameCache names_{&network_.executor, &network_};
  std::unique_ptr<Dialer> dialer_;
  std::optional<Dialer::Outcome> outcome_;
};

TEST_F(DialerTest, ADeadFirstAddressCostsAFractionOfASecond) {
  Dial({"a"});
  network_.Answer("a", Ips{"fd00::1", "10.0.0.1"});
  EXPECT_EQ(After(Dialer::kStaggerUs), "10.0.0.1");
}

TEST_F(DialerTest, ReachesTheLastOfManyAddressesBeforeTheFirstTimesOut) {
  Ips ips;
  for (int i = 1; i <= 30; ++i) ips.push_back("10.0.1." + std::to_string(i));
  ips.emplace_back("10.0.0.1");
  Dial({"a"});
  network_.Answer("a", ips);
  EXPECT_EQ(After(kStepTimeoutUs / 2), "10.0.0.1");
}

TEST_F(DialerTest, ASlowAddressGoesOnWhileTheNextOnesAreTried) {
  network_.round_trip_us = 900'000;
  Dial({"10.0.0.1", "fd00::1"});
  EXPECT_EQ(After(900'000), "10.0.0.1");
}

TEST_F(DialerTest, ASilentNameDelaysNoOtherName) {
  Dial({"silent", "b"});
  EXPECT_EQ(After(Dialer::kStaggerUs), "");
  network_.Answer("b", Ips{"10.0.0.2"});
  EXPECT_EQ(After(0), "10.0.0.2");
}

TEST_F(DialerTest, ALookupDoesNotShortenTheTimeToConnect) {
  network_.round_trip_us = kStepTimeoutUs - 1;
  Dial({"a"});
  EXPECT_EQ(After(kStepTimeoutUs - 1), "");
  network_.Answer("a", Ips{"10.0.0.1"});
  EXPECT_EQ(After(kStepTimeoutUs - 1), "10.0.0.1");
}

TEST_F(DialerTest, ALateAnswerServesTheNextAttempt) {
  Dial({"a"});
  EXPECT_NE(After(kStepTimeoutUs).find("\"a\" does not resolve in time"), std::string::npos);
  network_.Answer("a", Ips{"10.0.0.1"});
  Dial({"a"});
  EXPECT_EQ(After(NameCache::kSlowUs), "10.0.0.1");
  Dial({"a"});
  EXPECT_EQ(After(0), "10.0.0.1") << "the running lookup is known to be slow";
}

TEST_F(DialerTest, FollowsANameThatMovesAndKeepsItWhenDnsFails) {
  for (const char* ip : {"10.0.0.1", "10.0.0.2"}) {
    Dial({"a"});
    network_.Answer("a", Ips{ip});
    EXPECT_EQ(After(0), ip);
  }
  Dial({"a"});
  network_.Answer("a", Unavailable("no such name"));
  EXPECT_EQ(After(0), "10.0.0.2");
}

TEST_F(DialerTest, TheRotationChoosesTheFirstAddress) {
  Dial({"a"}, /*rotation=*/1);
  network_.Answer("a", Ips{"10.0.0.1", "10.0.0.2"});
  EXPECT_EQ(After(0), "10.0.0.2");
  Dial({"10.0.0.1", "10.0.0.2"}, /*rotation=*/1);
  EXPECT_EQ(After(0), "10.0.0.2");
}

TEST_F(DialerTest, TellsARefusalFromATimeout) {
  Dial({"10.0.0.3"});
  ASSERT_EQ(After(0), "refused");
  EXPECT_TRUE(outcome_->is_refused);
  Dial({"a"});
  network_.Answer("a", Ips{"10.0.0.9"});
  ASSERT_EQ(After(kStepTimeoutUs), "connecting to a:1: timed out at 10.0.0.9");
  EXPECT_FALSE(outcome_->is_refused);
}

TEST_F(DialerTest, LimitsTheRunningLookups) {
  for (size_t i = 0; i <= NameCache::kLookupsMax; ++i) Dial({"name" + std::to_string(i)});
  EXPECT_EQ(network_.lookups.size(), NameCache::kLookupsMax);
  EXPECT_NE(After(0).find("too many other lookups"), std::string::npos);
}

TEST(SystemNetwork, LookupsMayOutliveTheLoop) {
  const SystemClock clock;
  for (int i = 0; i < 20; ++i) {
    EventLoop loop(&clock);
    SystemNetwork::Of(&loop)->LookUp("localhost", [](const Network::LookupResult&) { FAIL(); });
  }
}

TEST(SystemNetwork, SetsTheUserTimeoutAtBothEnds) {
  const SystemClock clock;
  EventLoop loop(&clock);
  std::vector<std::unique_ptr<ByteStream>> ends;
  const auto keep = [&](std::unique_ptr<ByteStream> end) {
    ends.push_back(std::move(end));
    if (ends.size() == 2) loop.Stop();
  };
  Network* const network = SystemNetwork::Of(&loop);
  const auto listener = network->Listen({.user_timeout_us = 4'321'000}, keep);
  ASSERT_TRUE(listener.ok()) << listener.status();
  const auto connecting =
      network->Connect({.address = listener->address, .user_timeout_us = 4'321'000},
                       [&](Network::ConnectResult result) { keep(*std::move(result.stream)); });
  loop.Run();
  int sockets = 0;
  for (int descriptor = 0; descriptor < 1024; ++descriptor) {
    unsigned timeout_ms = 0;
    socklen_t size_bytes = sizeof(timeout_ms);
    (void)::getsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &size_bytes);
    if (timeout_ms == 4'321) ++sockets;
  }
  EXPECT_EQ(sockets, 2);
}

}  // namespace
}  // namespace keel::net
