#include "client/cpp/core/lock_queue.h"

#include <algorithm>
#include <chrono>
#include <random>
#include <string_view>
#include <thread>

#include "base/numbers.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/held_lease.h"
#include "keel/kv.h"
#include "keel/watch.h"

namespace keel::client {

namespace {

using Time = std::chrono::steady_clock::time_point;

// How often a waiting client checks that its own key still exists. It watches only the preceding
// key, so it would not notice that its own lease has expired.
constexpr Milliseconds kQueueCheckInterval{3'000};
constexpr Milliseconds kLoginPause{500};

struct LockQueue {
  const Client* client;
  ViewOptions view;
  Kv kv;
  QueueRequest queue_request;
  Time deadline;
  Turn turn;

  [[nodiscard]] Status Join();
  // The key that precedes this client's key in the queue. If there is none, the client is first.
  struct Before {
    std::string key;
    Revision as_of;
  };
  [[nodiscard]] Result<Before> Poll();
  [[nodiscard]] Status AwaitEnd(const Before& before) const;
  void Leave() const;
  // Returns how long the next step may wait, or 0 if the timeout has passed.
  [[nodiscard]] Milliseconds AdaptiveTimeout() const {
    if (queue_request.timeout.count() == 0) return kQueueCheckInterval;
    const auto left =
        std::chrono::duration_cast<Milliseconds>(deadline - std::chrono::steady_clock::now());
    return std::clamp(left, Milliseconds(0), kQueueCheckInterval);
  }
};

Status LockQueue::Join() {
  turn.key = queue_request.name + "/" + HexNumber(queue_request.lease.value());
  // Each request has a key of its own, so that no release or cleanup can hit that of another.
  if (queue_request.keeps_lease) {
    std::random_device device;
    turn.key.append("-").append(HexNumber(std::uniform_int_distribution<uint64_t>()(device)));
  }
  const PutRequest put{.key = turn.key, .value = queue_request.value, .lease = queue_request.lease};
  KEEL_ASSIGN_OR_RETURN(const TxnResult joined, kv.Commit(Txn().Then(put)));
  turn.revision = joined.header.revision;
  turn.home = HomeCluster(joined.header.cluster_id);
  return {};
}

Result<LockQueue::Before> LockQueue::Poll() {
  const GetRequest youngest_before{.range = KeyRange::Prefix(queue_request.name + "/"),
                                   .limit = 1,
                                   .order = GetRequest::Order::kDescend,
                                   .order_by = GetRequest::Target::kCreate,
                                   .keys_only = true,
                                   .create_revision_max = turn.revision.Prev()};
  // One transaction finds the preceding key and checks that this client's key still exists.
  KEEL_ASSIGN_OR_RETURN(
      const TxnResult seen,
      kv.Commit(Txn().Then(youngest_before, GetRequest{.range = KeyRange::One(turn.key)})));
  KEEL_RETURN_IF_ERROR(turn.home.CheckLease(seen.header));
  const std::vector<KeyValue>& mine = seen.Get(1).kvs;
  if (mine.empty() || mine[0].create_revision != turn.revision) {
    return FailedPrecondition("the lease ran out while waiting for \"" + queue_request.name + "\"");
  }
  Before before{.as_of = seen.header.revision};
  if (!seen.Get(0).kvs.empty()) before.key = seen.Get(0).kvs[0].key;
  return before;
}

Status LockQueue::AwaitEnd(const Before& before) const {
  Watcher watcher(client,
                  {.range = KeyRange::One(before.key), .start = before.as_of.Next(), .puts = false},
                  view);
  const Result<std::optional<WatchBatch>> batch = watcher.NextFor(AdaptiveTimeout());
  // After a compaction or a restore, report no error: the caller looks the key up again.
  return NeedsNewRead(batch.status()) ? Status() : batch.status();
}

// Waits until the cluster has deleted the key, without a timeout: the key would last as long as the
// lease, and keep all others out.
void LockQueue::Leave() const {
  const Kv patient_kv(client, WithTimeout(view, Milliseconds(0)));
  Txn leave;
  leave.Then(DeleteRequest{.range = KeyRange::One(turn.key)});
  Status left;
  do {
    left = patient_kv.Commit(leave).status();
  } while (IsOutcomeUnknown(left) || PauseIfLoginWasUnchecked(left));
}

}  // namespace

std::string QueueName(std::string_view name, bool etcd_locks) {
  if (etcd_locks) return std::string(name);
  std::string queue = "__keel/locks/";
  for (const char c : name) {
    if (c == '%' || c == '@') {
      queue += c == '%' ? "%25" : "%40";
    } else {
      queue += c;
    }
  }
  return queue + "/@";
}

Status ExplainQueueDenial(const Status& status, const std::string& queue) {
  if (!status.message().starts_with("etcdserver: permission denied")) return status;
  return PermissionDenied(std::string(status.message()) +
                          ": this lock or election has its keys under \"" + queue +
                          "/\": grant the user's role readwrite on that prefix or a shorter one");
}

bool PauseIfLoginWasUnchecked(const Status& status) {
  if (status.message().find("too many wrong passwords") == std::string_view::npos) return false;
  std::this_thread::sleep_for(kLoginPause);
  return true;
}

Result<Turn> WaitInQueue(const Client* client, const ViewOptions& view,
                         const QueueRequest& queue_request) {
  LockQueue queue{
      .client = client,
      .view = view,
      .kv = Kv(client, view),
      .queue_request = queue_request,
      .deadline = std::chrono::steady_clock::now() + ClampDuration(queue_request.timeout)};
  if (const Status joined = queue.Join(); !joined.ok()) {
    if (queue_request.keeps_lease && IsOutcomeUnknown(joined)) queue.Leave();
    return joined;
  }
  while (true) {
    const Result<LockQueue::Before> before = queue.Poll();
    if (before.ok() && before->key.empty()) return queue.turn;
    Status failure = before.status();
    if (queue.AdaptiveTimeout().count() != 0 && PauseIfLoginWasUnchecked(failure)) continue;
    if (before.ok()) failure = queue.AwaitEnd(*before);
    if (failure.ok() && queue.AdaptiveTimeout().count() == 0) {
      failure =
          DeadlineExceeded("others were before us in \"" + queue_request.name + "\" all the time");
    }
    if (failure.ok()) continue;
    if (queue_request.keeps_lease) queue.Leave();
    return failure;
  }
}

}  // namespace keel::client
