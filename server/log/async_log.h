// The log of the process: takes glog's messages and writes them as key=value or JSON to stderr,
// stdout or files. A thread that logs never waits for the output. Text that libraries print
// becomes a line of the log too.
//
// If the output is too slow, or one statement floods it with warnings, messages are dropped, and a
// later one says how many. Create the AsyncLog before all other threads and destroy it after them;
// the destructor writes the rest.
#pragma once

#include <glog/logging.h>

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "net/token_bucket.h"
#include "server/log/line_writer.h"
#include "server/log/log_line.h"
#include "server/log/stdio_capture.h"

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

  // A signal handler may call these two.
  [[nodiscard]] const std::vector<int>& outputs() const { return options_.outputs; }
  [[nodiscard]] bool is_written() const { return writer_.is_written(); }

 private:
  void AddLimited(const LogLine& line, net::TokenBucket::Options limit);
  void AddPrinted(std::string_view text);
  void Write(std::string lines, uint64_t dropped) const;

  const Options options_;
  Mutex mutex_;
  // Each statement, by its file and line, has its own limit.
  std::map<std::pair<std::string_view, int>, net::TokenBucket> limits_ KEEL_GUARDED_BY(mutex_);
  LineWriter writer_;
  StdioCapture stdio_;
};

}  // namespace keel::server
