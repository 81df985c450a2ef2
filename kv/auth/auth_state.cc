#include "kv/auth/auth_state.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/coding.h"
#include "base/mutant.h"

namespace keel::kv {

namespace {

// The name of a record in the auth family is a letter, followed by the name of the user or role.
std::string UserName(const std::string& user) { return "u" + user; }
std::string RoleName(const std::string& role) { return "r" + role; }

std::string EncodeUser(const AuthUser& user) {
  std::string out;
  AppendVarint64(&out, user.credentials_since.value());
  AppendLengthPrefixed(&out, user.password_hash);
  for (const std::string& role : user.roles) AppendLengthPrefixed(&out, role);
  return out;
}

bool DecodeUser(std::string_view bytes, AuthUser* user) {
  ByteReader reader(bytes);
  uint64_t since = 0;
  std::string_view text;
  if (!reader.ReadVarint64(&since) || !reader.ReadLengthPrefixed(&text)) return false;
  user->credentials_since = Revision(since);
  user->password_hash = text;
  while (!reader.AtEnd()) {
    if (!reader.ReadLengthPrefixed(&text)) return false;
    user->roles.emplace(text);
  }
  return true;
}

std::string EncodeRole(const AuthRole& role) {
  std::string out;
  for (const Permission& permission : role.permissions) {
    out.push_back(static_cast<char>(permission.kind));
    AppendLengthPrefixed(&out, permission.keys.begin);
    AppendLengthPrefixed(&out, permission.keys.end);
  }
  return out;
}

bool DecodeRole(std::string_view bytes, AuthRole* role) {
  ByteReader reader(bytes);
  while (!reader.AtEnd()) {
    uint8_t kind = 0;
    std::string_view begin;
    std::string_view end;
    if (!reader.ReadByte(&kind) || kind > 2) return false;
    if (!reader.ReadLengthPrefixed(&begin) || !reader.ReadLengthPrefixed(&end)) return false;
    role->permissions.push_back({.kind = static_cast<PermissionKind>(kind),
                                 .keys = {.begin = std::string(begin), .end = std::string(end)}});
  }
  return true;
}

bool DecodeTokenKeys(std::string_view bytes, TokenKeys* token_keys) {
  ByteReader reader(bytes);
  if (!reader.ReadVarint64(&token_keys->revocations)) return false;
  while (!reader.AtEnd()) {
    std::string_view key;
    if (!reader.ReadLengthPrefixed(&key)) return false;
    token_keys->keys.emplace_back(key);
  }
  return true;
}

bool DecodeJoinTokens(std::string_view bytes, std::set<std::string>* tokens) {
  for (ByteReader reader(bytes); !reader.AtEnd();) {
    std::string_view token;
    if (!reader.ReadLengthPrefixed(&token)) return false;
    tokens->emplace(token);
  }
  return true;
}

bool Allows(PermissionKind kind, AuthState::Access access) {
  if (kind == PermissionKind::kReadWrite) return true;
  return (kind == PermissionKind::kRead) == (access == AuthState::Access::kRead);
}

void AppendRanges(const AuthRole& role, AuthState::Access access, std::vector<KeyRange>* ranges) {
  for (const Permission& permission : role.permissions) {
    if (Allows(permission.kind, access)) ranges->push_back(permission.keys);
  }
}

void UpdateKeySets(AuthRole* role) {
  std::vector<KeyRange> readable;
  std::vector<KeyRange> writable;
  AppendRanges(*role, AuthState::Access::kRead, &readable);
  AppendRanges(*role, AuthState::Access::kWrite, &writable);
  role->readable = KeySet(readable);
  role->writable = KeySet(writable);
}

}  // namespace

KvError AuthState::Apply(const AuthOp& op, StoreState* state, WriteBatch* batch) {
  const KvError refused = Change(op, state);
  enabled_ = state->auth_enabled;
  revision_ = state->auth_revision;
  if (op.action == AuthAction::kRevokeTokens) RevokeTokenKeys(batch);
  if (refused == KvError::kNone) Save(op, batch);
  return refused;
}

KvError AuthState::Apply(const SetupOp& op, WriteBatch* batch) {
  std::set<std::string>& tokens = setup_.join_tokens;
  if (!op.removed_join_token.empty() && tokens.erase(op.removed_join_token) == 0)
    return KvError::kJoinTokenChanged;
  if (!op.added_join_token.empty()) tokens.insert(op.added_join_token);
  if (tokens.size() > SetupRecords::kJoinTokensMax) tokens.erase(tokens.begin());
  std::string record;
  for (const std::string& token : tokens) AppendLengthPrefixed(&record, token);
  batch->Put(layout::NameKey(Family::kAuth, SetupRecords::kJoinTokensName), record);
  if (!op.sealed_ca.empty()) {
    setup_.sealed_ca = op.sealed_ca;
    batch->Put(layout::NameKey(Family::kAuth, SetupRecords::kSealedCaName), op.sealed_ca);
  }
  return KvError::kNone;
}

void AuthState::RevokeTokenKeys(WriteBatch* batch) {
  token_keys_.keys.clear();
  ++token_keys_.revocations;
  SaveTokenKeys(batch);
}

// As in etcd, enabling auth does not change the revision.
KvError AuthState::Change(const AuthOp& op, StoreState* state) {
  revision_ = state->auth_revision.Next();
  if (op.action == AuthAction::kEnable) return Enable(state);
  if (op.action == AuthAction::kAddTokenKey) {
    std::vector<std::string>& keys = token_keys_.keys;
    keys.insert(keys.begin(), op.token_key);
    if (keys.size() > TokenKeys::kKeysMax) keys.pop_back();
    return KvError::kNone;
  }
  if (op.action == AuthAction::kDisable && !state->auth_enabled) return KvError::kNone;
  const KvError refused = ChangeRecords(op, state);
  if (refused == KvError::kNone) state->auth_revision = revision_;
  return refused;
}

KvError AuthState::Enable(StoreState* state) const {
  if (state->auth_enabled) return KvError::kNone;
  const auto root = users_.find(kRoot);
  if (root == users_.end()) return KvError::kRootUserNotExist;
  if (!root->second.roles.contains(kRoot)) return KvError::kRootRoleNotExist;
  state->auth_enabled = true;
  return KvError::kNone;
}

KvError AuthState::ChangeRecords(const AuthOp& op, StoreState* state) {
  switch (op.action) {
    case AuthAction::kEnable:
    case AuthAction::kAddTokenKey:
      break;
    case AuthAction::kDisable:
      state->auth_enabled = false;
      token_keys_.keys.clear();
      return KvError::kNone;
    case AuthAction::kRevokeTokens:
      // This also stops the requests that a lagging member has let in.
      for (auto& [name, user] : users_) user.credentials_since = revision_;
      return KvError::kNone;
    case AuthAction::kUserDelete:
      // Only root may add users, so while auth is on, nobody could restore a deleted root.
      if (state->auth_enabled && op.user == kRoot) return KvError::kInvalidAuthManagement;
      return ChangeUser(op);
    case AuthAction::kUserRevokeRole:
      if (state->auth_enabled && op.user == kRoot && op.role == kRoot) {
        return KvError::kInvalidAuthManagement;
      }
      return ChangeUser(op);
    case AuthAction::kUserAdd:
    case AuthAction::kUserSetPassword:
    case AuthAction::kUserGrantRole:
      return ChangeUser(op);
    case AuthAction::kRoleDelete:
      if (state->auth_enabled && op.role == kRoot) return KvError::kInvalidAuthManagement;
      return ChangeRole(op);
    case AuthAction::kRoleAdd:
    case AuthAction::kRoleGrantPermission:
    case AuthAction::kRoleRevokePermission:
      return ChangeRole(op);
  }
  return KvError::kBadCommand;
}

KvError AuthState::ChangeUser(const AuthOp& op) {
  if (op.action == AuthAction::kUserAdd) {
    // A zero byte marks the cluster's own commands.
    if (op.user.empty() || op.user.find('\0') != std::string::npos) return KvError::kUserEmpty;
    const AuthUser user{
        .password_hash = op.password_hash, .roles = {}, .credentials_since = revision_};
    const bool added = users_.try_emplace(op.user, user).second;
    return added ? KvError::kNone : KvError::kUserExists;
  }
  const auto user = users_.find(op.user);
  if (user == users_.end()) return KvError::kUserNotFound;
  switch (op.action) {
    case AuthAction::kUserDelete:
      users_.erase(user);
      return KvError::kNone;
    case AuthAction::kUserSetPassword:
      // As in etcd, a user who was added without a password never gets one.
      if (!user->second.password_hash.empty()) user->second.password_hash = op.password_hash;
      user->second.credentials_since = revision_;
      return KvError::kNone;
    case AuthAction::kUserGrantRole:
      // The role "root" can be granted without a record of its own.
      if (op.role != kRoot && !roles_.contains(op.role)) return KvError::kRoleNotFound;
      // As in etcd, granting a role again does not change the revision.
      if (!user->second.roles.insert(op.role).second) revision_ = revision_.Prev();
      return KvError::kNone;
    default:
      return user->second.roles.erase(op.role) != 0 ? KvError::kNone : KvError::kRoleNotGranted;
  }
}

KvError AuthState::ChangeRole(const AuthOp& op) {
  if (op.action == AuthAction::kRoleAdd) {
    if (op.role.empty()) return KvError::kRoleEmpty;
    return roles_.try_emplace(op.role).second ? KvError::kNone : KvError::kRoleExists;
  }
  const auto role = roles_.find(op.role);
  if (role == roles_.end()) return KvError::kRoleNotFound;
  if (op.action == AuthAction::kRoleDelete) {
    roles_.erase(role);
    for (auto& [name, user] : users_) user.roles.erase(op.role);
    return KvError::kNone;
  }
  const KvError refused = ChangePermission(op, &role->second);
  if (refused == KvError::kNone) UpdateKeySets(&role->second);
  return refused;
}

KvError AuthState::ChangePermission(const AuthOp& op, AuthRole* role) {
  const KeyRange& keys = op.permission.keys;
  std::vector<Permission>& permissions = role->permissions;
  const auto place = std::lower_bound(
      permissions.begin(), permissions.end(), keys, [](const Permission& held, const KeyRange& at) {
        return std::tie(held.keys.begin, held.keys.end) < std::tie(at.begin, at.end);
      });
  const bool is_held = place != permissions.end() && place->keys == keys;
  if (op.action == AuthAction::kRoleRevokePermission) {
    if (!is_held) return KvError::kPermissionNotGranted;
    permissions.erase(place);
    return KvError::kNone;
  }
  const bool is_range = keys.IsSingle() || keys.IsOpen() || keys.begin < keys.end;
  if (keys.begin.empty() || !is_range) return KvError::kInvalidAuthManagement;
  if (is_held) {
    place->kind = op.permission.kind;
  } else {
    permissions.insert(place, op.permission);
  }
  return KvError::kNone;
}

void AuthState::SaveUser(const std::string& name, WriteBatch* batch) const {
  const auto user = users_.find(name);
  const std::string key = layout::NameKey(Family::kAuth, UserName(name));
  if (user == users_.end()) {
    batch->Delete(key);
  } else {
    batch->Put(key, EncodeUser(user->second));
  }
}

void AuthState::SaveTokenKeys(WriteBatch* batch) const {
  std::string record;
  AppendVarint64(&record, token_keys_.revocations);
  for (const std::string& key : token_keys_.keys) AppendLengthPrefixed(&record, key);
  batch->Put(layout::NameKey(Family::kAuth, TokenKeys::kRecordName), record);
}

void AuthState::Save(const AuthOp& op, WriteBatch* batch) const {
  if (op.action == AuthAction::kDisable || op.action == AuthAction::kAddTokenKey) {
    return SaveTokenKeys(batch);
  }
  if (op.action == AuthAction::kRevokeTokens) {
    for (const auto& [name, user] : users_) SaveUser(name, batch);
    return;
  }
  const bool of_role = op.action >= AuthAction::kRoleAdd;
  if (!of_role && op.action >= AuthAction::kUserAdd) SaveUser(op.user, batch);
  if (!of_role) return;
  const std::string key = layout::NameKey(Family::kAuth, RoleName(op.role));
  const auto role = roles_.find(op.role);
  if (role != roles_.end()) {
    batch->Put(key, EncodeRole(role->second));
    return;
  }
  batch->Delete(key);
  for (const auto& [name, user] : users_) SaveUser(name, batch);
}

std::optional<AuthState> AuthState::MakeSuccessor(const CopiedAuth& copy) const {
  std::optional<AuthState> next(std::in_place);
  StoreState numbers;
  for (const AuthOp& op : copy.ops) {
    if (next->Change(op, &numbers) != KvError::kNone) return std::nullopt;
  }
  next->enabled_ = numbers.auth_enabled;
  next->revision_ = copy.revision;
  next->token_keys_ = token_keys_;
  next->setup_ = setup_;
  for (auto& [name, user] : next->users_) {
    const auto old = users_.find(name);
    const bool is_same = old != users_.end() && old->second.password_hash == user.password_hash;
    user.credentials_since =
        is_same ? std::min(old->second.credentials_since, copy.revision) : copy.revision;
  }
  return next;
}

void AuthState::SaveOver(const AuthState& old, StoreState* state, WriteBatch* batch) const {
  state->auth_enabled = enabled_;
  state->auth_revision = revision_;
  for (const auto& [name, user] : old.users_) {
    if (!users_.contains(name)) SaveUser(name, batch);
  }
  for (const auto& [name, user] : users_) SaveUser(name, batch);
  for (const auto& [name, role] : old.roles_) {
    if (!roles_.contains(name)) batch->Delete(layout::NameKey(Family::kAuth, RoleName(name)));
  }
  for (const auto& [name, role] : roles_) {
    batch->Put(layout::NameKey(Family::kAuth, RoleName(name)), EncodeRole(role));
  }
}

KvError AuthState::CheckUser(const Origin& origin) const {
  if (!enabled_ || origin.IsCluster()) return KvError::kNone;
  if (origin.user.empty()) return KvError::kUserEmpty;
  const auto user = users_.find(origin.user);
  if (user == users_.end()) return KvError::kPermissionDenied;
  const bool is_old = origin.auth_revision < user->second.credentials_since;
  return is_old && !KEEL_MUTANT(kOldCredentials63) ? KvError::kAuthOldRevision : KvError::kNone;
}

KvError AuthState::CheckRoot(const Origin& origin) const {
  if (const KvError refused = CheckUser(origin); refused != KvError::kNone) {
    return refused == KvError::kPermissionDenied ? KvError::kUserNotFound : refused;
  }
  const bool may = !enabled_ || origin.IsCluster() || IsRoot(origin.user);
  return may ? KvError::kNone : KvError::kPermissionDenied;
}

KvError AuthState::CheckKeys(const Origin& origin, const KeyRange& keys, Access access) const {
  if (const KvError refused = CheckUser(origin); refused != KvError::kNone) return refused;
  const bool may = !enabled_ || origin.IsCluster() || Permits(origin.user, keys, access);
  return may ? KvError::kNone : KvError::kPermissionDenied;
}

bool AuthState::IsRoot(std::string_view user) const {
  const auto found = users_.find(user);
  return found != users_.end() && found->second.roles.contains(kRoot);
}

bool AuthState::IsStandby(std::string_view user) const {
  const auto found = users_.find(user);
  return found != users_.end() && found->second.roles.contains(kStandby);
}

bool AuthState::Permits(std::string_view user, const KeyRange& keys, Access access) const {
  const auto found = users_.find(user);
  if (found == users_.end()) return false;
  if (found->second.roles.contains(kRoot)) return true;
  std::vector<const AuthRole*> roles;
  for (const std::string& name : found->second.roles) {
    const auto role = roles_.find(name);
    if (role == roles_.end()) continue;
    const KeySet& allowed = access == Access::kRead ? role->second.readable : role->second.writable;
    if (allowed.Covers(keys)) return true;
    roles.push_back(&role->second);
  }
  if (roles.size() < 2 || keys.IsSingle()) return false;
  // Several roles together may cover a range that none of them covers alone.
  std::vector<KeyRange> ranges;
  for (const AuthRole* role : roles) AppendRanges(*role, access, &ranges);
  return KeySet(ranges).Covers(keys);
}

std::optional<KeyRange> AuthState::FindPermitted(std::string_view user, std::string_view key,
                                                 Access access) const {
  const auto found = users_.find(user);
  if (found == users_.end()) return std::nullopt;
  for (const std::string& name : found->second.roles) {
    const auto role = roles_.find(name);
    if (role == roles_.end()) continue;
    const KeySet& allowed = access == Access::kRead ? role->second.readable : role->second.writable;
    if (auto range = allowed.FindRangeFrom(key); range.has_value()) return range;
  }
  return std::nullopt;
}

Status AuthState::Load(Engine* engine, const StoreState& state) {
  enabled_ = state.auth_enabled;
  revision_ = state.auth_revision;
  const auto iterator = engine->Iterate({});
  const std::string family = layout::Prefix(Family::kAuth);
  for (iterator->Seek(family); iterator->Valid() && iterator->key().starts_with(family);
       iterator->Next()) {
    const std::string_view name = iterator->key().substr(family.size());
    AuthUser user;
    AuthRole role;
    if (name.starts_with("u") && DecodeUser(iterator->value(), &user)) {
      users_.emplace(name.substr(1), std::move(user));
    } else if (name.starts_with("r") && DecodeRole(iterator->value(), &role)) {
      UpdateKeySets(&role);
      roles_.emplace(name.substr(1), std::move(role));
    } else if (name == SetupRecords::kSealedCaName) {
      setup_.sealed_ca = iterator->value();
    } else if (name == SetupRecords::kJoinTokensName) {
      if (!DecodeJoinTokens(iterator->value(), &setup_.join_tokens))
        return UndecodableRecord(iterator->key());
    } else if (name != TokenKeys::kRecordName ||
               !DecodeTokenKeys(iterator->value(), &token_keys_)) {
      return UndecodableRecord(iterator->key());
    }
  }
  return iterator->status();
}

}  // namespace keel::kv
