#include "tools/keelctl/text/file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "base/fs/read_file.h"

namespace keel::ctl {
namespace {

Status WriteAll(int file, const std::string& text, const std::string& path) {
  for (size_t done = 0; done < text.size();) {
    const ssize_t wrote = write(file, text.data() + done, text.size() - done);
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0) return ErrnoStatus(errno, path);
    done += static_cast<size_t>(wrote);
  }
  return fsync(file) == 0 ? Status() : ErrnoStatus(errno, path);
}

}  // namespace

Status WriteFile(const std::string& path, const std::string& text, uint32_t mode) {
  const std::string part = path + ".part";
  unlink(part.c_str());  // others may be able to read an old one
  const int file = open(part.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) return ErrnoStatus(errno, part);
  Status status = fchmod(file, mode) == 0 ? WriteAll(file, text, part) : ErrnoStatus(errno, part);
  if (close(file) != 0 && status.ok()) status = ErrnoStatus(errno, part);
  if (status.ok() && std::rename(part.c_str(), path.c_str()) != 0) {
    status = ErrnoStatus(errno, path);
  }
  if (!status.ok()) {
    unlink(part.c_str());
    return status;
  }
  return SyncDirectoryOf(path);
}

Result<int> LockFile(const std::string& path) {
  const int file = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return ErrnoStatus(errno, path);
  if (flock(file, LOCK_EX | LOCK_NB) == 0) return file;
  const int error = errno;
  close(file);
  if (error != EWOULDBLOCK) return ErrnoStatus(error, path);
  return Aborted("another command is running, and holds " + path + ": wait until it has ended");
}

Result<std::unique_ptr<StagedFile>> StagedFile::IfDifferent(const std::string& path,
                                                            const Contents& contents) {
  struct stat old{};
  const bool exists = stat(path.c_str(), &old) == 0;
  if (exists && !S_ISREG(old.st_mode)) return FailedPrecondition(path + " is not a regular file");
  const mode_t mask = umask(077);
  umask(mask);
  const mode_t mode = contents.mode.value_or(exists ? old.st_mode & 0777 : 0666 & ~mask);
  if (const auto text = ReadFile(path);
      text.ok() && *text == contents.text && mode == (old.st_mode & 0777)) {
    return std::unique_ptr<StagedFile>();
  }
  std::error_code error;
  const std::filesystem::path target = std::filesystem::weakly_canonical(path, error);
  if (error) return ErrnoStatus(error.value(), path);
  // The name is hidden, so that patterns such as conf.d/* do not match it.
  std::string name = target.parent_path() / ("." + target.filename().string() + ".XXXXXX");
  const int file = mkostemp(name.data(), O_CLOEXEC);
  if (file < 0) return ErrnoStatus(errno, path);
  auto staged = std::make_unique<StagedFile>();
  staged->target_ = target;
  staged->staged_ = name;
  // Only root may give a file away, but a member of its group may keep the group.
  if (exists && fchown(file, old.st_uid, old.st_gid) != 0) {
    [[maybe_unused]] const int ignored = fchown(file, static_cast<uid_t>(-1), old.st_gid);
  }
  Status status =
      fchmod(file, mode) == 0 ? WriteAll(file, contents.text, path) : ErrnoStatus(errno, path);
  if (close(file) != 0 && status.ok()) status = ErrnoStatus(errno, path);
  KEEL_RETURN_IF_ERROR(status);
  return staged;
}

StagedFile::~StagedFile() {
  if (!staged_.empty()) unlink(staged_.c_str());
}

Status StagedFile::Commit() {
  if (std::rename(staged_.c_str(), target_.c_str()) != 0) return ErrnoStatus(errno, target_);
  staged_.clear();
  return SyncDirectoryOf(target_);
}

Status SyncDirectoryOf(const std::string& path) {
  const size_t slash = path.rfind('/');
  const std::string directory = slash == std::string::npos ? "."
                                : slash == 0               ? "/"
                                                           : path.substr(0, slash);
  const int file = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (file < 0) return ErrnoStatus(errno, directory);
  const Status status = fsync(file) == 0 ? Status() : ErrnoStatus(errno, directory);
  close(file);
  return status;
}

}  // namespace keel::ctl
