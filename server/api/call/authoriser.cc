#include "server/api/call/authoriser.h"

#include <string>
#include <utility>

#include "server/api/translate/errors.h"

namespace keel::server_api {

// A new member may not have found itself in the list yet.
NodeId Authoriser::FindOwner(const Caller& caller) const {
  const node::NodeStatus status = node_->status();
  if (caller.certificate_key == key_hash_) return status.id;
  if (status.config == nullptr) return {};
  return status.membership->FindOwner(caller.certificate_key, *status.config);
}

bool Authoriser::IsBehind(const kv::ReadView& now, const Caller& caller) const {
  if (NeedsOwner(caller)) return FindOwner(caller).IsNone();
  if (caller.token.empty()) return false;
  return tokens_->IsAhead(caller.token, now.auth(), now.applied());
}

bool Authoriser::MustConfirmRoot(const kv::ReadView& now, const MethodRules& rules,
                                 const Caller& caller) const {
  if (rules.access < Access::kStandby || (rules.is_local && !now.auth().enabled())) return false;
  Caller identified = caller;
  return Authorise(now, rules.access, &identified).ok();
}

Status Authoriser::Authorise(const kv::ReadView& now, Access access, Caller* caller) const {
  // This comes first, because the client's token may belong to the cluster that has taken over. It
  // also holds while only writes are fenced, or the client would keep finding this leader.
  if (caller->avoids_fenced && now.fence() != kv::Fence::kNone) return StatusOf(ApiError::kFenced);
  const kv::AuthState& auth = now.auth();
  if (NeedsOwner(*caller)) {
    caller->issuer = FindOwner(*caller);
    if (caller->issuer.IsNone()) {
      const bool has_replaced = !node_->status().membership->replaced().empty();
      return PermissionDenied(
          std::string("the certificate belongs to no member of this cluster; its host may have ") +
          (has_replaced ? "stayed in the old cluster, which this one has replaced and fenced, or "
                        : "") +
          "been removed: use root.pem of a member, or a password");
    }
  }
  if (!auth.enabled()) {
    if (key_hash_.empty() || NeedsOwner(*caller)) return {};
    if (!node_->holds_state()) return StatusOf(ApiError::kCatchingUp);
    return PermissionDenied(
        "this cluster has no logins yet, so it serves only clients with a certificate: run "
        "`keelctl cluster init` again to finish its setup");
  }
  kv::Origin& origin = caller->origin;
  if (!caller->token.empty()) {
    auto identity = tokens_->Check(caller->token, auth);
    // A removed member still has its private key.
    if (identity.has_value() && !node_->status().config->WasRemoved(identity->issuer)) {
      caller->token_revocations = auth.token_keys().revocations;
      caller->issuer = identity->issuer;
      origin.user = std::move(identity->user);
      origin.auth_revision = identity->auth_revision;
    } else {
      caller->unidentified = StatusOf(ApiError::kInvalidAuthToken);
    }
  } else if (caller->certificate_name.find('\0') == std::string::npos) {
    origin.user = caller->certificate_name;
    // Neither a new password nor the revocation of tokens concerns a certificate.
    origin.auth_revision = Revision(UINT64_MAX);
  }
  if (access == Access::kAnyone) return {};
  if (!caller->unidentified.ok()) return caller->unidentified;
  if (origin.user.empty()) return StatusOf(kv::KvError::kUserEmpty);
  caller->needs_root = access >= Access::kStandby;
  const bool may = access == Access::kUser || auth.IsRoot(origin.user) ||
                   (access == Access::kStandby && auth.IsStandby(origin.user));
  return may ? Status() : StatusOf(kv::KvError::kPermissionDenied);
}

Status Authoriser::CheckCaller(const Caller& caller, Learners learners) const {
  if (!caller.bad_metadata.ok()) return caller.bad_metadata;
  if (!caller.requires_leader && learners == Learners::kServed && node_->holds_state()) return {};
  const node::NodeStatus status = node_->status();
  if (caller.requires_leader && !status.had_leader_lately) return StatusOf(ApiError::kNoLeader);
  const raft::Member* self = status.config == nullptr ? nullptr : status.config->Find(status.id);
  if (self != nullptr && self->IsVoter()) return {};
  // A new member may need a long time for the data, so its clients should not wait.
  if (!node_->holds_state()) return StatusOf(ApiError::kCatchingUp);
  if (learners == Learners::kServed || self == nullptr || !self->learns) return {};
  if (status.membership->IsReadReplica(status.id)) return {};
  const node::MemberInfo* info = status.membership->Find(status.id);
  const bool will_vote =
      self->promote_when_caught_up || (info != nullptr && info->votes_once_started);
  return StatusOf(will_vote ? ApiError::kCatchingUp : ApiError::kNotSupportedForLearner);
}

}  // namespace keel::server_api
