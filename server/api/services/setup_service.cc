#include <algorithm>
#include <string>
#include <utility>

#include "api/keel/setup.pb.h"
#include "base/bytes.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/timestamp.h"
#include "kv/index/layout.h"
#include "kv/index/settings.h"
#include "net/io/url.h"
#include "net/tls/issue.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"
#include "server/auth/secrets.h"
#include "server/node/members/join_plan.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kJoinTokenMsMax = uint64_t{366} * 86'400'000;
constexpr size_t kJoinSecretBytes = 16;
constexpr size_t kJoinTokenIdBytes = 4;
constexpr uint32_t kJoinsPerTokenMax = 100;
// Older keys no longer reach new members, but the recovery key still derives them.
constexpr int kBackupKeyNamesMax = 256;

// A stored token begins with the time at which it expires, so that the oldest one is dropped first.
struct StoredToken {
  uint64_t expires_at_ms = 0;
  api::JoinTokenRecord record = {};

  static StoredToken Decode(const std::string& bytes) {
    StoredToken token{.expires_at_ms = kv::DecodeBigEndian64(bytes.substr(0, sizeof(uint64_t)))};
    (void)token.record.ParseFromString(bytes.substr(sizeof(uint64_t)));
    return token;
  }
  [[nodiscard]] std::string Encode() const {
    std::string bytes;
    kv::AppendBigEndian64(&bytes, expires_at_ms);
    return bytes + record.SerializeAsString();
  }
  [[nodiscard]] api::JoinToken Describe() const {
    api::JoinToken token;
    token.set_id(Hex(record.hash().substr(0, kJoinTokenIdBytes)));
    token.set_expires_at_ms(expires_at_ms);
    token.set_joins_left(record.joins() - static_cast<uint32_t>(record.joined_size()));
    return token;
  }
  [[nodiscard]] bool HasAdmitted(NodeId id) const {
    return std::ranges::count(record.joined(), id.value()) > 0;
  }
  // Returns why this host cannot join with it, or an empty text. A host may repeat its join.
  [[nodiscard]] std::string FindProblem(const node::Node& node, NodeId joiner = {}) const {
    if (node.TimeMs() >= expires_at_ms) return "expired at " + FormatTimestamp(expires_at_ms);
    if (Describe().joins_left() == 0 && !HasAdmitted(joiner)) return "is used up";
    const auto config = node.status().committed_config;
    // The removed host may know the token. A join that has replaced a member can still be repeated.
    if (config->tombstones().size() <= record.removals() || config->Find(joiner) != nullptr)
      return "";
    return "has ended with the removal of a member";
  }
};

// On a read replica, the CA has no key.
api::Ca CurrentCa(const PartsPtr& parts) {
  const auto context = parts->context->options().own_ca->Current();
  api::Ca ca;
  ca.set_certificate(context->files().trusted_ca);
  if (context->options().issued_valid_s != 0) ca.set_key(context->files().key);
  return ca;
}

// The hash begins with the id of the token, which keelctl can compute. A new CA ends all tokens.
std::string HashJoinSecret(const PartsPtr& parts, const std::string& secret) {
  return Sha256Of(secret).substr(0, kJoinTokenIdBytes) +
         Hmac(CurrentCa(parts).certificate(), secret);
}

api::SealedCa StoredSealedCa(const PartsPtr& parts) {
  api::SealedCa sealed;
  (void)sealed.ParseFromString(parts->context->view()->auth().setup().sealed_ca);
  return sealed;
}

bool HasCurrentCa(const PartsPtr& parts, const api::SealedCa& sealed) {
  return sealed.fingerprint() == Sha256Of(CurrentCa(parts).SerializeAsString());
}

// The same certificate serves the replica's ports and its operator.
Result<std::string> CertifyReplica(const PartsPtr& parts, const std::string& key,
                                   const std::string& url) {
  const api::Ca ca = CurrentCa(parts);
  if (ca.key().empty()) return Unavailable("a read replica signs nothing: ask a voter");
  const net::tls::KeyPair signer{.certificate = ca.certificate(), .key = ca.key()};
  KEEL_ASSIGN_OR_RETURN(const net::Address address, net::ParseUrl(url, {.allows_unix = false}));
  KEEL_ASSIGN_OR_RETURN(
      const net::tls::KeyPair issued,
      net::tls::IssueCertificate({.common_name = kv::AuthState::kRoot,
                                  .hosts = {"localhost", "127.0.0.1", "::1", address.host},
                                  .valid_s = net::tls::kForeverS,
                                  .backdated_s = net::tls::kWrongClockS,
                                  .key = key},
                                 &signer));
  return issued.certificate;
}

