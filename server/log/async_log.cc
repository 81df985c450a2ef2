#include "server/log/async_log.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <utility>

#include "server/log/log.h"

namespace keel::server {

namespace {

// Strangers can cause warnings at any rate.
constexpr net::TokenBucket::Options kWarningsLimit = {.burst = 200, .per_second = 10};
constexpr net::TokenBucket::Options kPrintedLinesLimit = {.burst = 10, .per_second = 1};

template <class ChronoClock>
int64_t ReadClockUs() {
  return ChronoClock::now().time_since_epoch() / std::chrono::microseconds(1);
}

int LowestSeverityOf(const std::string& level) {
  if (level == "warn") return google::GLOG_WARNING;
  return level == "error" ? google::GLOG_ERROR : google::GLOG_INFO;
}

Result<int> OpenLogOutput(const std::string& name) {
  constexpr int kGroupReads = 0640;
  if (name == "stderr" || name == "default" || name == "systemd/journal") return STDERR_FILENO;
  if (name == "stdout") return STDOUT_FILENO;
  const int file = ::open(name.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, kGroupReads);
  if (file >= 0) return file;
  return InvalidArgument("--log-outputs " + name + " cannot be opened: " + std::strerror(errno) +
                         ": use stderr, stdout, or a file in an existing directory");
}

}  // namespace

Result<std::vector<int>> OpenLogOutputs(const std::vector<std::string>& names) {
  std::vector<int> outputs;
  for (const std::string& name : names) {
    KEEL_ASSIGN_OR_RETURN(const int output, OpenLogOutput(name));
    if (std::find(outputs.begin(), outputs.end(), output) == outputs.end()) {
      outputs.push_back(output);
    }
  }
  return outputs;
}

AsyncLog::AsyncLog(Options options)
    : options_(std::move(options)),
      writer_([this](std::string lines, uint64_t dropped) { Write(std::move(lines), dropped); }),
      stdio_([this](std::string_view text) { AddPrinted(text); }) {
  // glog itself must write neither to files nor to stderr.
  FLAGS_stderrthreshold = google::NUM_SEVERITIES;
  FLAGS_logtostderr = false;
  FLAGS_minloglevel = LowestSeverityOf(options_.level);
  FLAGS_v = options_.level == "debug" ? 1 : 0;
  for (int severity = 0; severity < google::NUM_SEVERITIES; ++severity) {
    google::SetLogDestination(severity, "");
  }
  SetLogFormat(options_.format);
  google::InitGoogleLogging(options_.program);
  google::AddLogSink(this);
}

AsyncLog::~AsyncLog() {
  google::RemoveLogSink(this);
  google::ShutdownGoogleLogging();
  SetLogFormat(LogFormat::kConsole);
}

void AsyncLog::send(google::LogSeverity severity, const char* full_filename,
                    const char* /*base_filename*/, int file_line,
                    const google::LogMessageTime& time, const char* message, size_t message_bytes) {
  const LogLine entry{.at_s = time.timestamp(),
                      .at_us = time.usec(),
                      .file = full_filename,
                      .file_line = file_line,
                      .message = {message, message_bytes}};
  if (severity != google::GLOG_INFO) return AddLimited(entry, kWarningsLimit);
  writer_.Add(FormatLogLine(entry, options_.format));
}

void AsyncLog::AddLimited(const LogLine& line, net::TokenBucket::Options limit) {
  MutexLock lock(&mutex_);
  net::TokenBucket& bucket = limits_.try_emplace({line.file, line.file_line}, limit).first->second;
  if (!bucket.Take(ReadClockUs<std::chrono::steady_clock>())) return writer_.CountDropped();
  lock.Unlock();
  writer_.Add(FormatLogLine(line, options_.format));
}

// This does not use glog, which may itself print while it holds its lock.
void AsyncLog::AddPrinted(std::string_view text) {
  if (text.ends_with('\n')) text.remove_suffix(1);
  const LogEvent event = LogEvent("library_output").Text("text", text);
  const int64_t now_us = ReadClockUs<std::chrono::system_clock>();
  AddLimited({.at_s = now_us / 1'000'000,
              .at_us = static_cast<int>(now_us % 1'000'000),
              .file = __FILE__,
              .file_line = __LINE__,
              .message = FormatLogMessage(LogLevel::kError, event, options_.format)},
             kPrintedLinesLimit);
}

void AsyncLog::Write(std::string lines, uint64_t dropped) const {
  if (dropped > 0) {
    const LogEvent note = LogEvent("log_lines_dropped").Number("count", dropped);
    lines += FormatLogLine({.at_s = std::time(nullptr),
                            .file = __FILE__,
                            .file_line = __LINE__,
                            .message = FormatLogMessage(LogLevel::kWarning, note, options_.format)},
                           options_.format);
  }
  // Ignore write errors, so that the process keeps running if an output is closed.
  for (const int output : options_.outputs) WriteFully(output, lines);
}

}  // namespace keel::server
