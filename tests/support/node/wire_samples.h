// A sample of every message between members. Pure functions; any thread may call them.
//
// tests/system/formats keeps the bytes of these samples. So for a new field, add a sample, and
// leave the old ones as they are.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "server/node/messages/wire.h"
#include "server/node/messages/wire_entries.h"

namespace keel::node::wire_samples {

inline CoreMessage Core(raft::Body body) {
  const bool is_heartbeat_reply = std::holds_alternative<raft::HeartbeatReply>(body);
  return {.message = {.from = NodeId(UINT64_MAX),
                      .to = NodeId(2),
                      .term = Term(9),
                      .body = std::move(body)},
          .clock = is_heartbeat_reply ? ClockReport{1'700'000'000'123, 4, 5, 6} : ClockReport(),
          .version_max = is_heartbeat_reply ? 7U : 0U,
          .voided = {{Index(5), Term(2)}, {Index(UINT64_MAX), Term(9)}}};
}

inline raft::Position At(uint64_t index, uint64_t term) { return {Index(index), Term(term)}; }

inline std::vector<PeerMessage> EveryKind() {
  raft::AppendRequest append{.prev = At(4, 2), .commit = Index(3)};
  append.entries.push_back({.term = Term(2), .index = Index(5), .payload = Payload::Of("a")});
  append.entries.push_back({.term = Term(9), .index = Index(6), .kind = raft::EntryKind::kNoop});
  raft::InstallSnapshot install{.meta = {.last = At(7, 3)}};
  install.meta.config =
      std::make_shared<const raft::Config>(raft::Config::OfVoters({NodeId(1), NodeId(2)}));
  const std::vector<raft::ReadId> ids = {{NodeId(1), raft::BootId(2), 3}, {NodeId(4), {}, 5}};
  std::vector<PeerMessage> all;
  all.emplace_back(Core(raft::VoteRequest{true, true, Term(10), 4, At(8, 7)}));
  all.emplace_back(Core(raft::VoteReply{true, true, true, Term(10), 4}));
  all.emplace_back(Core(append));
  all.emplace_back(Core(raft::AppendReply{true, raft::Health::kDamaged, raft::BootId(3), Index(4),
                                          Index(5), At(6, 1)}));
  all.emplace_back(Core(raft::HeartbeatRequest{Index(4), 5, raft::BootId(6), Index(7)}));
  all.emplace_back(Core(raft::HeartbeatReply{5, raft::Health::kEmpty, raft::BootId(6), Index(7)}));
  all.emplace_back(Core(raft::TimeoutNow{}));
  all.emplace_back(Core(install));
  all.emplace_back(Core(raft::ReadIndexRequest{ids}));
  all.emplace_back(Core(raft::ReadIndexReply{ids, Index(8), true, true}));
  all.emplace_back(
      Forward{raft::BootId(2), {{1, Payload::Of("x")}, {2, Payload::Of("")}}, Term(4)});
  all.emplace_back(ForwardReply{raft::BootId(2),
                                Term(3),
                                {{1, Index(7), raft::ProposalRefusal::kNone},
                                 {2, Index(), raft::ProposalRefusal::kTransferring},
                                 {3, Index(), {}, Rejection::kNeedsUpgrade}}});
  all.emplace_back(SnapshotChunk{UINT64_MAX, At(5, 2), 6, Payload::Of("chunk")});
  all.emplace_back(SnapshotAck{7, 8, true, true, 9, true});
  all.emplace_back(LeaseRequest{raft::BootId(2), 3, kv::LeaseId(UINT64_MAX), true});
  all.emplace_back(LeaseReply{raft::BootId(2), 3, {true, true, 60}});
  all.emplace_back(MemberChangeRequest{
      raft::BootId(2), 3, {{raft::ConfigOpKind::kSetPriority, NodeId(4), 6}}, "names", true, 2});
  all.emplace_back(MemberChangeReply{raft::BootId(2), 3, MemberChangeReply::Outcome::kRefused,
                                     raft::ConfigRefusal::kIdUsedBefore, At(4, 5)});
  all.emplace_back(MemberChangeReply{raft::BootId(2), 4, MemberChangeReply::Outcome::kRefused,
                                     raft::kLastConfigRefusal, At(4, 5)});
  all.emplace_back(ValueRequest{{{"a", Revision(1)}, {std::string(1, 0), Revision(UINT64_MAX)}}});
  all.emplace_back(ValueReply{{"a", Revision(2)}, Payload::Of("value")});
  all.emplace_back(ChainHashes{{{Index(1024), UINT64_MAX}, {Index(UINT64_MAX), 0}}});
  CoreMessage heartbeat = Core(raft::HeartbeatRequest{Index(4), 5, raft::BootId(6), Index(7)});
  heartbeat.log_needed_after = Index(3);
  heartbeat.disk = {8, 9, Index(2), true, true};
  heartbeat.disk_need = DiskNeed::kNeeded;
  all.emplace_back(std::move(heartbeat));
  return all;
}

inline std::string Bytes(const PeerMessage& message) {
  std::string bytes;
  EncodedEntries last;
  for (const Payload& piece : EncodeFrame(message, &last)) bytes.append(piece.view());
  return bytes;
}

}  // namespace keel::node::wire_samples
