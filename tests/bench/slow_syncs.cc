// Runs a program, and makes each of its fsync and fdatasync calls take longer.
//
//   slow-syncs MICROSECONDS PROGRAM [ARGUMENT...]
//
// A seccomp filter holds these calls until a child process lets them continue. Other calls keep
// their speed. A preloaded library would not reach a Go program, and strace stops a thread at every
// call until its first sync, even with --seccomp-bpf.
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <thread>

namespace {

// Further syncs wait until one of these has been delayed.
constexpr int kParallelSyncsMax = 8;

[[noreturn]] void Fail(const char* action) {
  std::perror(action);
  std::_Exit(1);
}

// Returns the descriptor that reports the syncs of this process.
int HoldSyncs() {
  std::array<sock_filter, 5> filter = {{
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  }};
  const sock_fprog program = {.len = filter.size(), .filter = filter.data()};
  const auto install = [&program](uint64_t flags) {
    return ::syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER | flags,
                     &program);
  };
  if (::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) Fail("slow-syncs: prctl");
  // Linux has this flag since 5.19. Without it, each of Go's signals starts the delay again.
  auto listener = install(SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV);
  if (listener < 0) listener = install(0);
  if (listener < 0) Fail("slow-syncs: cannot install a seccomp filter");
  return static_cast<int>(listener);
}

[[noreturn]] void DelaySyncs(int listener, std::chrono::microseconds delay) {
  while (true) {
    seccomp_notif call{};
    if (::ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
      if (errno == EINTR || errno == ENOENT) continue;  // a signal has interrupted the call
      Fail("slow-syncs: cannot wait for a sync");
    }
    std::this_thread::sleep_for(delay);
    seccomp_notif_resp reply{};
    reply.id = call.id;
    reply.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    (void)::ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);  // fails if the caller was killed
  }
}

}  // namespace

int main(int argc, char** argv) {
  const std::chrono::microseconds delay(argc < 3 ? 0 : std::strtol(argv[1], nullptr, 10));
  if (delay.count() <= 0) {
    (void)std::fputs("Usage: slow-syncs MICROSECONDS PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
  }
  const int listener = HoldSyncs();
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child < 0) Fail("slow-syncs: fork");
  if (child > 0) {
    // The program keeps the process id, so that the caller can measure and stop it.
    ::execvp(argv[2], &argv[2]);
    Fail(argv[2]);
  }
  if (::prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || ::getppid() != parent) return 1;
  for (int i = 1; i < kParallelSyncsMax; ++i) std::thread(DelaySyncs, listener, delay).detach();
  DelaySyncs(listener, delay);
}
