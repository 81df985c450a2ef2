#include <memory>
#include <string>
#include <utility>

#include "api/etcdserverpb/auth.pb.h"
#include "api/keel/admin.pb.h"
#include "base/text.h"
#include "net/rpc/metadata.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"
#include "server/auth/login_limiter.h"
#include "server/auth/password_hasher.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

using kv::AuthAction;
using kv::AuthOp;

// ---- changes ----

template <class Response>
void ProposeAuth(const PartsPtr& parts, AuthOp op, const Caller& caller, const Reply& reply) {
  parts->proposer.Propose({.command = {caller.origin, std::move(op)}, .essential = true},
                          [reply](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            Response response;
                            *response.mutable_header() = reply.Header(applied->outcome.revision);
                            reply.Send(response);
                          });
}

// Makes a handler whose request becomes one AuthOp.
template <class Request, class Response>
net::UnaryMethod ProposingAuth(const PartsPtr& parts, AuthOp (*to_op)(const Request& request)) {
  return Unary<Request>(parts, {.access = Access::kRoot},
                        [parts, to_op](const PartsPtr&, const Request& message,
                                       const Caller& caller, const Reply& reply) {
                          ProposeAuth<Response>(parts, to_op(message), caller, reply);
                        });
}

void AuthDisable(const PartsPtr& parts, const pb::AuthDisableRequest& /*message*/,
                 const Caller& caller, const Reply& reply) {
  if (parts->context->options().own_ca != nullptr) {
    return reply.Fail(FailedPrecondition(
        "a cluster with --ca-dir always needs logins, because anybody can connect to its client "
        "port: give a user more roles instead"));
  }
  ProposeAuth<pb::AuthDisableResponse>(parts, {.action = AuthAction::kDisable}, caller, reply);
}

void RoleGrantPermission(const PartsPtr& parts, const pb::AuthRoleGrantPermissionRequest& message,
                         const Caller& caller, const Reply& reply) {
  if (!message.has_perm()) return reply.Fail(StatusOf(kv::KvError::kPermissionNotGiven));
  const authpb::Permission& granted = message.perm();
  if (!authpb::Permission::Type_IsValid(granted.permtype())) {
    return reply.Fail(StatusOf(ApiError::kBadRequest));
  }
  ProposeAuth<pb::AuthRoleGrantPermissionResponse>(
      parts,
      {.action = AuthAction::kRoleGrantPermission,
       .role = message.name(),
       .permission = {.kind = static_cast<kv::PermissionKind>(granted.permtype()),
                      .keys = {.begin = granted.key(), .end = granted.range_end()}}},
      caller, reply);
}

// ---- reads ----

// Replies from a state that includes every change acknowledged before the request. `write` fills
// the response, or returns an error.
template <class Response, class Write>
void AnswerFromAuth(const PartsPtr& parts, const Reply& reply, Write write) {
  parts->reads.Add([reply, write](const Result<ViewPtr>& view) {
    if (!view.ok()) return reply.Fail(view.status());
    Response response;
    *response.mutable_header() = reply.Header((*view)->revision());
    const kv::KvError refused = write((*view)->auth(), &response);
    if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
    reply.Send(response);
  });
}

void AuthStatus(const PartsPtr& parts, const pb::AuthStatusRequest& /*message*/,
                const Caller& /*caller*/, const Reply& reply) {
  AnswerFromAuth<pb::AuthStatusResponse>(
      parts, reply, [](const kv::AuthState& auth, pb::AuthStatusResponse* response) {
        response->set_enabled(auth.enabled());
        response->set_authrevision(auth.revision().value());
        return kv::KvError::kNone;
      });
}

void UserList(const PartsPtr& parts, const pb::AuthUserListRequest& /*message*/,
              const Caller& /*caller*/, const Reply& reply) {
  AnswerFromAuth<pb::AuthUserListResponse>(
      parts, reply, [](const kv::AuthState& auth, pb::AuthUserListResponse* response) {
        for (const auto& [name, user] : auth.users()) response->add_users(name);
        return kv::KvError::kNone;
      });
}

