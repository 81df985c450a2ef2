// Collects the events that are logged while it exists. Only for tests with one thread.
#pragma once

#include <glog/logging.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "server/log/log.h"

namespace keel::server {

class LoggedEvents final : private google::LogSink {
 public:
  LoggedEvents() { google::AddLogSink(this); }
  ~LoggedEvents() override { google::RemoveLogSink(this); }

  // Returns the lines of the events with this name.
  [[nodiscard]] std::vector<std::string> Named(std::string_view name) const {
    std::vector<std::string> found;
    for (const std::string& line : lines_) {
      if (line.starts_with("event=" + std::string(name) + " ")) found.push_back(line);
    }
    return found;
  }

 private:
  using google::LogSink::send;
  void send(google::LogSeverity, const char*, const char*, int, const google::LogMessageTime&,
            const char* message, size_t size) override {
    const std::string_view text(message, size);
    lines_.emplace_back(text.substr(text.find(' ') + 1));  // without the level
  }

  std::vector<std::string> lines_;
};

}  // namespace keel::server
