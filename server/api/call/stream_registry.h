// Knows the open streams of one client thread, and ends those that this member can no longer serve:
// at a stop, without a leader, after the end of their login, or after another cluster has taken
// over.
//
// Belongs to the client thread, which must be closed before the registry is destroyed. Each stream
// holds a reference to it, and removes itself when its connection destroys it.
#pragma once

#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "base/status.h"
#include "server/api/call/context.h"
#include "server/api/request/caller.h"

namespace keel::server_api {

// A streaming call that runs until the client or the server ends it.
class OpenStream {
 public:
  OpenStream() = default;
  OpenStream(const OpenStream&) = delete;
  OpenStream& operator=(const OpenStream&) = delete;
  virtual ~OpenStream() = default;
  virtual void End(const Status& why) = 0;
  // Called when the token was revoked, its issuer was removed, or its user has a new password or
  // was deleted.
  virtual void EndLogin(const Status& why) { End(why); }
  [[nodiscard]] virtual bool requires_leader() const = 0;
  [[nodiscard]] virtual bool ends_at_fence() const { return true; }
};

class StreamRegistry {
 public:
  explicit StreamRegistry(ContextPtr context) : context_(std::move(context)) {}

  // The caller must live as long as the stream.
  void Add(OpenStream* stream, const Caller* caller);
  void Remove(OpenStream* stream) { streams_.erase(stream); }
  // Ends all streams. From then on, new ones must be refused.
  void Stop();
  [[nodiscard]] bool is_stopped() const { return is_stopped_; }

 private:
  // Ends the streams for which `condition` holds, or all if it is null.
  void End(const Status& why, bool (OpenStream::*condition)() const = nullptr);
  void EndOldLogins(const kv::AuthState& auth);
  void CheckLater();
  void Check();

  const ContextPtr context_;
  std::map<OpenStream*, const Caller*> streams_;
  // The auth revision, the number of revocations and the removed members at the last check.
  std::tuple<Revision, uint64_t, std::vector<NodeId>> checked_auth_;
  bool is_checking_ = false;
  int leaderless_checks_ = 0;  // consecutive checks without a leader
  bool is_stopped_ = false;
};

}  // namespace keel::server_api
