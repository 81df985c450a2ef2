// The part of a member that serves the web console, and reports to the consoles of other members.
#include <string>
#include <utility>

#include "api/keel/console.pb.h"
#include "backup/archive/catalogue.h"
#include "backup/archive/find.h"
#include "net/io/url.h"
#include "server/api/services/console_service.h"
#include "server/console/routes.h"
#include "server/member.h"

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
    link->set_gets_snapshot(peer.state == raft::FlowState::kSnapshot);
  }
}

}  // namespace

// A member without a console takes samples too, because the consoles of other members show them.
void Member::StartSampler() {
  sampler_ = std::make_unique<LoadSampler>(LoadSampler::Environment{
      .clock = &clock_,
      .ports = &ports_,
      .background = threads_->metrics.executor(),
      .node = node_.get(),
      .wal_syncs = &wal_syncs_,
      .disk_directories = DiskDirectories(),
      .publish = [this](std::string report) {
        threads_->core.executor()->Post(
            [this, report = std::move(report)] { self_description_.sampled_report = report; });
      }});
  sampler_->Start();
}

void Member::StartConsole(ClientPort* port) {
  if (!config_.has_console || !config_.has_gateway) return console::AddDisabledRoute(&port->http);
  console::AddRoutes(&port->http);
  net::HttpAccess access = port->http.access();
  access.console_hosts = access.hosts;
  for (const std::string& url : config_.advertise_client_urls) {
    const Result<net::Address> address = net::ParseUrl(url);
    if (address.ok()) access.console_hosts->push_back(address->host);
  }
  port->http.SetAccess(std::move(access));
  const auto fetch_report = [this](const node::MemberInfo& member,
                                   server_api::ConsoleSources::Done done) {
    threads_->core.executor()->Post(
        [this, member, done = std::move(done)]() mutable { FetchReport(member, std::move(done)); });
  };
  const auto list_archive = [this](server_api::ConsoleSources::Done done) {
    if (archive_threads_ == nullptr) return std::move(done)(std::string());
    archive_threads_->base.executor()->Post(
        [this, done = std::move(done)]() mutable { std::move(done)(ListArchive()); });
  };
  port->services->RegisterConsole({fetch_report, list_archive}, &port->methods);
}

void Member::FetchReport(const node::MemberInfo& member, OnceCallback<Result<std::string>> done) {
  if (member.id == record_.member) return std::move(done)(EncodeReport());
  transport_->Probe(member, [id = member.id, done = std::move(done)](
                                Result<node::MemberDescription> reply) mutable {
    if (!reply.ok()) return std::move(done)(reply.status());
    if (reply->member != id) return std::move(done)(Unavailable("another member has its address"));
    std::move(done)(std::move(reply->report));
  });
}

std::string Member::EncodeReport() const {
  const node::NodeStatus status = node_->status();
  api::MemberReport report;
  report.set_version(config_.release.name);
  report.set_leader(status.leader.value());
  report.set_applied_index(status.applied.value());
  report.set_is_damaged(status.health != raft::Health::kWhole);
  report.set_quota_bytes(config_.quota_bytes);
  for (const peers::PeerCounts& counts : transport_->counts()) {
    WriteLink(counts, node_->core(), report.add_links());
  }
  // The archiver exists before the first sample does.
  if (!self_description_.sampled_report.empty() && archiver_ != nullptr) {
    const ArchiveCounts counts = archiver_->counts();
    report.mutable_archive()->set_has_alarm(counts.has_alarm);
    report.mutable_archive()->set_exposure_ms(counts.exposure_ms);
  }
  // Protobuf merges messages that follow each other.
  return report.SerializeAsString() + self_description_.sampled_report;
}

Result<std::string> Member::ListArchive() {
  backup::DirectoryStore store(
      {.files = &disk_,
       .directory = backup::ArchiveDirectory(config_.archive, record_.cluster_id)});
  KEEL_ASSIGN_OR_RETURN(const std::vector<backup::ObjectInfo> objects, store.List());
  const backup::Catalogue catalogue = backup::Catalogue::Of(objects);
  api::ListArchiveResponse response;
  response.set_directory(config_.archive);
  response.set_is_encrypted(!config_.archive_key_file.empty());
  for (const backup::BaseObject& base : catalogue.bases) {
    api::ListArchiveResponse::Base* const added = response.add_bases();
    added->set_revision(base.revision.value());
    added->set_time_ms(base.time_ms);
    added->set_size_bytes(base.size_bytes);
  }
  response.set_segments(catalogue.segments.size());
  response.set_gaps(catalogue.gaps.size());
  for (const backup::ObjectInfo& object : objects) {
    response.set_size_bytes(response.size_bytes() + object.size_bytes);
  }
  return response.SerializeAsString();
}

}  // namespace keel::server
