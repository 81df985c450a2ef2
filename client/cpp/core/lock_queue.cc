#include "client/cpp/core/lock_queue.h"

#include <algorithm>
#include <chrono>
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

struct Queue {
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
  [[nodiscard]] Result<Before> Poll() const;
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

Status Queue::Join() {
  turn.key = queue_request.name + "/" + HexNumber(queue_request.lease.value());
  const PutRequest put{.key = turn.key, .value = queue_request.value, .lease = queue_request.lease};
  KEEL_ASSIGN_OR_RETURN(const TxnResult joined,
                        kv.Commit(Txn()
                                      .If(Missing(turn.key))
                                      .Then(put)
                                      .Else(GetRequest{.range = KeyRange::One(turn.key)})));
  if (joined.succeeded) {
    turn.revision = joined.header.revision;
    return {};
  }
  // This lease already has a key in the queue. Keep its position; only the value may change.
  if (joined.Get(0).kvs.empty()) return Internal("the reply lacks the key in the queue");
  const KeyValue& mine = joined.Get(0).kvs[0];
  turn.revision = mine.create_revision;
  if (mine.value == queue_request.value) return {};
  return kv.Commit(Txn().If(CreateRevisionOf(turn.key) == turn.revision).Then(put)).status();
}

Result<Queue::Before> Queue::Poll() const {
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
  const std::vector<KeyValue>& mine = seen.Get(1).kvs;
  if (mine.empty() || mine[0].create_revision != turn.revision) {
    return FailedPrecondition("the lease ran out while waiting for \"" + queue_request.name + "\"");
  }
  Before before{.as_of = seen.header.revision};
  if (!seen.Get(0).kvs.empty()) before.key = seen.Get(0).kvs[0].key;
  return before;
}

Status Queue::AwaitEnd(const Before& before) const {
  Watcher watcher(client,
                  {.range = KeyRange::One(before.key), .start = before.as_of.Next(), .puts = false},
                  view);
  const Result<std::optional<WatchBatch>> batch = watcher.NextFor(AdaptiveTimeout());
  // If the start revision was compacted, report no error: the caller looks the key up again.
  return batch.status().code() == Code::kOutOfRange ? Status() : batch.status();
}

// Waits until the cluster has deleted the key, without a timeout: the key would last as long as the
// lease, and keep all others out. A deletion in the background could hit the key of a later
// request, which has the same name.
void Queue::Leave() const {
  const Kv patient_kv(client, WithTimeout(view, Milliseconds(0)));
  Txn leave;
  // The revision is unknown if the request that created the key got no reply.
  if (!turn.revision.IsNone()) leave.If(CreateRevisionOf(turn.key) == turn.revision);
  leave.Then(DeleteRequest{.range = KeyRange::One(turn.key)});
  Status left;
  do {
    left = patient_kv.Commit(leave).status();
  } while (IsOutcomeUnknown(left) || PauseIfLoginWasUnchecked(left));
}

}  // namespace

bool PauseIfLoginWasUnchecked(const Status& status) {
  if (status.message().find("too many wrong passwords") == std::string_view::npos) return false;
  std::this_thread::sleep_for(kLoginPause);
  return true;
}

Result<Turn> WaitInQueue(const Client* client, const ViewOptions& view,
                         const QueueRequest& queue_request) {
  Queue queue{.client = client,
              .view = view,
              .kv = Kv(client, view),
              .queue_request = queue_request,
              .deadline = std::chrono::steady_clock::now() + ClampDuration(queue_request.timeout)};
  if (const Status joined = queue.Join(); !joined.ok()) {
    const bool may_be_in = IsOutcomeUnknown(joined) || !queue.turn.revision.IsNone();
    if (queue_request.keeps_lease && may_be_in) queue.Leave();
    return joined;
  }
  while (true) {
    const Result<Queue::Before> before = queue.Poll();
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
