// The log of the process: takes glog's messages and writes them as key=value or JSON to stderr,
// stdout or files. A thread that logs never waits for the output.
//
// If the output is too slow, messages are dropped, and a later one says how many. Create the
// AsyncLog before all other threads and destroy it after them; the destructor writes the rest.
#pragma once

#include <glog/logging.h>

#include <string>
#include <vector>

#include "base/result.h"
#include "server/observe/line_writer.h"
#include "server/observe/log_line.h"

namespace keel::server {

// Opens the outputs of --log-outputs: "stderr", "stdout", or files, to which the log is appended.
// "default" and "systemd/journal" mean stderr, which systemd forwards to the journal. The
// descriptors are never closed.
[[nodiscard]] Result<std::vector<int>> OpenLogOutputs(const std::vector<std::string>& names);

class AsyncLog final : public google::LogSink {
 public:
  struct Options {
    const char* program = "";
    std::string level = "info";  // debug, info, warn or error
    LogFormat format = LogFormat::kConsole;
    std::vector<int> outputs;  // file descriptors
  };
  explicit AsyncLog(Options options);
  ~AsyncLog() override;
  AsyncLog(const AsyncLog&) = delete;
  AsyncLog& operator=(const AsyncLog&) = delete;

  void send(google::LogSeverity severity, const char* full_filename, const char* base_filename,
            int line, const google::LogMessageTime& time, const char* message,
            size_t message_bytes) override;

 private:
  void Write(std::string lines, uint64_t dropped) const;

  const Options options_;
  LineWriter writer_;
};

}  // namespace keel::server
