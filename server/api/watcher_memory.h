// Limits the memory that the watchers of each user take on this member. Any thread may use it.
#pragma once

#include <cstddef>
#include <map>
#include <mutex>
#include <string>

#include "kv/mvcc/types.h"

namespace keel::api {

class WatcherMemory {
 public:
  // Returns false if the user has no room for the watcher. Otherwise Remove must follow.
  [[nodiscard]] bool Add(const std::string& user, const kv::KeyRange& keys, size_t bytes_max) {
    const std::lock_guard lock(mutex_);
    const auto found = bytes_by_user_.find(user);
    if ((found == bytes_by_user_.end() ? 0 : found->second) + BytesOf(keys) > bytes_max)
      return false;
    bytes_by_user_[user] += BytesOf(keys);
    return true;
  }
  void Remove(const std::string& user, const kv::KeyRange& keys) {
    const std::lock_guard lock(mutex_);
    if ((bytes_by_user_[user] -= BytesOf(keys)) == 0) bytes_by_user_.erase(user);
  }

 private:
  // The stream, the hub and the hub's index each have a copy of the range.
  [[nodiscard]] static size_t BytesOf(const kv::KeyRange& keys) {
    return 400 + 3 * (keys.begin.size() + keys.end.size());
  }

  std::mutex mutex_;
  std::map<std::string, size_t> bytes_by_user_;  // guarded by mutex_
};

}  // namespace keel::api
