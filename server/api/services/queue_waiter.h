// Waits in the queue for a lock or an election.
//
// Each client has a key below the name, attached to its lease, and the client with the oldest key
// holds the lock. Every other client waits until the key just before its own is deleted, so that
// each change wakes only one client. The class belongs to the client thread; running callbacks keep
// it alive.
//
// Calls with the same name and lease share one key, as when a client repeats its call at another
// member. Each call writes the key before it can be granted. Only the call that has created the key
// may delete it: the mod revision tells that call whether another one relies on the key, however
// late its cleanup arrives.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/api/services/service_parts.h"
#include "server/api/translate/errors.h"
#include "server/api/watch/key_watcher.h"

namespace keel::server_api {

struct QueueRequest {
  std::string name;
  kv::LeaseId lease;  // none: the server grants one for this request
  std::string value;
  // The error to return if the key was deleted while the client waited.
  ApiError expired = ApiError::kLockSessionExpired;
};

// The result: the client's key, the revision at which it was created, its lease, and the current
// revision.
struct Turn {
  std::string key;
  Revision revision;
  kv::LeaseId lease;
  Revision now;
};

class QueueWaiter final : public std::enable_shared_from_this<QueueWaiter> {
 public:
  using Done = OnceCallback<Result<Turn>>;
  QueueWaiter(PartsPtr parts, const Caller& caller, QueueRequest queue_request, Done done);

  void Start();
  // Leaves the queue, because the client no longer waits.
  void GiveUp();

  // Returns "name/", the common prefix of all keys in the queue.
  [[nodiscard]] static std::string PrefixOf(const std::string& name) { return name + "/"; }

 private:
  void Grant();
  void Join();
  void OnJoined(const Result<node::Applied>& applied);
  void TakeOver(bool keeps_value);
  void Poll();
  void OnPreviousKey(const std::string& before, Revision at, bool has_key);
  void Leave();
  void Finish(Result<Turn> result);

  const PartsPtr parts_;
  const Caller caller_;
  QueueRequest request_;
  Done done_;
  std::string key_;
  Revision revision_;  // at which the key was created
  KeyWatcher follower_;
  Reservation memory_ = parts_->context->Reserve(Account::kWatchers, caller_.consumer());
  bool has_created_key_ = false;
  bool given_up_ = false;
};

}  // namespace keel::server_api
