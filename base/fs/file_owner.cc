#include "base/fs/file_owner.h"

#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>

#include "base/check.h"

namespace keel {

namespace {

// The function of the C library would change all threads.
bool SetGroupsOfThread(const std::vector<gid_t>& groups) {
  return ::syscall(SYS_setgroups, groups.size(), groups.data()) == 0;
}

// These calls report no failure. But each returns the former id, so a repeat shows the result.
bool SetFileIdsOfThread(uid_t user, gid_t group) {
  ::setfsgid(group);
  ::setfsuid(user);
  return static_cast<gid_t>(::setfsgid(group)) == group &&
         static_cast<uid_t>(::setfsuid(user)) == user;
}

}  // namespace

FileOwner FileOwner::Of(const std::string& directory) {
  struct stat facts{};
  if (::geteuid() != 0 || ::stat(directory.c_str(), &facts) != 0) return {};
  FileOwner owner;
  owner.user_ = facts.st_uid;
  owner.group_ = facts.st_gid;
  owner.directory_ = directory;
  std::vector<gid_t>& groups = owner.own_groups_;
  groups.resize(static_cast<size_t>(std::max(::getgroups(0, nullptr), 0)));
  KEEL_CHECK(::getgroups(static_cast<int>(groups.size()), groups.data()) >= 0);
  return owner;
}

Status FileOwner::Run(const std::function<Status()>& call) const {
  if (user_ == 0) return call();
  const std::string owner = "the owner of " + directory_;
  const Status status =
      SetGroupsOfThread({}) && SetFileIdsOfThread(user_, group_)
          ? call()
          : FailedPrecondition("root needs CAP_SETUID and CAP_SETGID to work as " + owner);
  KEEL_CHECK(SetFileIdsOfThread(::geteuid(), ::getegid()));
  (void)SetGroupsOfThread(own_groups_);  // it fails only if the groups have not changed
  if (status.code() != Code::kPermissionDenied) return status;
  return status.WithMessage(std::string(status.message()) + "; root works there as " + owner +
                            ". If you have copied or mounted something there, give it to that user "
                            "with `chown -R --reference=" +
                            directory_ + " " + directory_ + "`, and make it writable");
}

}  // namespace keel
