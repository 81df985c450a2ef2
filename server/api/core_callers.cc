// Finds out who calls, and whether this member serves that caller.
#include <utility>

#include "server/api/core.h"

namespace keel::api {

bool Core::IsBehind(const kv::ReadView& now, const Caller& caller) const {
  if (caller.token.empty()) return false;
  return auth::Tokens::AppliedAtLogin(caller.token) > now.applied() ||
         tokens().IsOfLaterUser(caller.token, now.auth());
}

bool Core::MustConfirmRoot(const kv::ReadView& now, const Rules& rules, const Caller& caller) {
  if (rules.access != Access::kRoot || (rules.is_local && !now.auth().enabled())) return false;
  Caller identified = caller;
  return Authorise(now, Access::kRoot, &identified).ok();
}

Status Core::Authorise(const kv::ReadView& now, Access access, Caller* caller) {
  const kv::AuthState& auth = now.auth();
  if (!auth.enabled()) return {};
  kv::Origin& origin = caller->origin;
  if (!caller->token.empty()) {
    if (auto identity = shared_->tokens.Check(caller->token, auth)) {
      origin.user = std::move(identity->user);
      origin.auth_revision = identity->auth_revision;
    } else {
      caller->unidentified = StatusOf(ApiError::kInvalidAuthToken);
    }
  } else if (caller->certificate_name.find('\0') == std::string::npos) {
    origin.user = caller->certificate_name;
    origin.auth_revision = auth.revision();
  }
  if (access == Access::kAnyone) return {};
  if (!caller->unidentified.ok()) return caller->unidentified;
  if (origin.user.empty()) return StatusOf(kv::KvError::kUserEmpty);
  const bool may = access == Access::kUser || auth.IsRoot(origin.user);
  return may ? Status() : StatusOf(kv::KvError::kPermissionDenied);
}

Status Core::CheckStreamCaller(const Caller& caller, Learners learners) const {
  if (stopped_) return StatusOf(ApiError::kStopped);
  KEEL_RETURN_IF_ERROR(CheckCaller(caller, learners));
  return holds_state() ? Status() : StatusOf(ApiError::kCatchingUp);
}

Status Core::CheckCaller(const Caller& caller, Learners learners) const {
  if (!caller.bad_metadata.ok()) return caller.bad_metadata;
  if (!caller.requires_leader && learners == Learners::kServed && holds_state()) return {};
  const node::NodeStatus& status = CachedStatus();
  if (caller.requires_leader && status.leader.IsNone()) return StatusOf(ApiError::kNoLeader);
  const raft::Member* self = status.config == nullptr ? nullptr : status.config->Find(status.id);
  if (self != nullptr && self->IsVoter()) return {};
  // A new member may need a long time for the data, so its clients should not wait.
  if (!holds_state()) return StatusOf(ApiError::kCatchingUp);
  if (learners == Learners::kServed || self == nullptr || !self->learns) return {};
  const node::MemberInfo* info = status.membership->Find(status.id);
  const bool will_vote =
      self->promote_when_caught_up || (info != nullptr && info->votes_once_started);
  return StatusOf(will_vote ? ApiError::kCatchingUp : ApiError::kNotSupportedForLearner);
}

}  // namespace keel::api
