#include "base/fs/file_owner.h"

#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>

#include "base/check.h"

namespace keel {

namespace {

// These calls change only this thread, whereas those of the C library would change all. setfsuid is
// not enough, because the kernel checks the effective id for files such as those in /proc/sys.
bool SetGroupsOfThread(const std::vector<gid_t>& groups) {
  return ::syscall(SYS_setgroups, groups.size(), groups.data()) == 0;
}
bool SetGroupOfThread(gid_t group) { return ::syscall(SYS_setresgid, -1, group, -1) == 0; }
bool SetUserOfThread(uid_t user) { return ::syscall(SYS_setresuid, -1, user, -1) == 0; }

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
  if (user_ == 0 || ::geteuid() == user_) return call();
  const std::string owner = "the owner of " + directory_;
  const gid_t own_group = ::getegid();
  const Status status =
      SetGroupsOfThread({}) && SetGroupOfThread(group_) && SetUserOfThread(user_)
          ? call()
          : FailedPrecondition("root needs CAP_SETUID and CAP_SETGID to work as " + owner);
  KEEL_CHECK(SetUserOfThread(0) && SetGroupOfThread(own_group));
  (void)SetGroupsOfThread(own_groups_);  // it fails only if the groups have not changed
  if (status.code() != Code::kPermissionDenied) return status;
  return status.WithMessage(std::string(status.message()) + "; root works there as " + owner +
                            ". If you have copied or mounted something there, make it writable, "
                            "and run `chown -R --reference=" +
                            directory_ + " " + directory_ +
                            "`. If you have linked another disk there, give that to the same user");
}

}  // namespace keel
