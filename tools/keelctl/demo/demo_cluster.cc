#include "tools/keelctl/demo/demo_cluster.h"

#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/fs/read_file.h"
#include "base/text.h"
#include "keel/kv.h"
#include "keel/maintenance.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/program.h"

namespace keel::ctl {
namespace {

constexpr size_t kDemoMembers = 3;
constexpr std::chrono::minutes kDemoTimeout(1);
constexpr std::chrono::milliseconds kDemoPollInterval(10);
constexpr std::chrono::milliseconds kDemoProbeTimeout(500);

client::ViewOptions AtMember(const DemoCluster::Member& member) {
  return {.timeout = kDemoProbeTimeout, .target = client::Target::At(member.endpoint)};
}

}  // namespace

Result<std::unique_ptr<DemoCluster>> DemoCluster::Start(const std::string& path) {
  std::unique_ptr<DemoCluster> cluster(new DemoCluster());
  std::error_code error;
  cluster->keelctl_ = std::filesystem::read_symlink("/proc/self/exe", error);
  if (error) return ErrnoStatus(error.value(), "/proc/self/exe");
  KEEL_ASSIGN_OR_RETURN(cluster->keeld_, FindKeeld(path));
  KEEL_ASSIGN_OR_RETURN(cluster->directory_, TempDirectory::Start("keel-demo"));
  std::filesystem::create_directory(cluster->archive(), error);
  if (error) return ErrnoStatus(error.value(), cluster->archive());
  KEEL_ASSIGN_OR_RETURN(cluster->ports_, PortClaim::Make(2 * kDemoMembers));
  const std::vector<uint16_t>& ports = cluster->ports_->ports();
  for (size_t i = 0; i < kDemoMembers; ++i) {
    const std::string name = "n" + std::to_string(i + 1);
    cluster->members_.push_back({.name = name,
                                 .endpoint = "127.0.0.1:" + std::to_string(ports[2 * i]),
                                 .peer_url = "http://127.0.0.1:" + std::to_string(ports[2 * i + 1]),
                                 .data_dir = cluster->directory() + "/" + name});
  }
  KEEL_RETURN_IF_ERROR(cluster->StartMembers());
  return cluster;
}

Status DemoCluster::StartMembers() {
  for (Member& member : members_) {
    if (member.process != nullptr && member.process->IsRunning()) continue;
    const std::string client_url = "http://" + member.endpoint;
    KEEL_ASSIGN_OR_RETURN(
        member.process,
        Child::Start(
            {.arguments = {keeld_, "--name=" + member.name, "--data-dir=" + member.data_dir,
                           "--listen-client-urls=" + client_url,
                           "--advertise-client-urls=" + client_url,
                           "--listen-peer-urls=" + member.peer_url,
                           "--initial-advertise-peer-urls=" + member.peer_url,
                           "--initial-cluster=" + InitialCluster(), "--archive=" + archive()},
             .log_path = LogPath(member.name),
             .is_isolated = true}));
  }
  {
    // After a restore the cluster has another id, and the old client's session is gone.
    const interrupt::BlockedSignals blocked;
    client_ = std::make_unique<client::Client>(client::Options{.endpoints = Endpoints()});
  }
  return WaitInDemo("the members", [this]() -> Result<bool> {
    for (const Member& member : members_) {
      if (member.process->IsRunning()) continue;
      return Unavailable(member.name + " has stopped: " + LastLogLine(member.name));
    }
    for (const Member& member : members_) {
      if (!client::Kv(client_.get(), AtMember(member)).Get("shop").ok()) return false;
    }
    return true;
  });
}

Result<DemoCluster::Member*> DemoCluster::FindLeader() {
  Member* leader = nullptr;
  const Status found = WaitInDemo("a leader", [&]() -> Result<bool> {
    for (Member& member : members_) {
      if (member.process == nullptr) continue;
      const auto status = client::Maintenance(client_.get(), AtMember(member)).Status({});
      if (status.ok() && status->leader == status->header.member) leader = &member;
    }
    return leader != nullptr;
  });
  KEEL_RETURN_IF_ERROR(found);
  return leader;
}

Result<std::unique_ptr<Child>> DemoCluster::StartKeelctl(std::vector<std::string> arguments,
                                                         const std::string& name) const {
  arguments.insert(arguments.begin(), keelctl_);
  return Child::Start({.arguments = std::move(arguments),
                       .environment = {"KEELCTL_ENDPOINTS=" + Join(Endpoints(), ",")},
                       .log_path = LogPath(name),
                       .is_isolated = true});
}

std::string DemoCluster::LastLogLine(const std::string& name) const {
  const Result<std::string> log = ReadFile(LogPath(name));
  return log.ok() ? Split(Trim(*log), '\n').back() : "";
}

std::vector<std::string> DemoCluster::Endpoints() const {
  std::vector<std::string> endpoints;
  for (const Member& member : members_) endpoints.push_back(member.endpoint);
  return endpoints;
}

std::string DemoCluster::InitialCluster() const {
  std::vector<std::string> parts;
  for (const Member& member : members_) parts.push_back(member.name + "=" + member.peer_url);
  return Join(parts, ",");
}

Status WaitInDemo(const std::string& what, const std::function<Result<bool>()>& is_done) {
  const auto deadline = std::chrono::steady_clock::now() + kDemoTimeout;
  while (!interrupt::StopRequested()) {
    KEEL_ASSIGN_OR_RETURN(const bool done, is_done());
    if (done) return {};
    const auto now = std::chrono::steady_clock::now();
    if (now > deadline) return Unavailable("gave up waiting for " + what + " after a minute");
    interrupt::SleepUntil(now + kDemoPollInterval);
  }
  return Cancelled("interrupted");
}

}  // namespace keel::ctl
