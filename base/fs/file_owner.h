// Lets root use files as the user who owns them, as a restore does in the directory of a
// service.
//
// That user can put a link in place of any file or folder there, at any moment. No check can
// exclude that, but a call that is made with the user's own rights gains the user nothing. It
// also gives new files the right owner at once.
//
// An object is a plain value, and any thread may use it. Run() affects only the calling thread.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

#include "base/status.h"

namespace keel {

class FileOwner {
 public:
  // The user of this process.
  FileOwner() = default;
  // Returns the user and the group of a directory that no other user can replace. If it is missing,
  // or this process is not root, it returns the user of this process.
  [[nodiscard]] static FileOwner Of(const std::string& directory);

  // Makes the call with the owner's rights. The call may use Run() again, but must start no thread
  // or process.
  Status Run(const std::function<Status()>& call) const;

 private:
  uid_t user_ = 0;  // 0: the user of this process
  gid_t group_ = 0;
  std::string directory_;
  std::vector<gid_t> own_groups_;
};

}  // namespace keel
