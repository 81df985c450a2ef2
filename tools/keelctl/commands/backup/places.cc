#include "tools/keelctl/commands/backup/places.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "net/io/system_clock.h"
#include "server/backup/archive/find.h"
#include "server/backup/part_file.h"
#include "server/backup/s3/address.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/commands/backup/archive_words.h"

namespace keel::ctl {
namespace {

constexpr int kStreamPollMs = 50;
constexpr size_t kCopiedAtOnceBytes = size_t{1} << 20;
constexpr uint64_t kAbandonedAfterMs = 86'400'000;

backup::StoreEnvironment LocalEnvironment() {
  static PosixFileSystem files;
  static const net::SystemClock clock;
  return {.files = &files, .clock = &clock, .must_stop = interrupt::StopRequested};
}

Status AwaitDescriptor(int descriptor, short events) {
  pollfd wanted{.fd = descriptor, .events = events, .revents = 0};
  while (!interrupt::StopRequested()) {
    if (::poll(&wanted, 1, kStreamPollMs) > 0) return {};
  }
  return Cancelled("interrupted");
}

// A pipe that is ready takes PIPE_BUF bytes without blocking.
Status WriteAll(int descriptor, std::string_view bytes, const std::string& name) {
  while (!bytes.empty()) {
    KEEL_RETURN_IF_ERROR(AwaitDescriptor(descriptor, POLLOUT));
    const ssize_t count =
        ::write(descriptor, bytes.data(), std::min<size_t>(bytes.size(), PIPE_BUF));
    if (count < 0 && errno != EINTR && errno != EAGAIN) return ErrnoStatus(errno, "write " + name);
    if (count > 0) bytes.remove_prefix(static_cast<size_t>(count));
  }
  return {};
}

class StreamWriter final : public backup::ObjectWriter {
 public:
  StreamWriter(int descriptor, std::string name)
      : descriptor_(descriptor), name_(std::move(name)) {}
  ~StreamWriter() override { ::close(descriptor_); }

  Status Append(std::string_view bytes) override { return WriteAll(descriptor_, bytes, name_); }
  // The stream may lead to a file. Pipes cannot be synced.
  Status Complete() override {
    return ::fsync(descriptor_) == 0 || errno == EINVAL || errno == EROFS
               ? Status()
               : ErrnoStatus(errno, "sync " + name_);
  }

