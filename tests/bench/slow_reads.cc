// Shows a file at a second path, where each read takes longer. It needs root.
//
//   slow-reads MICROSECONDS FILE PATH
//
// PATH must be an existing file, and the program ends when it is unmounted. A loop device with
// direct I/O on PATH is a slow disk: the delay also applies to the kernel's read-ahead, and reads
// overlap as on an SSD. Writes are not delayed, and syncs do nothing.
//
// This is a FUSE file system whose root is the file, so it needs only five of FUSE's requests.
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <deque>
#include <span>
#include <string>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;

// The kernel holds further requests back until one of these has its reply.
constexpr uint16_t kParallelRequestsMax = 1024;
constexpr uint32_t kRequestBytesMax = 1 << 20;
constexpr uint32_t kPageBytes = 4096;

[[noreturn]] void Fail(const char* action) {
  std::perror(action);
  std::_Exit(1);
}

template <typename T>
T Decode(const std::byte* bytes) {
  T value;
  std::memcpy(&value, bytes, sizeof(value));
  return value;
}

class SlowFile {
 public:
  SlowFile(const char* path, std::chrono::microseconds delay) : delay_(delay) {
    file_ = ::open(path, O_RDWR | O_CLOEXEC);
    struct stat status{};
    if (file_ < 0 || ::fstat(file_, &status) != 0) Fail(path);
    const auto size_bytes = static_cast<size_t>(status.st_size);
    void* mapped = ::mmap(nullptr, size_bytes, PROT_READ, MAP_SHARED, file_, 0);
    if (mapped == MAP_FAILED) Fail(path);
    content_ = {static_cast<const std::byte*>(mapped), size_bytes};
  }

  // Returns when the path is unmounted.
  void Serve(const char* path) {
    fuse_ = ::open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fuse_ < 0) Fail("slow-reads: /dev/fuse");
    const std::string options = "rootmode=100000,user_id=0,group_id=0,fd=" + std::to_string(fuse_);
    if (::mount("slow-reads", path, "fuse", 0, options.c_str()) != 0) Fail("slow-reads: mount");
    std::vector<std::byte> request(kRequestBytesMax + kPageBytes);
    while (true) {
      for (; !reads_.empty() && reads_.front().due <= Clock::now(); reads_.pop_front()) {
        ReplyWithBytes(reads_.front().id, reads_.front().bytes);
      }
      if (::read(fuse_, request.data(), request.size()) > 0) {
        Handle(Decode<fuse_in_header>(request.data()), &request[sizeof(fuse_in_header)]);
      } else if (errno == EAGAIN) {
        AwaitWork();
      } else if (errno == ENODEV) {
        return;
      } else if (errno != EINTR && errno != ENOENT) {
        Fail("slow-reads: cannot read a request");
      }
    }
  }

 private:
  struct Read {
    Clock::time_point due;
    uint64_t id;
    std::span<const std::byte> bytes;
  };

  void AwaitWork() const {
    pollfd requests = {.fd = fuse_, .events = POLLIN, .revents = 0};
    const std::chrono::nanoseconds wait =
        reads_.empty() ? std::chrono::seconds(1) : reads_.front().due - Clock::now();
    const timespec timeout = {.tv_sec = 0,
                              .tv_nsec = std::clamp<int64_t>(wait.count(), 0, 999'999'999)};
    (void)::ppoll(&requests, 1, &timeout, nullptr);
  }

  void Handle(const fuse_in_header& header, const std::byte* body) {
    switch (header.opcode) {
      case FUSE_INIT: {
        fuse_init_out reply{};
        reply.major = FUSE_KERNEL_VERSION;
        reply.minor = FUSE_KERNEL_MINOR_VERSION;
        reply.flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES;
        reply.max_background = reply.congestion_threshold = kParallelRequestsMax;
        reply.max_write = kRequestBytesMax;
        reply.max_pages = kRequestBytesMax / kPageBytes;
        return Reply(header.unique, reply);
      }
      case FUSE_GETATTR: {
        fuse_attr_out reply{};
        reply.attr_valid = UINT32_MAX;
        reply.attr.ino = FUSE_ROOT_ID;
        reply.attr.mode = S_IFREG | S_IRUSR | S_IWUSR;
        reply.attr.nlink = 1;
        reply.attr.size = content_.size();
        return Reply(header.unique, reply);
      }
      case FUSE_OPEN:
        return Reply(header.unique, fuse_open_out{});
      case FUSE_READ: {
        const auto read = Decode<fuse_read_in>(body);
        const auto rest = content_.subspan(std::min<size_t>(read.offset, content_.size()));
        return reads_.push_back({.due = Clock::now() + delay_,
                                 .id = header.unique,
                                 .bytes = rest.first(std::min<size_t>(read.size, rest.size()))});
      }
      case FUSE_WRITE: {
        const auto write = Decode<fuse_write_in>(body);
        const ssize_t count =
            ::pwrite(file_, body + sizeof(write), write.size, static_cast<off_t>(write.offset));
        if (count < 0) return ReplyWithBytes(header.unique, {}, errno);
        return Reply(header.unique,
                     fuse_write_out{.size = static_cast<uint32_t>(count), .padding = 0});
      }
      default:
        return ReplyWithBytes(header.unique, {}, ENOSYS);
    }
  }

  template <typename T>
  void Reply(uint64_t id, const T& reply) const {
    ReplyWithBytes(id, std::as_bytes(std::span(&reply, 1)));
  }

  void ReplyWithBytes(uint64_t id, std::span<const std::byte> bytes, int error = 0) const {
    fuse_out_header header = {
        .len = static_cast<uint32_t>(sizeof(header) + bytes.size()), .error = -error, .unique = id};
    const std::array<iovec, 2> parts = {
        {{&header, sizeof(header)}, {const_cast<std::byte*>(bytes.data()), bytes.size()}}};
    // This fails for a request that was interrupted, or that expects no reply.
    [[maybe_unused]] const ssize_t count = ::writev(fuse_, parts.data(), parts.size());
  }

  const std::chrono::microseconds delay_;
  int file_ = -1;
  int fuse_ = -1;
  std::span<const std::byte> content_;
  std::deque<Read> reads_;  // All reads have the same delay, so the first one is due first.
};

}  // namespace

int main(int argc, char** argv) {
  const std::chrono::microseconds delay(argc != 4 ? 0 : std::strtol(argv[1], nullptr, 10));
  if (delay.count() <= 0) {
    (void)std::fputs("Usage: slow-reads MICROSECONDS FILE PATH\n", stderr);
    return 2;
  }
  // By default, Linux lets a timer expire 50 microseconds late.
  if (::prctl(PR_SET_TIMERSLACK, 1, 0, 0, 0) != 0) Fail("slow-reads: prctl");
  if (::prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) Fail("slow-reads: prctl");
  SlowFile(argv[2], delay).Serve(argv[3]);
  return 0;
}
