#include "tools/keelctl/rows/line_reader.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/rows/row_file.h"

namespace keel::ctl {
namespace {

constexpr size_t kLineBufferBytes = size_t{64} << 10;
constexpr int kLinePollMs = 50;
constexpr std::string_view kUtf8Mark = "\xef\xbb\xbf";

}  // namespace

Result<std::unique_ptr<LineReader>> LineReader::Open(const std::string& path, bool must_seek) {
  const int descriptor = path == "-" ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                     : open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) return LastFileError("could not open " + path);
  auto reader = std::make_unique<LineReader>(path == "-" ? "standard input" : path, descriptor);
  struct stat file = {};
  if (fstat(descriptor, &file) == 0 && S_ISREG(file.st_mode)) {
    reader->size_bytes_ = static_cast<uint64_t>(file.st_size);
    reader->position_.offset = static_cast<uint64_t>(lseek(descriptor, 0, SEEK_CUR));
  } else if (must_seek) {
    KEEL_RETURN_IF_ERROR(reader->CopyToTemporaryFile());
  }
  return reader;
}

LineReader::~LineReader() { close(descriptor_); }

Status LineReader::CopyToTemporaryFile() {
  const char* const folder = std::getenv("TMPDIR");
  std::string path = std::string(folder != nullptr ? folder : "/tmp") + "/keelctl-import-XXXXXX";
  const std::string name = "a copy of " + name_ + " at " + path + " (TMPDIR chooses the folder)";
  LineReader copy(name, mkostemp(path.data(), O_CLOEXEC));
  if (copy.descriptor_ < 0) return LastFileError("could not create " + name);
  unlink(path.c_str());
  do {
    KEEL_RETURN_IF_ERROR(Fill());
    KEEL_RETURN_IF_ERROR(WriteWhole(copy.descriptor_, unread_).WithContext(name));
    size_bytes_ += unread_.size();
  } while (!unread_.empty());
  std::swap(descriptor_, copy.descriptor_);
  return Seek({});
}

Status LineReader::Fill() {
  buffer_.resize(kLineBufferBytes);
  while (!interrupt::StopRequested()) {
    pollfd wanted{.fd = descriptor_, .events = POLLIN, .revents = 0};
    if (poll(&wanted, 1, kLinePollMs) <= 0) continue;
    const ssize_t count = read(descriptor_, buffer_.data(), buffer_.size());
    if (count < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (count < 0) return LastFileError("could not read " + name_);
    // The same signal may have stopped the writer of a pipe in the middle of a line.
    if (interrupt::StopRequested()) break;
    unread_ = std::string_view(buffer_).substr(0, static_cast<size_t>(count));
    return {};
  }
  return Cancelled("interrupted");
}

Result<bool> LineReader::Next() {
  line_.clear();
  const uint64_t begin = position_.offset;
  for (bool has_ended = false; !has_ended;) {
    if (unread_.empty()) KEEL_RETURN_IF_ERROR(Fill());
    if (unread_.empty()) break;
    const size_t length = std::min(unread_.find('\n'), unread_.size());
    has_ended = length < unread_.size();
    if (!is_cut()) line_.append(unread_.substr(0, length));
    const size_t taken = length + (has_ended ? 1 : 0);
    unread_.remove_prefix(taken);
    position_.offset += taken;
  }
  if (position_.offset == begin) return false;
  if (position_.lines++ == 0 && line_.starts_with(kUtf8Mark)) line_.erase(0, kUtf8Mark.size());
  return true;
}

Status LineReader::Seek(const Position& position) {
  position_ = position;
  unread_ = {};
  if (lseek(descriptor_, static_cast<off_t>(position.offset), SEEK_SET) >= 0) return {};
  return LastFileError("could not read " + name_ + " again");
}

}  // namespace keel::ctl