void RoleList(const PartsPtr& parts, const pb::AuthRoleListRequest& /*message*/,
              const Caller& /*caller*/, const Reply& reply) {
  AnswerFromAuth<pb::AuthRoleListResponse>(
      parts, reply, [](const kv::AuthState& auth, pb::AuthRoleListResponse* response) {
        for (const auto& [name, role] : auth.roles()) response->add_roles(name);
        return kv::KvError::kNone;
      });
}

// Users may see their own roles.
void UserGet(const PartsPtr& parts, const pb::AuthUserGetRequest& message, const Caller& caller,
             const Reply& reply) {
  AnswerFromAuth<pb::AuthUserGetResponse>(
      parts, reply,
      [name = message.name(), origin = caller.origin](const kv::AuthState& auth,
                                                      pb::AuthUserGetResponse* response) {
        const kv::KvError refused = auth.CheckRoot(origin);
        if (refused != kv::KvError::kNone && name != origin.user) return refused;
        const auto user = auth.users().find(name);
        if (user == auth.users().end()) return kv::KvError::kUserNotFound;
        for (const std::string& role : user->second.roles) response->add_roles(role);
        return kv::KvError::kNone;
      });
}

void WritePermissions(const std::string& name, const kv::AuthRole& role,
                      pb::AuthRoleGetResponse* response) {
  if (name == kv::AuthState::kRoot) {
    authpb::Permission* everything = response->add_perm();
    everything->set_permtype(authpb::Permission::READWRITE);
    everything->set_range_end(std::string(1, '\0'));
    return;
  }
  for (const kv::Permission& held : role.permissions) {
    authpb::Permission* permission = response->add_perm();
    permission->set_permtype(static_cast<authpb::Permission::Type>(held.kind));
    permission->set_key(held.keys.begin);
    permission->set_range_end(held.keys.end);
  }
}

// Users may see the permissions of their own roles.
void RoleGet(const PartsPtr& parts, const pb::AuthRoleGetRequest& message, const Caller& caller,
             const Reply& reply) {
  AnswerFromAuth<pb::AuthRoleGetResponse>(
      parts, reply,
      [name = message.role(), origin = caller.origin](const kv::AuthState& auth,
                                                      pb::AuthRoleGetResponse* response) {
        const kv::KvError refused = auth.CheckRoot(origin);
        const auto user = auth.users().find(origin.user);
        const bool holds_it = user != auth.users().end() && user->second.roles.contains(name);
        if (refused != kv::KvError::kNone && !holds_it) return refused;
        const auto role = auth.roles().find(name);
        if (role == auth.roles().end()) return kv::KvError::kRoleNotFound;
        WritePermissions(name, role->second, response);
        return kv::KvError::kNone;
      });
}

// ---- passwords ----

// Kept alive by the handlers, and by the hashes that are being computed.
class Passwords final : public std::enable_shared_from_this<Passwords> {
 public:
  explicit Passwords(PartsPtr parts) : parts_(std::move(parts)), shared_(*parts_->shared) {}

  // Hashes the password, then proposes the command that adds the user or changes the password. The
  // command contains only the hash.
  template <class Response>
  void SetPassword(const std::string& password, AuthOp op, const Caller& caller,
                   const Reply& reply) {
    shared_.hasher.Hash(password, [self = shared_from_this(), op = std::move(op), caller,
                                   reply](const Result<std::string>& hash) mutable {
      if (!hash.ok()) return reply.Fail(hash.status());
      op.password_hash = *hash;
      self->parts_->context->client_thread().Post(
          [self, op = std::move(op), caller, reply]() mutable {
            ProposeAuth<Response>(self->parts_, std::move(op), caller, reply);
          });
    });
  }

  void Authenticate(const pb::AuthenticateRequest& message, const Caller& caller,
                    const Reply& reply) {
    const auth::LoginLimiter::Attempt attempt{.user = message.name(), .address = caller.address};
    const auto login = std::make_shared<Login>(Login{.name = message.name(),
                                                     .check = {.password = message.password()},
                                                     .host = attempt.Host(),
                                                     .key = attempt.Key(),
                                                     .reply = reply});
    parts_->reads.Add([self = shared_from_this(), login](const Result<ViewPtr>& view) {
      if (!view.ok()) return login->reply.Fail(view.status());
      if (!(*view)->auth().enabled()) return login->reply.Fail(StatusOf(ApiError::kAuthNotEnabled));
      ReadUser((*view)->auth(), login.get());
      const std::optional<bool> is_right = auth::PasswordHasher::VerifyRandom(login->check);
      if (!is_right.has_value()) return self->Enqueue(login);
      login->key.clear();
      self->End(login, *is_right ? Status() : StatusOf(ApiError::kAuthFailed));
    });
  }

