#include "server/node/messages/wire.h"

#include "api/keel/peer.pb.h"
#include "base/check.h"
#include "raft/config.h"
#include "server/node/messages/wire_entries.h"

namespace keel::node {

namespace {

void Write(const raft::Position& from, peer::Position* to) {
  to->set_index(from.index.value());
  to->set_term(from.term.value());
}

void Write(const raft::ReadId& from, peer::ReadId* to) {
  to->set_node(from.node.value());
  to->set_boot(from.boot.value());
  to->set_sequence(from.sequence);
}

void Write(const raft::VoteRequest& m, peer::CoreMessage* out) {
  peer::VoteRequest* to = out->mutable_vote_request();
  to->set_pre(m.pre);
  to->set_forced(m.forced);
  to->set_for_term(m.for_term.value());
  to->set_round(m.round);
  Write(m.last, to->mutable_last());
}

void Write(const raft::VoteReply& m, peer::CoreMessage* out) {
  peer::VoteReply* to = out->mutable_vote_reply();
  to->set_pre(m.pre);
  to->set_granted(m.granted);
  to->set_removed(m.removed);
  to->set_has_leader(m.has_leader);
  to->set_for_term(m.for_term.value());
  to->set_round(m.round);
}

void Write(const raft::AppendRequest& /*m*/, peer::CoreMessage* /*out*/) {
  KEEL_CHECK(false) << "an AppendRequest must be encoded by EncodeEntriesFrame";
}

void Write(const raft::AppendReply& m, peer::CoreMessage* out) {
  peer::AppendReply* to = out->mutable_append_reply();
  to->set_success(m.success);
  to->set_health(static_cast<uint32_t>(m.health));
  to->set_boot(m.boot.value());
  to->set_match(m.match.value());
  to->set_refused(m.refused.value());
  Write(m.hint, to->mutable_hint());
}

void Write(const raft::HeartbeatRequest& m, peer::CoreMessage* out) {
  peer::HeartbeatRequest* to = out->mutable_heartbeat_request();
  to->set_commit(m.commit.value());
  to->set_round(m.round);
  to->set_healed_boot(m.healed_boot.value());
  to->set_healed_from(m.healed_from.value());
  to->set_damaged_boot(m.damaged_boot.value());
  to->set_is_unanswered(m.is_unanswered);
  to->set_patience_ms(m.patience_ms);
}

void Write(const raft::HeartbeatReply& m, peer::CoreMessage* out) {
  peer::HeartbeatReply* to = out->mutable_heartbeat_reply();
  to->set_round(m.round);
  to->set_health(static_cast<uint32_t>(m.health));
  to->set_boot(m.boot.value());
  to->set_commit(m.commit.value());
  to->set_received(m.received.value());
  to->set_applied(m.applied.value());
  to->set_is_disk_idle(m.is_disk_idle);
  to->set_disk_ms(m.disk_ms);
  to->set_state_health(static_cast<uint32_t>(m.state_health));
  to->set_is_degraded(m.is_degraded);
}

void Write(const raft::TimeoutNow& /*m*/, peer::CoreMessage* out) { out->mutable_timeout_now(); }

void Write(const raft::InstallSnapshot& m, peer::CoreMessage* out) {
  peer::InstallSnapshot* to = out->mutable_install_snapshot();
  Write(m.meta.last, to->mutable_last());
  if (m.meta.config != nullptr) to->set_config(m.meta.config->Encode());
}

void Write(const raft::ReadIndexRequest& m, peer::CoreMessage* out) {
  peer::ReadIndexRequest* to = out->mutable_read_index_request();
  for (const raft::ReadId& id : m.ids) Write(id, to->add_ids());
}

void Write(const raft::ReadIndexReply& m, peer::CoreMessage* out) {
  peer::ReadIndexReply* to = out->mutable_read_index_reply();
  for (const raft::ReadId& id : m.ids) Write(id, to->add_ids());
  to->set_index(m.index.value());
  to->set_refused(m.refused);
  to->set_too_many(m.too_many);
}

void Write(const DiskReport& from, peer::DiskReport* to) {
  to->set_available_bytes(from.available_bytes);
  to->set_reserve_bytes(from.reserve_bytes);
  to->set_applied(from.applied.value());
  to->set_is_low(from.is_low);
  to->set_is_full(from.is_full);
  to->set_capacity_bytes(from.capacity_bytes);
}

void Write(const CoreMessage& from, peer::Frame* frame) {
  const raft::Message& m = from.message;
  peer::CoreMessage* core = frame->mutable_core();
  core->set_from(m.from.value());
  core->set_to(m.to.value());
  core->set_term(m.term.value());
  core->set_wall_ms(from.clock.wall_ms);
  core->set_monotonic_ms(from.clock.monotonic_ms);
  core->set_agreed_ms(from.clock.agreed_ms);
  core->set_is_time_confirmed(from.clock.is_confirmed);
  core->set_echo_ms(from.clock.echo_ms);
  core->set_version_max(from.version_max);
  core->set_log_needed_after(from.log_needed_after.value());
  if (from.disk != DiskReport()) Write(from.disk, core->mutable_disk());
  core->set_disk_need(static_cast<uint32_t>(from.disk_need));
  for (const raft::Position& entry : from.voided) Write(entry, core->add_voided());
  std::visit([core](const auto& body) { Write(body, core); }, m.body);
}

void Write(const Forward& m, peer::Frame* frame) {
  peer::Forward* to = frame->mutable_forward();
  to->set_boot(m.boot.value());
  to->set_term(m.term.value());
  for (const Forward::Item& item : m.items) {
    peer::Forward::Item* added = to->add_items();
    added->set_sequence(item.sequence);
    added->set_command(item.command.view().data(), item.command.size());
  }
}

void Write(const ForwardReply& m, peer::Frame* frame) {
  peer::ForwardReply* to = frame->mutable_forward_reply();
  to->set_boot(m.boot.value());
  to->set_term(m.term.value());
  for (const ForwardReply::Item& item : m.items) {
    peer::ForwardReply::Item* added = to->add_items();
    added->set_sequence(item.sequence);
    added->set_index(item.index.value());
    added->set_refusal(static_cast<uint32_t>(item.refusal));
    added->set_rejection(static_cast<uint32_t>(item.rejection));
  }
}

void Write(const SnapshotChunk& m, peer::Frame* frame) {
  peer::SnapshotChunk* to = frame->mutable_snapshot_chunk();
  to->set_transfer(m.transfer);
  Write(m.last, to->mutable_last());
  to->set_number(m.number);
  to->set_bytes(m.bytes.view().data(), m.bytes.size());
}

void Write(const SnapshotAck& m, peer::Frame* frame) {
  peer::SnapshotAck* to = frame->mutable_snapshot_ack();
  to->set_transfer(m.transfer);
  to->set_chunk_count(m.chunk_count);
  to->set_complete(m.complete);
  to->set_refused(m.refused);
  to->set_received_count(m.received_count);
  to->set_misses_chunks(m.misses_chunks);
}

void Write(const LeaseRequest& m, peer::Frame* frame) {
  peer::LeaseRequest* to = frame->mutable_lease_request();
  to->set_boot(m.boot.value());
  to->set_sequence(m.sequence);
  to->set_lease(m.lease.value());
  to->set_renews(m.renews);
}

void Write(const LeaseReply& m, peer::Frame* frame) {
  peer::LeaseReply* to = frame->mutable_lease_reply();
  to->set_boot(m.boot.value());
  to->set_sequence(m.sequence);
  to->set_leads(m.result.led);
  to->set_found(m.result.found);
  to->set_seconds(m.result.seconds);
}

void Write(const ChainHashes& m, peer::Frame* frame) {
  peer::ChainHashes* to = frame->mutable_chain_hashes();
  for (const kv::ChainHash& chain : m.hashes) {
    peer::ChainHashes::Hash* added = to->add_hashes();
    added->set_index(chain.index.value());
    added->set_hash(chain.hash);
  }
}

void Write(const MemberChangeRequest& m, peer::Frame* frame) {
  peer::MemberChangeRequest* to = frame->mutable_member_change_request();
  to->set_boot(m.boot.value());
  to->set_sequence(m.sequence);
  for (const raft::ConfigOp& op : m.ops) {
    peer::MemberChangeRequest::Operation* added = to->add_operations();
    added->set_kind(static_cast<uint32_t>(op.kind));
    added->set_id(op.id.value());
    added->set_priority(op.priority);
  }
  to->set_members(m.members);
  to->set_claims(m.claims);
  to->set_version(m.version);
}

void Write(const MemberChangeReply& m, peer::Frame* frame) {
  peer::MemberChangeReply* to = frame->mutable_member_change_reply();
  to->set_boot(m.boot.value());
  to->set_sequence(m.sequence);
  to->set_outcome(static_cast<uint32_t>(m.outcome));
  to->set_refusal(static_cast<uint32_t>(m.refusal));
  Write(m.position, to->mutable_position());
}

void Write(const ValueName& from, peer::Value* to) {
  to->set_key(from.key);
  to->set_mod(from.mod.value());
}

void Write(const ValueRequest& m, peer::Frame* frame) {
  peer::ValueRequest* const request = frame->mutable_value_request();
  for (const ValueName& name : m.names) Write(name, request->add_names());
}

void Write(const ValueReply& m, peer::Frame* frame) {
  Write(m.name, frame->mutable_value());
  frame->mutable_value()->set_value(m.value.view().data(), m.value.size());
}

}  // namespace

std::vector<Payload> EncodeFrame(const PeerMessage& message, EncodedEntries* last) {
  const auto* core = std::get_if<CoreMessage>(&message);
  if (core != nullptr && std::holds_alternative<raft::AppendRequest>(core->message.body)) {
    return EncodeEntriesFrame(*core, last);
  }
  peer::Frame frame;
  frame.set_version(kPeerFormat);
  std::visit([&frame](const auto& m) { Write(m, &frame); }, message);
  return {Payload::Of(frame.SerializeAsString())};
}

}  // namespace keel::node
