// The agent runs beside the balancer. It watches the registry, writes the balancer's server list
// and Prometheus' targets, and tells the balancer to reload. If the agent or Keel is down, the
// balancer keeps the last list.
#include <arpa/inet.h>
#include <gflags/gflags.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <vector>

#include "base/numbers.h"
#include "examples/shop/common/service.h"

DEFINE_string(balancer, "haproxy", "The balancer: haproxy or nginx.");
DEFINE_string(balance, "round-robin",
              "round-robin, which follows the weights, or least-connections.");
DEFINE_string(balancer_address, "127.0.0.1:8400",
              "Address at which the balancer speaks plain HTTP.");
DEFINE_string(servers_file, "servers.conf", "File for the server list.");
DEFINE_string(pid_file, "balancer.pid", "File with the process id of the balancer.");
DEFINE_string(targets_file, "targets.json", "File for the targets of Prometheus.");
DEFINE_validator(balancer, [](const char*, const std::string& name) {
  return name == "haproxy" || name == "nginx";
});
DEFINE_validator(balance, [](const char*, const std::string& name) {
  return name == "round-robin" || name == "least-connections";
});

namespace shop {
namespace {

constexpr const char* kPublicServices[] = {"user", "order", "payment", "article", "operator"};

using Instances = std::vector<Instance>;

void WriteHaproxyBackend(const std::string& service, const Instances& instances,
                         std::ostream& out) {
  out << "backend " << service << " from services\n"
      << "  balance " << (FLAGS_balance == "round-robin" ? "roundrobin" : "leastconn") << "\n";
  for (const Instance& each : instances) {
    out << "  server " << each.address << " " << each.address << " weight " << each.weight << "\n";
  }
}

// nginx refuses an empty list, so its last entry is always there and always down.
void WriteNginxUpstream(const std::string& service, const Instances& instances, std::ostream& out) {
  out << "upstream " << service << " {\n"
      << (FLAGS_balance == "round-robin" ? "" : "  least_conn;\n");
  for (const Instance& each : instances) {
    out << "  server " << each.address << " weight=" << each.weight << " max_fails=0;\n";
  }
  out << "  server 127.0.0.1:1 down;\n  keepalive 32;\n}\n";
}

// Replaces the file in one step.
void Replace(const std::string& path, const std::string& text) {
  if (!(std::ofstream(path + ".new") << text << std::flush)) {
    throw std::runtime_error("cannot write " + path + ".new");
  }
  std::filesystem::rename(path + ".new", path);
}

// The balancer returns this text at /server-list, which shows what it has loaded.
void WriteVersion(const std::string& version, std::ostream& out) {
  if (FLAGS_balancer == "haproxy") {
    out << "backend version from services\n"
        << "  http-request return content-type text/plain string " << version << "\n";
  } else {
    out << "map $uri $server_list { default " << version << "; }\n";
  }
}

// A service may write anything into the registry, and one bad line would stop all reloads.
std::optional<Instance> ParseInstance(const std::string& address, const Json& entry) {
  const size_t colon = address.find(':');
  in_addr ip{};
  if (inet_pton(AF_INET, address.substr(0, colon).c_str(), &ip) != 1) return std::nullopt;
  const uint16_t port = keel::ParseNumber<uint16_t>(address.substr(colon + 1)).value_or(0);
  const Json weight = entry.contains("weight") ? entry["weight"] : Json();
  if (port == 0 || address.find('\0') != std::string::npos || !weight.is_number_unsigned() ||
      weight < 1 || weight > 256)
    return std::nullopt;
  return Instance{.address = address, .weight = weight.get<int>()};
}

struct Progress {
  uint64_t changes = 0;  // of the registry
  uint64_t changes_written = 0;
  std::string servers;
  std::string version;  // of the server list; never used twice, even if a list comes back
};

Async<> WriteFiles(Progress* progress) {
  Transaction txn(Home(Context("", 5s)));
  const Json entries = co_await ListInstances(txn);
  std::map<std::string, Instances> by_service{{"bank", {}}};
  Json targets = Json::array();
  for (const auto& [key, entry] : entries.items()) {
    const std::string service = key.substr(0, key.find('/'));
    const std::optional<Instance> instance = ParseInstance(key.substr(key.find('/') + 1), entry);
    if (!instance || !IsName(service)) continue;
    by_service[service].push_back(*instance);
    targets.push_back({{"targets", {instance->address}}, {"labels", {{"service", service}}}});
  }
  std::ostringstream servers;
  for (const std::string service : kPublicServices) {
    const auto write = FLAGS_balancer == "haproxy" ? WriteHaproxyBackend : WriteNginxUpstream;
    write(service, by_service[service], servers);
  }
  by_service.erase("agent");
  for (const auto& [service, instances] : by_service) {
    Metric("shop_instances{of=\"" + service + "\"}") = static_cast<double>(instances.size());
  }
  if (servers.str() != progress->servers) progress->version = "v" + RandomHex(8);
  progress->servers = servers.str();
  WriteVersion(progress->version, servers);
  Replace(FLAGS_servers_file, servers.str());
  Replace(FLAGS_targets_file, targets.dump(2));
}

// The first pause joins changes that come close together into one reload. HAProxy ignores a signal
// during a reload, and a slow reload may bring back an old list. So the agent always asks the
// balancer which version it has.
Async<> Publish(Progress* progress) {
  co_await Sleep(200ms);
  if (const uint64_t changes = progress->changes; changes != progress->changes_written) {
    co_await WriteFiles(progress);
    progress->changes_written = changes;
  }
  if (progress->version.empty()) co_return;
  const HttpRequest question{.method = "GET", .target = "/server-list"};
  const HttpReply reply = co_await Fetch(FLAGS_balancer_address, question, 5s);
  if (reply.body == progress->version) co_return;
  pid_t pid = 0;
  std::ifstream(FLAGS_pid_file) >> pid;
  if (pid <= 1 || kill(pid, FLAGS_balancer == "haproxy" ? SIGUSR2 : SIGHUP) != 0) {
    throw std::runtime_error("cannot signal the balancer's process in " + FLAGS_pid_file);
  }
  Log("reloading", {{"version", progress->version}});
  co_await Sleep(300ms);
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("agent", argc, argv);
  Progress progress;
  Watch(kRegistry, [&](const client::Event& /*event*/) { ++progress.changes; });
  Repeat("publish", [&] { return Publish(&progress); });
  service.Run();
}
