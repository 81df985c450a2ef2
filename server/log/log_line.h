// Makes a line of the process's log from one of glog's messages, by adding the time and the caller.
//
// A pure function; any thread may call it.
#pragma once

#include <ctime>
#include <string>
#include <string_view>

#include "server/log/log.h"

namespace keel::server {

struct LogLine {
  std::time_t at_s = 0;   // seconds since 1970
  int at_us = 0;          // microseconds within that second
  std::string_view file;  // the source file that logs the message
  int file_line = 0;
  std::string_view message;  // from FormatLogMessage, in the same format
};

// Returns the line with a newline at its end.
[[nodiscard]] std::string FormatLogLine(const LogLine& line, LogFormat format);

}  // namespace keel::server
