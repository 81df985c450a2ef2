// Tests when the client calls a member silent, and what its probes cost, in simulated time.
#include "client/cpp/core/silence_detector.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "tests/unit/net/manual_executor.h"

namespace keel {
namespace {

class SilenceDetectorTest : public testing::Test {
 protected:
  using Message = SilenceDetector::Message;
  static constexpr uint64_t kNeverMs = 1'000'000'000;
  struct Peer {
    // It holds all probes until this time.
    uint64_t answers_from_ms = 0;
    uint64_t latency_ms = 1;
    Status status;
    uint64_t probes = 0;
  };

  class PeerChannel final : public net::Channel {
   public:
    PeerChannel(net::ManualExecutor* executor, Peer* peer) : executor_(executor), peer_(peer) {}
    net::ClientCallId Start(net::CallOptions options,
                            std::unique_ptr<net::CallObserver> observer) override {
      ++peer_->probes;
      const uint64_t now_us = executor_->MonotonicUs();
      const uint64_t took_us =
          std::max(now_us, peer_->answers_from_ms * 1000) - now_us + peer_->latency_ms * 1000;
      const Status status = took_us > options.timeout_us ? DeadlineExceeded("late") : peer_->status;
      executor_->PostAfter(std::min(took_us, options.timeout_us),
                           [status, observer = std::move(observer)] {
                             (void)observer->OnMessage("");
                             observer->OnDone(status, {});
                           });
      return net::ClientCallId(1);
    }
    net::WriteResult Write(net::ClientCallId /*call*/, Payload /*message*/) override {
      return net::WriteResult::kMore;
    }
    void CloseWrites(net::ClientCallId /*call*/) override {}
    void Cancel(net::ClientCallId /*call*/) override {}
    void ResumeReads(net::ClientCallId /*call*/) override {}

   private:
    net::ManualExecutor* const executor_;
    Peer* const peer_;
  };

  // The client's clock, which jumps while its process is paused.
  struct PausingClock final : Clock {
    explicit PausingClock(const Clock* of) : base(of) {}
    [[nodiscard]] uint64_t MonotonicUs() const override { return base->MonotonicUs() + paused_us; }
    [[nodiscard]] uint64_t WallUs() const override { return MonotonicUs(); }
    const Clock* const base;
    uint64_t paused_us = 0;
  };