 private:
  const int descriptor_;
  const std::string name_;
};

// A FIFO cannot be opened for writing until it has a reader.
Result<int> OpenStream(const std::string& address, int access) {
  const int standard = access == O_RDONLY ? STDIN_FILENO : STDOUT_FILENO;
  const bool is_standard =
      address == "-" || address == (access == O_RDONLY ? "/dev/stdin" : "/dev/stdout");
  if (is_standard && ::isatty(standard) != 0) {
    return InvalidArgument(
        "a snapshot is binary data: use a pipe or a redirection, not the terminal");
  }
  while (!interrupt::StopRequested()) {
    const int descriptor = is_standard ? ::fcntl(standard, F_DUPFD_CLOEXEC, 0)
                                       : ::open(address.c_str(), access | O_NONBLOCK | O_CLOEXEC);
    if (descriptor >= 0) return descriptor;
    struct stat facts{};
    const int error = errno;
    if (error != ENXIO || ::stat(address.c_str(), &facts) != 0 || !S_ISFIFO(facts.st_mode)) {
      return ErrnoStatus(error, "open " + address);
    }
    ::poll(nullptr, 0, kStreamPollMs);
  }
  return Cancelled("interrupted");
}

}  // namespace

// /tmp is often in memory.
std::string TemporaryDirectory() {
  const char* const chosen = std::getenv("TMPDIR");  // NOLINT(concurrency-mt-unsafe)
  if (chosen != nullptr && *chosen != '\0') return chosen;
  return ::access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp";
}

Result<backup::Head> ChooseHeadAt(const CommandContext& context, const std::string& address,
                                  const backup::Keys& keys, std::vector<backup::Head>* all) {
  const std::string& timeline = context.flags().Text("timeline");
  const backup::ArchiveChoice choice{.cluster = context.flags().Text("cluster-id"),
                                     .timeline = timeline == kDiskTimeline ? "" : timeline};
  KEEL_ASSIGN_OR_RETURN(const auto place, backup::OpenStore(address, LocalEnvironment()));
  auto heads = backup::ListHeads(place.get(), keys);
  // The damage may be in the folder of another cluster.
  if (heads.status().code() == Code::kDataLoss && !choice.cluster.empty())
    heads = backup::ListHeads(place.get(), keys, choice.cluster);
  KEEL_RETURN_IF_ERROR(heads.status());
  if (all != nullptr) *all = *heads;
  return backup::ChooseHead(*heads, *place, choice);
}

bool IsStream(const std::string& address) {
  if (address == "-" || address == "/dev/stdout" || address.starts_with("/dev/fd/")) return true;
  struct stat facts{};
  return ::stat(address.c_str(), &facts) == 0 && !S_ISREG(facts.st_mode) && !S_ISDIR(facts.st_mode);
}

Result<std::unique_ptr<backup::ObjectWriter>> CreateSnapshotFile(const std::string& address) {
  if (IsStream(address)) {
    KEEL_ASSIGN_OR_RETURN(const int descriptor, OpenStream(address, O_WRONLY));
    return std::make_unique<StreamWriter>(descriptor, address == "-" ? "standard output" : address);
  }
  const backup::StoreEnvironment environment = LocalEnvironment();
  if (!backup::IsUrl(address)) {
    KEEL_ASSIGN_OR_RETURN(auto file, backup::PartFile::Create(environment.files, address));
    return file;
  }
  KEEL_ASSIGN_OR_RETURN(const backup::ObjectPlace place, backup::OpenPlaceOf(address, environment));
  const uint64_t now_ms = environment.clock->WallMs();
  const Status cleaned =
      place.store->RemoveUnfinished([&](const backup::ObjectStore::Unfinished& upload) {
        const bool is_old = upload.began_ms != 0 && upload.began_ms + kAbandonedAfterMs < now_ms;
        return upload.name == place.name || (is_old && upload.name.ends_with(".keel"));
      });
  // A user who may only upload can still save.
  if (cleaned.code() != Code::kPermissionDenied && cleaned.code() != Code::kNotFound &&
      cleaned.code() != Code::kUnimplemented)
    KEEL_RETURN_IF_ERROR(cleaned);
  return place.store->Create(place.name);
}

SnapshotFiles::~SnapshotFiles() {
  if (copy_ >= 0) ::close(copy_);
}

Result<std::unique_ptr<ReadableFile>> SnapshotFiles::OpenReadable(const std::string& path,
                                                                  AccessPattern pattern) {
  if (path != address_) return PosixFileSystem::OpenReadable(path, pattern);
  // ActAs() does not apply to the snapshot, which only root may be able to read.
  if (!backup::IsUrl(path) && !IsStream(path)) return disk_.OpenReadable(path, pattern);
  KEEL_RETURN_IF_ERROR(failure_);
  auto file = OpenSnapshot(pattern);
  failure_ = file.status();
  return file;
}

Result<std::unique_ptr<ReadableFile>> SnapshotFiles::OpenSnapshot(AccessPattern pattern) {
  if (copy_ < 0 && backup::IsUrl(address_)) {
    KEEL_ASSIGN_OR_RETURN(const backup::ObjectPlace place,
                          backup::OpenPlaceOf(address_, LocalEnvironment()));
    KEEL_ASSIGN_OR_RETURN(std::unique_ptr<ReadableFile> object, place.store->Open(place.name));
    if (pattern != AccessPattern::kMixed) return object;
    KEEL_RETURN_IF_ERROR(Copy(std::bind_front(&ReadableFile::ReadAt, object.get())));
  } else if (copy_ < 0) {
    KEEL_RETURN_IF_ERROR(CopyStream());
  }
  return encrypted_.OpenReadable(CopyPath(), pattern);
}

std::string SnapshotFiles::CopyPath() const { return "/proc/self/fd/" + std::to_string(copy_); }

Status SnapshotFiles::CopyStream() {
  KEEL_ASSIGN_OR_RETURN(const int stream, OpenStream(address_, O_RDONLY));
  Status copied = Copy([&](uint64_t /*offset*/, std::span<char> buffer) -> Result<size_t> {
    while (true) {
      KEEL_RETURN_IF_ERROR(AwaitDescriptor(stream, POLLIN));
      const ssize_t count = ::read(stream, buffer.data(), buffer.size());
      if (count >= 0) return static_cast<size_t>(count);
      if (errno != EINTR && errno != EAGAIN) return ErrnoStatus(errno, "read " + address_);
    }
  });
  ::close(stream);
  return copied;
}

Status SnapshotFiles::Copy(const std::function<Result<size_t>(uint64_t, std::span<char>)>& read) {
  const std::string directory = TemporaryDirectory();
  const std::string name =
      "a temporary copy in " + directory + " (TMPDIR chooses another directory)";
  std::string path = directory + "/keelctl-XXXXXX";
  copy_ = ::mkostemp(path.data(), O_CLOEXEC);
  if (copy_ < 0) return ErrnoStatus(errno, "create " + name);
  ::unlink(path.c_str());
  KEEL_RETURN_IF_ERROR(encrypted_.EnableWithRandomKey(DirectoryOf(CopyPath())));
  const auto file = encrypted_.OpenAppendable(CopyPath(), OpenMode::kExisting);
  if (!file.ok()) return file.status().WithContext(name);
  Progress progress(terminal_, ProgressInBytes("received"));
  std::string buffer(kCopiedAtOnceBytes, '\0');
  for (uint64_t offset = 0;;) {
    KEEL_ASSIGN_OR_RETURN(const size_t size, read(offset, buffer));
    const Status written =
        size == 0 ? (*file)->Close() : (*file)->Append(std::string_view(buffer).substr(0, size));
    if (!written.ok()) return written.WithContext(name);
    if (size == 0) return {};
    progress.Update(offset += size);
  }
}

}  // namespace keel::ctl
