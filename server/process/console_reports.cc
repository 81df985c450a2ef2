#include "server/process/console_reports.h"

#include "api/keel/console.pb.h"

namespace keel::server {

namespace {

void WriteLink(const peers::PeerCounts& counts, const raft::Raft& core,
               api::MemberReport::Link* link) {
  link->set_peer(counts.peer.value());
  link->set_is_open(counts.is_open);
  link->set_has_tls(counts.has_tls);
  link->set_round_trip_us(counts.round_trip_us);
  if (core.role() != raft::Role::kLeader) return;
  for (const raft::Progress& peer : core.peers()) {
    if (peer.id != counts.peer) continue;
    // A new leader does not know the log of a peer that has not answered yet.
    if (!peer.match.IsNone() && peer.match < core.commit()) {
      link->set_lag(core.commit().value() - peer.match.value());
    }
    link->set_gets_snapshot(peer.flow.state == raft::FlowState::kSnapshot || peer.IsRebuilding());
  }
}

}  // namespace

void ConsoleReports::StartSampling(LoadSampler::Environment sampling) {
  sampling.publish = [this](std::string report) {
    environment_.core->Post([this, report = std::move(report)] { sampled_report_ = report; });
  };
  sampler_ = std::make_unique<LoadSampler>(std::move(sampling));
  sampler_->Start();
}

std::string ConsoleReports::Encode() const {
  const node::NodeStatus status = environment_.node->status();
  api::MemberReport report;
  report.set_version(config_.program_version.name);
  report.set_leader(status.leader.value());
  report.set_applied_index(status.applied.value());
  report.set_is_damaged(status.health != raft::Health::kWhole);
  const auto view = environment_.node->view();
  report.set_quota_bytes(view->settings().NumberOr(kv::Setting::kQuotaBytes, config_.quota_bytes));
  if (environment_.archive_probe != nullptr) {
    const ArchiveProbe::Verdict verdict = environment_.archive_probe->verdict();
    report.mutable_archive_probe()->set_id(verdict.id);
    report.mutable_archive_probe()->set_error(verdict.error);
  }
  for (const peers::PeerCounts& counts : environment_.links()) {
    WriteLink(counts, environment_.node->core(), report.add_links());
  }
  // The main thread may still be starting the archive until the first sample exists.
  if (!sampled_report_.empty() && environment_.archive->is_enabled()) {
    const ArchiveCounts counts = environment_.archive->counts();
    const backup::Rehearsals rehearsals = RecordedArchive(*view).rehearsals;
    api::MemberReport::Archive* const archive = report.mutable_archive();
    archive->set_has_alarm(counts.leader.has_alarm);
    archive->set_exposure_ms(counts.exposure_ms);
    archive->set_restorable_ms(counts.leader.restorable_ms);
    archive->set_rehearsal_interval_ms(environment_.archive->rehearsal_interval_ms());
    archive->set_rehearsal_passed_ms(rehearsals.passed_ms);
    archive->set_rehearsal_failed_ms(rehearsals.has_failed ? rehearsals.failed_ms : 0);
    archive->set_rehearsals_skipped(environment_.archive->rehearsals_skipped());
    archive->set_is_unwritable(environment_.archive->is_unwritable());
  }
  // Protobuf merges messages that follow each other.
  return report.SerializeAsString() + sampled_report_;
}

void ConsoleReports::Fetch(const node::MemberInfo& member, OnceCallback<Result<std::string>> done) {
  environment_.core->Post(
      [this, member, done = std::move(done)]() mutable { FetchOnCore(member, std::move(done)); });
}

void ConsoleReports::FetchOnCore(const node::MemberInfo& member,
                                 OnceCallback<Result<std::string>> done) {
  if (member.id == environment_.node->id()) return std::move(done)(Encode());
  environment_.prober->Probe(member, [id = member.id, done = std::move(done)](
                                         Result<node::MemberDescription> reply) mutable {
    if (!reply.ok()) return std::move(done)(reply.status());
    if (reply->member != id) return std::move(done)(Unavailable("another member has its address"));
    std::move(done)(std::move(reply->report));
  });
}

}  // namespace keel::server