template <class Response>
void SendWithHeader(const Reply& reply, Response response) {
  *response.mutable_header() = reply.Header(Revision());
  reply.Send(response);
}

template <class Response>
void ProposeSetup(const PartsPtr& parts, kv::SetupOp op, const Caller& caller, const Reply& reply,
                  Response response) {
  // A session would answer a repeated request without storing its new secret.
  parts->proposer.Propose(
      {.command = {WithoutSession(caller).origin, std::move(op)}, .essential = true},
      [reply, response](const Result<node::Applied>& applied) {
        applied.ok() ? SendWithHeader(reply, response) : reply.Fail(applied.status());
      });
}

void GetCa(const PartsPtr& parts, const api::GetCaRequest& /*message*/, const Caller& caller,
           const Reply& reply) {
  api::GetCaResponse response;
  const api::Ca ca = CurrentCa(parts);
  response.set_ca(ca.certificate());
  const api::SealedCa sealed = StoredSealedCa(parts);
  // A standby may have no logins yet.
  if (!caller.origin.user.empty() || !caller.issuer.IsNone()) {
    const ViewPtr view = parts->context->view();
    response.set_sealed_ca(sealed.SerializeAsString());
    response.set_has_plain_archive(
        !view->settings().TextOr(kv::Setting::kArchive, "").empty() &&
        view->settings().TextOr(kv::Setting::kArchiveEncrypted, "").empty());
  }
  response.set_lacks_backup_key(parts->context->options().backup_keys.lacks_current());
  const auto membership = parts->context->node().status().membership;
  response.mutable_replaced()->Assign(membership->replaced().begin(), membership->replaced().end());
  response.set_is_sealed(ca.key().empty() || HasCurrentCa(parts, sealed));
  SendWithHeader(reply, std::move(response));
}

// ---- joins ----

struct Join {
  node::Joiner joiner;
  std::string public_key;
  Reply reply;
  bool drops_encryption = false;
};

Result<api::JoinResponse> Welcome(const PartsPtr& parts, const Join& join, const Members& members) {
  // A voucher must name the id whose removal ends it.
  const NodeId id = members.infos.FindOwner(join.joiner.key_hash, *members.config);
  if (id.IsNone()) return Aborted("the members have changed meanwhile: repeat the command");
  const ServiceOptions& options = parts->context->options();
  const net::tls::Options tls = options.own_ca->Current()->options();
  api::JoinResponse response;
  *response.mutable_ca() = CurrentCa(parts);
  if (join.joiner.is_read_replica) {
    response.mutable_ca()->clear_key();
    KEEL_ASSIGN_OR_RETURN(*response.mutable_certificate(),
                          CertifyReplica(parts, join.public_key, join.joiner.peer_url));
  }
  KEEL_ASSIGN_OR_RETURN(*response.mutable_vouchers(),
                        net::tls::Vouch({.certificate = options.vouchers, .key = tls.issued_key},
                                        std::to_string(id.value()), join.public_key));
  response.set_config(members.config->Encode(members.infos.Encode()));
  response.set_cluster_token(options.cluster_token);
  response.set_cert_validity_s(tls.issued_valid_s);
  members.Write(response.mutable_members());
  return response;
}

void SendWelcome(const PartsPtr& parts, const Join& join) {
  ReadMembers(parts, join.reply, [parts, join](const Members& members) {
    Result<api::JoinResponse> response = Welcome(parts, join, members);
    response.ok() ? SendWithHeader(join.reply, *std::move(response))
                  : join.reply.Fail(response.status());
  });
}

// The encryption is dropped last, so that a join that is refused changes nothing.
void AnswerJoin(const PartsPtr& parts, const Join& join) {
  if (!join.drops_encryption) return SendWelcome(parts, join);
  kv::SettingsOp op{{{kv::Setting::kEncryptionAtRest, kv::SettingAction::kSet, "false"}}};
  parts->proposer.Propose({.command = {kv::Origin::OfCluster(), std::move(op)}, .essential = true},
                          [parts, join](const Result<node::Applied>& applied) {
                            applied.ok() ? SendWelcome(parts, join)
                                         : join.reply.Fail(applied.status());
                          });
}

