// Finds slow unary calls and the stages in which they spend their time. Each slow call is counted
// and written to the log as one line, up to a limit of lines per second.
//
// A Trace belongs to one call. The role that currently handles the call writes to it: it records
// the end of each stage, and the trace is formatted only if the call turns out to be slow. Of the
// client's data, a trace keeps only the first bytes of a key. Any thread may use SlowRequests.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/log_event.h"
#include "base/mutex.h"
#include "base/status.h"
#include "server/node/linearizable_reads.h"
#include "server/node/messages/outcome.h"

namespace keel::server_api {

struct SlowRequestRecord {
  std::string_view method;
  Code code = Code::kOk;
  uint64_t wall_ms = 0;  // when the call ended
  uint64_t took_ms = 0;
  std::string key;  // its first bytes
  bool key_is_cut = false;
  std::vector<std::pair<std::string_view, uint64_t>> stages;  // names and durations
};

class Trace {
 public:
  // The stages of a call, in order. Each call has some of them.
  enum class Stage : uint8_t {
    kQueue,   // until the node takes the request from its queue
    kLeader,  // held because there is no leader or the leader is being changed
    kCommit,  // from the proposal until this node knows that it is committed
    kIndex,   // until a majority has confirmed the index for a linearizable read
    kApply,   // until the entry is applied
    kRead,    // waiting for a thread that may block, and reading
  };
  static constexpr size_t kStages = 6;
  static constexpr std::array<std::string_view, kStages> kStageNames = {"queue", "leader", "commit",
                                                                        "index", "apply",  "read"};
  static constexpr size_t kKeyBytesMax = 32;

  Trace(std::string_view method, uint64_t began_ms) : method_(method), began_ms_(began_ms) {}

  void SetKey(std::string_view key);
  // Records the stages of a proposal. If it was not applied, its current stage ended at `now_ms`.
  void Note(const node::ProposalTimes& times, uint64_t now_ms);
  void Note(const node::ReadTimes& times);
  void NoteEnd(Stage stage, uint64_t now_ms) { ended_ms_[static_cast<size_t>(stage)] = now_ms; }

  [[nodiscard]] uint64_t began_ms() const { return began_ms_; }
  // Returns 0 if the call did not reach the stage.
  [[nodiscard]] uint64_t ended_ms(size_t stage) const { return ended_ms_[stage]; }
  [[nodiscard]] SlowRequestRecord ToRecord(uint64_t now_ms, Code code) const;
  // Returns the event slow_request, with the duration of each stage.
  [[nodiscard]] LogEvent ToEvent(uint64_t now_ms, Code code) const;

 private:
  std::string_view method_;  // points to a string that outlives the call
  uint64_t began_ms_ = 0;
  std::array<uint64_t, kStages> ended_ms_{};  // 0: the call did not reach this stage
  std::array<char, kKeyBytesMax> key_{};
  uint8_t key_bytes_ = 0;
  bool key_is_cut_ = false;
};

class SlowRequests {
 public:
  struct Options {
    uint64_t threshold_ms = 0;  // 0: no request counts as slow
    uint64_t lines_per_s_max = 10;
    std::function<void(const LogEvent& event)> log;  // must not block; may be null
    const Clock* clock = nullptr;                    // for the times of recent(); may be null
  };
  explicit SlowRequests(Options options) : options_(std::move(options)) {}

  [[nodiscard]] bool is_on() const { return options_.threshold_ms != 0; }
  // Lines beyond the limit are omitted; the next line says how many were.
  void OnAnswered(const Trace& trace, uint64_t now_ms, Code code) {
    if (now_ms >= trace.began_ms() + options_.threshold_ms) Log(trace, now_ms, code);
  }
  [[nodiscard]] uint64_t count() const { return count_; }
  // The calls that were logged last, oldest first.
  [[nodiscard]] std::deque<SlowRequestRecord> recent() const;

 private:
  static constexpr size_t kRecentMax = 50;

  void Log(const Trace& trace, uint64_t now_ms, Code code);

  const Options options_;
  std::atomic<uint64_t> count_ = 0;
  mutable Mutex mutex_;
  uint64_t second_began_ms_ KEEL_GUARDED_BY(mutex_) = 0;
  uint64_t lines_ KEEL_GUARDED_BY(mutex_) = 0;  // lines written in the current second
  uint64_t left_out_ KEEL_GUARDED_BY(mutex_) = 0;
  std::deque<SlowRequestRecord> recent_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
