// The reports that the console shows about each member: this member writes its own, and fetches
// those of the others.
//
// A member without a console has this too, because the consoles of other members show its report.
// It belongs to the core's executor unless a comment says otherwise, and must be destroyed after
// all the executors that it uses have ended.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/once_callback.h"
#include "base/result.h"
#include "server/backup/rehearsal/archive_probe.h"
#include "server/config/config.h"
#include "server/node/members/bootstrap.h"
#include "server/node/node.h"
#include "server/peer/peer_transport.h"
#include "server/process/archive_runner.h"
#include "server/process/load_sampler.h"

namespace keel::server {

class ConsoleReports {
 public:
  struct Environment {
    Executor* core = nullptr;
    const node::Node* node = nullptr;
    node::MemberProber* prober = nullptr;
    std::function<std::vector<peers::PeerCounts>()> links;
    const ArchiveRunner* archive = nullptr;
    const ArchiveProbe* archive_probe = nullptr;  // may be null
  };
  ConsoleReports(const Config& config, Environment environment)
      : config_(config), environment_(std::move(environment)) {}
  ConsoleReports(const ConsoleReports&) = delete;
  ConsoleReports& operator=(const ConsoleReports&) = delete;

  // Called on the first client thread, after the archive has started. It sets `sampling.publish`.
  void StartSampling(LoadSampler::Environment sampling);

  // Returns this member's encoded api::MemberReport.
  [[nodiscard]] std::string Encode() const;
  // Any thread may call it. Calls `done` on the core's executor with the report of `member`.
  void Fetch(const node::MemberInfo& member, OnceCallback<Result<std::string>> done);

 private:
  void FetchOnCore(const node::MemberInfo& member, OnceCallback<Result<std::string>> done);

  const Config& config_;
  const Environment environment_;
  std::string sampled_report_;  // the newest one from the sampler
  std::unique_ptr<LoadSampler> sampler_;
};

}  // namespace keel::server
