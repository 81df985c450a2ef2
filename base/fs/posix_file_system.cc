#include "base/fs/posix_file_system.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <optional>
#include <utility>

#include "base/fs/posix_file.h"

namespace keel {

namespace {

// Appended bytes are sent to the disk in steps of this size. Otherwise the sync of a large file
// would write everything in one burst, and syncs of a log on the same disk would wait for it.
constexpr uint64_t kSteadyBytes = uint64_t{4} << 20;

class PosixReadable final : public ReadableFile {
 public:
  explicit PosixReadable(PosixFile file) : file_(std::move(file)) {}

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    return file_.ReadAt(offset, buffer);
  }
  Result<size_t> ReadCachedAt(uint64_t offset, std::span<char> buffer) const override {
    return file_.ReadCachedAt(offset, buffer);
  }
  void Prefetch(uint64_t offset, size_t size_bytes) const override {
    if (size_bytes == 0) return;  // the system would read the whole rest of the file
    (void)::posix_fadvise(file_.descriptor(), static_cast<off_t>(offset),
                          static_cast<off_t>(size_bytes), POSIX_FADV_WILLNEED);
  }
  Result<uint64_t> SizeBytes() const override { return file_.SizeBytes(); }
  Result<uint64_t> FindEndOfData() const override {
    for (off_t end = 0;;) {
      const off_t data = ::lseek(file_.descriptor(), end, SEEK_DATA);
      if (data < 0 && errno == ENXIO) return static_cast<uint64_t>(end);
      end = data < 0 ? data : ::lseek(file_.descriptor(), data, SEEK_HOLE);
      if (end <= data) return SizeBytes();  // the file system does not know
    }
  }

 private:
  PosixFile file_;
};

// Reads with O_DIRECT, which needs whole pages in aligned memory. If the file system refuses that,
// the reads use the cache.
class PosixUncached final : public ReadableFile {
 public:
  explicit PosixUncached(PosixFile file) : file_(std::move(file)) {
    (void)::fcntl(file_.descriptor(), F_SETFL, O_DIRECT);
  }

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    const auto pages = std::make_unique_for_overwrite<Page[]>(kPagesPerRead);
    char* const aligned = reinterpret_cast<char*>(pages.get());
    size_t done = 0;
    for (bool is_at_end = false; done < buffer.size() && !is_at_end;) {
      const size_t skipped = (offset + done) % kFilePageBytes;
      const size_t needed_pages = (skipped + buffer.size() - done - 1) / kFilePageBytes + 1;
      const size_t wanted = std::min(needed_pages, kPagesPerRead) * kFilePageBytes;
      const auto from = static_cast<off_t>(offset + done - skipped);
      const ssize_t count = ::pread(file_.descriptor(), aligned, wanted, from);
      if (count < 0 && errno == EINTR) continue;
      if (count < 0 && errno == EINVAL && ::fcntl(file_.descriptor(), F_SETFL, 0) == 0) {
        return file_.ReadAt(offset, buffer);
      }
      if (count < 0) return file_.Failure("read");
      const auto read_bytes = static_cast<size_t>(count);
      is_at_end = read_bytes <= skipped || read_bytes % kFilePageBytes != 0;
      const size_t used = std::min(std::max(read_bytes, skipped) - skipped, buffer.size() - done);
      std::copy_n(aligned + skipped, used, buffer.data() + done);
      done += used;
    }
    return done;
  }
  Result<uint64_t> SizeBytes() const override { return file_.SizeBytes(); }

 private:
  struct alignas(kFilePageBytes) Page {
    char bytes[kFilePageBytes];
  };
  // A sync of the log may have to wait for one read.
  static constexpr size_t kPagesPerRead = 65;

  PosixFile file_;
};

class PosixAppendable final : public AppendableFile {
 public:
  explicit PosixAppendable(PosixFile file) : file_(std::move(file)) {}

  Status Append(std::string_view bytes) override {
    KEEL_RETURN_IF_ERROR(file_.Append(bytes));
    if (unwritten_bytes_ += bytes.size(); unwritten_bytes_ >= kSteadyBytes) Steady();
    return {};
  }
  Status Sync() override {
    unwritten_bytes_ = 0;
    return file_.SyncData();
  }
  Status Close() override { return file_.Close(); }

 private:
  // Starts writing the appended bytes to the disk without waiting. This makes nothing durable.
  void Steady() {
    unwritten_bytes_ = 0;
#ifdef SYNC_FILE_RANGE_WRITE
    (void)::sync_file_range(file_.descriptor(), 0, 0, SYNC_FILE_RANGE_WRITE);
#endif
  }