 private:
  struct Login {
    std::string name;
    auth::PasswordHasher::Check check;
    std::string host;
    std::string key;  // the host and the name; empty if the login needs no turn
    Reply reply;
    auth::Tokens::Login token;
  };
  using LoginPtr = std::shared_ptr<Login>;

  // A key of login_attempts that no attempt has, because theirs contain a space.
  static constexpr const char* kTokenKeyTurn = "token-key";

  static void ReadUser(const kv::AuthState& auth, Login* login) {
    login->token = {.user = login->name, .auth_revision = auth.revision()};
    const auto user = auth.users().find(login->name);
    login->check.hash = user == auth.users().end() ? "" : user->second.password_hash;
  }

  // All logins have the same share of the admission queue. If they kept it while they wait for
  // their hashes, one host could fill it for minutes.
  void Enqueue(const LoginPtr& login) {
    if (Status why = login->reply.LeaveAdmission(login->host); !why.ok()) {
      return login->reply.Fail(std::move(why));
    }
    shared_.login_attempts.Run(login->key, &parts_->context->client_thread(),
                               [self = shared_from_this(), login] { self->Check(login); });
  }

  void Check(const LoginPtr& login) {
    if (!shared_.login_limiter.Begin(login->key, parts_->context->clock().MonotonicMs())) {
      return End(login, StatusOf(ApiError::kTooManyLogins));
    }
    ReadUser(parts_->context->view()->auth(), login.get());
    if (shared_.hasher.IsKnownRight(login->check)) return End(login, {});
    shared_.login_hashes.Run(login->host, &parts_->context->client_thread(),
                             [self = shared_from_this(), login] { self->Verify(login); });
  }

  void Verify(const LoginPtr& login) {
    const auto done = [self = shared_from_this(), login](bool right) {
      self->parts_->context->client_thread().Post(
          [self, login] { self->shared_.login_hashes.Leave(login->host); });
      self->End(login, right ? Status() : StatusOf(ApiError::kAuthFailed));
    };
    login->reply.IsWanted() ? shared_.hasher.Verify(login->check, done) : done(false);
  }

  // Any role may call this.
  void End(const LoginPtr& login, const Status& result) {
    parts_->context->client_thread().Post([self = shared_from_this(), login, result] {
      if (!result.ok()) return self->Finish(login, result);
      self->shared_.login_limiter.Succeed(login->key);
      if (self->HasTokenKey()) return self->Finish(login, {});
      self->shared_.login_attempts.Run(kTokenKeyTurn, &self->parts_->context->client_thread(),
                                       [self, login] { self->AddTokenKey(login); });
    });
  }

  [[nodiscard]] bool HasTokenKey() const {
    return shared_.tokens.HasKey(parts_->context->view()->auth());
  }

  // The login has the turn kTokenKeyTurn, so that logins at the same time add only one key.
  void AddTokenKey(const LoginPtr& login) {
    const auto done = [self = shared_from_this(), login](const Status& result) {
      self->shared_.login_attempts.Leave(kTokenKeyTurn);
      self->Finish(login, result);
    };
    if (HasTokenKey()) return done({});
    if (!login->reply.IsWanted()) return done(Cancelled("the client left before its turn"));
    const auth::Tokens::KeyPair key = shared_.tokens.MakeKey();
    AuthOp op{.action = AuthAction::kAddTokenKey, .token_key = key.published};
    parts_->proposer.Propose(
        {.command = {kv::Origin::OfCluster(), std::move(op)}, .essential = true},
        [self = shared_from_this(), key, done](const Result<node::Applied>& applied) {
          if (applied.ok()) self->shared_.tokens.UseKey(key);
          done(applied.status());
        });
  }

