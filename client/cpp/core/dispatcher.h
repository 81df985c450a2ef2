// Serves all views of a client: sends each call to a suitable member, retries it where that is
// safe, and opens streams.
//
// Any thread may call Submit, Cancel and Post; everything else runs on the executor. Submit() never
// calls `done` itself, even if the call fails at once, except in a forked child. Each call ends
// exactly once: with its result, at its deadline, when it is cancelled, or when the client closes.
// core/outcome.h interprets the result of an attempt, core/pool.h picks the next member, and
// core/session.h numbers writes so that they take effect once. core/hedging.h and
// core/silence_detector.h decide when a call also goes to another member.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/prng.h"
#include "client/cpp/core/hedging.h"
#include "client/cpp/core/login.h"
#include "client/cpp/core/member_discovery.h"
#include "client/cpp/core/outcome.h"
#include "client/cpp/core/pool.h"
#include "client/cpp/core/raw.h"
#include "client/cpp/core/session.h"
#include "client/cpp/core/silence_detector.h"
#include "client/cpp/host/fork.h"
#include "client/cpp/host/observe.h"
#include "keel/client.h"
#include "net/io/event_loop.h"
#include "net/io/system_clock.h"
#include "net/rpc/channel.h"
#include "net/tls/client.h"

namespace keel {

// Limits a caller's duration to between 0 and ten years, so that sums with it cannot overflow.
[[nodiscard]] inline Milliseconds ClampDuration(Milliseconds duration) {
  return std::clamp<Milliseconds>(duration, Milliseconds(0), std::chrono::years(10));
}
[[nodiscard]] inline uint64_t ToUs(Milliseconds duration) {
  return static_cast<uint64_t>(ClampDuration(duration).count()) * 1000;
}
// A negative timeout has already passed, so it must not become 0, which means none.
[[nodiscard]] inline uint64_t ToTimeoutUs(Milliseconds timeout) {
  return timeout.count() < 0 ? 1 : ToUs(timeout);
}

// How long a healthy member may need for a call.
enum class Length : uint8_t {
  // About as long as for other calls, so the client hedges the call if it is late.
  kShort,
  // The time depends on the data. The call goes to another member only if the first one is silent.
  kLong,
  // Like kLong, and its attempts have no time limit of their own.
  kUnlimited,
};

struct CallSpec {
  // "/package.Service/Method". Callers whose string does not outlive the call set own_path instead.
  std::string_view path;
  std::string own_path;
  std::string request;
  Route route;
  Retry retry = Retry::kSafe;
  // Replaces Retry::kOnce if the client has no session.
  Retry retry_without_session = Retry::kSafe;
  // Limit for all attempts together; 0: none.
  uint64_t timeout_us = 0;
  Length length = Length::kShort;
  // The request lets the member wait this long, so each attempt gets that much more time.
  uint64_t wait_us = 0;
  // The client makes this call for operations that are already counted, so the limits on operations
  // do not apply to it.
  bool by_client = false;
  std::vector<std::pair<std::string, std::string>> metadata;
  std::string traceparent;
  // For the observer: whether a reply says that the conditions of a commit did not hold.
  bool (*shows_conflict)(const std::string& reply) = nullptr;
  // See View::is_abandoned.
  std::shared_ptr<const std::atomic<bool>> is_abandoned;
  // The call sends nothing, and succeeds at its timeout.
  bool is_pause = false;
  Done<Result<std::string>> done;
};

// One streaming call; see Dispatcher::OpenStream.
struct Stream {
  EndpointPool::Endpoint* endpoint = nullptr;
  net::Channel* channel = nullptr;
  net::ClientCallId call;
  // See EndpointPool::IsLastResort.
  bool is_last_resort = false;
};

class Dispatcher {
 public:
  explicit Dispatcher(Options options);
  Dispatcher(const Dispatcher&) = delete;
  Dispatcher& operator=(const Dispatcher&) = delete;
  // Requires that Close() has returned true.
  ~Dispatcher();

  // Ends all calls with CANCELLED, and all later ones too. Returns false if a pin is still held.
  [[nodiscard]] bool Close();
  // An object holds a pin for as long as it may use the dispatcher without being asked to.
  using Pin = std::shared_ptr<const void>;
  [[nodiscard]] Pin pin() const { return pins_.of_objects; }
  // A coroutine that waits when the client closes may go on to further calls. So this pin counts
  // even if the coroutine has dropped it by the end of Close().
  [[nodiscard]] Pin coroutine_pin() const { return pins_.of_coroutines; }
  // After Close(), it is a silent one, because the program may have freed what its own one uses.
  [[nodiscard]] const ClientObserver& observer() const;

  [[nodiscard]] const Options& options() const { return options_; }
  [[nodiscard]] const Status& status() const { return bad_options_; }
  [[nodiscard]] net::EventLoop& executor() { return *executor_; }
  [[nodiscard]] uint64_t NowUs() const { return clock_.MonotonicUs(); }

  // ---- any thread ----
  Operation Submit(CallSpec spec);
  // Like a call, a pause ends early when it is cancelled or the client closes.
  Operation Pause(Milliseconds time, Done<Status> done);
  void Cancel(uint64_t number);
  // Runs `task` on the executor: at once if the caller is on it, otherwise later. The task is
  // dropped if the client closes first.
  void Post(Task task);
  // Like Post(), but never runs the task at once. In a forked child, both drop it.
  void Defer(Task task);
  [[nodiscard]] bool IsCurrent() const;
  [[nodiscard]] const HomeProcess& process() const { return process_; }
  [[nodiscard]] std::vector<Client::Endpoint> Endpoints();
  // Until this time of NowUs, live configs and services start without waiting for the cluster.
  [[nodiscard]] std::atomic<uint64_t>& known_outage_end_us() { return known_outage_end_us_; }

