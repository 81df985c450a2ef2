#include "net/send_batch.h"

#include <dlfcn.h>
#include <liburing.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>

#include "base/check.h"

namespace keel::net {

// An io_uring, and the functions of liburing that its header does not define.
class SendBatch::Ring {
 public:
  Ring() = default;
  Ring(const Ring&) = delete;
  Ring& operator=(const Ring&) = delete;
  ~Ring() {
    if (is_open_) queue_exit_(&ring_);
  }

  Status Open() {
    void* const library = ::dlopen("liburing.so.2", RTLD_NOW);  // stays loaded
    if (library == nullptr || !Load(library, "io_uring_queue_init", &queue_init_) ||
        !Load(library, "io_uring_submit_and_wait", &submit_and_wait_) ||
        !Load(library, "io_uring_queue_exit", &queue_exit_)) {
      return Unavailable("cannot load liburing.so.2: install the package liburing2");
    }
    const int result = queue_init_(kSendsMax, &ring_, 0);
    is_open_ = result == 0;
    return is_open_ ? Status() : ErrnoStatus(-result, "io_uring_setup");
  }

  // Carries out the sends that have no result yet. After an error, those still without one
  // have not begun, and the ring must not be used again.
  Status Run(std::span<Send> sends) {
    unsigned count = 0;
    for (size_t i = 0; i < sends.size(); ++i) {
      if (sends[i].result.has_value()) continue;
      io_uring_sqe* const entry = io_uring_get_sqe(&ring_);
      io_uring_prep_send(entry, sends[i].descriptor, sends[i].bytes.data(), sends[i].bytes.size(),
                         kFlags);
      entry->user_data = i;
      ++count;
    }
    int result = 1;
    while (io_uring_cq_ready(&ring_) < count && (result > 0 || result == -EINTR)) {
      result = submit_and_wait_(&ring_, count);
    }
    const unsigned done = io_uring_cq_ready(&ring_);
    KEEL_CHECK(done + io_uring_sq_ready(&ring_) == count)
        << "io_uring has not finished a send that must not wait: use --io-uring=false";
    unsigned head = 0;
    const io_uring_cqe* completion = nullptr;
    io_uring_for_each_cqe(&ring_, head, completion) {
      sends[completion->user_data].result = completion->res;
    }
    io_uring_cq_advance(&ring_, done);
    return done == count ? Status() : ErrnoStatus(-result, "io_uring_enter");
  }

  static constexpr int kFlags = MSG_DONTWAIT | MSG_NOSIGNAL;

 private:
  template <class Function>
  static bool Load(void* library, const char* name, Function** function) {
    *function = reinterpret_cast<Function*>(::dlsym(library, name));
    return *function != nullptr;
  }

  decltype(&io_uring_queue_init) queue_init_ = nullptr;
  decltype(&io_uring_submit_and_wait) submit_and_wait_ = nullptr;
  decltype(&io_uring_queue_exit) queue_exit_ = nullptr;
  io_uring ring_{};
  bool is_open_ = false;
};

SendBatch::SendBatch() = default;

SendBatch::~SendBatch() = default;

Status SendBatch::Open(size_t direct_sends) {
  auto ring = std::make_unique<Ring>();
  KEEL_RETURN_IF_ERROR(ring->Open());
  // A kernel with IORING_OP_SEND returns EBADF, and an older one EINVAL.
  Send trial{.bytes = "x"};
  KEEL_RETURN_IF_ERROR(ring->Run({&trial, 1}));
  if (trial.result != -EBADF) return Unavailable("this kernel's io_uring cannot send");
  ring_ = std::move(ring);
  direct_sends_ = direct_sends_left_ = direct_sends;
  bytes_.reserve(kSendsMax * kSendBytesMax);
  return {};
}

std::optional<size_t> SendBatch::Add(Sender* sender, int descriptor,
                                     std::span<const std::string_view> spans) {
  if (ring_ == nullptr || sends_.size() == kSendsMax) return std::nullopt;
  if (direct_sends_left_ > 0) {
    --direct_sends_left_;
    return std::nullopt;
  }
  size_t size_bytes = 0;
  for (const std::string_view span : spans) size_bytes += span.size();
  if (size_bytes > kSendBytesMax) return std::nullopt;
  const size_t offset = bytes_.size();
  for (const std::string_view span : spans) bytes_ += span;
  sends_.push_back({sender, descriptor, std::string_view(bytes_).substr(offset)});
  return sends_.size() - 1;
}

size_t SendBatch::Finish(size_t position) {
  Send& send = sends_[position];
  send.sender = nullptr;
  if (!send.result.has_value()) {
    send.result = static_cast<int>(
        ::send(send.descriptor, send.bytes.data(), send.bytes.size(), Ring::kFlags));
  }
  return static_cast<size_t>(std::max(*send.result, 0));
}

void SendBatch::Submit() {
  if (!sends_.empty() && !ring_->Run(sends_).ok()) ring_.reset();
  // The loop may sleep after this call, so a sender that writes again must do it by itself.
  direct_sends_left_ = SIZE_MAX;
  for (const Send& send : sends_) {
    if (send.sender != nullptr) send.sender->OnSent();
  }
  sends_.clear();
  bytes_.clear();
  direct_sends_left_ = direct_sends_;
}

}  // namespace keel::net
