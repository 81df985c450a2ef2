#include "jepsen/network/command.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <cerrno>
#include <csignal>
#include <cstdlib>

#include "base/process/spawn.h"
#include "base/text.h"

namespace keel::jepsen {
namespace {

// The directories of system programs, which are often missing from the PATH of an ordinary user.
constexpr const char* kSystemPath = ":/usr/sbin:/sbin";

// Asio's own `connect_pipe` does not set close-on-exec.
struct CommandPipe {
  explicit CommandPipe(boost::asio::io_context* context) : reader(*context), writer(*context) {}

  [[nodiscard]] bool Open() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return false;
    reader.assign(ends[0]);
    writer.assign(ends[1]);
    return true;
  }
  // Appends to `text` until the command has closed its end.
  void ReadInto(std::string* text) {
    writer.close();
    boost::asio::async_read(reader, boost::asio::dynamic_buffer(*text),
                            [](boost::system::error_code, size_t) {});
  }
  // Writes `text`, which must stay alive, and then closes the pipe.
  void Write(const std::string& text) {
    reader.close();
    boost::asio::async_write(writer, boost::asio::buffer(text),
                             [this](boost::system::error_code, size_t) { writer.close(); });
  }

  boost::asio::posix::stream_descriptor reader;
  boost::asio::posix::stream_descriptor writer;
};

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
  boost::asio::io_context context;
  CommandPipe input(&context);
  CommandPipe output(&context);
  CommandPipe errors(&context);
  if (!input.Open() || !output.Open() || !errors.Open()) return ErrnoStatus(errno, "pipe");
  // Ctrl-C must not end the commands that clean up after a run.
  const Result<pid_t> child = Spawn({.arguments = words,
                                     .has_own_group = true,
                                     .death_signal = SIGKILL,
                                     .input = input.reader.native_handle(),
                                     .output = output.writer.native_handle(),
                                     .errors = errors.writer.native_handle(),
                                     .network = command.network});
  if (!child.ok()) return child.status();
  std::string printed;
  std::string complained;
  input.Write(command.input);
  output.ReadInto(&printed);
  errors.ReadInto(&complained);
  context.run();
  const int status = Reap(*child);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return printed;
  return Internal("`" + Join(command.words, " ") +
                  "` failed: " + (complained.empty() ? printed : complained));
}

}  // namespace keel::jepsen