  void Finish(const LoginPtr& login, const Status& result) {
    result.ok() ? Answer(login->token, login->reply) : login->reply.Fail(result);
    if (!login->key.empty()) shared_.login_attempts.Leave(login->key);
  }

  // The token carries the auth revision at which the password was checked. If the password has
  // changed since then, no member accepts the token.
  void Answer(auth::Tokens::Login login, const Reply& reply) {
    const ViewPtr view = parts_->context->view();
    login.applied = view->applied();
    const Result<std::string> token = shared_.tokens.Make(login);
    if (!token.ok()) return reply.Fail(token.status());
    pb::AuthenticateResponse response;
    *response.mutable_header() = reply.Header(view->revision());
    response.set_token(*token);
    reply.Send(response);
  }

  const PartsPtr parts_;
  SharedState& shared_;
};

// A user without a password logs in by certificate. `hashedPassword` imports a user from another
// Keel or etcd cluster when only the hash of the password is known.
void UserAdd(const std::shared_ptr<Passwords>& passwords, const PartsPtr& parts,
             const pb::AuthUserAddRequest& message, const Caller& caller, const Reply& reply) {
  AuthOp op{.action = AuthAction::kUserAdd, .user = message.name()};
  if (message.options().no_password()) {
    return ProposeAuth<pb::AuthUserAddResponse>(parts, std::move(op), caller, reply);
  }
  if (message.password().empty() && !message.hashedpassword().empty()) {
    const auto hash = DecodeBase64(message.hashedpassword());
    if (!hash.has_value()) return reply.Fail(StatusOf(ApiError::kBadRequest));
    op.password_hash = *hash;
    return ProposeAuth<pb::AuthUserAddResponse>(parts, std::move(op), caller, reply);
  }
  passwords->SetPassword<pb::AuthUserAddResponse>(message.password(), std::move(op), caller, reply);
}

// As in etcd, a request without a password or hash locks the user out until the next change.
void UserChangePassword(const std::shared_ptr<Passwords>& passwords, const PartsPtr& parts,
                        const pb::AuthUserChangePasswordRequest& message, const Caller& caller,
                        const Reply& reply) {
  using Response = pb::AuthUserChangePasswordResponse;
  AuthOp op{.action = AuthAction::kUserSetPassword, .user = message.name()};
  if (!message.password().empty()) {
    return passwords->SetPassword<Response>(message.password(), std::move(op), caller, reply);
  }
  const auto hash = DecodeBase64(message.hashedpassword());
  if (!hash.has_value()) return reply.Fail(StatusOf(ApiError::kBadRequest));
  op.password_hash = hash->empty() ? "!" : *hash;  // no password has the hash "!"
  ProposeAuth<Response>(parts, std::move(op), caller, reply);
}

void AddPasswords(const PartsPtr& parts, const std::string& service, net::MethodTable* methods) {
  const auto passwords = std::make_shared<Passwords>(parts);
  methods->AddUnary(
      service + "Authenticate",
      Unary<pb::AuthenticateRequest>(
          parts, {.access = Access::kAnyone},
          [passwords](const PartsPtr&, const pb::AuthenticateRequest& message, const Caller& caller,
                      const Reply& reply) { passwords->Authenticate(message, caller, reply); }));
  methods->AddUnary(service + "UserAdd",
                    Unary<pb::AuthUserAddRequest>(
                        parts, {.access = Access::kRoot},
                        [parts, passwords](const PartsPtr&, const pb::AuthUserAddRequest& message,
                                           const Caller& caller, const Reply& reply) {
                          UserAdd(passwords, parts, message, caller, reply);
                        }));
  methods->AddUnary(
      service + "UserChangePassword",
      Unary<pb::AuthUserChangePasswordRequest>(
          parts, {.access = Access::kRoot},
          [parts, passwords](const PartsPtr&, const pb::AuthUserChangePasswordRequest& message,
                             const Caller& caller, const Reply& reply) {
            UserChangePassword(passwords, parts, message, caller, reply);
          }));
}

