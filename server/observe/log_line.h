// Formats one line of the process's log: as key=value for people, or as JSON with the field names
// of etcd's log, for tools that read the logs of etcd.
//
// Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <ctime>
#include <string>
#include <string_view>

#include "base/log_event.h"

namespace keel::server {

enum class LogFormat : uint8_t { kConsole, kJson };

struct LogLine {
  std::string_view level;  // "info"
  std::time_t at_s = 0;    // seconds since 1970
  int at_us = 0;           // microseconds within that second
  std::string_view file;   // the source file that logs the message
  int file_line = 0;
  // If `event` is null, the line has this text instead. Only other libraries log such lines.
  const LogEvent* event = nullptr;
  std::string_view text;
};

// Returns the line with a newline at its end.
[[nodiscard]] std::string FormatLogLine(const LogLine& line, LogFormat format);

}  // namespace keel::server