// These refusals may pass in a moment, and the code tells the host to try again.
Status ExplainRefusedJoin(const Status& status, const node::Joiner& joiner) {
  if (HasReason(status, ApiError::kPeerUrlExists) || HasReason(status, ApiError::kMemberNotFound))
    return Aborted("the members have changed meanwhile: repeat the command");
  if (!HasReason(status, ApiError::kUnhealthy)) return status;
  return Aborted(joiner.replaces.empty()
                     ? "a member is down, so another voter could cost the cluster its majority: "
                       "start that member, or add --replace with its name"
                     : "the member " + joiner.replaces +
                           " is still running: check the name, and stop it before you replace it");
}

void AddJoiner(const PartsPtr& parts, const Join& join, const node::MemberChange& change) {
  if (change.ops.empty()) return AnswerJoin(parts, join);
  ChangeMembers(parts, change, [parts, join](const Status& status) {
    status.ok() ? AnswerJoin(parts, join)
                : join.reply.Fail(ExplainRefusedJoin(status, join.joiner));
  });
}

// The log counts the join before it happens, so two hosts cannot both get the last one.
void UseToken(const PartsPtr& parts, const Join& join, const std::string& stored,
              const Members& members) {
  const auto change = node::PlanJoin(*members.config, members.infos, join.joiner);
  if (!change.ok()) return join.reply.Fail(change.status());
  StoredToken token = StoredToken::Decode(stored);
  if (token.HasAdmitted(join.joiner.new_id)) return AddJoiner(parts, join, *change);
  token.record.add_joined(join.joiner.new_id.value());
  kv::SetupOp op{.removed_join_token = stored, .added_join_token = token.Encode()};
  parts->proposer.Propose({.command = {kv::Origin::OfCluster(), std::move(op)}, .essential = true},
                          [parts, join, change = *change](const Result<node::Applied>& applied) {
                            applied.ok() ? AddJoiner(parts, join, change)
                                         : join.reply.Fail(applied.status());
                          });
}

// Returns the stored token.
Result<std::string> FindToken(const PartsPtr& parts, const std::string& hash, NodeId joiner) {
  std::string problem = "is wrong or was revoked";
  const ViewPtr view = parts->context->view();
  for (const std::string& stored : view->auth().setup().join_tokens) {
    const StoredToken token = StoredToken::Decode(stored);
    if (!auth::SameSecret(token.record.hash(), hash)) continue;
    problem = token.FindProblem(parts->context->node(), joiner);
    if (problem.empty()) return stored;
  }
  return PermissionDenied("the join token " + problem +
                          ": run `keelctl token create` on a member for a new one");
}

Status CheckMayJoin(const PartsPtr& parts, const api::JoinRequest& message) {
  const api::Ca ca = CurrentCa(parts);
  if (ca.key().empty())
    return FailedPrecondition("this member is a read replica: give the address of a voter");
  if (ca.certificate().find("BEGIN CERTIFICATE") != ca.certificate().rfind("BEGIN CERTIFICATE"))
    return FailedPrecondition("the cluster trusts several CAs: finish their replacement first");
  if (parts->context->view()->settings().has_encryption_at_rest() &&
      !message.has_encryption_key() && !message.drops_encryption()) {
    return FailedPrecondition(
        "the cluster has encryption at rest, and this member would store its data in plain text: "
        "add `-- --encryption-key-file=FILE` with any key, or --drop-encryption");
  }
  return {};
}

