#include "base/fs/file_owner.h"

#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>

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

// If root lacks this right, the owner's calls fail, and name the path.
void RaiseRightToRead() {
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  if (::syscall(SYS_capget, &header, sets.data()) != 0) return;
  sets[0].effective |= 1U << CAP_DAC_READ_SEARCH;
  (void)::syscall(SYS_capset, &header, sets.data());
}

}  // namespace

FileOwner FileOwner::Of(const std::string& directory) {
  struct stat facts{};
  if (::geteuid() != 0 || ::stat(directory.c_str(), &facts) != 0 || facts.st_uid == 0) return {};
  std::error_code ignored;
  const std::string resolved = std::filesystem::canonical(directory, ignored);
  FileOwner owner;
  owner.user_ = facts.st_uid;
  owner.group_ = facts.st_gid;
  owner.own_groups_.resize(static_cast<size_t>(std::max(::getgroups(0, nullptr), 0)));
  if (::getgroups(static_cast<int>(owner.own_groups_.size()), owner.own_groups_.data()) < 0)
    owner.own_groups_.clear();
  const bool may_act = owner.TakeRights();
  owner.keeps_reading_ =
      ::stat(directory.c_str(), &facts) != 0 || ::stat(resolved.c_str(), &facts) != 0;
  owner.ReturnRights();
  return may_act ? owner : FileOwner();
}

bool FileOwner::TakeRights() const {
  if (!SetGroupsOfThread({}) || !SetFileIdsOfThread(user_, group_)) return false;
  if (keeps_reading_) RaiseRightToRead();
  return true;
}

void FileOwner::ReturnRights() const {
  KEEL_CHECK(SetFileIdsOfThread(::geteuid(), ::getegid()));
  (void)SetGroupsOfThread(own_groups_);  // it fails only if TakeRights() could not change them
}

Status FileOwner::Run(const std::function<Status()>& call) const {
  if (user_ == 0) return call();
  const Status status =
      TakeRights() ? call() : Internal("root cannot act as the user " + std::to_string(user_));
  ReturnRights();
  if (status.code() != Code::kPermissionDenied) return status;
  return status.WithMessage(std::string(status.message()) + Advice());
}

Status FileOwner::CheckOwns(const std::string& path) const {
  struct stat facts{};
  if (user_ == 0 || ::lstat(path.c_str(), &facts) != 0 || facts.st_uid == user_) return {};
  return FailedPrecondition(path + " belongs to the user " + std::to_string(facts.st_uid) +
                            Advice());
}

std::string FileOwner::Advice() const {
  return "; root works there as the user " + std::to_string(user_) + ", so run `chown -R " +
         std::to_string(user_) + ":" + std::to_string(group_) +
         "` on the data directory, and repeat the command";
}

}  // namespace keel
