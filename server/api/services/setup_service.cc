#include <optional>
#include <string>
#include <utility>

#include "api/keel/setup.pb.h"
#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/timestamp.h"
#include "kv/index/layout.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"
#include "server/auth/secrets.h"
#include "server/node/members/join_plan.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kJoinTokenMsMax = uint64_t{366} * 86'400'000;
constexpr size_t kJoinSecretBytes = 16;
constexpr size_t kJoinTokenIdBytes = 4;

// The record of a token is the time at which it expires, followed by the hash of its secret.
std::string_view HashIn(std::string_view record) { return record.substr(sizeof(uint64_t)); }

api::JoinToken DescribeToken(std::string_view record) {
  api::JoinToken token;
  token.set_id(Hex(HashIn(record).substr(0, kJoinTokenIdBytes)));
  token.set_expires_at_ms(kv::DecodeBigEndian64(record.substr(0, sizeof(uint64_t))));
  return token;
}

Status CheckJoinSecret(const kv::ReadView& view, const std::string& hash, uint64_t now_ms) {
  std::string problem = "is wrong or was revoked";
  for (const std::string& record : view.auth().setup().join_tokens) {
    if (!auth::SameSecret(HashIn(record), hash)) continue;
    const uint64_t expires_at_ms = DescribeToken(record).expires_at_ms();
    if (now_ms < expires_at_ms) return {};
    problem = "expired at " + FormatTimestamp(expires_at_ms);
  }
  return PermissionDenied("the join token " + problem +
                          ": run `keelctl token create` on a member for a new one");
}

api::Cas CurrentCas(const PartsPtr& parts) {
  const auto clients = parts->context->options().client_ca->Current();
  const auto peers = parts->context->options().peer_ca->Current();
  api::Cas cas;
  cas.set_ca(clients->files().certificate);
  cas.set_ca_key(clients->files().key);
  cas.set_peer_ca(peers->files().certificate);
  cas.set_peer_ca_key(peers->files().key);
  return cas;
}

// The hash begins with the id of the token, which keelctl can compute. New CAs end all tokens,
// because the thief of the old ones may have made some.
std::string HashJoinSecret(const PartsPtr& parts, const std::string& secret) {
  return Sha256Of(secret).substr(0, kJoinTokenIdBytes) + Hmac(CurrentCas(parts).ca(), secret);
}

bool HasCurrentCas(const PartsPtr& parts, const api::SealedCas& sealed) {
  return sealed.fingerprint() == Sha256Of(CurrentCas(parts).SerializeAsString());
}

template <class Response>
void SendWithHeader(const Reply& reply, Response response) {
  *response.mutable_header() = reply.Header(Revision());
  reply.Send(response);
}

template <class Response>
void ProposeSetup(const PartsPtr& parts, kv::AuthOp op, const Caller& caller, const Reply& reply,
                  Response response) {
  // A session would answer a repeated request without storing its new secret.
  parts->proposer.Propose(
      {.command = {WithoutSession(caller).origin, std::move(op)}, .essential = true},
      [reply, response](const Result<node::Applied>& applied) {
        applied.ok() ? SendWithHeader(reply, response) : reply.Fail(applied.status());
      });
}

void GetCa(const PartsPtr& parts, const api::GetCaRequest& /*message*/, const Caller& /*caller*/,
           const Reply& reply) {
  api::GetCaResponse response;
  response.set_ca(CurrentCas(parts).ca());
  api::SealedCas sealed;
  response.set_is_sealed(
      sealed.ParseFromString(parts->context->view()->auth().setup().sealed_cas) &&
      HasCurrentCas(parts, sealed));
  SendWithHeader(reply, std::move(response));
}

// ---- joins ----

void AnswerJoin(const PartsPtr& parts, const Reply& reply) {
  ReadMembers(parts, reply, [parts, reply](const Members& members) {
    const ServiceOptions& options = parts->context->options();
    api::JoinResponse response;
    *response.mutable_cas() = CurrentCas(parts);
    response.set_cluster_token(options.cluster_token);
    response.set_cert_validity_s(options.client_ca->Current()->options().issued_valid_s);
    members.Write(response.mutable_members());
    SendWithHeader(reply, std::move(response));
  });
}

// These refusals may pass in a moment, and the code tells the host to try again.
Status ExplainRefusedJoin(const Status& status, const node::Joiner& joiner) {
  if (status == StatusOf(ApiError::kPeerUrlExists) || status == StatusOf(ApiError::kMemberNotFound))
    return Aborted("the members have changed meanwhile: repeat the command");
  if (status != StatusOf(ApiError::kUnhealthy)) return status;
  return Aborted(joiner.replaces.empty()
                     ? "a member is down, so another voter could cost the cluster its majority: "
                       "start that member, or add --replace with its name"
                     : "the member " + joiner.replaces +
                           " is still running: check the name, and stop it before you replace it");
}

void AddJoiner(const PartsPtr& parts, const node::Joiner& joiner, const Reply& reply) {
  FindMembers(parts->context, [parts, joiner, reply](const Members& members) {
    const auto change = node::PlanJoin(*members.config, members.infos, joiner);
    if (!change.ok()) return reply.Fail(change.status());
    if (change->ops.empty()) return AnswerJoin(parts, reply);
    ChangeMembers(parts, *change, [parts, joiner, reply](const Status& status) {
      status.ok() ? AnswerJoin(parts, reply) : reply.Fail(ExplainRefusedJoin(status, joiner));
    });
  });
}

