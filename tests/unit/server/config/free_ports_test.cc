#include "server/config/free_ports.h"

#include <gflags/gflags.h>
#include <gtest/gtest.h>

#include "net/io/system_clock.h"
#include "server/config/flags.h"

namespace keel::server {
namespace {

TEST(FreePorts, ReplacePortZeroInAddressesAndUrls) {
  const gflags::FlagSaver saver;
  const Result<Config> parsed =
      ParseFlags({"--listen-client-urls=http://localhost:0,http://127.0.0.1:2379",
                  "--listen-peer-urls=http://127.0.0.1:0", "--listen-metrics-urls=http://[::1]:0"},
                 {});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  Config config = *parsed;
  ASSERT_TRUE(config.initial_cluster_status.ok()) << config.initial_cluster_status;
  FreePorts ports;
  ASSERT_TRUE(ports.Choose(&config).ok());
  const net::Address& chosen = config.client_addresses.at(0);
  EXPECT_NE(chosen.port, 0);
  EXPECT_EQ(config.listen_client_urls,
            (std::vector<std::string>{"http://" + chosen.ToString(), "http://127.0.0.1:2379"}));
  EXPECT_EQ(config.advertise_client_urls, config.listen_client_urls);
  EXPECT_EQ(config.initial_members.at(0).peer_urls.at(0),
            "http://" + config.peer_addresses.at(0).ToString());
  EXPECT_NE(config.peer_addresses.at(0).port, chosen.port);
  EXPECT_TRUE(config.listen_metrics_urls.at(0).starts_with("http://[::1]:"));
  // A server can listen on the reserved port.
  const net::SystemClock clock;
  net::EventLoop executor(&clock);
  const auto listener = net::TcpListener::Listen(&executor, {.address = chosen},
                                                 [](std::unique_ptr<net::ByteStream>) {});
  EXPECT_TRUE(listener.ok()) << listener.status();
}

TEST(FreePorts, PortZeroCannotBeAdvertised) {
  for (const char* const flag : {"--advertise-client-urls=http://127.0.0.1:0",
                                 "--initial-advertise-peer-urls=http://127.0.0.1:0"}) {
    const gflags::FlagSaver saver;
    const Result<Config> parsed = ParseFlags({flag}, {});
    ASSERT_FALSE(parsed.ok()) << flag;
    EXPECT_NE(parsed.status().message().find("invalid port 0"), std::string::npos);
  }
}

}  // namespace
}  // namespace keel::server
