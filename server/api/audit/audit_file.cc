#include "server/api/audit/audit_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "base/timestamp.h"
#include "server/log/log.h"

namespace keel::server {

AuditFile::AuditFile(Options options, const Clock* clock)
    : options_(std::move(options)), clock_(clock) {}

Result<std::unique_ptr<AuditFile>> AuditFile::Open(Options options, const Clock* clock) {
  std::unique_ptr<AuditFile> audit(new AuditFile(std::move(options), clock));
  if (const Status opened = audit->Reopen(); !opened.ok()) {
    return InvalidArgument("--audit-log-path: " + std::string(opened.message()) +
                           ": choose a file in a directory that keeld may write");
  }
  audit->writer_.emplace(
      [self = audit.get()](const std::string& lines, uint64_t /*dropped*/) { self->Write(lines); });
  return audit;
}

AuditFile::~AuditFile() {
  writer_.reset();
  if (file_ >= 0) ::close(file_);
}

bool AuditFile::IsStream() const { return options_.path == "stdout" || options_.path == "stderr"; }

Status AuditFile::Reopen() {
  constexpr int kOwnerOnly = 0600;
  const int file = IsStream() ? ::dup(options_.path == "stdout" ? STDOUT_FILENO : STDERR_FILENO)
                              : ::open(options_.path.c_str(),
                                       O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, kOwnerOnly);
  if (file < 0) return ErrnoStatus(errno, "cannot open " + options_.path);
  if (file_ >= 0) ::close(file_);
  file_ = file;
  return {};
}

Status AuditFile::Rotate() {
  const auto name = [this](uint64_t age) {
    return age == 0 ? options_.path : options_.path + "." + std::to_string(age);
  };
  // Rename only the files up to the first unused number, so that retrying a failed rotation does
  // not delete another old file.
  uint64_t age = 1;
  while (age < options_.old_files_max && ::access(name(age).c_str(), F_OK) == 0) ++age;
  for (; age > 0; --age) {
    if (std::rename(name(age - 1).c_str(), name(age).c_str()) == 0) continue;
    return ErrnoStatus(errno, "cannot rename " + name(age - 1));
  }
  return Reopen();
}

Status AuditFile::Append(std::string_view* lines) {
  while (!lines->empty()) {
    struct stat opened{};
    struct stat named{};
    if (::fstat(file_, &opened) != 0) return ErrnoStatus(errno, "cannot examine " + options_.path);
    const bool is_file = !IsStream() && S_ISREG(opened.st_mode);
    // Another program, such as logrotate, may have moved or deleted the file.
    if (is_file && (::stat(options_.path.c_str(), &named) != 0 || named.st_ino != opened.st_ino)) {
      KEEL_RETURN_IF_ERROR(Reopen());
      continue;
    }
    // A symbolic link, such as /dev/stdout, must not be renamed.
    const bool rotates =
        is_file && ::lstat(options_.path.c_str(), &named) == 0 && S_ISREG(named.st_mode);
    const auto size_bytes = static_cast<uint64_t>(opened.st_size);
    if (rotates && size_bytes >= options_.size_bytes_max) {
      KEEL_RETURN_IF_ERROR(Rotate());
      continue;
    }
    const size_t room = rotates ? options_.size_bytes_max - size_bytes : lines->size();
    const std::string_view part =
        lines->substr(0, lines->find('\n', std::min(room, lines->size()) - 1) + 1);
    if (WriteFully(file_, part) < part.size()) {
      Status failed = ErrnoStatus(errno, "cannot write " + options_.path);
      // Half a line would make the next one unreadable too.
      if (is_file && ::ftruncate(file_, opened.st_size) != 0) WriteFully(file_, "\n");
      return failed;
    }
    lines->remove_prefix(part.size());
  }
  return {};
}

void AuditFile::Write(std::string_view lines) {
  const Status written = Append(&lines);
  if (!written.ok()) {
    lost_ += std::count(lines.begin(), lines.end(), '\n');
    if (failures_.Allow(clock_->MonotonicUs()).has_value()) {
      KEEL_LOG(kError, "audit_log_failed").Text("reason", written.message());
    }
  } else if (const uint64_t lost = lost_; lost > lost_reported_) {
    const std::string note = R"({"time":")" + FormatTimestamp(clock_->WallMs()) +
                             R"(","lost_lines":)" + std::to_string(lost - lost_reported_) + "}\n";
    if (lines = note; Append(&lines).ok()) lost_reported_ = lost;
  }
}

}  // namespace keel::server
