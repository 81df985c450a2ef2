#include "jepsen/network/namespaces.h"

#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <thread>

#include "base/check.h"

namespace keel::jepsen {

Status EnterOwnNetwork() {
  if (::unshare(CLONE_NEWNET) == 0) return {};
  const uid_t user = ::getuid();
  const gid_t group = ::getgid();
  if (::unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0) {
    return ErrnoStatus(errno,
                       "cannot create a network namespace: run as root, or allow user namespaces "
                       "(sysctl kernel.unprivileged_userns_clone=1), or use --network loopback");
  }
  // Map root inside the namespace to the current user outside.
  std::ofstream("/proc/self/setgroups") << "deny";
  std::ofstream("/proc/self/uid_map") << "0 " << user << " 1";
  std::ofstream("/proc/self/gid_map") << "0 " << group << " 1";
  return {};
}

Result<Namespace> Namespace::Make() {
  int descriptor = -1;
  int error = 0;
  std::thread([&] {
    if (::unshare(CLONE_NEWNET) == 0) {
      descriptor = ::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    }
    error = errno;
  }).join();
  if (descriptor < 0) return ErrnoStatus(error, "cannot create a network namespace");
  return Namespace(descriptor);
}

Namespace::~Namespace() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

void Namespace::Run(const std::function<void()>& work) const {
  std::thread([&] {
    KEEL_CHECK(::setns(descriptor_, CLONE_NEWNET) == 0) << "cannot enter a network namespace";
    work();
  }).join();
}

}  // namespace keel::jepsen
