#include "jepsen/cluster/command.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <csignal>
#include <cstdlib>

#include "base/process/spawn.h"
#include "base/text.h"

namespace keel::jepsen {
namespace {

// The directories of system programs, which are often missing from the PATH of an ordinary user.
constexpr const char* kSystemPath = ":/usr/sbin:/sbin";

struct Ends {
  std::array<int, 2> in{-1, -1};
  std::array<int, 2> out{-1, -1};
  std::array<int, 2> complaints{-1, -1};

  bool Open() {
    return ::pipe2(in.data(), O_CLOEXEC) == 0 && ::pipe2(out.data(), O_CLOEXEC) == 0 &&
           ::pipe2(complaints.data(), O_CLOEXEC) == 0;
  }
  ~Ends() {
    for (const auto* pair : {&in, &out, &complaints}) {
      for (const int end : *pair) Close(end);
    }
  }
  static void Close(int end) {
    if (end >= 0) ::close(end);
  }
};

// Writes the input and reads standard output and standard error until the command has closed both.
void ExchangeWithCommand(Ends* ends, std::string input, std::string* printed,
                         std::string* complained) {
  std::array<char, 16384> buffer{};
  bool is_open = true;
  while (is_open) {
    if (input.empty() && ends->in[1] >= 0) {
      ::close(ends->in[1]);
      ends->in[1] = -1;
    }
    std::array<pollfd, 3> wanted = {
        pollfd{.fd = ends->out[0], .events = POLLIN, .revents = 0},
        pollfd{.fd = ends->complaints[0], .events = POLLIN, .revents = 0},
        pollfd{.fd = ends->in[1], .events = POLLOUT, .revents = 0}};
    if (::poll(wanted.data(), wanted.size(), -1) < 0 && errno != EINTR) return;
    if (wanted[2].revents != 0) {
      // A pipe that is ready for writing accepts PIPE_BUF bytes without blocking.
      const size_t piece = std::min<size_t>(input.size(), PIPE_BUF);
      const ssize_t sent = ::write(ends->in[1], input.data(), piece);
      input.erase(0, sent < 0 ? input.size() : static_cast<size_t>(sent));
    }
    is_open = false;
    for (size_t i = 0; i < 2; i++) {
      int* const end = i == 0 ? &ends->out[0] : &ends->complaints[0];
      if (*end >= 0 && wanted[i].revents != 0) {
        const ssize_t got = ::read(*end, buffer.data(), buffer.size());
        if (got > 0) (i == 0 ? printed : complained)->append(buffer.data(), got);
        if (got == 0) {
          ::close(*end);
          *end = -1;
        }
      }
      is_open = is_open || *end >= 0;
    }
  }
}

}  // namespace

Result<std::string> FindProgram(const std::string& name) {
  if (name.find('/') != std::string::npos) return name;
  const char* const path = std::getenv("PATH");
  const std::string directories = std::string(path == nullptr ? "/usr/bin" : path) + kSystemPath;
  for (const std::string& directory : Split(directories, ':')) {
    std::string candidate = directory + "/" + name;
    if (::access(candidate.c_str(), X_OK) == 0) return candidate;
  }
  return NotFound("program " + name + " is not on the PATH: install it");
}

Result<std::string> RunCommand(const Command& command) {
  std::vector<std::string> words = command.words;
  KEEL_ASSIGN_OR_RETURN(words.front(), FindProgram(words.front()));
  Ends ends;
  if (!ends.Open()) return ErrnoStatus(errno, "pipe");
  // Ctrl-C must not end the commands that clean up after a run.
  const Result<pid_t> child = Spawn({.arguments = words,
                                     .has_own_group = true,
                                     .death_signal = SIGKILL,
                                     .input = ends.in[0],
                                     .output = ends.out[1],
                                     .errors = ends.complaints[1],
                                     .network = command.network});
  if (!child.ok()) return child.status();
  for (int* end : {&ends.in[0], &ends.out[1], &ends.complaints[1]}) {
    ::close(*end);
    *end = -1;
  }
  std::string printed;
  std::string complained;
  ExchangeWithCommand(&ends, command.input, &printed, &complained);
  const int status = Reap(*child);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return printed;
  return Internal("`" + Join(command.words, " ") +
                  "` failed: " + (complained.empty() ? printed : complained));
}

}  // namespace keel::jepsen
