// Builds a node from its parts, and connects each part to its neighbours.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "server/node/node.h"

namespace keel::node {

namespace {

// A leader that hears from no majority for two election timeouts resigns, so while it leads, it
// knows the clocks of a majority.
constexpr uint64_t kClockElectionTimeouts = 3;

// For this long after it has lost the leadership, a leader that is being stopped still refuses
// proposals of followers that do not know the new leader yet.
constexpr uint64_t kLingerHeartbeats = 2;

}  // namespace

Result<std::unique_ptr<Node>> Node::Open(NodeOptions options, Environment environment,
                                         std::unique_ptr<MemberFiles> files) {
  const RecoverySources sources{.files = environment.files,
                                .states = environment.states,
                                .apply_marker = environment.apply_marker.get(),
                                .on_log_read = environment.on_log_read,
                                .check_cluster_is_lost = environment.check_cluster_is_lost};
  KEEL_ASSIGN_OR_RETURN(RecoveredMember member,
                        RecoverMember(std::move(options), sources, std::move(files)));
  const std::string saved_config = member.files->record().config;
  const auto configs = std::move(member.configs);
  std::unique_ptr<Node> node(new Node(std::move(environment), std::move(member)));
  // The state has the newer names and addresses, but it may have none yet.
  node->members_.Update(saved_config, node->core_.applied());
  node->members_.Update(node->apply_.machine().membership(), node->core_.applied());
  for (const auto& [index, entry] : configs) node->members_.OnAppended({&entry, 1});
  node->PublishStatus();
  const Clock& clock = *node->environment_.clock;
  node->status_.SetTimeOffset(clock.WallMs() - clock.MonotonicMs());
  return node;
}

// A part may get the address of one that is constructed after it, but uses it only later.
Node::Node(Environment environment, RecoveredMember member)
    : options_(std::move(member.options)),
      environment_(std::move(environment)),
      core_(options_.raft, std::move(member.core), environment_.trace_sink),
      steps_({.node = environment_.roles.node,
              .clock = environment_.clock,
              .step = [this] { Step(); }}),
      outbox_(OutboxOptions()),
      record_({.roles = environment_.roles,
               .log = &writer_,
               .full_disk_retry_us = options_.full_disk_retry_us,
               .on_voided = environment_.on_voided,
               .on_failed = FailureHandler()},
              std::move(member.files)),
      writer_(WriterOptions(), std::move(member.log)),
      retention_(
          {.every_ms = options_.retention_every_ms,
           .kept_bytes_min = options_.log_kept_bytes_min,
           .kept_bytes_max = options_.log_kept_bytes_max,
           .archive_hold_bytes_max = options_.archive_hold_bytes_max,
           .patience_ms = options_.catch_up_patience_ms,
           .lag_bytes_max = std::min(8 * options_.log_kept_bytes_min, options_.log_kept_bytes_max)},
          std::move(member.log_sizes)),
      voided_(std::move(member.voided)),
      apply_(ApplyOptions(), std::move(member.machine)),
      apply_times_(options_.slow_apply_ms),
      maintenance_({.roles = environment_.roles,
                    .machine = &apply_.machine(),
                    .on_failed = StoreFailureHandler()}),
      defragmentation_([this](std::string* from) { return apply_.machine().Defragment(from); }),
      proposals_(ProposalOptions()),
      reads_({.self = options_.raft.id,
              .boot = options_.raft.boot,
              .reads_max = options_.raft.reads_pending_max,
              .timeout_ms = options_.leader_timeout_ms,
              .has_kept_state = member.has_kept_state}),
      leases_(LeaseOptions()),
      expiry_(ExpiryOptions()),
      members_(MembershipOptions()),
      sender_(SenderOptions()),
      installation_(InstallationOptions()),
      corruption_({.core = &core_,
                   .transport = environment_.transport,
                   .propose = [this](Proposal proposal) { TakeProposals({&proposal, 1}); },
                   .on_failed = FailureHandler()}),
      value_repair_({.self = options_.raft.id,
                     .roles = environment_.roles,
                     .machine = &apply_.machine(),
                     .transport = environment_.transport,
                     .on_damaged = environment_.on_value_damaged,
                     .on_repaired = environment_.on_value_repaired,
                     .on_failed = StoreFailureHandler()}),
      cluster_clock_({.self = options_.raft.id,
                      .clock = environment_.clock,
                      .silence_ms_max = kClockElectionTimeouts * options_.raft.election_timeout_ms,
                      .log_time_ms = member.log_time_ms}),
      shutdown_({.timeout_ms = options_.stop_timeout_ms,
                 .linger_ms = kLingerHeartbeats * options_.raft.heartbeat_ms}),
      status_(member.cluster_id) {}

std::function<void(const Status&)> Node::FailureHandler() {
  return [this](const Status& status) { OnFailed(status); };
}

std::function<void(const Status&)> Node::StoreFailureHandler() {
  return [this](const Status& status) { installation_.OnStoreFailed(status); };
}

WalWriter::Options Node::WriterOptions() {
  return {.roles = environment_.roles,
          .places = &places_,
          .seal_after_us = options_.seal_after_us,
          .full_disk_retry_us = options_.full_disk_retry_us,
          .on_done = [this](raft::PersistId id) { OnPersisted(id); },
          .on_failed = FailureHandler()};
}

ApplyLoop::Options Node::ApplyOptions() {
  return {.roles = environment_.roles,
          .clock = environment_.clock,
          .places = &places_,
          .marker = environment_.apply_marker.get(),
          .batch_bytes_max = options_.apply_batch_bytes_max,
          .on_applied = [this](AppliedBatch batch) { OnApplied(std::move(batch)); },
          .on_failed = StoreFailureHandler()};
}

Outbox::Options Node::OutboxOptions() {
  return {.transport = environment_.transport,
          .clock = &cluster_clock_,
          .voided = &voided_,
          .retention = &retention_,
          .version_max = options_.program_version.version_max,
          .on_persisted =
              [this](raft::PersistId id) {
                if (environment_.on_persisted) environment_.on_persisted(core_, id);
              },
          .disk = [this] { return disk_.report(); },
          .disk_need = [this](NodeId member) { return proposals_.space().NeedOf(member); }};
}

MembershipManager::Options Node::MembershipOptions() {
  return {.boot = options_.raft.boot,
          .program_version = options_.program_version,
          .rules = options_.reconfig,
          .core = &core_,
          .transport = environment_.transport,
          .propose = [this](raft::ChangeConfig change) { steps_.Add(std::move(change)); },
          .on_members = environment_.on_members};
}

ProposalRouter::Options Node::ProposalOptions() {
  const auto cluster_version = [this] {
    return std::min(members_.newest_version(), options_.program_version.version_max);
  };
  return {.pending = {.self = options_.raft.id,
                      .boot = options_.raft.boot,
                      .proposals_bytes_max = options_.proposals_bytes_max,
                      .proposals_max = options_.proposals_max,
                      .leader_timeout_ms = options_.leader_timeout_ms,
                      .settle_ms = options_.settle_ms,
                      .election_timeout_ms = options_.raft.election_timeout_ms,
                      .proposal_timeout_ms = options_.proposal_timeout_ms},
          .forward_bytes_max = options_.forward_bytes_max,
          .core = &core_,
          .transport = environment_.transport,
          .cluster_version = cluster_version,
          .stamp = [this] { return MakeTimeStamp(); },
          .is_time_confirmed = [this] { return cluster_clock_.is_confirmed(); },
          .awaits_second_voter =
              [this] { return members_.membership()->AwaitsSecondVoter(core_.config()); },
          .is_disk_full = [this] { return disk_.is_full(); }};
}

LeaseRouter::Options Node::LeaseOptions() {
  const auto propose = [this](kv::Operation operation, Term term, ProposalDone done) {
    Propose({.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
             .essential = true,
             .leader_term = term,
             .done = std::move(done)});
  };
  return {.self = options_.raft.id,
          .boot = options_.raft.boot,
          .timeout_ms = options_.leader_timeout_ms,
          .transport = environment_.transport,
          .manager = {
              .node = environment_.roles.node,
              .clock = environment_.clock,
              .tick_ms = options_.lease_tick_ms,
              .propose = propose,
              .confirm = [this](LeaseManager::Confirmed done) { ConfirmLeader(std::move(done)); },
              .counts = [this]() -> kv::OperationCounts& { return apply_.machine().counts(); }}};
}

KeyExpiry::Options Node::ExpiryOptions() {
  const auto propose = [this](kv::Operation operation, ProposalDone done) {
    Propose({.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
             .essential = true,
             .leader_term = leadership_.term,
             .done = std::move(done)});
  };
  return {.leader_view = [this] { return leadership_.is_own ? view() : nullptr; },
          .propose = propose};
}

SnapshotSender::Options Node::SenderOptions() {
  return {.roles = environment_.roles,
          .clock = environment_.clock,
          .seed = options_.raft.seed,
          .chunk_bytes = options_.snapshot_chunk_bytes,
          .chunks_in_flight_max = options_.snapshot_chunks_in_flight_max,
          .bytes_per_s = options_.snapshot_bytes_per_s,
          .resume_ms = options_.snapshot_resume_ms,
          .give_up_ms = options_.snapshot_give_up_ms,
          .send =
              [this](NodeId to, SnapshotChunk chunk) {
                environment_.transport->Send(to, Traffic::kBulk, std::move(chunk));
              },
          .on_progress = [this](NodeId peer,
                                Index last) { retention_.OnSnapshotProgress(peer, last, NowMs()); },
          .on_arrived =
              [this](NodeId peer, const raft::SnapshotMeta& meta) {
                steps_.Add(raft::SnapshotReady{.peer = peer, .meta = meta});
              },
          .on_failed = [this](NodeId peer) { steps_.Add(raft::SnapshotFailed{peer}); }};
}

SnapshotInstallation::Options Node::InstallationOptions() {
  const auto answer = [this](NodeId to, const SnapshotAck& ack) {
    environment_.transport->Send(to, Traffic::kBulk, ack);
  };
  const auto take_room = [this](uint64_t bytes) {
    return disk_.TakeSnapshotChunk(bytes, core_.state_health() == raft::StateHealth::kDamaged,
                                   NowMs());
  };
  const auto on_state_replaced = [this](const std::string& config_entry, Index last) {
    members_.Update(config_entry, last);
    maintenance_.OnStateReplaced();
    corruption_.OnStateReplaced();
    return members_.membership()->Encode();
  };
  const auto on_installed = [this] {
    disk_.OnSnapshotInstalled();
    proposals_.pending().OnSnapshotInstalled();
    reads_.OnApplied(view(), NowMs());
  };
  const auto on_damage = [this](const Status& damage) {
    if (!damage.ok()) steps_.Add(raft::StateDamaged{});
    if (environment_.on_store_damage) environment_.on_store_damage(damage);
  };
  return {.receiver = {.roles = environment_.roles,
                       .states = environment_.states,
                       .give_up_ms = options_.snapshot_give_up_ms,
                       .answer = answer,
                       .take_room = take_room},
          .core = &core_,
          .log = &writer_,
          .apply = &apply_,
          .record = &record_,
          .on_state_replaced = on_state_replaced,
          .on_installed = on_installed,
          .on_failed = FailureHandler(),
          .on_damage = on_damage};
}

}  // namespace keel::node
