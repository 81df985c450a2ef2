// Knows the open streams of one client thread, and ends those that this member can no longer serve:
// at a stop, without a leader, or after another cluster has taken over.
//
// Belongs to the client thread, which must be closed before the registry is destroyed. Each stream
// holds a reference to it, and removes itself when its connection destroys it.
#pragma once

#include <set>
#include <utility>

#include "base/status.h"
#include "server/api/call/context.h"

namespace keel::server_api {

// A streaming call that runs until the client or the server ends it.
class OpenStream {
 public:
  OpenStream() = default;
  OpenStream(const OpenStream&) = delete;
  OpenStream& operator=(const OpenStream&) = delete;
  virtual ~OpenStream() = default;
  virtual void End(const Status& why) = 0;
  [[nodiscard]] virtual bool requires_leader() const = 0;
  [[nodiscard]] virtual bool ends_at_fence() const { return true; }
};

class StreamRegistry {
 public:
  explicit StreamRegistry(ContextPtr context) : context_(std::move(context)) {}

  void Add(OpenStream* stream);
  void Remove(OpenStream* stream) { streams_.erase(stream); }
  // Ends all streams. From then on, new ones must be refused.
  void Stop();
  [[nodiscard]] bool is_stopped() const { return is_stopped_; }

 private:
  // Ends the streams for which `condition` holds, or all if it is null.
  void End(const Status& why, bool (OpenStream::*condition)() const = nullptr);
  void CheckLater();
  void Check();

  const ContextPtr context_;
  std::set<OpenStream*> streams_;
  bool is_checking_ = false;
  int leaderless_checks_ = 0;  // consecutive checks without a leader
  bool is_stopped_ = false;
};

}  // namespace keel::server_api
