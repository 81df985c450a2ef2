#include "keel/election.h"

#include <thread>

#include "api/errors/list.h"
#include "api/v3electionpb/v3election.pb.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/home_cluster.h"
#include "client/cpp/core/lock_queue.h"
#include "client/cpp/core/view_call.h"
#include "keel/kv.h"
#include "keel/watch.h"

namespace keel {

namespace {

constexpr Method kProclaim{.path = "/v3electionpb.Election/Proclaim", .retry = Retry::kOnce};
constexpr Method kLeader{.path = "/v3electionpb.Election/Leader", .retry = Retry::kRead};

Route ForElections() { return {.kind = Route::Kind::kPreferLeader}; }

}  // namespace

Operation Election::StartCampaign(const Kv& kv, const std::string& name, std::string value,
                                  AcquireOptions options, Done<Result<Election>> done) {
  return Lock::StartAcquire(kv, name, std::move(value), options,
                            [view = kv.view(), done = std::move(done)](Result<Lock> lock) mutable {
                              lock.ok() ? done(Election(view, std::move(*lock)))
                                        : done(lock.status());
                            });
}

std::function<Operation(Done<Status>)> Election::PlanProclaim(std::string value) const {
  if (lock_.holder_ == nullptr) {
    return [](Done<Status> done) {
      done(FailedPrecondition("this client is no longer elected: campaign again"));
      return Operation();
    };
  }
  v3electionpb::ProclaimRequest request;
  v3electionpb::LeaderKey* const leader = request.mutable_leader();
  leader->set_name(view_.prefix + key().substr(0, key().rfind('/')));
  leader->set_key(view_.prefix + key());
  leader->set_rev(static_cast<int64_t>(revision().value()));
  leader->set_lease(static_cast<int64_t>(lease().value()));
  request.set_value(std::move(value));
  return [view = view_, request](Done<Status> done) {
    return StartCall<v3electionpb::ProclaimResponse>(
        view, kProclaim, ForElections(), request, std::move(done),
        [](const v3electionpb::ProclaimResponse* /*response*/) { return Status(); });
  };
}

Operation Elections::StartLeader(std::string request, Done<Result<Optional<KeyValue>>> done) const {
  v3electionpb::LeaderRequest to;
  to.set_name(view_.prefix + QueueName(request, view_.core->options().etcd_locks));
  // The server reports "nobody is elected" as an error; the caller gets an empty result.
  Done<Result<Optional<KeyValue>>> then =
      [queue = to.name(), done = std::move(done)](Result<Optional<KeyValue>> answer) mutable {
        const bool has_no_leader = HasReason(answer.status(), ApiError::kElectionNoLeader);
        if (has_no_leader) return done(std::optional<KeyValue>());
        if (!answer.ok()) return done(ExplainQueueDenial(answer.status(), queue));
        done(std::move(answer));
      };
  return StartCall<v3electionpb::LeaderResponse>(
      view_, kLeader, ForElections(), to, std::move(then),
      [prefix = view_.prefix](v3electionpb::LeaderResponse* response) {
        return Result<Optional<KeyValue>>(
            std::optional<KeyValue>(ToKeyValue(prefix, response->mutable_kv())));
      });
}

Status Elections::Observe(const std::string& name,
                          const std::function<bool(const KeyValue&)>& on_leader) const {
  if (!on_leader) return InvalidArgument("Observe() needs a function that takes the leader");
  // Another member could return an earlier leader, so the reads are linearizable.
  const Kv patient = Kv(view_).WithTimeout(Milliseconds(0)).WithReadMode(ReadMode::kLinearizable);
  const std::string queue = QueueName(name, view_.core->options().etcd_locks);
  // The client with the oldest key is elected.
  const GetRequest oldest(
      KeyRange::Prefix(queue + "/"),
      {.limit = 1, .order = GetRequest::Order::kAscend, .order_by = GetRequest::Target::kCreate});
  KeyValue leader;
  while (true) {
    Result<GetResult> read = patient.Get(oldest);
    if (WasLoginUnchecked(read.status())) {
      std::this_thread::sleep_for(kLoginPause);
      continue;
    }
    if (!read.ok()) return ExplainQueueDenial(read.status(), view_.prefix + queue);
    const GetResult& found = *read;
    KeyRange changing = oldest.range;
    if (!found.kvs.empty()) {
      changing = KeyRange::One(found.kvs[0].key);
      if (leader != found.kvs[0] && !on_leader(leader = found.kvs[0])) return {};
    }
    Watcher watcher(patient, {.range = changing, .start = found.header.revision.Next()});
    const Status changed = watcher.Next().status();
    // After a compaction or a restore, the next read returns the current leader.
    if (!changed.ok() && !NeedsNewRead(changed)) return changed;
  }
}

}  // namespace keel