void AddChanges(const PartsPtr& parts, const std::string& service, net::MethodTable* methods) {
  methods->AddUnary(service + "AuthEnable",
                    ProposingAuth<pb::AuthEnableRequest, pb::AuthEnableResponse>(
                        parts, [](const pb::AuthEnableRequest& /*message*/) {
                          return AuthOp{.action = AuthAction::kEnable};
                        }));
  methods->AddUnary(service + "AuthDisable",
                    Unary<pb::AuthDisableRequest>(parts, {.access = Access::kRoot}, AuthDisable));
  methods->AddUnary(service + "UserDelete",
                    ProposingAuth<pb::AuthUserDeleteRequest, pb::AuthUserDeleteResponse>(
                        parts, [](const pb::AuthUserDeleteRequest& message) {
                          return AuthOp{.action = AuthAction::kUserDelete, .user = message.name()};
                        }));
  methods->AddUnary(service + "UserGrantRole",
                    ProposingAuth<pb::AuthUserGrantRoleRequest, pb::AuthUserGrantRoleResponse>(
                        parts, [](const pb::AuthUserGrantRoleRequest& message) {
                          return AuthOp{.action = AuthAction::kUserGrantRole,
                                        .user = message.user(),
                                        .role = message.role()};
                        }));
  methods->AddUnary(service + "UserRevokeRole",
                    ProposingAuth<pb::AuthUserRevokeRoleRequest, pb::AuthUserRevokeRoleResponse>(
                        parts, [](const pb::AuthUserRevokeRoleRequest& message) {
                          return AuthOp{.action = AuthAction::kUserRevokeRole,
                                        .user = message.name(),
                                        .role = message.role()};
                        }));
  methods->AddUnary(service + "RoleAdd",
                    ProposingAuth<pb::AuthRoleAddRequest, pb::AuthRoleAddResponse>(
                        parts, [](const pb::AuthRoleAddRequest& message) {
                          return AuthOp{.action = AuthAction::kRoleAdd, .role = message.name()};
                        }));
  methods->AddUnary(service + "RoleDelete",
                    ProposingAuth<pb::AuthRoleDeleteRequest, pb::AuthRoleDeleteResponse>(
                        parts, [](const pb::AuthRoleDeleteRequest& message) {
                          return AuthOp{.action = AuthAction::kRoleDelete, .role = message.role()};
                        }));
  methods->AddUnary(
      service + "RoleRevokePermission",
      ProposingAuth<pb::AuthRoleRevokePermissionRequest, pb::AuthRoleRevokePermissionResponse>(
          parts, [](const pb::AuthRoleRevokePermissionRequest& message) {
            return AuthOp{
                .action = AuthAction::kRoleRevokePermission,
                .role = message.role(),
                .permission = {.keys = {.begin = message.key(), .end = message.range_end()}}};
          }));
}

}  // namespace

void AddAuth(const PartsPtr& parts, net::MethodTable* methods) {
  const std::string service = "/etcdserverpb.Auth/";
  AddPasswords(parts, service, methods);
  AddChanges(parts, service, methods);
  methods->AddUnary("/keel.api.Admin/RevokeTokens",
                    ProposingAuth<api::RevokeTokensRequest, api::RevokeTokensResponse>(
                        parts, [](const api::RevokeTokensRequest& /*message*/) {
                          return AuthOp{.action = AuthAction::kRevokeTokens};
                        }));
  methods->AddUnary(service + "RoleGrantPermission",
                    Unary<pb::AuthRoleGrantPermissionRequest>(parts, {.access = Access::kRoot},
                                                              RoleGrantPermission));
  methods->AddUnary(service + "AuthStatus",
                    Unary<pb::AuthStatusRequest>(parts, {.access = Access::kAnyone}, AuthStatus));
  methods->AddUnary(service + "UserList",
                    Unary<pb::AuthUserListRequest>(parts, {.access = Access::kRoot}, UserList));
  methods->AddUnary(service + "RoleList",
                    Unary<pb::AuthRoleListRequest>(parts, {.access = Access::kRoot}, RoleList));
  methods->AddUnary(service + "UserGet", Unary<pb::AuthUserGetRequest>(parts, {}, UserGet));
  methods->AddUnary(service + "RoleGet", Unary<pb::AuthRoleGetRequest>(parts, {}, RoleGet));
}

}  // namespace keel::server_api