void JoinCluster(const PartsPtr& parts, const api::JoinRequest& message, const Caller& /*caller*/,
                 const Reply& reply) {
  constexpr size_t kRequestBytesMax = 2048;
  if (message.ByteSizeLong() > kRequestBytesMax || !node::IsPlainName(message.name()) ||
      message.peerurls_size() != 1 || !ArePeerUrls(message.peerurls())) {
    return reply.Fail(InvalidArgument("a join needs a token, a plain name and one peer URL"));
  }
  ReadMembers(parts, reply, [parts, message, reply](const Members& members) {
    const std::string hash = HashJoinSecret(parts, message.secret());
    const auto keys = net::tls::ReadVouchers(message.public_key());
    if (keys.size() != 1) return reply.Fail(InvalidArgument("a join needs one public key"));
    // A repeated join gets the same id.
    const NodeId id((DecodeFixed64(Hmac(hash, keys.front().key_hash).data()) >> 1) | 1);
    const Result<std::string> stored = FindToken(parts, hash, id);
    if (!stored.ok()) return reply.Fail(stored.status());
    if (Status bad = CheckMayJoin(parts, message); !bad.ok()) return reply.Fail(std::move(bad));
    // The joiner trusts only the keys that are listed now. A founder lists its own after its start.
    const auto own = net::tls::ReadVouchers(parts->context->options().vouchers);
    if (!own.empty() && members.infos.FindOwner(own.front().key_hash, *members.config).IsNone())
      return reply.Fail(Unavailable("this member has only just started: repeat the command"));
    if (!reply.IsWanted()) return reply.Fail(Cancelled("the host has stopped waiting"));
    const node::Joiner joiner{.new_id = id,
                              .name = message.name(),
                              .peer_url = message.peerurls(0),
                              .replaces = message.replaces(),
                              .is_read_replica = message.read_replica(),
                              .key_hash = keys.front().key_hash};
    const bool drops_encryption = message.drops_encryption() && !message.has_encryption_key();
    UseToken(parts, {joiner, message.public_key(), reply, drops_encryption}, *stored, members);
  });
}

// ---- root's methods, which follow a linearizable read ----

void Certify(const PartsPtr& parts, const api::CertifyRequest& message, const Caller& /*caller*/,
             const Reply& reply) {
  const Result<std::string> issued = CertifyReplica(parts, message.public_key(), message.url());
  if (!issued.ok()) return reply.Fail(issued.status());
  api::CertifyResponse response;
  response.set_certificate(*issued);
  SendWithHeader(reply, std::move(response));
}

api::ListTokensResponse ListValidTokens(const PartsPtr& parts) {
  api::ListTokensResponse list;
  const ViewPtr view = parts->context->view();
  for (const std::string& stored : view->auth().setup().join_tokens) {
    const StoredToken token = StoredToken::Decode(stored);
    if (token.FindProblem(parts->context->node()).empty()) *list.add_tokens() = token.Describe();
  }
  return list;
}

void ListJoinTokens(const PartsPtr& parts, const api::ListTokensRequest& /*message*/,
                    const Caller& /*caller*/, const Reply& reply) {
  SendWithHeader(reply, ListValidTokens(parts));
}

void CreateJoinToken(const PartsPtr& parts, const api::CreateTokenRequest& message,
                     const Caller& caller, const Reply& reply) {
  if (message.for_ms() == 0 || message.for_ms() > kJoinTokenMsMax)
    return reply.Fail(InvalidArgument("a join token needs a TTL above 0, and of at most a year"));
  if (message.joins() == 0 || message.joins() > kJoinsPerTokenMax)
    return reply.Fail(InvalidArgument("a join token is for 1 to 100 joins"));
  if (std::cmp_greater_equal(ListValidTokens(parts).tokens_size(),
                             kv::SetupRecords::kJoinTokensMax))
    return reply.Fail(FailedPrecondition("there are too many join tokens: revoke some"));
  api::CreateTokenResponse response;
  response.set_secret(Hex(auth::RandomSecret().substr(0, kJoinSecretBytes)));
  response.set_ca(CurrentCa(parts).certificate());
  StoredToken token{.expires_at_ms = parts->context->node().TimeMs() + message.for_ms()};
  token.record.set_hash(HashJoinSecret(parts, response.secret()));
  token.record.set_joins(message.joins());
  const auto config = parts->context->node().status().committed_config;
  // The caller's own host may have been removed since it was authorised.
  if (config->WasRemoved(caller.issuer))
    return reply.Fail(StatusOf(kv::KvError::kPermissionDenied));
  token.record.set_removals(config->tombstones().size());
  *response.mutable_token() = token.Describe();
  ProposeSetup(parts, {.added_join_token = token.Encode()}, caller, reply, std::move(response));
}

