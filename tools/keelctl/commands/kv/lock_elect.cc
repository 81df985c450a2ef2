// lock and elect: use the server's lock and election services, with a lease that this process keeps
// alive.
#include <chrono>
#include <memory>
#include <thread>

#include "api/v3electionpb/v3election.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "client/cpp/core/lock_queue.h"
#include "client/cpp/core/loss_monitor.h"
#include "keel/lease.h"
#include "keel/raw.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/program.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr int64_t kElectionTtlSeconds = 60;
constexpr std::chrono::milliseconds kQueuePollInterval(20);
constexpr int64_t kInspectedQueueKeysMax = 1'000;
// No timeout: the command waits for the lock as long as necessary.
constexpr Limits kForever = {.timeout_us = 0};

// Grants a lease that is renewed until the object is destroyed, which revokes it.
Result<client::Lease> KeepLease(CommandContext& context, int64_t ttl_seconds) {
  pb::LeaseGrantRequest request;
  request.set_ttl(ttl_seconds);
  const auto granted = context.calls().Any<pb::LeaseGrantResponse>(method::kLeaseGrant, request);
  if (!granted.ok()) return granted.status();
  return client::Lease::Keep(&context.calls().client(),
                             client::LeaseId(static_cast<uint64_t>(granted->id())),
                             {.ttl = client::Seconds(granted->ttl()), .revokes = true});
}

int64_t IdOf(const client::Lease& lease) { return static_cast<int64_t>(lease.id().value()); }

Result<pb::RangeResponse> ReadQueue(CommandContext& context, const std::string& queue,
                                    int64_t limit) {
  pb::RangeRequest read;
  read.set_key(queue + "/");
  read.set_range_end(PrefixEnd(read.key()));
  read.set_limit(limit);
  read.set_skip_count(true);
  read.set_keys_only(true);
  return context.calls().Any<pb::RangeResponse>(method::kRange, read);
}

// The two layouts do not exclude each other, so the user must choose if a library uses the name.
Result<std::string> ChooseQueue(CommandContext& context) {
  const std::string& name = context.words()[0];
  if (context.flags().IsSet("library-layout")) {
    return client::QueueName(name, !context.flags().Switch("library-layout"));
  }
  const auto other = ReadQueue(context, client::QueueName(name, /*etcd_locks=*/false), 1);
  if (other.status().code() == Code::kPermissionDenied) return name;
  if (!other.ok()) return other.status();
  if (other->kvs().empty()) return name;
  return FailedPrecondition("a client of Keel's libraries uses the name " + Quote(name) +
                            ", with other keys than etcdctl's: pass --library-layout to share the "
                            "name with that client, or --library-layout=false to ignore it");
}

void WarnOfKeyWithoutLease(CommandContext& context, const std::string& queue) {
  const auto ahead = ReadQueue(context, queue, kInspectedQueueKeysMax);
  if (!ahead.ok()) return;
  for (const auto& kv : ahead->kvs()) {
    if (kv.lease() != 0) continue;
    context.terminal().Note("Waiting until the key " + Quote(kv.key()) +
                            " is deleted. It has no lease: if it is data, choose another name.");
    return;
  }
}

ExitCode FailInQueue(CommandContext& context, const Status& status, const std::string& queue) {
  // These services report a denial with the code UNKNOWN.
  const std::string words = DescribeFailure(status);
  if (!context.flags().Switch("library-layout") ||
      !words.starts_with("etcdserver: permission denied")) {
    return context.Fail(status);
  }
  return context.Fail(client::ExplainQueueDenial(PermissionDenied(words), queue));
}

