#include "net/epoll_set.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"

namespace keel::net {
namespace {

// One end of a socket pair, which is in the set. The test uses the other end.
class End final : public EpollSet::Member {
 public:
  explicit End(EpollSet* set) : set_(set) {
    std::array<int, 2> pair{};
    KEEL_CHECK(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair.data()) == 0);
    here_ = pair[0];
    there_ = pair[1];
    id_ = set_->Add(here_, this);
  }
  ~End() override {
    Remove();
    HangUp();
  }

  void OnReady(EpollSet::Event event) override {
    received.push_back(event);
    if (on_ready) on_ready(event);
  }

  void WaitFor(uint32_t events) { set_->WaitFor(id_, events); }
  void Remove() {
    if (here_ < 0) return;
    set_->Remove(id_);
    ::close(std::exchange(here_, -1));
  }
  void HangUp() {
    if (there_ >= 0) ::close(std::exchange(there_, -1));
  }
  void Send() const { KEEL_CHECK(::write(there_, "x", 1) == 1); }
  void Receive() const {
    char byte = 0;
    KEEL_CHECK(::read(here_, &byte, 1) == 1);
  }
  // Writes until the socket is full.
  void Fill() const {
    const std::string bytes(64 * 1024, 'x');
    while (::write(here_, bytes.data(), bytes.size()) > 0) continue;
  }
  void Drain() const {
    std::array<char, 64 * 1024> bytes{};
    while (::read(there_, bytes.data(), bytes.size()) > 0) continue;
  }

  std::vector<EpollSet::Event> received;
  std::function<void(EpollSet::Event)> on_ready;

 private:
  EpollSet* const set_;
  int here_ = -1;
  int there_ = -1;
  EpollSet::Id id_;
};

class EpollSetTest : public testing::Test {
 protected:
  // Returns the number of turns that the loop ran. A set that stays ready would never stop.
  size_t Turn() {
    size_t turns = 0;
    for (; turns < 100 && set_.Poll(/*may_block=*/false); ++turns) set_.NotifyReady();
    return turns;
  }

  EpollSet set_;
};

using Events = std::vector<EpollSet::Event>;

TEST_F(EpollSetTest, NotifiesOncePerWait) {
  End end(&set_);
  end.WaitFor(EpollSet::kReadable);
  Turn();
  EXPECT_EQ(end.received, Events());
  end.Send();
  Turn();
  Turn();
  EXPECT_EQ(end.received, Events({EpollSet::kReadable}));
  end.WaitFor(EpollSet::kReadable);
  Turn();
  EXPECT_EQ(end.received, Events({EpollSet::kReadable, EpollSet::kReadable}))
      << "the byte was not read";
}

TEST_F(EpollSetTest, EventsThatNobodyWaitsForDoNotKeepTheLoopBusy) {
  End end(&set_);
  end.WaitFor(EpollSet::kReadable | EpollSet::kWritable);
  end.Send();
  Turn();
  EXPECT_EQ(end.received, Events({EpollSet::kWritable, EpollSet::kReadable}));
  EXPECT_LT(Turn(), 5u);
  EXPECT_EQ(Turn(), 0u);
  end.HangUp();
  EXPECT_LT(Turn(), 5u);
  EXPECT_EQ(Turn(), 0u) << "a broken socket must not keep the loop busy either";
}

TEST_F(EpollSetTest, AMemberThatWaitsAgainAtOnceGetsTheNextEvent) {
  End end(&set_);
  end.on_ready = [&end](EpollSet::Event) {
    end.Receive();
    end.WaitFor(EpollSet::kReadable);
  };
  end.WaitFor(EpollSet::kReadable);
  for (size_t sent = 1; sent <= 3; ++sent) {
    end.Send();
    Turn();
    EXPECT_EQ(end.received.size(), sent);
    EXPECT_EQ(Turn(), 0u);
  }
}

TEST_F(EpollSetTest, NotifiesWhenTheSocketHasRoomAgain) {
  End end(&set_);
  end.Fill();
  end.WaitFor(EpollSet::kReadable | EpollSet::kWritable);
  Turn();
  EXPECT_EQ(end.received, Events());
  end.Drain();
  Turn();
  EXPECT_EQ(end.received, Events({EpollSet::kWritable}));
  end.Send();
  Turn();
  EXPECT_EQ(end.received, Events({EpollSet::kWritable, EpollSet::kReadable}));
}

TEST_F(EpollSetTest, AMemberThatWaitsAfterAHangUpIsNotified) {
  End end(&set_);
  end.HangUp();
  Turn();
  EXPECT_EQ(end.received, Events());
  end.WaitFor(EpollSet::kReadable);
  Turn();
  EXPECT_EQ(end.received, Events({EpollSet::kReadable}));
}

TEST_F(EpollSetTest, ARemovedMemberIsNotNotified) {
  auto first = std::make_unique<End>(&set_);
  auto second = std::make_unique<End>(&set_);
  // Both are ready in the same turn, and the first one to be notified destroys the other.
  size_t notified = 0;
  first->on_ready = [&](EpollSet::Event) {
    ++notified;
    second.reset();
  };
  second->on_ready = [&](EpollSet::Event) {
    ++notified;
    first.reset();
  };
  first->WaitFor(EpollSet::kReadable);
  second->WaitFor(EpollSet::kReadable);
  first->Send();
  second->Send();
  Turn();
  EXPECT_EQ(notified, 1u);
}

TEST_F(EpollSetTest, ANewMemberDoesNotGetTheEventsOfARemovedOne) {
  End leaver(&set_);
  std::unique_ptr<End> newcomer;
  // The socket is ready for both events, and its member removes itself at the first one.
  leaver.WaitFor(EpollSet::kReadable | EpollSet::kWritable);
  leaver.Send();
  leaver.on_ready = [&](EpollSet::Event) {
    leaver.Remove();
    newcomer = std::make_unique<End>(&set_);
    newcomer->WaitFor(EpollSet::kReadable);
  };
  Turn();
  ASSERT_NE(newcomer, nullptr);
  EXPECT_EQ(leaver.received.size(), 1u);
  EXPECT_EQ(newcomer->received, Events());
}

TEST_F(EpollSetTest, EachWakeAndEachTimerEndsOnePoll) {
  for (int round = 0; round < 3; ++round) {
    set_.Wake();
    EXPECT_EQ(Turn(), 1u);
    set_.SetTimer(1);
    EXPECT_TRUE(set_.has_timer());
    EXPECT_TRUE(set_.Poll(/*may_block=*/true));
    set_.NotifyReady();
    EXPECT_FALSE(set_.has_timer());
    EXPECT_EQ(Turn(), 0u);
  }
}

TEST_F(EpollSetTest, NotifiesMoreMembersThanFitInOneTurn) {
  std::vector<std::unique_ptr<End>> ends;
  for (int i = 0; i < 300; ++i) {
    End& end = *ends.emplace_back(std::make_unique<End>(&set_));
    end.WaitFor(EpollSet::kReadable);
    end.Send();
  }
  Turn();
  for (const auto& end : ends) EXPECT_EQ(end->received.size(), 1u);
}

}  // namespace
}  // namespace keel::net
