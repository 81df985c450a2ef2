// Writes the audit log to its file, and rotates the file: PATH becomes PATH.1, that one PATH.2.
//
// No request waits for the file. Lines that cannot be written, because the disk is slow or full,
// are counted, and a later line says how many are missing. Any thread may add lines.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/log_throttle.h"
#include "base/result.h"
#include "server/log/line_writer.h"

namespace keel::server {

class AuditFile {
 public:
  struct Options {
    std::string path;  // or "stdout" or "stderr"; only regular files are rotated
    uint64_t size_bytes_max = 0;
    uint64_t old_files_max = 0;
  };
  [[nodiscard]] static Result<std::unique_ptr<AuditFile>> Open(Options options, const Clock* clock);
  ~AuditFile();
  AuditFile(const AuditFile&) = delete;
  AuditFile& operator=(const AuditFile&) = delete;

  void Add(std::string_view line) {
    if (!writer_->Add(line)) ++lost_;
  }
  [[nodiscard]] uint64_t lost() const { return lost_; }

 private:
  AuditFile(Options options, const Clock* clock);
  [[nodiscard]] bool IsStream() const;
  [[nodiscard]] Status Reopen();
  [[nodiscard]] Status Rotate();
  // Removes from `lines` what it has written.
  [[nodiscard]] Status Append(std::string_view* lines);
  void Write(std::string_view lines);

  const Options options_;
  const Clock* const clock_;
  std::atomic<uint64_t> lost_ = 0;
  // These three belong to the writer's thread.
  int file_ = -1;
  uint64_t lost_reported_ = 0;
  LogThrottle failures_;
  std::optional<LineWriter> writer_;
};

}  // namespace keel::server
