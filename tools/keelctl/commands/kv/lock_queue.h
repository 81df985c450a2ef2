// The common part of `lock` and `elect`. Both wait in a queue of keys, with a lease that this
// process keeps alive. The calls block the main thread.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <string_view>

#include "client/cpp/core/loss_monitor.h"
#include "keel/lease.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

inline constexpr std::chrono::milliseconds kQueuePollInterval(20);
// No timeout: the command waits for the lock as long as necessary.
inline constexpr Limits kForever = {.timeout_us = 0};

inline constexpr Flag kLibraryLayoutFlag = {
    "library-layout", 0, FlagKind::kSwitch, "false",
    "use the same keys as Keel's client libraries, instead of those of etcdctl"};
// Returns the name of the queue for the first argument. The two layouts do not exclude each other,
// so the user must choose if a library uses the name.
[[nodiscard]] Result<std::string> ChooseQueue(CommandContext& context);
[[nodiscard]] Result<pb::RangeResponse> ReadQueue(CommandContext& context, const std::string& queue,
                                                  int64_t limit);
void WarnOfKeyWithoutLease(CommandContext& context, const std::string& queue);
ExitCode FailInQueue(CommandContext& context, const Status& status, const std::string& queue);

// Grants a lease that is renewed until the object is destroyed, which revokes it.
[[nodiscard]] Result<keel::Lease> KeepLease(CommandContext& context, int64_t ttl_seconds);
[[nodiscard]] inline int64_t IdOf(const keel::Lease& lease) {
  return static_cast<int64_t>(lease.id().value());
}

// Knows whether this process still has the lock or the election that a reply has granted.
class QueueHolder {
 public:
  QueueHolder(CommandContext& context, const keel::Lease& lease, const std::string& key,
              const pb::ResponseHeader& granted)
      : lease_(lease),
        key_(key),
        monitor_(std::make_shared<keel::LossMonitor>(context.calls().client())) {
    monitor_->Start(key, Revision(static_cast<uint64_t>(granted.revision())),
                    keel::HomeCluster(granted.cluster_id()));
  }
  QueueHolder(const QueueHolder&) = delete;
  QueueHolder& operator=(const QueueHolder&) = delete;
  ~QueueHolder() { monitor_->Close(); }

  [[nodiscard]] bool alive() const { return lease_.alive() && !monitor_->is_lost(); }
  // Begins with etcdctl's message. A revocation may show first as the deletion of the key.
  [[nodiscard]] std::string DescribeLoss() const {
    if (!lease_.alive()) return "session expired";
    return "session expired: the key " + Quote(key_) + " was deleted, or its lease has ended";
  }

 private:
  const keel::Lease& lease_;
  const std::string key_;
  const std::shared_ptr<keel::LossMonitor> monitor_;
};

// Prints the key. If it no longer exists, prints an error, sets *code and returns false.
bool ShowKey(CommandContext& context, const std::string& key, std::string_view lost,
             ExitCode* code);
// Returns true when the user interrupts the command, or false if the turn is lost first.
[[nodiscard]] bool WaitForInterrupt(const QueueHolder& holder);

}  // namespace keel::ctl
