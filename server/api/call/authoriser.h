// Finds out who calls, and whether this member serves that caller and that method.
//
// Permissions on keys are checked elsewhere: where the keys are read or written. The authoriser
// keeps no copy of users or roles, but looks into the view that it is given. So a revoked
// permission takes effect on all client threads at once. Any thread may use it.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "base/status.h"
#include "kv/read/read_view.h"
#include "server/api/request/caller.h"
#include "server/auth/tokens.h"
#include "server/node/node.h"

namespace keel::server_api {

// Says who may call a method. kStandby is root, or the role kv::AuthState::kStandby.
enum class Access : uint8_t { kAnyone, kUser, kStandby, kRoot };
enum class Learners : uint8_t { kRefused, kServed };
// Says whether a method is served while the member is catching up, when its permissions may be old.
// Such a method must show no keys and no revisions then.
enum class OldState : uint8_t { kRefused, kOnRequest, kServed };

struct MethodRules {
  Learners learners = Learners::kRefused;
  Access access = Access::kUser;
  OldState old_state = OldState::kRefused;
  bool ends_at_fence = true;  // only for streams
  // For root's methods: the method concerns only this member, and needs no quorum if auth is off.
  bool is_local = false;
};

class Authoriser {
 public:
  // A member has a key if its cluster has its own CA. A certificate then counts only if it has the
  // key of a member, and callers need one while auth is off.
  Authoriser(const node::Node* node, auth::Tokens* tokens, std::string key_hash = {})
      : node_(node), tokens_(tokens), key_hash_(std::move(key_hash)) {}

  // Returns why this member does not serve `caller` now, or OK if it does.
  [[nodiscard]] Status CheckCaller(const Caller& caller, Learners learners) const;
  // Returns whether this member has not yet applied the state at which the client logged in, so
  // that it may not know the client's user.
  [[nodiscard]] bool IsBehind(const kv::ReadView& now, const Caller& caller) const;
  // Returns whether only the state `now` allows the caller to use one of root's methods. It may be
  // old, so the caller must be authorised again after a linearizable read.
  [[nodiscard]] bool MustConfirmRoot(const kv::ReadView& now, const MethodRules& rules,
                                     const Caller& caller) const;
  // Finds out who the caller is, and returns an error if it may not call the method.
  [[nodiscard]] Status Authorise(const kv::ReadView& now, Access access, Caller* caller) const;

 private:
  // Returns the member that owns the certificate, or none.
  [[nodiscard]] NodeId FindOwner(const Caller& caller) const;
  [[nodiscard]] bool NeedsOwner(const Caller& caller) const {
    return !key_hash_.empty() && !caller.certificate_name.empty() && caller.token.empty();
  }

  const node::Node* const node_;
  auth::Tokens* const tokens_;
  const std::string key_hash_;
};

}  // namespace keel::server_api
