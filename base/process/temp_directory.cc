#include "base/process/temp_directory.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <thread>

#include "base/process/spawn.h"

namespace keel {
namespace {

constexpr int kRemovalTriesMax = 100;
constexpr auto kBetweenTries = std::chrono::milliseconds(20);
// A dying server may still create files, so the directory must stay absent for this many attempts.
constexpr int kQuietTries = 5;

void RemoveForGood(const std::string& directory) {
  int quiet = 0;
  for (int i = 0; i < kRemovalTriesMax && quiet < kQuietTries; i++) {
    std::error_code error;
    const bool was_there = std::filesystem::exists(directory, error);
    std::filesystem::remove_all(directory, error);
    quiet = was_there ? 0 : quiet + 1;
    std::this_thread::sleep_for(kBetweenTries);
  }
}

[[noreturn]] void Help(int pipe, const std::string& directory) {
  ::setsid();  // Ctrl-C must stop only the tool, not this helper
  ::signal(SIGINT, SIG_IGN);
  ::signal(SIGTERM, SIG_IGN);
  ::signal(SIGHUP, SIG_IGN);
  char byte = 0;
  while (::read(pipe, &byte, 1) < 0 && errno == EINTR) {
  }
  RemoveForGood(directory);
  ::_exit(0);
}

}  // namespace

Result<std::unique_ptr<TempDirectory>> TempDirectory::Start(const std::string& stem) {
  const char* parent = std::getenv("TMPDIR");
  std::string name = std::string(parent == nullptr ? "/tmp" : parent) + "/" + stem + "-XXXXXX";
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return ErrnoStatus(errno, "pipe");
  // Create the directory before the fork, so that the helper knows its name. A crash between the
  // two calls leaves an empty directory.
  if (::mkdtemp(name.data()) == nullptr) return ErrnoStatus(errno, "making " + name);
  const pid_t helper = ::fork();
  if (helper == 0) {
    ::close(ends[1]);
    Help(ends[0], name);
  }
  const int fork_error = errno;
  ::close(ends[0]);
  if (helper < 0) {
    ::close(ends[1]);
    ::rmdir(name.c_str());
    return ErrnoStatus(fork_error, "fork");
  }
  return std::unique_ptr<TempDirectory>(new TempDirectory(std::move(name), ends[1], helper));
}

TempDirectory::~TempDirectory() {
  ::close(pipe_);
  Reap(helper_);
}

}  // namespace keel
