// The agent runs beside the balancer, as the program of `keelctl render`. That writes the server
// list, and the agent makes sure that the balancer loads it. If either of them or Keel is down, the
// balancer keeps the last list.
#include <gflags/gflags.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "examples/shop/common/service.h"

DEFINE_string(balancer, "haproxy", "The balancer: haproxy or nginx.");
DEFINE_string(balancer_address, "127.0.0.1:8400",
              "Address at which the balancer speaks plain HTTP.");
DEFINE_string(servers_file, "servers.conf", "File with the server list.");
DEFINE_string(version_file, "version.conf", "File for the version of that list.");
DEFINE_string(pid_file, "balancer.pid", "File with the process id of the balancer.");
DEFINE_validator(balancer, [](const char*, const std::string& name) {
  return name == "haproxy" || name == "nginx";
});

namespace shop {
namespace {

// The balancer reads this file before the list, and returns the version at /server-list.
void WriteVersion(const std::string& version) {
  std::ofstream out(FLAGS_version_file + ".new");
  if (FLAGS_balancer == "haproxy") {
    out << "backend version from services\n"
        << "  http-request return content-type text/plain string " << version << "\n";
  } else {
    out << "map $uri $server_list { default " << version << "; }\n";
  }
  if (!out.flush()) throw std::runtime_error("cannot write " + FLAGS_version_file + ".new");
  std::filesystem::rename(FLAGS_version_file + ".new", FLAGS_version_file);
}

// A signal from `render` would not do: HAProxy ignores a signal during a reload, and a slow reload
// may bring back an old list. So the agent always asks the balancer which version it has. The
// version is the time of the file, which differs even if an earlier list comes back.
Async<> KeepBalancerCurrent(std::string* written_version) {
  co_await Sleep(100ms);
  const auto changed =
      std::chrono::file_clock::to_sys(std::filesystem::last_write_time(FLAGS_servers_file));
  const std::string version = "v" + std::to_string(changed.time_since_epoch() / 1ns);
  if (version != *written_version) WriteVersion(version);
  *written_version = version;
  const HttpRequest question{.method = "GET", .target = "/server-list"};
  const HttpReply reply = co_await Fetch(FLAGS_balancer_address, question, 5s);
  if (reply.body == version) co_return;
  pid_t pid = 0;
  std::ifstream(FLAGS_pid_file) >> pid;
  if (pid <= 1 || kill(pid, FLAGS_balancer == "haproxy" ? SIGUSR2 : SIGHUP) != 0) {
    throw std::runtime_error("cannot signal the balancer's process in " + FLAGS_pid_file);
  }
  Log("reloading", {{"version", version}});
  co_await Sleep(300ms);
}

Async<> CountInstances(const Service* service) {
  for (const auto& [name, resolver] : service->resolvers()) {
    Metric("shop_instances{of=\"" + name + "\"}") =
        static_cast<double>(resolver.instances().size());
  }
  co_await Sleep(200ms);
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("agent", argc, argv);
  service.Resolve({"user", "order", "payment", "article", "bank", "operator"});
  std::string written_version;
  Repeat("reload", [&] { return KeepBalancerCurrent(&written_version); });
  Repeat("count instances", [&] { return CountInstances(&service); });
  service.Run();
}