  SilenceDetectorTest() {
    EXPECT_TRUE(pool_.AddSeeds().ok());
    PassMs(10'000);
  }

  [[nodiscard]] EndpointPool::Endpoint* At(size_t member) {
    return pool_.endpoints()[member].get();
  }
  [[nodiscard]] uint64_t NowMs() const { return executor_.MonotonicUs() / 1000; }
  void PassMs(uint64_t ms) { executor_.Pass(ms * 1000); }
  // Starts a call at member 0, which waits until the test clears call_us_.
  void StartCall() {
    call_us_ = executor_.MonotonicUs();
    detector_.OnCallStarted(call_us_);
  }
  bool CheckCalls() {
    const bool is_waiting = call_us_ != 0 && !At(0)->silent;
    if (is_waiting && executor_.MonotonicUs() >= call_us_ + 50'000) {
      detector_.OnLateCall(At(0), call_us_);
    }
    return is_waiting;
  }
  void Watch(const void* watch, uint32_t earlier_moves = 0) {
    detector_.AddWatch(At(0), watch, earlier_moves, [this] { ++moves_; });
  }
  void RepeatForMs(uint64_t ms, uint64_t gap_ms, const std::function<void()>& step) {
    for (const uint64_t end_ms = NowMs() + ms; NowMs() < end_ms; PassMs(gap_ms)) step();
  }
  [[nodiscard]] std::string Silent() {
    std::string names;
    for (size_t i = 0; i < peers_.size(); ++i) names += At(i)->silent ? std::to_string(i) : "";
    return names;
  }

  std::array<Peer, 4> peers_;
  uint64_t call_us_ = 0;
  int moves_ = 0;
  int changes_ = 0;
  const Options options_{.endpoints = {"m0:1", "m1:1", "m2:1", "m3:1"}};
  net::ManualExecutor executor_;
  PausingClock clock_{&executor_};
  Hedging hedging_{{.delay_us_min = 50'000}};
  EndpointPool pool_{{.options = &options_,
                      .executor = &executor_,
                      .clock = &executor_,
                      .make_channel = [this](const std::string& name) {
                        return std::make_unique<PeerChannel>(
                            &executor_, &peers_.at(static_cast<size_t>(name[1] - '0')));
                      }}};
  SilenceDetector detector_{{.pool = &pool_,
                             .hedging = &hedging_,
                             .executor = &executor_,
                             .clock = &clock_,
                             .watch_probe_us = 400'000,
                             .credentials = [] { return net::Metadata(); },
                             .check_calls = [this] { return CheckCalls(); },
                             .on_change = [this] { ++changes_; },
                             .on_refusal = [](const Status& /*status*/) {}}};
};

TEST_F(SilenceDetectorTest, AFollowerIsSilentSoonAfterACallIsLate) {
  peers_[0].answers_from_ms = kNeverMs;
  StartCall();
  PassMs(100);
  EXPECT_EQ(Silent(), "");
  PassMs(50);
  EXPECT_EQ(Silent(), "0");
}

TEST_F(SilenceDetectorTest, TheSuspicionOutlastsTheCall) {
  peers_[0].answers_from_ms = kNeverMs;
  StartCall();
  PassMs(60);
  call_us_ = 0;
  PassMs(90);
  EXPECT_EQ(Silent(), "0");
}

TEST_F(SilenceDetectorTest, AWholeMinorityIsSilentOnceTheOthersHaveANewLeader) {
  peers_[0].answers_from_ms = peers_[1].answers_from_ms = kNeverMs;
  peers_[2].answers_from_ms = peers_[3].answers_from_ms = NowMs() + 300;
  StartCall();
  PassMs(300);
  EXPECT_EQ(Silent(), "");
  PassMs(30);
  EXPECT_EQ(Silent(), "01");
}

TEST_F(SilenceDetectorTest, ANeedlessElectionSilencesNobody) {
  for (Peer& peer : peers_) peer.answers_from_ms = NowMs() + 300;
  peers_[0].answers_from_ms += 20;
  Watch(this);
  StartCall();
  PassMs(5'000);
  EXPECT_EQ(changes_ + moves_, 0);
}

TEST_F(SilenceDetectorTest, ADistantMemberGetsMoreTime) {
  peers_[0].latency_ms = 300;
  At(0)->round_trip_us = 150'000;
  Watch(this);
  PassMs(5'000);
  EXPECT_EQ(changes_ + moves_, 0);
}

TEST_F(SilenceDetectorTest, APausedClientDoesNotBlameAMember) {
  peers_[0].latency_ms = 76;
  StartCall();
  PassMs(110);
  // The timer for the verdict is due before the client has read the answer.
  peers_[0].latency_ms = 1;
  clock_.paused_us = 1'000'000;
  PassMs(1'000);
  EXPECT_EQ(changes_, 0);
}

TEST_F(SilenceDetectorTest, ALongCallCostsFewProbesAndNoneAtOtherMembers) {
  StartCall();
  PassMs(10'000);
  EXPECT_EQ(changes_, 0);
  EXPECT_EQ(peers_[0].probes, 25U);
  EXPECT_EQ(peers_[1].probes, 0U);
}

TEST_F(SilenceDetectorTest, IdleWatchesShareTheirProbesAndMoveTogether) {
  for (const Peer& watch : peers_) Watch(&watch);
  detector_.RemoveWatch(At(0), peers_.data());
  PassMs(10'000 + 30);
  EXPECT_EQ(peers_[0].probes, 26U);
  EXPECT_EQ(peers_[1].probes, 0U);
  // This is the worst moment: a probe has just been answered.
  peers_[0].answers_from_ms = kNeverMs;
  PassMs(500);
  EXPECT_EQ(moves_, 3);
}

TEST_F(SilenceDetectorTest, AMemberThatKeepsSayingNoLeaderLosesItsWatches) {
  peers_[0].status = Unavailable("etcdserver: no leader");
  Watch(this);
  PassMs(150);
  EXPECT_EQ(moves_, 1);
}

TEST_F(SilenceDetectorTest, AMemberComesBackOnlyWhenItAnswersInTime) {
  peers_[0].latency_ms = 1'500;
  StartCall();
  for (int i = 0; i < 20; ++i) {
    PassMs(200);
    detector_.OnCallStarted(executor_.MonotonicUs());
    EXPECT_EQ(Silent(), "0");
  }
  call_us_ = 0;
  peers_[0].latency_ms = 1;
  PassMs(2'000);
  detector_.OnCallStarted(executor_.MonotonicUs());
  PassMs(50);
  EXPECT_EQ(Silent(), "");
  EXPECT_EQ(changes_, 2);
}

TEST_F(SilenceDetectorTest, AMemberIsSilentOnlyWhenItsLargeReplyStopsArriving) {
  peers_[0].answers_from_ms = kNeverMs;
  StartCall();
  RepeatForMs(30'000, 300, [&] { detector_.OnReplyData(At(0), call_us_, Message::kPartial); });
  EXPECT_EQ(Silent(), "");
  EXPECT_TRUE(detector_.IsTransferring(At(0)));
  PassMs(250);
  EXPECT_EQ(Silent(), "0");
  EXPECT_FALSE(detector_.IsTransferring(At(0)));
}

TEST_F(SilenceDetectorTest, OnlyRepliesThatAreAheadOfTheProbeGiveItMoreTime) {
  peers_[0].answers_from_ms = kNeverMs;
  StartCall();
  RepeatForMs(1'000, 10, [&] { detector_.OnReplyData(At(0), call_us_, Message::kComplete); });
  EXPECT_EQ(Silent(), "");
  // A member that is cut off from its peers still serves serializable reads.
  RepeatForMs(100, 10, [&] { detector_.OnReplyData(At(0), NowMs() * 1000, Message::kPartial); });
  EXPECT_EQ(Silent(), "0");
}

TEST_F(SilenceDetectorTest, AWatchStaysWhileALargeEventArrives) {
  peers_[0].answers_from_ms = NowMs() + 30'000;
  Watch(this);
  RepeatForMs(30'000, 300, [&] { detector_.OnStreamData(At(0), Message::kPartial); });
  detector_.OnStreamData(At(0), Message::kComplete);
  PassMs(1'000);
  EXPECT_EQ(changes_ + moves_, 0);
}

TEST_F(SilenceDetectorTest, ASteadyStreamOfEventsGivesTheProbeUpToTwoSeconds) {
  peers_[0].answers_from_ms = kNeverMs;
  Watch(this);
  const auto event = [&] { detector_.OnStreamData(At(0), Message::kComplete); };
  RepeatForMs(2'000, 10, event);
  EXPECT_EQ(moves_, 0);
  RepeatForMs(150, 10, event);
  EXPECT_EQ(moves_, 1);
}

TEST_F(SilenceDetectorTest, OnlyLargeRequestsThatAreAheadOfTheProbeGiveItMoreTime) {
  peers_[0].answers_from_ms = kNeverMs;
  At(0)->upload_bytes = 100'000;
  StartCall();
  PassMs(900);
  EXPECT_EQ(Silent(), "");
  At(0)->upload_bytes *= 10;
  PassMs(50);
  EXPECT_EQ(Silent(), "0");
}

TEST_F(SilenceDetectorTest, AWatchThatKeepsMovingWithoutProgressStaysLongerEachTime) {
  peers_[0].answers_from_ms = kNeverMs;
  const uint64_t opened_ms = NowMs();
  for (uint32_t moves = 0; moves < peers_.size(); ++moves) Watch(&peers_.at(moves), moves * 2);
  PassMs(150);
  EXPECT_EQ(moves_, 1);
  for (const uint64_t stay_ms : {500U, 2'000U, 8'000U}) {
    const int before = moves_;
    PassMs(opened_ms + stay_ms - 1 - NowMs());
    EXPECT_EQ(moves_, before);
    PassMs(500);
    EXPECT_EQ(moves_, before + 1);
  }
}

TEST_F(SilenceDetectorTest, ProbingEndsWithTheLastCallEvenIfNobodyAnswers) {
  for (Peer& peer : peers_) peer.answers_from_ms = kNeverMs;
  StartCall();
  PassMs(1'000);
  call_us_ = 0;
  PassMs(20'000);
  EXPECT_EQ(changes_, 0);
  EXPECT_EQ(executor_.timers(), 0U);
}

}  // namespace
}  // namespace keel
