// The library that LD_PRELOAD loads into each member of a sandbox, to delay its syncs.
//
// Every sandbox runs with it, so it does nothing else. The library of keel-jepsen (jepsen/shim)
// also intercepts all writes and clocks, and makes writes wait for syncs.
#include "jepsen/sandbox/slow_sync.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cstdlib>

namespace {

using keel::jepsen::SlowSyncControl;

SlowSyncControl* MapControl() {
  const char* const path = std::getenv(keel::jepsen::kSlowSyncVariable);
  const int file = path == nullptr ? -1 : ::open(path, O_RDWR | O_CLOEXEC);
  if (file < 0) return nullptr;
  void* const page =
      ::mmap(nullptr, sizeof(SlowSyncControl), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  ::close(file);
  return page == MAP_FAILED ? nullptr : static_cast<SlowSyncControl*>(page);
}

SlowSyncControl* const control = MapControl();

uint64_t NowUs() {
  timespec time{};
  ::clock_gettime(CLOCK_MONOTONIC, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000 +
         static_cast<uint64_t>(time.tv_nsec) / 1'000;
}

int SyncSlowly(long call, int descriptor) {
  if (control != nullptr) {
    control->has_seen_sync = true;
    // Short sleeps let `heal` end the syncs that are waiting.
    for (const uint64_t began_us = NowUs(); NowUs() - began_us < control->delay_us;)
      ::usleep(1'000);
  }
  return static_cast<int>(::syscall(call, descriptor));
}

}  // namespace

extern "C" {

int fsync(int descriptor) { return SyncSlowly(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return SyncSlowly(SYS_fdatasync, descriptor); }

}  // extern "C"
