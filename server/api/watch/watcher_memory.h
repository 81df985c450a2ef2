// Limits the memory that each user's watchers take on this member, together with the calls that
// wait for a lock or observe an election. Any thread may use it.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "base/mutex.h"
#include "kv/auth/auth_state.h"
#include "kv/command/command.h"
#include "kv/command/types.h"

namespace keel::server_api {

class WatcherMemory {
 public:
  static constexpr char kFull[] =
      "the user's watchers take too much memory on this member: cancel some";

  // Root may take `root_bytes_max`, and each other user a quarter of it.
  explicit WatcherMemory(size_t root_bytes_max) : root_bytes_max_(root_bytes_max) {}

  // The stream, the hub and the hub's index each have a copy of the range.
  [[nodiscard]] static size_t BytesOfWatcher(const kv::KeyRange& keys) {
    return 400 + 3 * (keys.begin.size() + keys.end.size());
  }
  // Such a call has a watcher, and further copies of its request in searches and commands.
  [[nodiscard]] static size_t BytesOfWaiter(size_t request_bytes) {
    return 2'000 + 12 * request_bytes;
  }

  // Returns false if the user has no room. Otherwise Remove must follow.
  [[nodiscard]] bool Add(const kv::AuthState& auth, const kv::Origin& origin, size_t size_bytes) {
    const bool is_root = auth.CheckRoot(origin) == kv::KvError::kNone;
    const size_t bytes_max = root_bytes_max_ / (is_root ? 1 : 4);
    const MutexLock lock(&mutex_);
    const auto found = bytes_by_user_.find(origin.user);
    if ((found == bytes_by_user_.end() ? 0 : found->second) + size_bytes > bytes_max) return false;
    bytes_by_user_[origin.user] += size_bytes;
    return true;
  }
  void Remove(const std::string& user, size_t size_bytes) {
    const MutexLock lock(&mutex_);
    if ((bytes_by_user_[user] -= size_bytes) == 0) bytes_by_user_.erase(user);
  }

 private:
  const size_t root_bytes_max_;
  Mutex mutex_;
  std::map<std::string, size_t> bytes_by_user_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
