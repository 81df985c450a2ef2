#include "server/log/log.h"

#include <atomic>
#include <string>

namespace keel {

namespace {

std::atomic<LogFormat> log_format = LogFormat::kConsole;

}  // namespace

void SetLogFormat(LogFormat format) { log_format = format; }

std::string FormatLogMessage(LogLevel level, const LogEvent& event, LogFormat format) {
  constexpr std::string_view kNames[] = {"debug", "info", "warn", "error"};
  const std::string name(kNames[static_cast<size_t>(level)]);
  return format == LogFormat::kJson ? "\"level\":\"" + name + "\"," + event.ToJsonMembers()
                                    : "level=" + name + ' ' + event.ToString();
}

LogStatement::~LogStatement() {
  std::string message = FormatLogMessage(level_, event_, log_format);
  // glog would cut a long message anywhere, and the rest would not be valid JSON. An escape can
  // make a byte six times as long.
  constexpr size_t kKeptBytes = 4'000;
  if (message.size() > 7 * kKeptBytes) {
    const LogEvent shorter =
        LogEvent("long_event").Text("beginning", event_.ToString().substr(0, kKeptBytes));
    message = FormatLogMessage(level_, shorter, log_format);
  }
  google::LogMessage(file_, line_, SeverityOf(level_)).stream() << message;
}

}  // namespace keel
