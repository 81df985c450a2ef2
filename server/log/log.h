// Writes an event with typed fields to the log of the process, through glog:
//
//   KEEL_LOG(kInfo, "leader").Id("leader", id).Number("term", term);
//
// The second argument is the name of a new LogEvent, or a finished one. If the level is switched
// off, the statement costs one comparison and evaluates no argument. No event may contain a value,
// a password or a user's token. Any thread may log.
#pragma once

#include <glog/logging.h>

#include <cstdint>
#include <string>
#include <utility>

#include "base/log_event.h"

namespace keel {

enum class LogLevel : uint8_t { kDebug, kInfo, kWarning, kError };

// glog has no severity for debugging: such a line is an INFO line that needs verbosity 1.
[[nodiscard]] constexpr google::LogSeverity SeverityOf(LogLevel level) {
  if (level == LogLevel::kError) return google::GLOG_ERROR;
  return level == LogLevel::kWarning ? google::GLOG_WARNING : google::GLOG_INFO;
}

[[nodiscard]] inline bool IsLogged(LogLevel level) {
  return level == LogLevel::kDebug ? FLAGS_v >= 1 : SeverityOf(level) >= FLAGS_minloglevel;
}

// kConsole is key=value, for people. kJson has the field names of etcd's log.
enum class LogFormat : uint8_t { kConsole, kJson };

// Sets the format of all later messages.
void SetLogFormat(LogFormat format);

// Returns the message that glog gets: the level and the fields, without the time and the caller.
[[nodiscard]] std::string FormatLogMessage(LogLevel level, const LogEvent& event, LogFormat format);

// The temporary object behind KEEL_LOG. Its destructor passes the event to glog.
class LogStatement {
 public:
  LogStatement(LogLevel level, const char* file, int line, LogEvent event)
      : level_(level), file_(file), line_(line), event_(std::move(event)) {}
  ~LogStatement();
  LogStatement(const LogStatement&) = delete;
  LogStatement& operator=(const LogStatement&) = delete;

  LogEvent& event() { return event_; }

 private:
  const LogLevel level_;
  const char* const file_;
  const int line_;
  LogEvent event_;
};

}  // namespace keel

// Unlike an `if`, the loop cannot take the `else` of a surrounding statement.
#define KEEL_LOG(level, name_or_event)                                                           \
  for (bool keel_logs = ::keel::IsLogged(::keel::LogLevel::level); keel_logs; keel_logs = false) \
  ::keel::LogStatement(::keel::LogLevel::level, __FILE__, __LINE__,                              \
                       ::keel::LogEvent(name_or_event))                                          \
      .event()
