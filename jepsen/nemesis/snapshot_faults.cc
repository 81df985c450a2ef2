// Saves a snapshot of a running member, restores it as a cluster with one member, and compares that
// with the state of the original cluster at the revision of the snapshot.
//
// The snapshot is saved while other faults are active. The fault is confirmed when the restored
// server returns the same keys, values and versions as the original cluster.
#include <filesystem>
#include <map>
#include <tuple>

#include "base/numbers.h"
#include "base/process/ports.h"
#include "jepsen/cluster/adaptive_timeout.h"
#include "jepsen/nemesis/fault.h"
#include "jepsen/network/command.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kSnapshotRequestTimeoutUs = 1'000'000;
// Reading all keys takes seconds on a busy machine, and each new attempt starts from the beginning.
constexpr uint64_t kRestoredReadTimeoutUs = 20'000'000;
constexpr auto kServeTimeout = std::chrono::milliseconds(30'000);
constexpr const char* kToken = "--initial-cluster-token=restored";

// Maps each key to its value, its version and the revisions of its creation and last change. Keys
// with leases or deadlines are left out, because they expire independently in both clusters.
using Versions = std::map<std::string, std::tuple<std::string, int64_t, int64_t, int64_t>>;

Versions VersionsIn(const etcdserverpb::RangeResponse& answer) {
  Versions versions;
  for (const auto& kv : answer.kvs()) {
    if (kv.lease() != 0 || kv.expires_at_ms() != 0) continue;
    versions[kv.key()] = {kv.value(), kv.version(), kv.create_revision(), kv.mod_revision()};
  }
  return versions;
}

std::optional<int64_t> RevisionIn(const std::string& json) {
  constexpr std::string_view kField = "\"revision\":";
  const size_t at = json.find(kField);
  if (at == std::string::npos) return std::nullopt;
  const size_t begin = json.find_first_not_of(' ', at + kField.size());
  const size_t end = json.find_first_not_of("0123456789", begin);
  return ParseNumber<int64_t>(json.substr(begin, end - begin));
}

// The cluster with one member that was restored from the snapshot.
class Restored {
 public:
  Restored(FaultContext* arena, std::string directory, Versions expected)
      : arena_(arena),
        directory_(std::move(directory)),
        expected_(std::move(expected)),
        timeout_(arena->cluster()->For(kServeTimeout)) {}
  ~Restored() {
    process_.reset();
    if (network_ != nullptr) network_->Stop();
    if (client_ != nullptr) client_->Close();
    std::error_code error;
    std::filesystem::remove_all(directory_, error);
  }
  Restored(const Restored&) = delete;
  Restored& operator=(const Restored&) = delete;

  Status Start(const std::string& keelctl) {
    KEEL_ASSIGN_OR_RETURN(claim_, PortClaim::Make(2));
    const uint16_t client_port = claim_->ports()[1];
    const std::string peer = "http://127.0.0.1:" + std::to_string(claim_->ports()[0]);
    const std::string url = "http://127.0.0.1:" + std::to_string(client_port);
    const std::string data = "--data-dir=" + directory_ + "/data";
    const std::string members = "--initial-cluster=restored=" + peer;
    KEEL_RETURN_IF_ERROR(
        RunCommand(
            {.words = {keelctl, "snapshot", "restore", directory_ + "/snapshot", "--name=restored",
                       data, members, kToken, "--initial-advertise-peer-urls=" + peer},
             .input = {}})
            .status());
    KEEL_ASSIGN_OR_RETURN(
        process_,
        Child::Start(
            {.arguments = {arena_->cluster()->options().program, "--name=restored", data, members,
                           kToken, "--listen-peer-urls=" + peer,
                           "--initial-advertise-peer-urls=" + peer, "--listen-client-urls=" + url,
                           "--advertise-client-urls=" + url},
             .environment = {},
             .log_path = directory_ + "/log"}));
    const std::vector<Network::NodePorts> ends = {{.peer = 0, .client = client_port}};
    KEEL_ASSIGN_OR_RETURN(network_, Network::Start(ends, 1));
    client_ = std::make_unique<Client>(network_.get(), 1, 1);
    return {};
  }

  // Returns true when the restored server has returned the expected keys, false while it does not
  // reply, and an error if the keys differ.
  Result<bool> Compare() {
    if (!process_->IsRunning()) return Internal("the restored server exited unexpectedly");
    auto promise = std::make_shared<std::promise<Result<etcdserverpb::RangeResponse>>>();
    network_->Run([&] {
      (void)client_->Connected(0);
      client_->SendRequest<etcdserverpb::RangeResponse>(
          {.node = 0,
           .path = "/etcdserverpb.KV/Range",
           .timeout_us = kRestoredReadTimeoutUs,
           .metadata = {}},
          RangeOfPrefix("/"), [promise](Result<etcdserverpb::RangeResponse> answer) {
            promise->set_value(std::move(answer));
          });
    });
    const auto answer = promise->get_future().get();
    if (!answer.ok()) {
      if (!timeout_.IsOver()) return false;
      return answer.status().WithContext("the restored server did not reply in time");
    }
    const Versions found = VersionsIn(*answer);
    for (const auto& [key, version] : expected_) {
      const auto at = found.find(key);
      if (at == found.end()) return Internal("the restored snapshot does not have the key " + key);
      if (at->second != version)
        return Internal("the restored snapshot has a different value or version of the key " + key);
    }
    if (found.size() > expected_.size())
      return Internal("the restored snapshot has keys that the cluster did not have");
    return true;
  }

 private:
  FaultContext* const arena_;
  const std::string directory_;
  const Versions expected_;
  AdaptiveTimeout timeout_;
  std::unique_ptr<PortClaim> claim_;
  std::unique_ptr<Child> process_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Client> client_;
};

class SnapshotRestore final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    Cluster* cluster = arena->cluster();
    const std::vector<size_t> running = cluster->RunningNodes();
    if (running.empty()) return Effect::kNothing;
    const size_t node = running[prng->Below(running.size())];
    std::error_code error;
    const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
    const std::string keelctl = (self.parent_path() / "keelctl").string();
    if (!std::filesystem::exists(keelctl, error)) return NotFound("cannot find " + keelctl);
    const std::string directory = cluster->options().directory + "/restored";
    if (!std::filesystem::create_directory(directory, error)) return Effect::kNothing;
    auto saved = Save(arena, node, keelctl, directory + "/snapshot");
    if (!saved.ok()) return saved.status();
    if (!*saved) {
      std::filesystem::remove_all(directory, error);
      return Effect::kAttempted;
    }
    auto restored = std::make_shared<Restored>(arena, directory, **std::move(saved));
    KEEL_RETURN_IF_ERROR(restored->Start(keelctl));
    arena->AddDeferredTask({.what = "comparing the restored snapshot of " + cluster->NameOf(node),
                            .work = [restored] { return restored->Compare(); }});
    return Effect::kConfirmed;
  }

  Status Stop(FaultContext* /*arena*/) override { return {}; }

 private:
  // Saves the snapshot and reads the state at its revision from the cluster. Returns nothing if
  // other faults prevent the member from replying.
  Result<std::optional<Versions>> Save(FaultContext* arena, size_t node, const std::string& keelctl,
                                       const std::string& path) {
    const Network::NodePorts& ports = arena->network()->PortsOf(node);
    const std::string endpoint = ports.host + ":" + std::to_string(ports.client);
    const auto saved =
        RunCommand({.words = {keelctl, "--endpoints=" + endpoint, "--dial-timeout=1s",
                              "--command-timeout=3s", "snapshot", "save", path},
                    .input = {}});
    if (!saved.ok()) return std::optional<Versions>();
    KEEL_ASSIGN_OR_RETURN(
        const std::string reported,
        RunCommand(
            {.words = {keelctl, "--write-out=json", "snapshot", "status", path}, .input = {}}));
    const auto revision = RevisionIn(reported);
    if (!revision) return Internal("keelctl snapshot status printed no revision: " + reported);
    etcdserverpb::RangeRequest request = RangeOfPrefix("/");
    request.set_revision(*revision);
    const auto past =
        arena->SendRequest<etcdserverpb::RangeResponse>({.node = node,
                                                         .path = "/etcdserverpb.KV/Range",
                                                         .timeout_us = kSnapshotRequestTimeoutUs,
                                                         .metadata = {}},
                                                        request);
    if (!past.ok()) return std::optional<Versions>();
    what_ = arena->cluster()->NameOf(node) + " at revision " + std::to_string(*revision);
    return std::optional(VersionsIn(*past));
  }
};

}  // namespace

std::unique_ptr<Fault> MakeSnapshotRestore() { return std::make_unique<SnapshotRestore>(); }

}  // namespace keel::jepsen
