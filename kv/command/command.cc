#include "kv/command/command.h"

#include "base/checksum.h"
#include "kv/command/codec.h"
#include "kv/command/table_codec.h"

namespace keel::kv {

bool operator==(const TxnOp& a, const TxnOp& b) {
  return a.compares == b.compares && a.success == b.success && a.failure == b.failure &&
         a.mode == b.mode;
}

// The version and the flags come before the fields.
constexpr size_t kCommandHeadBytes = 2;
constexpr uint8_t kUpdateFormat = 1;

template <class Codec>
void Visit(Codec& a, Is<RangeRequest> auto& v) {
  Visit(a, v.keys);
  a(v.revision);
  a(v.limit);
  a.Limited(v.sort_order, SortOrder::kDescend);
  a.Limited(v.sort_target, SortTarget::kValue);
  a(v.keys_only);
  a(v.count_only);
  a(v.skip_count);
  a(v.min_mod);
  a(v.max_mod);
  a(v.min_create);
  a(v.max_create);
  a(v.bytes_max);
}

// Most puts have no deadline, so flags say which of its fields follow.
constexpr uint64_t kIgnoresLease = 1;
constexpr uint64_t kHasTtl = 2;
constexpr uint64_t kHasDeadline = 4;
constexpr uint64_t kCreatesOnly = 8;

static uint64_t FlagsOf(const PutOp& put) {
  return (put.ignore_lease ? kIgnoresLease : 0) | (put.ttl_ms != 0 ? kHasTtl : 0) |
         (put.expires_at_ms != 0 ? kHasDeadline : 0) | (put.create_only ? kCreatesOnly : 0);
}

template <class Codec>
void Visit(Codec& a, Is<PutOp> auto& v) {
  a(v.key);
  a(v.value);
  if constexpr (Codec::kDecoding) v.value_offset = kCommandHeadBytes + a.offset() - v.value.size();
  a(v.lease);
  a(v.prev_kv);
  a(v.ignore_value);
  uint64_t flags = FlagsOf(v);
  a(flags);
  if constexpr (Codec::kDecoding) {
    v.ignore_lease = (flags & kIgnoresLease) != 0;
    v.create_only = (flags & kCreatesOnly) != 0;
    v.ttl_ms = v.expires_at_ms = 0;
  }
  if (flags & kHasTtl) a(v.ttl_ms);
  if (flags & kHasDeadline) a(v.expires_at_ms);
  if constexpr (Codec::kDecoding) {
    if (flags != FlagsOf(v)) a.Fail();
  }
}

template <class Codec>
void Visit(Codec& a, Is<AddOp> auto& v) {
  a(v.key);
  a(v.delta);
  a(v.min);
  a(v.max);
}

template <class Codec>
void Visit(Codec& a, Is<DeleteRangeOp> auto& v) {
  Visit(a, v.keys);
  a(v.prev_kv);
}

template <class Codec>
void Visit(Codec& a, Is<Compare> auto& v) {
  Visit(a, v.keys);
  a.Limited(v.result, CompareResult::kNotEqual);
  a.Limited(v.target, CompareTarget::kCount);
  a(v.number);
  a(v.value);
}

template <class Codec>
void Visit(Codec& a, Is<NestedTxn> auto& v);

template <class Codec>
void Visit(Codec& a, Is<TxnOp> auto& v) {
  if (!a.Enter()) return;
  a.Many(v.compares);
  a.Many(v.success);
  a.Many(v.failure);
  a.Limited(v.mode, TxnMode::kSteps);
  a.Leave();
}

template <class Codec>
void Visit(Codec& a, Is<NestedTxn> auto& v) {
  if constexpr (Codec::kDecoding) v.txn.resize(1);
  Visit(a, v.txn.front());
}

template <class Codec>
void Visit(Codec& a, Is<SettingChange> auto& v) {
  a.Limited(v.id, Setting::kLast);
  a.Limited(v.action, SettingAction::kErase);
  a(v.text);
}

template <class Codec>
void Visit(Codec& a, Is<SettingsOp> auto& v) {
  a.Many(v.changes);
}

template <class Codec>
void Visit(Codec& a, Is<CompactOp> auto& v) {
  a(v.revision);
}

template <class Codec>
void Visit(Codec& /*a*/, Is<NewRevisionOp> auto& /*v*/) {}

template <class Codec>
void Visit(Codec& a, Is<PurgeOp> auto& v) {
  a(v.revision);
}

template <class Codec>
void Visit(Codec& a, Is<KeepHistoryOp> auto& v) {
  a(v.prefix);
  a(v.for_ms);
  a(v.versions);
}

template <class Codec>
void Visit(Codec& a, Is<LeaseGrantOp> auto& v) {
  a(v.id);
  a(v.ttl_s);
}

template <class Codec>
void Visit(Codec& a, Is<LeaseRevokeOp> auto& v) {
  a.Many(v.ids);
  a(v.leader_term);
}

template <class Codec>
void Visit(Codec& a, Is<LeaseCheckpointOp::Remainder> auto& v) {
  a(v.id);
  a(v.remaining_s);
}

template <class Codec>
void Visit(Codec& a, Is<LeaseCheckpointOp> auto& v) {
  a.Many(v.remainders);
}

template <class Codec>
void Visit(Codec& a, Is<SessionOpenOp> auto& v) {
  a(v.id);
}

template <class Codec>
void Visit(Codec& a, Is<SessionCloseOp> auto& v) {
  a(v.id);
}

template <class Codec>
void Visit(Codec& a, Is<AlarmOp> auto& v) {
  a(v.raise);
  a.Limited(v.kind, AlarmKind::kCorrupt);
  a(v.member);
}

template <class Codec>
void Visit(Codec& a, Is<ArchiveRecord> auto& v) {
  a.Limited(v.slot, ArchiveSlot::kRehearsals);
  a(v.serial);
  a(v.through);
  a(v.body);
  a(v.tail);
}

template <class Codec>
void Visit(Codec& a, Is<AuthOp> auto& v) {
  a.Limited(v.action, AuthAction::kRevokeTokens);
  a(v.user);
  a(v.role);
  a(v.password_hash);
  a.Limited(v.permission.kind, PermissionKind::kReadWrite);
  Visit(a, v.permission.keys);
  a(v.token_key);
}

template <class Codec>
void Visit(Codec& a, Is<SetupOp> auto& v) {
  a(v.removed_join_token);
  a(v.added_join_token);
  a(v.sealed_ca);
}

template <class Codec>
void Visit(Codec& a, Is<CopyOp> auto& v) {
  a(v.part);
  a(v.parts);
  a(v.checksum);
  a(v.bytes);
}

template <class Codec>
void Visit(Codec& a, Is<PromoteOp> auto& v) {
  a(v.bump_revision);
  a(v.holds_leases);
  a(v.skipped_ids);
}

template <class Codec>
void Visit(Codec& a, Is<FenceOp> auto& v) {
  a.Limited(v.fence, Fence::kReadsAndWrites);
  a(v.target_id);
  a(v.target_urls);
}

template <class Codec>
void Visit(Codec& /*a*/, Is<ReleaseLeasesOp> auto& /*v*/) {}

template <class Codec>
void Visit(Codec& /*a*/, Is<VoidOp> auto& /*v*/) {}

template <class Codec>
void Visit(Codec& /*a*/, Is<ExpireKeysOp> auto& /*v*/) {}

template <class Codec>
void Visit(Codec& a, Is<CopiedLease> auto& v) {
  a(v.id);
  a(v.ttl_s);
  a(v.remaining_s);
}

template <class Codec>
void Visit(Codec& a, Is<SourceUpdate> auto& v) {
  a(v.source_id);
  a(v.after);
  a(v.through);
  a.Many(v.changes);
  a.Many(v.leases);
  a(v.has_all_leases);
  a(v.auth.revision);
  a.Many(v.auth.ops);
  a(v.is_loading);
  a(v.compacted);
  a(v.source_revision);
  a(v.complete_at_ms);
  a(v.is_from_etcd);
}

namespace {

// Most commands have no session, no user and no budget, so one byte of flags replaces these fields.
constexpr uint8_t kHasSession = 1;
constexpr uint8_t kHasUser = 2;
constexpr uint8_t kHasBudget = 4;
constexpr uint8_t kIsTrial = 8;
constexpr uint8_t kHasNote = 16;

uint8_t HeadFlags(const Command& command) {
  const Origin& origin = command.origin;
  uint8_t flags = command.budget_bytes != 0 ? kHasBudget : 0;
  if (command.is_trial) flags |= kIsTrial;
  if (!origin.session.IsNone() || origin.sequence != 0 || origin.lowest_unacknowledged != 0 ||
      origin.nonce != 0) {
    flags |= kHasSession;
  }
  if (!origin.user.empty() || !origin.auth_revision.IsNone()) flags |= kHasUser;
  if (!origin.note.empty()) flags |= kHasNote;
  return flags;
}

template <class Codec>
void VisitHead(Codec& a, Is<Command> auto& command, uint8_t flags) {
  auto& origin = command.origin;
  if (flags & kHasSession) {
    a(origin.session);
    a(origin.sequence);
    a(origin.lowest_unacknowledged);
    a(origin.nonce);
  }
  if (flags & kHasUser) {
    a(origin.user);
    a(origin.auth_revision);
  }
  if (flags & kHasBudget) a(command.budget_bytes);
  if (flags & kHasNote) a(origin.note);
}

// Estimates the encoded size of the puts in an operation, so that the string does not copy their
// values each time it grows. The estimate may be too low.
size_t EstimateBytes(const Operation& operation) {
  constexpr size_t kNumbersBytes = 24;
  const auto size_of = [](const PutOp* put) {
    return kNumbersBytes + (put == nullptr ? 0 : put->key.size() + put->value.size());
  };
  size_t size_bytes = size_of(std::get_if<PutOp>(&operation));
  if (const auto* txn = std::get_if<TxnOp>(&operation)) {
    for (const RequestOp& op : txn->success) size_bytes += size_of(std::get_if<PutOp>(&op));
    for (const RequestOp& op : txn->failure) size_bytes += size_of(std::get_if<PutOp>(&op));
  }
  return size_bytes;
}

}  // namespace

std::string EncodeCommand(const Command& command) {
  constexpr size_t kOriginBytes = 48;
  std::string out;
  out.reserve(kOriginBytes + command.origin.user.size() + EstimateBytes(command.operation));
  const uint8_t flags = HeadFlags(command);
  out.push_back(static_cast<char>(command.version));
  out.push_back(static_cast<char>(flags));
  Encoder encoder(&out);
  VisitHead(encoder, command, flags);
  encoder.OneOf(command.operation);
  return out;
}

std::string EncodeClusterCommand(Operation operation) {
  return EncodeCommand({.origin = Origin::OfCluster(), .operation = std::move(operation)});
}

bool DecodeCommand(std::string_view bytes, Command* command) {
  if (bytes.size() < kCommandHeadBytes || VersionOf(bytes) == 0) return false;
  command->version = static_cast<uint8_t>(bytes[0]);
  const auto flags = static_cast<uint8_t>(bytes[1]);
  command->budget_bytes = 0;
  command->is_trial = (flags & kIsTrial) != 0;
  Origin& origin = command->origin;
  origin.session = {};
  origin.sequence = origin.lowest_unacknowledged = origin.nonce = 0;
  origin.user.clear();
  origin.note.clear();
  origin.auth_revision = {};
  Decoder decoder(bytes.substr(kCommandHeadBytes));
  VisitHead(decoder, *command, flags);
  if (!decoder.ok() || HeadFlags(*command) != flags) return false;
  decoder.OneOf(command->operation);
  return decoder.Finished();
}

std::optional<Command> DecodeCommand(std::string_view bytes) {
  std::optional<Command> command(std::in_place);
  if (!DecodeCommand(bytes, &*command)) command.reset();
  return command;
}

std::optional<LeaseRevokeOp> DecodeLeaseRevoke(std::string_view bytes) {
  static const size_t revoke_kind = Operation(LeaseRevokeOp()).index();
  if (bytes.size() < kCommandHeadBytes) return std::nullopt;
  Decoder decoder(bytes.substr(kCommandHeadBytes));
  Command head;
  VisitHead(decoder, head, static_cast<uint8_t>(bytes[1]));
  uint64_t kind = 0;
  decoder(kind);
  if (!decoder.ok() || kind != revoke_kind) return std::nullopt;
  std::optional<LeaseRevokeOp> revoke(std::in_place);
  Visit(decoder, *revoke);
  if (!decoder.Finished()) revoke.reset();
  return revoke;
}

std::string VoidCommand(std::string_view command) {
  Command head;
  if (command.size() >= kCommandHeadBytes) {
    Decoder decoder(command.substr(kCommandHeadBytes));
    VisitHead(decoder, head, static_cast<uint8_t>(command[1]));
    if (!decoder.ok()) head.origin = {};
  }
  return EncodeCommand({.origin = std::move(head.origin), .operation = VoidOp()});
}

std::vector<CopyOp> EncodeUpdate(const SourceUpdate& update, size_t part_bytes_max) {
  std::string bytes(1, static_cast<char>(kUpdateFormat));
  Encoder encoder(&bytes);
  Visit(encoder, update);
  const uint64_t checksum = Checksum(bytes);
  std::vector<CopyOp> parts((bytes.size() - 1) / part_bytes_max + 1);
  for (size_t i = 0; i < parts.size(); ++i) {
    parts[i] = {.part = i,
                .parts = parts.size(),
                .checksum = checksum,
                .bytes = bytes.substr(i * part_bytes_max, part_bytes_max)};
  }
  return parts;
}

std::optional<SourceUpdate> DecodeUpdate(std::string_view bytes) {
  if (!bytes.starts_with(static_cast<char>(kUpdateFormat))) return std::nullopt;
  std::optional<SourceUpdate> update(std::in_place);
  Decoder decoder(bytes.substr(1));
  Visit(decoder, *update);
  if (!decoder.Finished()) return std::nullopt;
  return update;
}

}  // namespace keel::kv