  PosixFile file_;
  // The bytes appended since writing to the disk was last started. The number is approximate,
  // because Sync may run at the same time as the writer.
  std::atomic<uint64_t> unwritten_bytes_ = 0;
};

class PosixWritable final : public WritableFile {
 public:
  explicit PosixWritable(PosixFile file) : file_(std::move(file)) {}

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    return file_.ReadAt(offset, buffer);
  }
  Result<uint64_t> SizeBytes() const override { return file_.SizeBytes(); }
  Status WriteAt(uint64_t offset, std::span<const std::string_view> pieces) override {
    return file_.WriteAt(offset, pieces);
  }
  Status WriteZeros(uint64_t offset, uint64_t size_bytes) override {
    return file_.WriteZeros(offset, size_bytes);
  }
  Status Preallocate(uint64_t size_bytes) override { return file_.Preallocate(size_bytes); }
  Status Truncate(uint64_t size_bytes) override { return file_.Truncate(size_bytes); }
  Status Sync() override { return file_.SyncData(); }
  Status Close() override { return file_.Close(); }

 private:
  PosixFile file_;
};

// The lock belongs to the open descriptor, so a second attempt within this process is refused too.
class PosixLock final : public FileLock {
 public:
  explicit PosixLock(PosixFile file) : file_(std::move(file)) {}

 private:
  PosixFile file_;
};

int FlagsOf(OpenMode mode) {
  switch (mode) {
    case OpenMode::kExisting:
      return 0;
    case OpenMode::kCreateNew:
      return O_CREAT | O_EXCL;
    case OpenMode::kCreateOrKeep:
      return O_CREAT;
    case OpenMode::kCreateOrEmpty:
      return O_CREAT | O_TRUNC;
  }
  return 0;
}

int AdviceOf(AccessPattern pattern) {
  switch (pattern) {
    case AccessPattern::kRandom:
      return POSIX_FADV_RANDOM;
    case AccessPattern::kSequential:
      return POSIX_FADV_SEQUENTIAL;
    case AccessPattern::kMixed:
    case AccessPattern::kUncached:
      break;
  }
  return POSIX_FADV_NORMAL;
}

Result<struct stat> FactsOf(const std::string& path) {
  struct stat facts = {};
  if (::stat(path.c_str(), &facts) != 0) return ErrnoStatus(errno, "stat " + path);
  return facts;
}

Result<PosixFile> OpenAs(const FileOwner& owner, const std::string& path, int flags) {
  std::optional<PosixFile> file;
  KEEL_RETURN_IF_ERROR(owner.Run([&]() -> Status {
    KEEL_ASSIGN_OR_RETURN(file, PosixFile::Open(path, {.flags = flags}));
    return {};
  }));
  return *std::move(file);
}

// `call` is a system call that sets errno.
template <class Call>
Status ChangeAs(const FileOwner& owner, const std::string& what, const Call& call) {
  return owner.Run([&] { return call() == 0 ? Status() : ErrnoStatus(errno, what); });
}

}  // namespace

Result<std::unique_ptr<ReadableFile>> PosixFileSystem::OpenReadable(const std::string& path,
                                                                    AccessPattern pattern) {
  KEEL_ASSIGN_OR_RETURN(PosixFile file, OpenAs(owner_, path, O_RDONLY));
  if (pattern == AccessPattern::kUncached) return std::make_unique<PosixUncached>(std::move(file));
  // The advice is optional, so a failure is ignored.
  (void)::posix_fadvise(file.descriptor(), 0, 0, AdviceOf(pattern));
  // Otherwise every small read checks the file's time of access. Only its owner may ask for this.
  if (pattern != AccessPattern::kSequential) (void)::fcntl(file.descriptor(), F_SETFL, O_NOATIME);
  return std::make_unique<PosixReadable>(std::move(file));
}

Result<std::unique_ptr<AppendableFile>> PosixFileSystem::OpenAppendable(const std::string& path,
                                                                        OpenMode mode) {
  KEEL_ASSIGN_OR_RETURN(PosixFile file, OpenAs(owner_, path, O_WRONLY | O_APPEND | FlagsOf(mode)));
  return std::make_unique<PosixAppendable>(std::move(file));
}