// Knows whether this process still has the lock or the election that a reply has granted.
class QueueHolder {
 public:
  QueueHolder(CommandContext& context, const client::Lease& lease, const std::string& key,
              const pb::ResponseHeader& granted)
      : lease_(lease),
        key_(key),
        monitor_(std::make_shared<client::LossMonitor>(&context.calls().client(),
                                                       client::ViewOptions(), nullptr)) {
    monitor_->Start(key, Revision(static_cast<uint64_t>(granted.revision())),
                    client::HomeCluster(granted.cluster_id()));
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
  const client::Lease& lease_;
  const std::string key_;
  const std::shared_ptr<client::LossMonitor> monitor_;
};

// Prints the key. If it no longer exists, prints an error, sets *code and returns false.
bool ShowKey(CommandContext& context, const std::string& key, std::string_view lost,
             ExitCode* code) {
  pb::RangeRequest read;
  read.set_key(key);
  const auto answer = context.calls().Any<pb::RangeResponse>(method::kRange, read);
  if (!answer.ok()) {
    *code = context.Fail(answer.status());
    return false;
  }
  if (answer->kvs().empty()) {
    *code = context.Fail(ExitCode::kError, lost);
    return false;
  }
  *code = context.Print(PrintGet(context.style(), *answer));
  return *code == ExitCode::kSuccess;
}

// Returns true when the user interrupts the command, or false if the turn is lost first.
bool WaitForInterrupt(const QueueHolder& holder) {
  while (!interrupt::StopRequested()) {
    if (!holder.alive()) return false;
    std::this_thread::sleep_for(kQueuePollInterval);
  }
  return true;
}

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

// Prints each leader. libkeel's Elections::Observe() does not fit: it returns no headers, which the
// JSON output contains, and the user cannot interrupt it.
ExitCode Observe(CommandContext& context, const std::string& election) {
  int64_t shown_revision = 0;  // a new stream begins with the current leader
  while (true) {
    auto stream = context.calls().Open(method::kObserve);
    if (!stream.ok()) return context.Fail(stream.status());
    v3electionpb::LeaderRequest request;
    request.set_name(election);
    if ((*stream)->Write(request)) (*stream)->CloseWrites();
    v3electionpb::LeaderResponse leader;
    bool heard = false;
    ReadOutcome outcome{};
    while ((outcome = ReadNext(stream->get(), &leader)) == ReadOutcome::kMessage) {
      heard = true;
      if (leader.kv().mod_revision() == shown_revision) continue;
      shown_revision = leader.kv().mod_revision();
      pb::RangeResponse shown;
      *shown.mutable_header() = leader.header();
      *shown.add_kvs() = leader.kv();
      if (const auto code = context.Print(PrintGet(context.style(), shown));
          code != ExitCode::kSuccess) {
        return code;
      }
    }
    if (outcome == ReadOutcome::kInterrupted) return ExitCode::kSuccess;
    const Status status = (*stream)->status();
    if (status.message().ends_with("invalid auth token") ||
        status.message().ends_with("revision of auth store is old")) {
      // Unlike a stream, a read makes libkeel log in again.
      const Status read = ReadQueue(context, election, 1).status();
      if (!read.ok()) return FailInQueue(context, read, election);
      std::this_thread::sleep_for(kQueuePollInterval);
      continue;
    }
    if (!heard || (!status.ok() && status.code() != Code::kUnavailable)) {
      return status.ok() ? context.Fail(ExitCode::kError, "elect: observer lost")
                         : FailInQueue(context, status, election);
    }
  }
}

ExitCode Campaign(CommandContext& context, const std::string& election,
                  const std::string& proposal) {
  const auto lease = KeepLease(context, kElectionTtlSeconds);
  if (!lease.ok()) return context.Fail(lease.status());
  WarnOfKeyWithoutLease(context, election);
  v3electionpb::CampaignRequest request;
  request.set_name(election);
  request.set_lease(IdOf(*lease));
  request.set_value(proposal);
  const auto elected =
      context.calls().Any<v3electionpb::CampaignResponse>(method::kCampaign, request, kForever);
  if (!elected.ok()) return FailInQueue(context, elected.status(), election);
  const QueueHolder holder(context, *lease, elected->leader().key(), elected->header());
  ExitCode code{};
  if (!ShowKey(context, elected->leader().key(), "elect: lost on init", &code)) return code;
  if (!WaitForInterrupt(holder)) {
    return context.Fail(ExitCode::kError, "elect: " + holder.DescribeLoss());
  }
  v3electionpb::ResignRequest resign;
  *resign.mutable_leader() = elected->leader();
  const auto resigned = context.calls().Any<v3electionpb::ResignResponse>(
      method::kResign, resign, {.uninterruptible = true});
  return resigned.ok() ? ExitCode::kSuccess : context.Fail(resigned.status());
}

}  // namespace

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

ExitCode RunElect(CommandContext& context) {
  const auto& words = context.words();
  const bool listen = context.flags().Switch("listen");
  if (words.empty() || words.size() > 2) {
    return context.Fail(ExitCode::kBadArguments,
                        "elect takes one election name argument and an optional proposal argument");
  }
  if (words.size() == 1 && !listen) {
    return context.Fail(ExitCode::kBadArguments, "no proposal argument but -l not set");
  }
  if (words.size() == 2 && listen) {
    return context.Fail(ExitCode::kBadArguments, "proposal given but -l is set");
  }
  const auto queue = ChooseQueue(context);
  if (!queue.ok()) return context.Fail(queue.status());
  return listen ? Observe(context, *queue) : Campaign(context, *queue, words[1]);
}

}  // namespace keel::ctl
