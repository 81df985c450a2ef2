#include "tools/keelctl/feed/metrics_server.h"

#include "base/run_on.h"
#include "client/cpp/core/dispatcher.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl::feed {
namespace {

std::string FormatGauge(const std::string& name, const std::string& help, double value) {
  return "# HELP " + name + " " + help + "\n# TYPE " + name + " gauge\n" + name + " " +
         Fixed(value, 3) + "\n";
}

std::string FormatMetrics(const Feed& feed) {
  const std::optional<double> lag = feed.LagSeconds();
  if (!lag.has_value()) return "";
  return FormatGauge("keel_feed_lag_seconds",
                     "Time since the moment up to which all writes were delivered.", *lag) +
         FormatGauge("keel_feed_copying", "1 during a copy or a repair.",
                     feed.is_copying() ? 1 : 0);
}

}  // namespace

MetricsServer::MetricsServer(Calls* calls, const Feed* feed)
    : loop_(&calls->client().core()->executor()) {
  pages_.Add(
      {.method = "GET", .path = "/metrics", .checks_host = false},
      [feed](net::HttpCall call, const net::HttpRequest& /*request*/) {
        call.Respond({.content_type = "text/plain; version=0.0.4", .body = FormatMetrics(*feed)});
      });
}

MetricsServer::~MetricsServer() {
  RunOn(loop_, [&] { server_.reset(); });
}

Status MetricsServer::Listen(const std::string& address) {
  KEEL_ASSIGN_OR_RETURN(const net::Address parsed, ParseEndpoint(address));
  if (parsed.tls != net::Address::Tls::kOff) return InvalidArgument("want HOST:PORT, without TLS");
  return RunOn(loop_, [&]() -> Status {
    KEEL_ASSIGN_OR_RETURN(server_, net::Server::Start(loop_, {.address = parsed},
                                                      {.methods = &no_methods_, .http = &pages_}));
    return {};
  });
}

}  // namespace keel::ctl::feed
