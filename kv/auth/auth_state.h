// Users, roles and their permissions: the replicated part of authorisation.
//
// The state changes only through the log, so that all members agree on it (etcd 14571). A user has
// the permissions of all its roles, and adjoining ranges are merged. A user with the role "root"
// may do everything. Every request names its user and the auth revision at which the user proved
// its identity; if the user's password has changed since then, the request is refused. While auth
// is off, everything is permitted.
//
// Passwords arrive as hashes; the server computes them and handles tokens (server/auth/). An
// AuthState is a value: the store replaces it as a whole, and each ReadView keeps the one of its
// revision, so any thread may check permissions without a lock.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "kv/auth/key_set.h"
#include "kv/command/command.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"

namespace keel::kv {

struct AuthUser {
  std::string password_hash;  // empty: the user has no password and needs a certificate
  std::set<std::string> roles;
  // The auth revision at which the user was added, got its password, or had its tokens revoked.
  Revision credentials_since;
  friend bool operator==(const AuthUser&, const AuthUser&) = default;
};

struct AuthRole {
  std::vector<Permission> permissions;  // sorted by range; each range appears once
  KeySet readable;                      // derived from the permissions, as is `writable`
  KeySet writable;
  friend bool operator==(const AuthRole&, const AuthRole&) = default;
};

// The public keys with which members check tokens. The store does not look into them.
struct TokenKeys {
  static constexpr std::string_view kRecordName = "k";  // in the auth family
  // At the limit the oldest key is dropped, and the holders of its tokens log in again.
  static constexpr size_t kKeysMax = 256;

  std::vector<std::string> keys;  // newest first
  uint64_t revocations = 0;       // how often an operator has ended all tokens
};

// The records of a cluster with its own CA (docs/design/cluster_setup.md). The store does not look
// into them, and none of them is a credential.
struct SetupRecords {
  static constexpr std::string_view kJoinTokensName = "j";  // in the auth family
  static constexpr std::string_view kSealedCaName = "c";
  // At the limit the first token is dropped. Each begins with the time at which it expires.
  static constexpr size_t kJoinTokensMax = 256;

  std::set<std::string> join_tokens;
  std::string sealed_ca;
};

class AuthState {
 public:
  inline static const std::string kRoot = "root";
  // Besides reading keys, a standby needs a snapshot in etcd's format, the settings and the fence
  // of a switchover. This role permits those, and nothing else that needs root.
  inline static const std::string kStandby = "keel-standby";

  [[nodiscard]] bool enabled() const { return enabled_; }
  // Grows with each change of users, roles and permissions.
  [[nodiscard]] Revision revision() const { return revision_; }
  [[nodiscard]] const TokenKeys& token_keys() const { return token_keys_; }
  [[nodiscard]] const SetupRecords& setup() const { return setup_; }
  [[nodiscard]] const std::map<std::string, AuthUser, std::less<>>& users() const { return users_; }
  [[nodiscard]] const std::map<std::string, AuthRole, std::less<>>& roles() const { return roles_; }

  // Applies a change and adds the changed records to the batch. A refused change has no effect.
  [[nodiscard]] KvError Apply(const AuthOp& op, StoreState* state, WriteBatch* batch);
  [[nodiscard]] KvError Apply(const SetupOp& op, WriteBatch* batch);
  // Does the part of kRevokeTokens that changes neither the users nor the revision.
  void RevokeTokenKeys(WriteBatch* batch);

  // Returns the users and roles of another cluster as the state that follows this one, or nothing
  // if they are invalid. Tokens stay valid for users whose password is the same.
  [[nodiscard]] std::optional<AuthState> MakeSuccessor(const CopiedAuth& copy) const;
  // Replaces the records of `old` by those of this state, and updates *state.
  void SaveOver(const AuthState& old, StoreState* state, WriteBatch* batch) const;

  // Each check returns kNone if auth is off or the request comes from the cluster itself.
  // Returns an error unless the origin names a user whose credentials are still valid.
  [[nodiscard]] KvError CheckUser(const Origin& origin) const;
  [[nodiscard]] KvError CheckRoot(const Origin& origin) const;
  enum class Access : uint8_t { kRead, kWrite };
  // Returns an error unless the user may read or write every key of the range.
  [[nodiscard]] KvError CheckKeys(const Origin& origin, const KeyRange& keys, Access access) const;

  [[nodiscard]] bool IsRoot(std::string_view user) const;
  [[nodiscard]] bool IsStandby(std::string_view user) const;
  [[nodiscard]] bool Permits(std::string_view user, const KeyRange& keys, Access access) const;
  // Returns a range that begins at `key` and that the user's roles permit, or nothing if they do
  // not permit that key. It ignores the special rights of root.
  [[nodiscard]] std::optional<KeyRange> FindPermitted(std::string_view user, std::string_view key,
                                                      Access access) const;

  Status Load(Engine* engine, const StoreState& state);

 private:
  [[nodiscard]] KvError Change(const AuthOp& op, StoreState* state);
  [[nodiscard]] KvError Enable(StoreState* state) const;
  [[nodiscard]] KvError ChangeRecords(const AuthOp& op, StoreState* state);
  [[nodiscard]] KvError ChangeUser(const AuthOp& op);
  [[nodiscard]] KvError ChangeRole(const AuthOp& op);
  [[nodiscard]] KvError ChangePermission(const AuthOp& op, AuthRole* role);
  void Save(const AuthOp& op, WriteBatch* batch) const;
  void SaveTokenKeys(WriteBatch* batch) const;
  void SaveUser(const std::string& name, WriteBatch* batch) const;

  bool enabled_ = false;
  Revision revision_{1};
  TokenKeys token_keys_;
  SetupRecords setup_;
  std::map<std::string, AuthUser, std::less<>> users_;
  std::map<std::string, AuthRole, std::less<>> roles_;
};

}  // namespace keel::kv
