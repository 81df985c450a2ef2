// Decodes messages from other members. The bytes are untrusted.
#include <algorithm>
#include <climits>
#include <string_view>
#include <utility>

#include "api/keel/peer.pb.h"
#include "raft/config.h"
#include "server/node/messages/wire.h"
#include "server/node/messages/wire_entries.h"

namespace keel::node {

namespace {

raft::Position Read(const peer::Position& from) {
  return {.index = Index(from.index()), .term = Term(from.term())};
}

raft::ReadId Read(const peer::ReadId& from) {
  return {
      .node = NodeId(from.node()), .boot = raft::BootId(from.boot()), .sequence = from.sequence()};
}

bool Read(uint32_t from, raft::Health* health) {
  if (from > static_cast<uint32_t>(raft::Health::kEmpty)) return false;
  *health = static_cast<raft::Health>(from);
  return true;
}

// Moves the bytes out of the Protobuf message.
Payload Take(std::string* bytes) { return Payload::Of(std::move(*bytes)); }

std::optional<raft::Body> Body(peer::VoteRequest* from) {
  return raft::VoteRequest{.pre = from->pre(),
                           .forced = from->forced(),
                           .for_term = Term(from->for_term()),
                           .round = from->round(),
                           .last = Read(from->last())};
}

std::optional<raft::Body> Body(peer::VoteReply* from) {
  return raft::VoteReply{.pre = from->pre(),
                         .granted = from->granted(),
                         .removed = from->removed(),
                         .for_term = Term(from->for_term()),
                         .round = from->round(),
                         .has_leader = from->has_leader()};
}

std::optional<raft::Body> Body(peer::AppendRequest* from) {
  raft::AppendRequest to{.prev = Read(from->prev()),
                         .commit = Index(from->commit()),
                         .is_commit_notice = from->is_commit_notice()};
  to.entries.reserve(static_cast<size_t>(from->entries_size()));
  for (peer::Entry& entry : *from->mutable_entries()) {
    if (entry.kind() > static_cast<uint32_t>(raft::EntryKind::kConfig)) return std::nullopt;
    to.entries.push_back({.term = Term(entry.term()),
                          .index = Index(entry.index()),
                          .kind = static_cast<raft::EntryKind>(entry.kind()),
                          .payload = Take(entry.mutable_payload())});
  }
  return to;
}

std::optional<raft::Body> Body(peer::AppendReply* from) {
  raft::AppendReply to{.success = from->success(),
                       .boot = raft::BootId(from->boot()),
                       .match = Index(from->match()),
                       .refused = Index(from->refused()),
                       .hint = Read(from->hint())};
  if (!Read(from->health(), &to.health)) return std::nullopt;
  return to;
}

std::optional<raft::Body> Body(peer::HeartbeatRequest* from) {
  return raft::HeartbeatRequest{.commit = Index(from->commit()),
                                .round = from->round(),
                                .healed_boot = raft::BootId(from->healed_boot()),
                                .healed_from = Index(from->healed_from()),
                                .damaged_boot = raft::BootId(from->damaged_boot()),
                                .is_unanswered = from->is_unanswered(),
                                .patience_ms = from->patience_ms()};
}

std::optional<raft::Body> Body(peer::HeartbeatReply* from) {
  if (from->state_health() > static_cast<uint32_t>(raft::StateHealth::kLost)) return std::nullopt;
  raft::HeartbeatReply to{.round = from->round(),
                          .boot = raft::BootId(from->boot()),
                          .commit = Index(from->commit()),
                          .received = Index(from->received()),
                          .applied = Index(from->applied()),
                          .is_disk_idle = from->is_disk_idle(),
                          .disk_ms = from->disk_ms(),
                          .state_health = static_cast<raft::StateHealth>(from->state_health()),
                          .is_degraded = from->is_degraded()};
  if (!Read(from->health(), &to.health)) return std::nullopt;
  return to;
}

std::optional<raft::Body> Body(peer::InstallSnapshot* from) {
  raft::InstallSnapshot to{.meta = {.last = Read(from->last())}};
  to.meta.config = raft::Config::Decode(from->config()).config;
  if (to.meta.config == nullptr) return std::nullopt;
  return to;
}

std::optional<raft::Body> Body(peer::ReadIndexRequest* from) {
  raft::ReadIndexRequest to;
  for (const peer::ReadId& id : from->ids()) to.ids.push_back(Read(id));
  return to;
}

std::optional<raft::Body> Body(peer::ReadIndexReply* from) {
  raft::ReadIndexReply to{
      .index = Index(from->index()), .refused = from->refused(), .too_many = from->too_many()};
  for (const peer::ReadId& id : from->ids()) to.ids.push_back(Read(id));
  return to;
}

std::optional<raft::Body> BodyOf(peer::CoreMessage* core) {
  switch (core->body_case()) {
    case peer::CoreMessage::kVoteRequest:
      return Body(core->mutable_vote_request());
    case peer::CoreMessage::kVoteReply:
      return Body(core->mutable_vote_reply());
    case peer::CoreMessage::kAppendRequest:
      return Body(core->mutable_append_request());
    case peer::CoreMessage::kAppendReply:
      return Body(core->mutable_append_reply());
    case peer::CoreMessage::kHeartbeatRequest:
      return Body(core->mutable_heartbeat_request());
    case peer::CoreMessage::kHeartbeatReply:
      return Body(core->mutable_heartbeat_reply());
    case peer::CoreMessage::kTimeoutNow:
      return raft::TimeoutNow();
    case peer::CoreMessage::kInstallSnapshot:
      return Body(core->mutable_install_snapshot());
    case peer::CoreMessage::kReadIndexRequest:
      return Body(core->mutable_read_index_request());
    case peer::CoreMessage::kReadIndexReply:
      return Body(core->mutable_read_index_reply());
    case peer::CoreMessage::BODY_NOT_SET:
      return std::nullopt;
  }
  return std::nullopt;
}

std::optional<PeerMessage> Message(peer::CoreMessage* core) {
  std::optional<raft::Body> body = BodyOf(core);
  if (!body.has_value()) return std::nullopt;
  std::vector<raft::Position> voided;
  for (const peer::Position& entry : core->voided()) voided.push_back(Read(entry));
  if (core->disk_need() > static_cast<uint32_t>(DiskNeed::kMayDropStore)) return std::nullopt;
  return CoreMessage{.message = {.from = NodeId(core->from()),
                                 .to = NodeId(core->to()),
                                 .term = Term(core->term()),
                                 .body = std::move(*body)},
                     .clock = {.wall_ms = core->wall_ms(),
                               .monotonic_ms = core->monotonic_ms(),
                               .agreed_ms = core->agreed_ms(),
                               .echo_ms = core->echo_ms(),
                               .is_confirmed = core->is_time_confirmed()},
                     .version_max = core->version_max(),
                     .voided = std::move(voided),
                     .log_needed_after = Index(core->log_needed_after()),
                     .disk = {.available_bytes = core->disk().available_bytes(),
                              .reserve_bytes = core->disk().reserve_bytes(),
                              .applied = Index(core->disk().applied()),
                              .is_low = core->disk().is_low(),
                              .is_full = core->disk().is_full(),
                              .capacity_bytes = core->disk().capacity_bytes()},
                     .disk_need = static_cast<DiskNeed>(core->disk_need())};
}

std::optional<PeerMessage> Message(peer::Forward* from) {
  Forward to{.boot = raft::BootId(from->boot()), .term = Term(from->term())};
  for (peer::Forward::Item& item : *from->mutable_items()) {
    to.items.push_back({.sequence = item.sequence(), .command = Take(item.mutable_command())});
  }
  return to;
}

std::optional<PeerMessage> Message(peer::ForwardReply* from) {
  ForwardReply to{.boot = raft::BootId(from->boot()), .term = Term(from->term())};
  for (const peer::ForwardReply::Item& item : from->items()) {
    if (item.refusal() > static_cast<uint32_t>(raft::ProposalRefusal::kApplyBacklog) ||
        item.rejection() > static_cast<uint32_t>(Rejection::kAwaitsSpace)) {
      return std::nullopt;
    }
    to.items.push_back({.sequence = item.sequence(),
                        .index = Index(item.index()),
                        .refusal = static_cast<raft::ProposalRefusal>(item.refusal()),
                        .rejection = static_cast<Rejection>(item.rejection())});
  }
  return to;
}

std::optional<PeerMessage> Message(peer::SnapshotChunk* from) {
  return SnapshotChunk{.transfer = from->transfer(),
                       .last = Read(from->last()),
                       .number = from->number(),
                       .bytes = Take(from->mutable_bytes())};
}

std::optional<PeerMessage> Message(peer::SnapshotAck* from) {
  return SnapshotAck{.transfer = from->transfer(),
                     .chunk_count = from->chunk_count(),
                     .complete = from->complete(),
                     .refused = from->refused(),
                     .received_count = from->received_count(),
                     .misses_chunks = from->misses_chunks()};
}

std::optional<PeerMessage> Message(peer::LeaseRequest* from) {
  return LeaseRequest{.boot = raft::BootId(from->boot()),
                      .sequence = from->sequence(),
                      .lease = kv::LeaseId(from->lease()),
                      .renews = from->renews()};
}

std::optional<PeerMessage> Message(peer::LeaseReply* from) {
  return LeaseReply{
      .boot = raft::BootId(from->boot()),
      .sequence = from->sequence(),
      .result = {.led = from->leads(), .found = from->found(), .seconds = from->seconds()}};
}

std::optional<PeerMessage> Message(peer::MemberChangeRequest* from) {
  MemberChangeRequest to{.boot = raft::BootId(from->boot()),
                         .sequence = from->sequence(),
                         .members = std::move(*from->mutable_members()),
                         .claims = from->claims(),
                         .version = from->version()};
  for (const peer::MemberChangeRequest::Operation& op : from->operations()) {
    if (op.kind() > static_cast<uint32_t>(raft::kLastConfigOpKind)) return std::nullopt;
    to.ops.push_back({.kind = static_cast<raft::ConfigOpKind>(op.kind()),
                      .id = NodeId(op.id()),
                      .priority = op.priority()});
  }
  return to;
}

std::optional<PeerMessage> Message(peer::MemberChangeReply* from) {
  if (from->outcome() > static_cast<uint32_t>(MemberChangeReply::Outcome::kUnknown) ||
      from->refusal() > static_cast<uint32_t>(raft::kLastConfigRefusal)) {
    return std::nullopt;
  }
  return MemberChangeReply{.boot = raft::BootId(from->boot()),
                           .sequence = from->sequence(),
                           .outcome = static_cast<MemberChangeReply::Outcome>(from->outcome()),
                           .refusal = static_cast<raft::ConfigRefusal>(from->refusal()),
                           .position = Read(from->position())};
}

std::optional<PeerMessage> Message(peer::ChainHashes* from) {
  ChainHashes to;
  for (const peer::ChainHashes::Hash& hash : from->hashes()) {
    to.hashes.push_back({.index = Index(hash.index()), .hash = hash.hash()});
  }
  return to;
}

ValueName Read(const peer::Value& from) { return {from.key(), Revision(from.mod())}; }

std::optional<PeerMessage> Message(const peer::ValueRequest& from) {
  ValueRequest request;
  for (const peer::Value& name : from.names()) request.names.push_back(Read(name));
  return request;
}

}  // namespace

std::optional<PeerMessage> DecodeFrame(const Payload& encoded) {
  if (std::optional<CoreMessage> append = DecodeEntriesFrame(encoded)) {
    return *std::move(append);
  }
  const std::string_view bytes = encoded.view();
  peer::Frame frame;
  if (bytes.size() > INT_MAX ||
      !frame.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return std::nullopt;
  }
  if (frame.version() != kPeerFormat) return std::nullopt;
  switch (frame.body_case()) {
    case peer::Frame::kValueRequest:
      return Message(frame.value_request());
    case peer::Frame::kValue:
      return ValueReply{Read(frame.value()), Take(frame.mutable_value()->mutable_value())};
    case peer::Frame::kCore:
      return Message(frame.mutable_core());
    case peer::Frame::kForward:
      return Message(frame.mutable_forward());
    case peer::Frame::kForwardReply:
      return Message(frame.mutable_forward_reply());
    case peer::Frame::kSnapshotChunk:
      return Message(frame.mutable_snapshot_chunk());
    case peer::Frame::kSnapshotAck:
      return Message(frame.mutable_snapshot_ack());
    case peer::Frame::kLeaseRequest:
      return Message(frame.mutable_lease_request());
    case peer::Frame::kLeaseReply:
      return Message(frame.mutable_lease_reply());
    case peer::Frame::kMemberChangeRequest:
      return Message(frame.mutable_member_change_request());
    case peer::Frame::kMemberChangeReply:
      return Message(frame.mutable_member_change_reply());
    case peer::Frame::kChainHashes:
      return Message(frame.mutable_chain_hashes());
    case peer::Frame::BODY_NOT_SET:
      return std::nullopt;
  }
  return std::nullopt;
}

}  // namespace keel::node
