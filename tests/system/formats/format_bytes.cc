// Prints samples of the commands in the log, of the replies that sessions store, of the
// records about members and rehearsals, and of the protocol between members, each as a name and its
// bytes in hexadecimal.
//
// frozen_test.py checks that the lines of each version are still among them. So add samples for
// new commands and fields, and leave the old ones as they are. The numbers of a sample differ, so
// that two fields cannot change places unnoticed.
#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/table/table.h"
#include "server/backup/archive/catalogue.h"
#include "server/node/members/bootstrap.h"
#include "server/node/members/membership.h"
#include "server/node/messages/envelope.h"
#include "server/peer/framing.h"
#include "server/peer/handshake.h"
#include "tests/support/node/wire_samples.h"

namespace keel {
namespace {

void Print(const char* name, std::string_view bytes) {
  std::printf("%s ", name);
  for (const char byte : bytes) std::printf("%02x", static_cast<unsigned char>(byte));
  std::printf("\n");
}

void PrintCommand(const char* name, kv::Operation operation) {
  Print(name, kv::EncodeCommand({.operation = std::move(operation)}));
}

kv::KeyValue SampleKey() {
  return {.key = "k",
          .value = "v",
          .create = Revision(1),
          .mod = Revision(2),
          .version = 3,
          .lease = kv::LeaseId(4),
          .expires_at_ms = 5};
}

kv::AuthOp SampleGrant() {
  return {.action = kv::AuthAction::kRoleGrantPermission,
          .user = "u",
          .role = "r",
          .password_hash = "s",
          .permission = {.kind = kv::PermissionKind::kWrite, .keys = {"a", "b"}},
          .token_key = "k"};
}

void PrintKeyCommands() {
  const kv::PutOp put{
      .key = "k", .value = "v", .lease = kv::LeaseId(1), .prev_kv = true, .ttl_ms = 2};
  Print("command/origin", kv::EncodeCommand({.origin = {.session = kv::SessionId(1),
                                                        .sequence = 3,
                                                        .lowest_unacknowledged = 2,
                                                        .nonce = 7,
                                                        .user = "u",
                                                        .auth_revision = Revision(4),
                                                        .note = "n"},
                                             .operation = put,
                                             .budget_bytes = 5,
                                             .is_trial = true}));
  PrintCommand("command/put", kv::PutOp{.key = "k", .ignore_value = true, .ignore_lease = true});
  PrintCommand("command/put", kv::PutOp{.key = "k", .expires_at_ms = 1, .create_only = true});
  const kv::DeleteRangeOp remove{.keys = {"a", "b"}, .prev_kv = true};
  PrintCommand("command/delete", remove);
  const kv::RangeRequest range{.keys = {"a", "b"},
                               .revision = Revision(3),
                               .limit = 4,
                               .sort_order = kv::SortOrder::kDescend,
                               .sort_target = kv::SortTarget::kValue,
                               .keys_only = true,
                               .min_mod = Revision(5),
                               .max_mod = Revision(6),
                               .min_create = Revision(7),
                               .max_create = Revision(8),
                               .bytes_max = 9};
  const kv::AddOp add{.key = "k", .delta = -1, .min = 2, .max = 3};
  const kv::Compare compare{.keys = {"a", "b"},
                            .result = kv::CompareResult::kLess,
                            .target = kv::CompareTarget::kCount,
                            .number = 1,
                            .value = "v"};
  PrintCommand("command/txn",
               kv::TxnOp{.compares = {compare},
                         .success = {range, put, add},
                         .failure = {std::monostate(), kv::NestedTxn{{{.success = {remove}}}}}});
  PrintCommand("command/txn", kv::TxnOp{.success = {kv::RangeRequest{.skip_count = true}}});
  PrintCommand("command/compact", kv::CompactOp{.revision = Revision(1)});
  PrintCommand("command/keep", kv::KeepHistoryOp{.prefix = "p", .for_ms = 1, .versions = 2});
  PrintCommand("command/revision", kv::NewRevisionOp());
  PrintCommand("command/purge", kv::PurgeOp{.revision = Revision(1)});
  PrintCommand("command/expire", kv::ExpireKeysOp());
}

void PrintTableFormats() {
  const kv::TableOp create{
      kv::TableAction::kCreate, "t", {{{"a", "b", "c"}, true}}, false, 2, 3, true};
  PrintCommand("command/table", create);
  const kv::QueryOp query{"t",        "e",        "o",   {{"1", true, false}},
                          true,       2,          "c",   Revision(3),
                          {"k", "l"}, {{"f", 4}}, {"g"}, true,
                          true,       5};
  PrintCommand(
      "command/rows",
      kv::TxnOp{.success = {kv::InsertOp{"t", "i", "v", {{"f", 1}}, true, 2},
                            kv::UpdateOp{
                                "t", "i", "e", "s", "b", {"r"}, {{"f", 1, 2, 3}}, {{"f", 4}}, true},
                            query, kv::ClaimOp{"q", 1},
                            kv::SettleOp{"q", 1, Revision(2), kv::SettleAction::kFail, 3, "e"}},
                .mode = kv::TxnMode::kSteps});
  const kv::TxnResult results{
      .results = {kv::InsertResult{1}, kv::UpdateResult{"v"},
                  kv::QueryResult{{SampleKey()}, "c", 2, 3, {{4, {"f", 5}}}},
                  kv::ClaimResult{1, "b", 2, Revision(3), "e", "q"}, kv::SettleResult{true}}};
  Print("outcome/rows", kv::EncodeOutcome({.answer = results}));
  kv::Table table{.name = "t"};
  KEEL_CHECK(table.Extend(create, Revision(26)).ok());
  Print("table/definition", table.Encode());
  Print("table/entry",
        table.EntriesOf({.key = "t/id", .value = R"({"a":"x\u0000","b":-2,"c":true})"}).at(0));
  Print("table/entry",
        table.EntriesOf({.key = "t/id", .value = R"({"a":"2024-05-06T07:08:09.50+02:00"})"}).at(0));
}

void PrintOtherCommands() {
  PrintTableFormats();
  const kv::LeaseId lease(1);
  PrintCommand("command/grant", kv::LeaseGrantOp{.id = lease, .ttl_s = 2});
  PrintCommand("command/revoke", kv::LeaseRevokeOp{.ids = {lease}, .leader_term = Term(2)});
  PrintCommand("command/checkpoint", kv::LeaseCheckpointOp{{{.id = lease, .remaining_s = 2}}});
  PrintCommand("command/open", kv::SessionOpenOp{.id = kv::SessionId(1)});
  PrintCommand("command/close", kv::SessionCloseOp{.id = kv::SessionId(1)});
  PrintCommand("command/alarm",
               kv::AlarmOp{.raise = true, .kind = kv::AlarmKind::kCorrupt, .member = NodeId(3)});
  PrintCommand("command/auth", SampleGrant());
  PrintCommand("command/setup", kv::SetupOp{"r", "a", "c"});
  PrintCommand("command/archive",
               kv::ArchiveRecord{kv::ArchiveSlot::kRehearsals, 2, Index(3), "body", "tail"});
  const kv::SourceUpdate update{.source_id = 2,
                                .after = Revision(3),
                                .through = Revision(4),
                                .changes = {SampleKey()},
                                .leases = {{.id = lease, .ttl_s = 6, .remaining_s = 5}},
                                .has_all_leases = true,
                                .auth = {.revision = Revision(7), .ops = {SampleGrant()}},
                                .compacted = Revision(8),
                                .source_revision = Revision(9),
                                .complete_at_ms = 10};
  PrintCommand("command/copy", kv::EncodeUpdate(update, 1'000).front());
  PrintCommand("command/promote",
               kv::PromoteOp{.bump_revision = 2, .holds_leases = true, .skipped_ids = 3});
  PrintCommand("command/fence", kv::FenceOp{.fence = kv::Fence::kWrites, .target_id = 2});
  PrintCommand("command/release", kv::ReleaseLeasesOp());
  PrintCommand(
      "command/settings",
      kv::SettingsOp{{{kv::Setting::kArchiveRetention, kv::SettingAction::kSetFirst, "1h"}}});
  PrintCommand("command/void", kv::VoidOp());
  const node::Envelope envelope{
      .id = {.proposer = NodeId(2), .boot = raft::BootId(3), .sequence = 4},
      .stamped_ms = 5,
      .monotonic_ms = 6,
      .command = "c"};
  Print("envelope", node::EncodeEnvelopes({&envelope, 1}).front().view());
}

void PrintOutcomes() {
  const kv::TxnResult txn{
      .succeeded = true,
      .results = {kv::RangeResult{.kvs = {SampleKey()}, .count = 2, .more = true},
                  kv::AddResult{.value = -1}, kv::NestedTxnResult{{kv::TxnResult()}}}};
  const std::vector<kv::OutcomeValue> answers = {
      kv::PutResult{.previous = SampleKey()},
      kv::DeleteRangeResult{.deleted = 2, .previous = {SampleKey()}}, txn,
      kv::LeaseResult{.id = kv::LeaseId(1), .ttl_s = 2}, kv::RefusedKey{.key = "k"}};
  for (const kv::OutcomeValue& answer : answers) {
    Print("outcome", kv::EncodeOutcome({.revision = Revision(9), .answer = answer}));
  }
#define KEEL_PRINT_ERROR(name, number, code, kind, handling, text) \
  Print("outcome/" #name, kv::EncodeOutcome({.error = kv::KvError::name}));
  KEEL_STORE_ERROR_LIST(KEEL_PRINT_ERROR)
#undef KEEL_PRINT_ERROR
}

void PrintMembership() {
  const node::Membership membership(
      {{.id = NodeId(1), .name = "a", .peer_urls = {"p"}, .client_urls = {"c"}},
       {.id = NodeId(2), .peer_urls = {"q"}, .votes_once_started = true, .reserved_name = "b"},
       {.id = NodeId(3), .name = "r", .is_read_replica = true},
       {.id = NodeId(4), .joins_restored = true}},
      {.number = 5, .program_version = "v"});
  Print("membership", membership.Encode());
  node::Membership successor({{.id = NodeId(1), .name = "a", .key_hash = "k"}});
  successor.set_replaced({2, 3});
  Print("membership", successor.Encode());
  Print("member-description", node::EncodeMemberDescription({.cluster_token = "t",
                                                             .cluster_id = 2,
                                                             .member = NodeId(3),
                                                             .name = "n",
                                                             .phase = node::MemberPhase::kMember,
                                                             .client_urls = {"c"},
                                                             .config = "f",
                                                             .report = "r",
                                                             .version_max = 6,
                                                             .restore_plan = "p"}));
}

void PrintRehearsals() {
  Print("rehearsals", backup::EncodeRehearsals({.first_serial = 2,
                                                .claimed_ms = 3,
                                                .claimed_by = NodeId(4),
                                                .passed_ms = 5,
                                                .failed_ms = 6,
                                                .has_failed = true,
                                                .through = Index(7),
                                                .damaged_through = Index(8),
                                                .revision = Revision(9),
                                                .took_ms = 10,
                                                .raw_bytes = 11,
                                                .damaged = {{.timeline = 12, .number = 13}}}));
}

void PrintFrame(const char* name, peers::FrameKind kind, std::string_view body) {
  std::string frame;
  peers::AppendWireFrame(kind, body, &frame);
  Print(name, frame);
}

void PrintPeerProtocol() {
  using peers::FrameKind;
  PrintFrame("peer/hello", FrameKind::kHello,
             peers::EncodeHello({.version_min = 1,
                                 .version_max = 2,
                                 .cluster_id = 3,
                                 .from = NodeId(4),
                                 .to = NodeId(5),
                                 .traffic = node::Traffic::kBulk,
                                 .boot = raft::BootId(6),
                                 .commit = Index(7),
                                 .peer_urls = {"u"},
                                 .vouchers = "v"}));
  PrintFrame("peer/hello-reply", FrameKind::kHelloReply,
             peers::EncodeHelloReply({.refusal = peers::Refusal::kRemovedMember,
                                      .reason = "r",
                                      .boot = raft::BootId(1),
                                      .replaced_by = 2,
                                      .vouchers = "v"}));
  PrintFrame("peer/ping", FrameKind::kPing, "p");
  PrintFrame("peer/pong", FrameKind::kPong, "p");
  PrintFrame("peer/identity-request", FrameKind::kIdentityRequest, "");
  PrintFrame("peer/receipt", FrameKind::kReceipt, "");
  for (const node::PeerMessage& message : node::wire_samples::EveryKind()) {
    PrintFrame("peer/message", FrameKind::kMessage, node::wire_samples::Bytes(message));
  }
}

}  // namespace
}  // namespace keel

int main() {
  keel::PrintKeyCommands();
  keel::PrintOtherCommands();
  keel::PrintOutcomes();
  keel::PrintMembership();
  keel::PrintRehearsals();
  keel::PrintPeerProtocol();
}
