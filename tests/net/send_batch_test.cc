// Tests batched sends through TcpStreams on pairs of Unix sockets. Where the system has no
// io_uring, the same bytes must arrive without it.
#include "net/send_batch.h"

#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/io_uring.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <deque>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "base/check.h"
#include "net/epoll_set.h"
#include "net/tcp_stream.h"

namespace keel::net {
namespace {

bool KernelHasIoUring() {
  io_uring_params parameters{};
  const auto ring = static_cast<int>(::syscall(SYS_io_uring_setup, 1, &parameters));
  if (ring >= 0) ::close(ring);
  return ring >= 0 && (parameters.features & IORING_FEAT_RW_CUR_POS) != 0;  // Linux 5.6
}

// Makes a system call fail on this thread, as Docker does.
void Forbid(uint32_t system_call) {
  std::array<sock_filter, 4> rules = {{{BPF_LD | BPF_W | BPF_ABS, 0, 0, 0},
                                       {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, system_call},
                                       {BPF_RET | BPF_K, 0, 0, SECCOMP_RET_ERRNO | EPERM},
                                       {BPF_RET | BPF_K, 0, 0, SECCOMP_RET_ALLOW}}};
  const sock_fprog program{rules.size(), rules.data()};
  KEEL_CHECK(::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
  KEEL_CHECK(::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0);
}

// Writes to a stream as a Connection does, and holds the other end of its socket.
class Writer final : private StreamOwner {
 public:
  Writer(EpollSet* set, SendBatch* batch, std::array<int, 2> sockets = MakeSockets())
      : stream(set, batch, sockets[0]), peer_(sockets[1]) {
    stream.SetOwner(this);
    stream.AllowBatching();
  }
  ~Writer() override { ClosePeer(); }

  void Write(const std::string& bytes) {
    unsent += bytes;
    while (!unsent.empty() && !waits_ && failure.ok()) {
      const std::string_view span = unsent;
      const ByteStream::Outcome outcome = stream.Write({&span, 1});
      unsent.erase(0, outcome.bytes);
      failure = outcome.reason;
      waits_ = outcome.kind == ByteStream::Outcome::Kind::kWouldBlock;
      if (waits_) stream.WaitWritable();
    }
  }
  // Returns the bytes that have arrived since the last call.
  std::string Receive() {
    std::string bytes;
    std::array<char, 4096> buffer;
    for (ssize_t size = 0; (size = ::read(peer_, buffer.data(), buffer.size())) > 0;) {
      bytes.append(buffer.data(), static_cast<size_t>(size));
    }
    return bytes;
  }
  void ClosePeer() { ::close(std::exchange(peer_, -1)); }

  TcpStream stream;
  std::string unsent;
  Status failure;
  std::function<void()> on_writable;

 private:
  static std::array<int, 2> MakeSockets() {
    std::array<int, 2> pair{};
    KEEL_CHECK(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair.data()) == 0);
    return pair;
  }
  void OnReadable() override {}
  void OnWritable() override {
    waits_ = false;
    Write("");
    if (on_writable) on_writable();
  }

  int peer_;
  bool waits_ = false;
};

class SendBatchTest : public testing::Test {
 protected:
  void Open(size_t direct_sends = 0) {
    const Status opened = batch_.Open(direct_sends);
    ASSERT_EQ(opened.ok(), has_io_uring_) << opened;
  }
  Writer& Add() { return writers_.emplace_back(&set_, &batch_); }
  void TakeTurn() {
    set_.Poll(/*may_block=*/false);
    set_.NotifyReady();
    batch_.Submit();
  }

  const bool has_io_uring_ = KernelHasIoUring();
  EpollSet set_;
  SendBatch batch_;
  std::deque<Writer> writers_;
};

TEST_F(SendBatchTest, BatchesSmallWritesAfterTheFirstUntilItIsFull) {
  Open(/*direct_sends=*/2);
  while (writers_.size() < SendBatch::kSendsMax + 5) Add();
  const auto text = [](size_t i) {
    return std::to_string(i) + std::string(i == 3 ? SendBatch::kSendBytesMax : 1000, 'x');
  };
  for (int turn = 0; turn < 2; ++turn) {
    for (size_t i = 0; i < writers_.size(); ++i) {
      writers_[i].Write(text(i));
      const bool is_direct = i < 2 || i == 3 || i >= SendBatch::kSendsMax + 3;
      ASSERT_EQ(writers_[i].unsent.empty(), is_direct || !has_io_uring_) << i;
    }
    batch_.Submit();
    for (size_t i = 0; i < writers_.size(); ++i) {
      ASSERT_EQ(writers_[i].Receive(), text(i));
      ASSERT_EQ(writers_[i].unsent, "");
    }
  }
}

TEST_F(SendBatchTest, AFullSocketHoldsBackOnlyItsOwnWriter) {
  Open();
  Writer& slow = Add();
  Writer& fast = Add();
  std::string written;
  for (int i = 0; slow.unsent.size() < 100'000; ++i) {
    const std::string bytes = std::to_string(i) + std::string(900, 'x');
    written += bytes;
    slow.Write(bytes);
    fast.Write(bytes);
    TakeTurn();
    ASSERT_EQ(fast.Receive(), bytes);
  }
  std::string received;
  for (; !slow.unsent.empty(); TakeTurn()) received += slow.Receive();
  EXPECT_EQ(received + slow.Receive(), written);
}

TEST_F(SendBatchTest, CloseSendsTheWaitingBytesAndNoneReachTheNextSocket) {
  Open();
  Writer& closed = Add();
  closed.on_writable = [] { ADD_FAILURE() << "a closed stream has notified its owner"; };
  closed.Write("old");
  closed.stream.Close();
  Writer& next = Add();  // gets the same descriptor
  next.Write("new");
  batch_.Submit();
  EXPECT_EQ(closed.Receive(), "old");
  EXPECT_EQ(next.Receive(), "new");
}

TEST_F(SendBatchTest, ANotifiedWriterMayCloseAnotherAndWriteAgain) {
  Open();
  Writer& first = Add();
  Writer& second = Add();
  first.on_writable = [&] {
    second.stream.Close();
    first.Write(" again");
  };
  first.Write("first");
  second.Write("second");
  batch_.Submit();
  EXPECT_EQ(first.Receive(), has_io_uring_ ? "first again" : "first");
  EXPECT_EQ(second.Receive(), "second");
}

TEST_F(SendBatchTest, ReportsAClosedPeer) {
  Open();
  Writer& writer = Add();
  writer.ClosePeer();
  writer.Write("lost");
  batch_.Submit();
  EXPECT_EQ(writer.failure.message(), "sending: Broken pipe");
}

TEST_F(SendBatchTest, WorksWithoutIoUringIfTheSystemForbidsIt) {
  for (const uint32_t system_call : {SYS_io_uring_setup, SYS_io_uring_enter}) {
    std::thread([&] {
      Forbid(system_call);
      EXPECT_FALSE(batch_.Open(0).ok());
      Writer& writer = Add();
      writer.Write("direct");
      EXPECT_EQ(writer.Receive(), "direct");
    }).join();
  }
}

TEST_F(SendBatchTest, LosesNothingIfIoUringFailsLater) {
  std::thread([&] {
    Open();
    Writer& writer = Add();
    writer.Write("batched");
    Forbid(SYS_io_uring_enter);
    batch_.Submit();
    writer.Write(" direct");
    EXPECT_EQ(writer.Receive(), "batched direct");
  }).join();
}

}  // namespace
}  // namespace keel::net
