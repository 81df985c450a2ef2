#include "base/fs/posix_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/file_system.h"

namespace keel {

namespace {

// Repeats a system call for as long as a signal interrupts it.
template <class Call>
auto Uninterrupted(const Call& call) {
  auto result = call();
  while (result < 0 && errno == EINTR) result = call();
  return result;
}

iovec VectorOf(std::string_view piece) {
  // writev takes non-const pointers but only reads the bytes.
  return {const_cast<char*>(piece.data()), piece.size()};
}

// Writes that bypass the page cache need an aligned buffer. The array is not const, because a const
// array would occupy space in the program file.
alignas(kFilePageBytes) std::array<char, 256 * 1024> zeros = {};

// Drops the first `written` bytes from the vectors.
void Advance(std::vector<iovec>* vectors, size_t* first, size_t written) {
  while (*first < vectors->size() && written >= (*vectors)[*first].iov_len) {
    written -= (*vectors)[*first].iov_len;
    ++*first;
  }
  if (written == 0) return;
  iovec& partial = (*vectors)[*first];
  partial.iov_base = static_cast<char*>(partial.iov_base) + written;
  partial.iov_len -= written;
}

}  // namespace

Result<PosixFile> PosixFile::Open(const std::string& path, const OpenOptions& options) {
  const int descriptor =
      Uninterrupted([&] { return ::open(path.c_str(), options.flags | O_CLOEXEC, options.mode); });
  if (descriptor < 0) return ErrnoStatus(errno, "open " + path);
  return PosixFile(descriptor, path);
}

PosixFile::PosixFile(PosixFile&& other) noexcept
    : descriptor_(std::exchange(other.descriptor_, -1)), path_(std::move(other.path_)) {}

PosixFile& PosixFile::operator=(PosixFile&& other) noexcept {
  std::swap(descriptor_, other.descriptor_);
  std::swap(path_, other.path_);
  return *this;
}

PosixFile::~PosixFile() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

Status PosixFile::Failure(std::string_view call) const {
  return ErrnoStatus(errno, std::string(call) + " " + path_);
}

Result<size_t> PosixFile::ReadAt(uint64_t offset, std::span<char> buffer) const {
  size_t done = 0;
  while (done < buffer.size()) {
    const ssize_t count = Uninterrupted([&] {
      return ::pread(descriptor_, buffer.data() + done, buffer.size() - done,
                     static_cast<off_t>(offset + done));
    });
    if (count < 0) return Failure("read");
    if (count == 0) break;
    done += static_cast<size_t>(count);
  }
  return done;
}

// A miss also makes the kernel start the read, so the misses of many callers overlap.
Result<size_t> PosixFile::ReadCachedAt(uint64_t offset, std::span<char> buffer) const {
  const iovec vector{buffer.data(), buffer.size()};
  const ssize_t count = ::preadv2(descriptor_, &vector, 1, static_cast<off_t>(offset), RWF_NOWAIT);
  if (count == static_cast<ssize_t>(buffer.size())) return buffer.size();
  // Some file systems cannot tell what is cached.
  if (count < 0 && errno != EAGAIN) return ReadAt(offset, buffer);
  return Unavailable("the bytes are not cached");
}

Status PosixFile::WriteAt(uint64_t offset, std::span<const std::string_view> pieces) {
  std::vector<iovec> vectors;
  vectors.reserve(pieces.size());
  for (std::string_view piece : pieces) {
    if (!piece.empty()) vectors.push_back(VectorOf(piece));
  }
  size_t first = 0;
  while (first < vectors.size()) {
    const size_t count = std::min<size_t>(vectors.size() - first, IOV_MAX);
    const ssize_t written = Uninterrupted([&] {
      return ::pwritev(descriptor_, &vectors[first], static_cast<int>(count),
                       static_cast<off_t>(offset));
    });
    if (written < 0) return Failure("write");
    if (written == 0) return DataLoss("write " + path_ + ": the device accepted no bytes");
    offset += static_cast<uint64_t>(written);
    Advance(&vectors, &first, static_cast<size_t>(written));
  }
  return {};
}

Status PosixFile::Append(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written =
        Uninterrupted([&] { return ::write(descriptor_, bytes.data(), bytes.size()); });
    if (written < 0) return Failure("append");
    if (written == 0) return DataLoss("append " + path_ + ": the device accepted no bytes");
    bytes.remove_prefix(static_cast<size_t>(written));
  }
  return {};
}

Result<uint64_t> PosixFile::SizeBytes() const {
  struct stat facts = {};
  if (::fstat(descriptor_, &facts) != 0) return Failure("stat");
  return static_cast<uint64_t>(facts.st_size);
}

Status PosixFile::Preallocate(uint64_t size_bytes) {
  KEEL_ASSIGN_OR_RETURN(const uint64_t before_bytes, SizeBytes());
  if (size_bytes == 0) return {};
  const int failed =
      Uninterrupted([&] { return ::fallocate(descriptor_, 0, 0, static_cast<off_t>(size_bytes)); });
  Status status;
  if (failed != 0 && errno != EOPNOTSUPP) status = Failure("preallocate");
  if (failed != 0 && errno == EOPNOTSUPP) status = PutZeros(before_bytes, size_bytes);
  if (status.ok()) return {};
  // A disk that filled up half-way may have grown the file, so the old size is restored.
  KEEL_ASSIGN_OR_RETURN(const uint64_t after_bytes, SizeBytes());
  if (after_bytes != before_bytes) KEEL_RETURN_IF_ERROR(Truncate(before_bytes));
  return status;
}

Status PosixFile::WriteZeros(uint64_t offset, uint64_t size_bytes) {
  const int flags = ::fcntl(descriptor_, F_GETFL);
  const bool direct = flags >= 0 && ::fcntl(descriptor_, F_SETFL, flags | O_DIRECT) == 0;
  Status status = PutZeros(offset, offset + size_bytes);
  if (!direct) return status;
  if (::fcntl(descriptor_, F_SETFL, flags) != 0) return Failure("reset the flags of");
  // The device has larger blocks than kFilePageBytes, so the zeros go through the page cache.
  if (status.code() == Code::kInvalidArgument) status = PutZeros(offset, offset + size_bytes);
  return status;
}

Status PosixFile::PutZeros(uint64_t from, uint64_t to) {
  while (from < to) {
    const auto count = static_cast<size_t>(std::min<uint64_t>(to - from, zeros.size()));
    const std::string_view piece(zeros.data(), count);
    KEEL_RETURN_IF_ERROR(WriteAt(from, {&piece, 1}));
    from += count;
  }
  return {};
}

Status PosixFile::Truncate(uint64_t size_bytes) {
  const int failed =
      Uninterrupted([&] { return ::ftruncate(descriptor_, static_cast<off_t>(size_bytes)); });
  if (failed != 0) return Failure("truncate");
  return {};
}

Status PosixFile::SyncData() {
  // EINTR is not retried: no file system of Linux interrupts fdatasync, and a failed sync is final.
  if (::fdatasync(descriptor_) != 0) return Failure("fdatasync");
  return {};
}

Status PosixFile::SyncAll() {
  if (::fsync(descriptor_) != 0) return Failure("fsync");
  return {};
}

Status PosixFile::Close() {
  KEEL_CHECK(descriptor_ >= 0) << path_ << " is closed twice";
  // Linux closes the descriptor even when close returns EINTR. A second close could hit a
  // descriptor that another thread has just opened.
  const int failed = ::close(std::exchange(descriptor_, -1));
  if (failed != 0 && errno != EINTR) return Failure("close");
  return {};
}

}  // namespace keel
