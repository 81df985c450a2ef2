#include "client/cpp/core/lock_queue.h"

#include <algorithm>
#include <chrono>
#include <random>
#include <string_view>

#include "api/errors/list.h"
#include "base/numbers.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/steps.h"
#include "keel/kv.h"
#include "keel/watch.h"

namespace keel {

namespace {

// How often a waiting client checks that its own key still exists. It watches only the preceding
// key, so it would not notice that its own lease has expired.
constexpr Milliseconds kQueueCheckInterval{3'000};

class LockQueue final : public Steps {
 public:
  LockQueue(const Kv& kv, QueueRequest request, Done<Result<Turn>> done)
      : Steps(kv.view().core),
        kv_(internal::InCurrentTrace(kv.view())),
        request_(std::move(request)),
        done_(std::move(done)) {}

 private:
  void Begin() override {
    if (!request_.options.lease.IsNone()) return Join(request_.options.lease);
    running_ =
        Lease::StartGrant(kv_, {.ttl = request_.options.ttl}, Then([this](Result<Lease> lease) {
                            if (!lease.ok()) return done_(lease.status());
                            Join(turn_.own_lease.emplace(std::move(*lease)).id());
                          }));
  }

  void Join(LeaseId lease) {
    deadline_ = std::chrono::steady_clock::now() + ClampDuration(request_.options.timeout);
    turn_.lease = lease;
    turn_.key = request_.name + "/" + HexNumber(lease.value());
    // Each request has a key of its own, so that no release or cleanup can hit that of another.
    if (!turn_.own_lease.has_value()) {
      std::random_device device;
      turn_.key.append("-").append(HexNumber(std::uniform_int_distribution<uint64_t>()(device)));
    }
    const PutRequest put(turn_.key, request_.value, {.lease = lease});
    const Operation join = kv_.StartCommit(
        Txn().Then(put), Then([this](const Result<TxnResult>& joined) {
          if (!joined.ok()) {
            return IsOutcomeUnknown(joined.status()) || turn_.own_lease ? Leave(joined.status())
                                                                        : done_(joined.status());
          }
          turn_.revision = joined->header.revision;
          turn_.home = HomeCluster(joined->header.cluster_id);
          Poll();
        }));
    // With the caller's lease, a put that was cancelled could arrive after the delete.
    if (turn_.own_lease.has_value()) running_ = join;
  }

  // One transaction finds the preceding key and checks that this client's key still exists.
  void Poll() {
    if (is_cancelled()) return Leave(CancelledError());
    const GetRequest youngest_before(KeyRange::Prefix(request_.name + "/"),
                                     {.limit = 1,
                                      .order = GetOptions::Order::kDescend,
                                      .order_by = GetOptions::Target::kCreate,
                                      .keys_only = true,
                                      .create_revision_max = turn_.revision.Prev()});
    running_ = kv_.StartCommit(Txn().Then(youngest_before, GetRequest(KeyRange::One(turn_.key))),
                               Then([this](const Result<TxnResult>& seen) { OnPoll(seen); }));
  }

  void OnPoll(const Result<TxnResult>& seen) {
    if (is_cancelled()) return Leave(CancelledError());
    if (WasLoginUnchecked(seen.status()) && NextWait().count() != 0)
      return Pause(kLoginPause, [this] { Poll(); });
    const Status status = seen.ok() ? turn_.home.CheckLease(seen->header) : seen.status();
    if (!status.ok()) return Leave(status);
    const std::vector<KeyValue>& mine = seen->Get(1).kvs;
    if (mine.empty() || mine[0].create_revision != turn_.revision ||
        (turn_.own_lease && !turn_.own_lease->alive())) {
      return Leave(WithKind(FailedPrecondition("the lease ran out while waiting for \"" +
                                               request_.name + "\": try again"),
                            ErrorKind::kLeaseNotFound));
    }
    if (seen->Get(0).kvs.empty()) return done_(std::move(turn_));
    AwaitDeletion(seen->Get(0).kvs[0].key, seen->header.revision);
  }

  void AwaitDeletion(const std::string& key, Revision as_of) {
    Pause(NextWait(), [this] {
      watcher_.reset();
      if (!watch_failure_.ok()) return Leave(watch_failure_);
      if (NextWait().count() != 0) return Poll();
      Leave(DeadlineExceeded("another client held \"" + request_.name + "\" until the timeout"));
    });
    watcher_.emplace(
        kv_, WatchRequest{.range = KeyRange::One(key), .start = as_of.Next(), .puts = false},
        [this](const Result<WatchBatch>& batch) {
          // After a compaction or a restore, the next poll looks the key up again.
          if (!NeedsNewRead(batch.status())) watch_failure_ = batch.status();
          running_.Cancel();
        });
  }

  // Revoking the own lease deletes the key. With the caller's lease the key would keep all others
  // out, so this waits without a timeout until the cluster has deleted it.
  void Leave(const Status& why) {
    if (turn_.own_lease.has_value() || core_->closing()) {
      return RevokeAndThen(std::move(turn_.own_lease),
                           [this, why, self = shared_from_this()] { done_(why); });
    }
    kv_.WithTimeout(Milliseconds(0))
        .StartCommit(Txn().Then(DeleteRequest(KeyRange::One(turn_.key))),
                     Then([this, why](const Result<TxnResult>& left) {
                       if (WasLoginUnchecked(left.status()))
                         return Pause(kLoginPause, [this, why] { Leave(why); });
                       IsOutcomeUnknown(left.status()) ? Leave(why) : done_(why);
                     }));
  }

  // Returns how long the next step may wait, or 0 if the timeout has passed.
  [[nodiscard]] Milliseconds NextWait() const {
    if (request_.options.timeout.count() == 0) return kQueueCheckInterval;
    const auto left =
        std::chrono::duration_cast<Milliseconds>(deadline_ - std::chrono::steady_clock::now());
    return std::clamp(left, Milliseconds(0), kQueueCheckInterval);
  }

  const Kv kv_;
  const QueueRequest request_;
  Done<Result<Turn>> done_;
  std::chrono::steady_clock::time_point deadline_;
  Turn turn_;
  std::optional<Watcher> watcher_;
  Status watch_failure_;
};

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
  if (!HasReason(status, ApiError::kPermissionDenied)) return status;
  return status.WithMessage(std::string(status.message()) +
                            ": this lock or election has its keys under \"" + queue +
                            "/\": grant the user's role readwrite on that prefix or a shorter one");
}

bool WasLoginUnchecked(const Status& status) { return HasReason(status, ApiError::kTooManyLogins); }

Operation StartWaitInQueue(const Kv& kv, QueueRequest request, Done<Result<Turn>> done) {
  return std::make_shared<LockQueue>(kv, std::move(request), std::move(done))->Start();
}

}  // namespace keel