Result<std::unique_ptr<WritableFile>> PosixFileSystem::OpenWritable(const std::string& path,
                                                                    OpenMode mode) {
  KEEL_ASSIGN_OR_RETURN(PosixFile file, OpenAs(owner_, path, O_RDWR | FlagsOf(mode)));
  return std::make_unique<PosixWritable>(std::move(file));
}

Result<std::vector<std::string>> PosixFileSystem::List(const std::string& directory) {
  DIR* stream = ::opendir(directory.c_str());
  if (stream == nullptr) return ErrnoStatus(errno, "list " + directory);
  std::vector<std::string> names;
  errno = 0;
  while (const dirent* entry = ::readdir(stream)) {
    std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(std::move(name));
    errno = 0;
  }
  const int failure = errno;
  ::closedir(stream);
  if (failure != 0) return ErrnoStatus(failure, "list " + directory);
  std::sort(names.begin(), names.end());
  return names;
}

Result<bool> PosixFileSystem::Exists(const std::string& path) {
  const Result<struct stat> facts = FactsOf(path);
  if (facts.ok()) return true;
  if (facts.status().code() == Code::kNotFound) return false;
  return facts.status();
}

Result<uint64_t> PosixFileSystem::SizeBytes(const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const struct stat facts, FactsOf(path));
  return static_cast<uint64_t>(facts.st_size);
}

Status PosixFileSystem::CreateDirectory(const std::string& directory) {
  // Only the owner may enter the directory, which holds users' data.
  return ChangeAs(owner_, "mkdir " + directory, [&] { return ::mkdir(directory.c_str(), 0700); });
}

Status PosixFileSystem::RemoveDirectory(const std::string& directory) {
  return ChangeAs(owner_, "rmdir " + directory, [&] { return ::rmdir(directory.c_str()); });
}

Status PosixFileSystem::Remove(const std::string& path) {
  return ChangeAs(owner_, "remove " + path, [&] { return ::unlink(path.c_str()); });
}

Status PosixFileSystem::Rename(const RenameOptions& options) {
  return ChangeAs(owner_, "rename " + options.from + " to " + options.to,
                  [&] { return ::rename(options.from.c_str(), options.to.c_str()); });
}

Status PosixFileSystem::Link(const RenameOptions& options) {
  return ChangeAs(owner_, "link " + options.from + " to " + options.to,
                  [&] { return ::link(options.from.c_str(), options.to.c_str()); });
}

Result<bool> PosixFileSystem::IsLinked(const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const struct stat facts, FactsOf(path));
  return facts.st_nlink > 1;
}

Status PosixFileSystem::SyncDirectory(const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(PosixFile file,
                        PosixFile::Open(directory, {.flags = O_RDONLY | O_DIRECTORY}));
  KEEL_RETURN_IF_ERROR(file.SyncAll());
  return file.Close();
}

Result<std::unique_ptr<FileLock>> PosixFileSystem::Lock(const std::string& path) {
  while (true) {
    // Root locks the files of other users, so a link must not make it create a file elsewhere.
    Result<PosixFile> opened = OpenAs(owner_, path, O_RDWR);
    if (opened.status().code() == Code::kNotFound)
      opened = OpenAs(owner_, path, O_RDWR | O_CREAT | O_NOFOLLOW);
    KEEL_ASSIGN_OR_RETURN(PosixFile file, std::move(opened));
    if (::flock(file.descriptor(), LOCK_EX | LOCK_NB) != 0) {
      if (errno == EWOULDBLOCK) {
        return Unavailable("lock " + path +
                           ": another process holds it; stop that process or choose another path");
      }
      return file.Failure("lock");
    }
    // The previous holder may have renamed or removed the file after it was opened here. A lock on
    // such a file would exclude nobody, so the loop tries again.
    struct stat locked = {};
    if (::fstat(file.descriptor(), &locked) != 0) return file.Failure("stat");
    const Result<struct stat> named = FactsOf(path);
    if (named.ok() && named->st_ino == locked.st_ino && named->st_dev == locked.st_dev) {
      return std::make_unique<PosixLock>(std::move(file));
    }
  }
}

Result<DiskSpace> PosixFileSystem::Space(const std::string& path) {
  struct statvfs facts = {};
  if (::statvfs(path.c_str(), &facts) != 0) return ErrnoStatus(errno, "statvfs " + path);
  return DiskSpace{.available_bytes = uint64_t{facts.f_bavail} * facts.f_frsize,
                   .total_bytes = uint64_t{facts.f_blocks} * facts.f_frsize};
}

}  // namespace keel