void RevokeJoinToken(const PartsPtr& parts, const api::RevokeTokenRequest& message,
                     const Caller& caller, const Reply& reply) {
  const ViewPtr view = parts->context->view();
  for (const std::string& record : view->auth().setup().join_tokens) {
    if (StoredToken::Decode(record).Describe().id() != message.token_id()) continue;
    return ProposeSetup(parts, {.removed_join_token = record}, caller, reply,
                        api::RevokeTokenResponse());
  }
  reply.Fail(NotFound("there is no such join token: `keelctl token list` shows their ids"));
}

// The key is on this member's disk before the log names it, so that the others can always fetch it.
void SaveCa(const PartsPtr& parts, const api::SaveCaRequest& message, const Caller& caller,
            const Reply& reply) {
  const backup::Key key{message.backup_key_id(), message.backup_key()};
  if (key.id == 0 || key.bytes.size() != kKeyBytes)
    return reply.Fail(InvalidArgument("a sealed CA needs a key for the backups"));
  const api::SealedCa stored = StoredSealedCa(parts);
  if (std::ranges::count(stored.backup_keys(), key.id, &api::SealedCa::KeyName::id) > 0)
    return SendWithHeader(reply, api::SaveCaResponse());
  api::SealedCa sealed = message.sealed();
  if (sealed.serial() != stored.serial())
    return reply.Fail(Aborted("the keys have changed meanwhile: repeat the command"));
  if (!HasCurrentCa(parts, sealed) &&
      (stored.fingerprint().empty() || sealed.fingerprint() != stored.fingerprint())) {
    return reply.Fail(
        FailedPrecondition("this is not the CA that the member uses: `keelctl doctor` says "
                           "whether it can read that"));
  }
  sealed.set_serial(stored.serial() + 1);
  auto& names = *sealed.mutable_backup_keys() = stored.backup_keys();
  if (names.size() >= kBackupKeyNamesMax) names.erase(names.begin());
  api::SealedCa::KeyName* const name = names.Add();
  name->set_id(key.id);
  name->set_check(key.name().check);
  const auto propose = [parts, op = kv::SetupOp{.sealed_ca = sealed.SerializeAsString()}, caller,
                        reply](const Status& kept) {
    kept.ok() ? ProposeSetup(parts, op, caller, reply, api::SaveCaResponse()) : reply.Fail(kept);
  };
  parts->context->options().backup_keys.add(key, [parts, propose](const Status& kept) {
    parts->context->client_thread().Post([propose, kept] { propose(kept); });
  });
}

template <class Request>
net::UnaryMethod SetupMethod(const PartsPtr& parts, MethodRules rules,
                             void (*handle)(const PartsPtr&, const Request&, const Caller&,
                                            const Reply&)) {
  if (parts->context->options().own_ca != nullptr) return Unary<Request>(parts, rules, handle);
  return Unary<Request>(
      parts, rules, [](const PartsPtr&, const Request&, const Caller&, const Reply& reply) {
        reply.Fail(FailedPrecondition(
            "this cluster was not made by `keelctl cluster init`, so it has no join tokens: add "
            "members with `keelctl member add`"));
      });
}

}  // namespace

void AddSetup(const PartsPtr& parts, net::MethodTable* methods) {
  const std::string service = "/keel.api.Setup/";
  constexpr MethodRules kAlways{
      .learners = Learners::kServed, .access = Access::kAnyone, .old_state = OldState::kServed};
  constexpr MethodRules kOnlyRoot{.access = Access::kRoot};
  methods->AddUnary(service + "GetCa", SetupMethod(parts, kAlways, GetCa));
  methods->AddUnary(service + "Join", SetupMethod(parts, {.access = Access::kAnyone}, JoinCluster));
  methods->AddUnary(service + "Certify", SetupMethod(parts, kOnlyRoot, Certify));
  methods->AddUnary(service + "CreateToken", SetupMethod(parts, kOnlyRoot, CreateJoinToken));
  methods->AddUnary(service + "ListTokens", SetupMethod(parts, kOnlyRoot, ListJoinTokens));
  methods->AddUnary(service + "RevokeToken", SetupMethod(parts, kOnlyRoot, RevokeJoinToken));
  methods->AddUnary(service + "SaveCa", SetupMethod(parts, kOnlyRoot, SaveCa));
}

}  // namespace keel::server_api