  // ---- the executor ----
  [[nodiscard]] bool closing() const { return closing_; }
  [[nodiscard]] EndpointPool& pool() { return pool_; }
  [[nodiscard]] MemberDiscovery& member_discovery() { return member_discovery_; }
  [[nodiscard]] SilenceDetector& silence_detector() { return silence_detector_; }
  // Streams log in before they open; other calls do so by themselves.
  [[nodiscard]] Login& login() { return login_; }
  // Ends the running calls whose view has been abandoned.
  void EndAbandonedCalls();
  // The delay before retry number `attempt`, with jitter.
  [[nodiscard]] uint64_t BackoffUs(uint32_t attempt);
  // Starts a streaming call, which the caller must restart itself after a failure. The channel is
  // null if no member can be used now.
  [[nodiscard]] Stream OpenStream(const std::string& path, const Route& route,
                                  const EndpointPool::Endpoint* not_this,
                                  const std::vector<std::pair<std::string, std::string>>& metadata,
                                  std::unique_ptr<net::CallObserver> observer);
  // Calls `then` once Balance::kPickFirst has picked a member, or with an error if no member
  // replies.
  void AwaitMember(std::function<void(const Status&)> then);
  // Updates the pool with what the end of a stream says about its endpoint.
  void OnStreamEnd(EndpointPool::Endpoint* endpoint, const Status& status, bool never_sent);

 private:
  struct Call;
  struct Attempt;
  class AttemptObserver;
  using Calls = std::unordered_map<uint64_t, std::unique_ptr<Call>>;

  [[nodiscard]] Status OpenTls();
  [[nodiscard]] std::unique_ptr<net::Channel> MakeChannel(const std::string& name);
  [[nodiscard]] net::Metadata Credentials() const;
  void OnProbeRefused(const Status& status);
  void TakeInbox();
  void Begin(std::unique_ptr<Call> call);

  // ---- core/calls.cc: the attempts of one call ----
  void TryCall(Call* call);
  void StartAttempt(Call* call, EndpointPool::Endpoint* endpoint, uint64_t now_us);
  // Sends late calls to a further member where that is allowed. Returns whether any call is open.
  bool CheckLateCalls();
  [[nodiscard]] bool MayHedge(const Call& call);
  void SendToAnotherMember(Call* call, uint64_t now_us);
  void OnAttemptEnd(uint64_t number, uint32_t attempt, Outcome outcome, Status status,
                    std::string response);
  void NoteEnd(Call* call, const Attempt& attempt, const Status& status, bool never_sent);
  void OnFailure(Call* call, Outcome outcome, const Status& status);
  void OnUnknown(Call* call, const Status& status);
  void TryOnceMemberIsPicked(Call* call);
  void TryOnceLoggedIn(Call* call);
  void Authenticate(std::function<void(Status, std::string token)> done);
  void TryAgain(Call* call, const Status& reason, bool at_once);
  void TryAfter(Call* call, uint64_t wait_us);
  void GiveUp(Call* call);
  // Ends the call with this error, and says so if an attempt may have executed a write.
  void Fail(Call* call, const Status& status);
  void Finish(Call* call, Result<std::string> result);
  void Report(const Call& call, const Result<std::string>& result) const;
  void LogAttempt(const Call& call, const Attempt& attempt, const Status& failure) const;

  // ---- core/exactly_once.cc: writes that take effect once ----
  void AssignSequence(Call* call);
  void OpenSession();
  void ReleaseSequence(Call* call);
  void OnSessionFull(Call* call, const Status& status);
  void OnSessionGone(Call* call, const Status& status);
  void StartWaiting();
  void ExpireWaiting();
  void FailWaiting(const Status& status);

  void OnMemberPicked(const Status& status);
  void CloseAll();
  void AfterRounds(int rounds, Task task);

  const Options options_;
  const HomeProcess process_{};
  const net::SystemClock clock_;
  Prng prng_;
  Status bad_options_;
  std::atomic<uint64_t> last_number_ = 0;
  std::atomic<size_t> operations_ = 0;
  std::atomic<size_t> operations_bytes_ = 0;
  std::atomic<uint64_t> known_outage_end_us_ = 0;
  bool closing_ = false;
  std::atomic<bool> is_closed_ = false;
  struct Pins {
    Pin of_objects = std::make_shared<bool>();
    Pin of_coroutines = std::make_shared<bool>();
  };
  const Pins pins_{};

  // Submitted calls that the executor has not taken yet.
  Mutex inbox_mutex_;
  std::vector<std::unique_ptr<Call>> inbox_ KEEL_GUARDED_BY(inbox_mutex_);

  Calls calls_;
  // The failure of the last attempt of any call; OK if a member answered it. A call that times out
  // before its first attempt reports this failure.
  Status last_failure_;
  Session session_;
  Login login_;
  Hedging hedging_;
  // The callbacks of AwaitMember.
  std::vector<std::function<void(const Status&)>> waiting_for_member_;
  // Writes that wait for a session, or for room in it.
  std::deque<uint64_t> waiting_;
  TimerId waiting_timer_;
  bool starting_waiting_ = false;

  std::unique_ptr<net::tls::ContextSource> tls_contexts_;
  std::unique_ptr<net::tls::Client> tls_;
  std::unique_ptr<net::EventLoop> executor_;
  EndpointPool pool_;
  MemberDiscovery member_discovery_;
  SilenceDetector silence_detector_;
  std::thread thread_;
};

}  // namespace keel