Status CheckMayJoin(const PartsPtr& parts, const api::JoinRequest& message) {
  // While the CAs are replaced, a thief of the old ones could fetch the new keys.
  const std::string ca = CurrentCas(parts).ca();
  if (ca.find("BEGIN CERTIFICATE") != ca.rfind("BEGIN CERTIFICATE"))
    return FailedPrecondition("the cluster trusts several CAs: finish their replacement first");
  const ServiceOptions& options = parts->context->options();
  std::string missing;
  if (options.has_archive_key && !message.has_archive_key_flag())
    missing += " --archive-key-file=FILE";
  if (options.has_encryption_key && !message.has_encryption_key_flag())
    missing += " --encryption-key-file=FILE";
  if (missing.empty()) return {};
  return FailedPrecondition(
      "the cluster encrypts its data or its backups, and this member would not: add `--" + missing +
      "`");
}

void JoinCluster(const PartsPtr& parts, const api::JoinRequest& message, const Caller& /*caller*/,
                 const Reply& reply) {
  constexpr size_t kRequestBytesMax = 1024;
  if (message.ByteSizeLong() > kRequestBytesMax || !node::IsPlainName(message.name()) ||
      message.peerurls_size() != 1 || !ArePeerUrls(message.peerurls())) {
    return reply.Fail(InvalidArgument("a join needs a token, a plain name and one peer URL"));
  }
  parts->reads.Add([parts, message, reply](const Result<ViewPtr>& view) {
    if (!view.ok()) return reply.Fail(view.status());
    const Status valid = CheckJoinSecret(**view, HashJoinSecret(parts, message.secret()),
                                         parts->context->node().TimeMs());
    if (!valid.ok()) return reply.Fail(valid);
    if (Status bad = CheckMayJoin(parts, message); !bad.ok()) return reply.Fail(std::move(bad));
    if (!reply.IsWanted()) return reply.Fail(Cancelled("the host has stopped waiting"));
    AddJoiner(parts,
              {.new_id = NodeId(parts->context->GenerateId()),
               .name = message.name(),
               .peer_url = message.peerurls(0),
               .replaces = message.replaces(),
               .is_read_replica = message.read_replica()},
              reply);
  });
}

// ---- root's methods, which follow a linearizable read ----

api::ListTokensResponse ListValidTokens(const PartsPtr& parts) {
  api::ListTokensResponse list;
  const ViewPtr view = parts->context->view();
  for (const std::string& record : view->auth().setup().join_tokens) {
    const api::JoinToken token = DescribeToken(record);
    if (parts->context->node().TimeMs() < token.expires_at_ms()) *list.add_tokens() = token;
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
  if (std::cmp_greater_equal(ListValidTokens(parts).tokens_size(),
                             kv::SetupRecords::kJoinTokensMax))
    return reply.Fail(FailedPrecondition("there are too many join tokens: revoke some"));
  api::CreateTokenResponse response;
  response.set_secret(Hex(auth::RandomSecret().substr(0, kJoinSecretBytes)));
  response.set_ca(CurrentCas(parts).ca());
  std::string record;
  kv::AppendBigEndian64(&record, parts->context->node().TimeMs() + message.for_ms());
  record += HashJoinSecret(parts, response.secret());
  *response.mutable_token() = DescribeToken(record);
  ProposeSetup(parts, {.action = kv::AuthAction::kAddJoinToken, .secret = record}, caller, reply,
               std::move(response));
}

void RevokeJoinToken(const PartsPtr& parts, const api::RevokeTokenRequest& message,
                     const Caller& caller, const Reply& reply) {
  const ViewPtr view = parts->context->view();
  for (const std::string& record : view->auth().setup().join_tokens) {
    if (DescribeToken(record).id() != message.token_id()) continue;
    return ProposeSetup(parts, {.action = kv::AuthAction::kRemoveJoinToken, .secret = record},
                        caller, reply, api::RevokeTokenResponse());
  }
  reply.Fail(NotFound("there is no such join token: `keelctl token list` shows their ids"));
}

void SaveCas(const PartsPtr& parts, const api::SaveCasRequest& message, const Caller& caller,
             const Reply& reply) {
  if (!HasCurrentCas(parts, message.sealed())) {
    return reply.Fail(
        FailedPrecondition("these are not the CAs that the member uses: `keelctl doctor` says "
                           "whether it can read them"));
  }
  ProposeSetup(
      parts,
      {.action = kv::AuthAction::kSetSealedCas, .secret = message.sealed().SerializeAsString()},
      caller, reply, api::SaveCasResponse());
}

template <class Request>
net::UnaryMethod SetupMethod(const PartsPtr& parts, MethodRules rules,
                             void (*handle)(const PartsPtr&, const Request&, const Caller&,
                                            const Reply&)) {
  if (parts->context->options().client_ca != nullptr) return Unary<Request>(parts, rules, handle);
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
  methods->AddUnary(service + "CreateToken", SetupMethod(parts, kOnlyRoot, CreateJoinToken));
  methods->AddUnary(service + "ListTokens", SetupMethod(parts, kOnlyRoot, ListJoinTokens));
  methods->AddUnary(service + "RevokeToken", SetupMethod(parts, kOnlyRoot, RevokeJoinToken));
  methods->AddUnary(service + "SaveCas", SetupMethod(parts, kOnlyRoot, SaveCas));
}

}  // namespace keel::server_api
