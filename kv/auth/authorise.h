// Checks in the apply role whether a command's user is authorised, based on the replicated state.
//
// Parts of a command that return data (prev_kv, ranges, compares) need permission to read, changes
// need permission to write, and attaching a key to a lease needs permission to write all keys that
// are attached to it. Both branches of a transaction are checked, because it is not known which one
// will run.
#pragma once

#include "base/result.h"
#include "kv/auth/auth_state.h"

namespace keel::kv {

struct AuthScope {
  const AuthState* auth = nullptr;
  Engine* engine = nullptr;  // has the keys of leases; without it, these are not checked
};

[[nodiscard]] Result<KvError> AuthoriseCommand(const Command& command, const AuthScope& scope);

// Returns whether a user who is not root may access every key of a lease. This takes one search for
// each permission that it meets, however many keys the lease has.
[[nodiscard]] Result<bool> MayAccessAttached(const AuthScope& scope, EngineIterator* iterator,
                                             const std::string& user, LeaseId id,
                                             AuthState::Access access);

// Authorises all keys of a transaction, but not those of its leases.
[[nodiscard]] KvError AuthoriseKeys(const AuthState& auth, const Origin& origin, const TxnOp& txn);

}  // namespace keel::kv
