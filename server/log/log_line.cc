#include "server/log/log_line.h"

#include <array>
#include <cstdio>

#include "base/text.h"

namespace keel::server {

namespace {

// Returns the last folder and the file name, such as "server/member.cc", as in etcd's log.
std::string_view ShortPath(std::string_view path) {
  const size_t name = path.rfind('/');
  if (name == std::string_view::npos || name == 0) return path;
  const size_t folder = path.rfind('/', name - 1);
  return folder == std::string_view::npos ? path : path.substr(folder + 1);
}

std::string TimeText(std::tm time, int at_us) {
  std::array<char, 80> text;
  const int bytes = std::snprintf(text.data(), text.size(), "%04d-%02d-%02dT%02d:%02d:%02d.%06d",
                                  time.tm_year + 1900, time.tm_mon + 1, time.tm_mday, time.tm_hour,
                                  time.tm_min, time.tm_sec, at_us);
  return std::string(text.data(), static_cast<size_t>(bytes));
}

std::string JsonLogLine(const LogLine& line) {
  std::tm utc{};
  ::gmtime_r(&line.at_s, &utc);
  std::string out = '{' + std::string(line.message) + ",\"ts\":\"" + TimeText(utc, line.at_us) +
                    "Z\",\"caller\":";
  const std::string caller =
      std::string(ShortPath(line.file)) + ':' + std::to_string(line.file_line);
  AppendJsonString(&out, caller, JsonEscapes::kInvalidUtf8);
  return out + "}\n";
}

}  // namespace

std::string FormatLogLine(const LogLine& line, LogFormat format) {
  if (format == LogFormat::kJson) return JsonLogLine(line);
  std::tm local{};
  ::localtime_r(&line.at_s, &local);
  return "time=" + TimeText(local, line.at_us) + ' ' + std::string(line.message) + '\n';
}

}  // namespace keel::server
