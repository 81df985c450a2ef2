// lock: holds a lock of the server's lock service, while a program runs or until Ctrl-C.

#include "api/v3lockpb/v3lock.pb.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/program.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/kv/lock_queue.h"
#include "tools/keelctl/commands/requests.h"

namespace keel::ctl {
namespace {

Status Unlock(CommandContext& context, const std::string& key) {
  v3lockpb::UnlockRequest request;
  request.set_key(key);
  return context.calls()
      .Any<v3lockpb::UnlockResponse>(method::kUnlock, request, {.uninterruptible = true})
      .status();
}

// Runs the user's program while the lock is held, and returns its exit code.
ExitCode RunHolding(CommandContext& context, const v3lockpb::LockResponse& lock,
                    const QueueHolder& holder) {
  const std::vector<std::string> program(context.words().begin() + 1, context.words().end());
  bool is_lost = false;
  const auto must_stop = [&] {
    is_lost = !holder.alive();
    if (is_lost) context.terminal().Note("The lock is lost, so the program gets SIGTERM.");
    return is_lost;
  };
  const auto ended = RunProgram(
      program,
      {"ETCD_LOCK_KEY=" + lock.key(), "ETCD_LOCK_REV=" + std::to_string(lock.header().revision())},
      must_stop);
  if (is_lost) return context.Fail(ExitCode::kError, holder.DescribeLoss());
  const Status unlocked = Unlock(context, lock.key());
  // An exit code for this would say that the program has failed, and a script might repeat it.
  if (!unlocked.ok()) {
    context.terminal().Note("The lock was not released, and ends with its TTL: " +
                            DescribeFailure(unlocked));
  }
  if (!ended.ok()) return context.Fail(ExitCode::kError, ended.status().message());
  if (*ended != 0) {
    context.terminal().Note("Error: exit status " + std::to_string(*ended));
    return static_cast<ExitCode>(*ended);
  }
  return ExitCode::kSuccess;
}

ExitCode RunLock(CommandContext& context) {
  if (context.words().empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "lock takes a lock name argument and an optional command to execute");
  }
  const auto ttl = LeaseTtlOf(context.flags().Text("ttl"));
  if (!ttl.ok()) return context.Fail(ExitCode::kError, ttl.status().message());
  const auto queue = ChooseQueue(context);
  if (!queue.ok()) return context.Fail(queue.status());
  const auto lease = KeepLease(context, *ttl);
  if (!lease.ok()) return context.Fail(lease.status());
  WarnOfKeyWithoutLease(context, *queue);
  v3lockpb::LockRequest request;
  request.set_name(*queue);
  request.set_lease(IdOf(*lease));
  const auto lock = context.calls().Any<v3lockpb::LockResponse>(method::kLock, request, kForever);
  if (!lock.ok()) return FailInQueue(context, lock.status(), *queue);
  const QueueHolder holder(context, *lease, lock->key(), lock->header());
  if (context.words().size() > 1) return RunHolding(context, *lock, holder);
  ExitCode code{};
  if (!ShowKey(context, lock->key(), "lock lost on init", &code)) return code;
  if (!WaitForInterrupt(holder)) return context.Fail(ExitCode::kError, holder.DescribeLoss());
  const Status unlocked = Unlock(context, lock->key());
  return unlocked.ok() ? ExitCode::kSuccess : context.Fail(unlocked);
}

constexpr Flag kLockFlags[] = {
    {"ttl", 0, FlagKind::kText, "10s", "time until the lock is released after its holder has died"},
    kLibraryLayoutFlag,
};
constexpr std::string_view kLockDetails =
    "Waits for the lock, holds it until the command is interrupted, and releases it. If a\n"
    "program is given, keelctl holds the lock while it runs, and returns its exit code. The\n"
    "program has ETCD_LOCK_KEY and ETCD_LOCK_REV in its environment. If the lock is lost,\n"
    "because its key is gone or its lease could not be renewed, the program gets SIGTERM.\n"
    "As in etcdctl, every key under <lockname>/ counts as a client of the lock. With\n"
    "--library-layout, the keys are under __keel/locks/, apart from your data.\n";

const Registration kLockCommand(heading::kLeases, 20,
                                {{"lock", "<lockname> [exec-command arg1 arg2 ...]",
                                  "Holds a lock while a command runs, or until interrupted",
                                  RunLock, kLockDetails, kLockFlags}});

}  // namespace
}  // namespace keel::ctl
