#include "keel/election.h"

#include "api/v3electionpb/v3election.pb.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/lock_queue.h"
#include "client/cpp/core/view_call.h"
#include "keel/kv.h"
#include "keel/watch.h"

namespace keel::client {

namespace {

constexpr Method kProclaim{.path = "/v3electionpb.Election/Proclaim", .retry = Retry::kOnce};
constexpr Method kResign{.path = "/v3electionpb.Election/Resign",
                         .retry = Retry::kOnce,
                         .retry_without_session = Retry::kIdempotent};
constexpr Method kLeader{.path = "/v3electionpb.Election/Leader", .retry = Retry::kRead};

Route ForElections() { return {.kind = Route::Kind::kPreferLeader}; }

struct LeaderKey {
  std::string name;
  std::string key;
  Revision revision;
  LeaseId lease;
};

void FillLeaderKey(std::string_view prefix, const LeaderKey& key, v3electionpb::LeaderKey* to) {
  to->set_name(std::string(prefix) + key.name);
  to->set_key(std::string(prefix) + key.key);
  to->set_rev(static_cast<int64_t>(key.revision.value()));
  to->set_lease(static_cast<int64_t>(key.lease.value()));
}

Operation StartResign(const View& view, const LeaderKey& key, Done<Status> done) {
  v3electionpb::ResignRequest request;
  FillLeaderKey(view.prefix, key, request.mutable_leader());
  return StartCall<v3electionpb::ResignResponse>(
      view, kResign, ForElections(), request, std::move(done),
      [](const v3electionpb::ResignResponse* /*response*/) { return Status(); });
}

}  // namespace

Result<Election> Election::Campaign(const Client* client, std::string name, std::string value) {
  return Campaign(client, std::move(name), std::move(value), Options{});
}

Result<Election> Election::Campaign(const Client* client, std::string name, std::string value,
                                    Options options) {
  KEEL_ASSIGN_OR_RETURN(HeldLease holding,
                        LeaseFor(client, options.lease, options.ttl, std::move(options.on_lost)));
  KEEL_ASSIGN_OR_RETURN(Turn turn, WaitInQueue(client, options.view,
                                               {.name = name,
                                                .lease = holding.id,
                                                .keeps_lease = !options.lease.IsNone(),
                                                .value = std::move(value),
                                                .timeout = options.timeout}));
  KEEL_RETURN_IF_ERROR(holding.CheckAlive());
  Election election;
  election.client_ = client;
  election.view_ = std::move(options.view);
  election.name_ = std::move(name);
  election.key_ = std::move(turn.key);
  election.revision_ = turn.revision;
  election.lease_id_ = holding.id;
  election.lease_ = std::move(holding.own);
  return election;
}

Election::Election(Election&& other) noexcept
    : client_(std::exchange(other.client_, nullptr)),
      view_(std::move(other.view_)),
      name_(std::move(other.name_)),
      key_(std::move(other.key_)),
      revision_(other.revision_),
      lease_id_(other.lease_id_),
      lease_(std::move(other.lease_)) {}

Election& Election::operator=(Election&& other) noexcept {
  if (this != &other) {
    (void)End(kReleaseTimeout);
    client_ = std::exchange(other.client_, nullptr);
    view_ = std::move(other.view_);
    name_ = std::move(other.name_);
    key_ = std::move(other.key_);
    revision_ = other.revision_;
    lease_id_ = other.lease_id_;
    lease_ = std::move(other.lease_);
  }
  return *this;
}

Election::~Election() { (void)End(kReleaseTimeout); }

bool Election::alive() const {
  return client_ != nullptr && (!lease_.has_value() || lease_->alive());
}

Status Election::Proclaim(std::string value) {
  if (client_ == nullptr)
    return FailedPrecondition("this client is no longer elected: campaign again");
  const View view(client_, view_);
  v3electionpb::ProclaimRequest request;
  FillLeaderKey(view.prefix,
                {.name = name_, .key = key_, .revision = revision_, .lease = lease_id_},
                request.mutable_leader());
  request.set_value(std::move(value));
  return internal::Await<Status>(*view.core, [&](Done<Status> done) {
    StartCall<v3electionpb::ProclaimResponse>(
        view, kProclaim, ForElections(), request, std::move(done),
        [](const v3electionpb::ProclaimResponse* /*response*/) { return Status(); });
  });
}

Status Election::Resign() {
  if (client_ == nullptr) return {};
  return End(client_->core()->options().timeout);
}

Status Election::End(Milliseconds timeout) {
  const Client* const client = std::exchange(client_, nullptr);
  if (client == nullptr) return {};
  const View view(client, WithTimeout(view_, timeout));
  const LeaderKey key{.name = name_, .key = key_, .revision = revision_, .lease = lease_id_};
  Status status;
  if (client->core()->IsCurrent()) {
    StartResign(view, key, [](const Status& /*status*/) {});
  } else {
    status = internal::Await<Status>(
        *view.core, [&](Done<Status> done) { StartResign(view, key, std::move(done)); });
  }
  lease_.reset();
  return status;
}

Operation Elections::StartLeader(LeaderRequest request,
                                 Done<Result<std::optional<KeyValue>>> done) const {
  v3electionpb::LeaderRequest to;
  to.set_name(view_.prefix + request.name);
  // The server reports "nobody is elected" as an error; the caller gets an empty result.
  Done<Result<std::optional<KeyValue>>> then =
      [done = std::move(done)](Result<std::optional<KeyValue>> answer) mutable {
        const bool has_no_leader = answer.status().message() == "election: no leader";
        if (has_no_leader) return done(std::optional<KeyValue>());
        done(std::move(answer));
      };
  return StartCall<v3electionpb::LeaderResponse>(
      view_, kLeader, ForElections(), to, std::move(then),
      [prefix = view_.prefix](v3electionpb::LeaderResponse* response) {
        return Result<std::optional<KeyValue>>(
            std::optional<KeyValue>(ToKeyValue(prefix, response->mutable_kv())));
      });
}

Status Elections::Observe(const std::string& name,
                          const std::function<bool(const KeyValue&)>& on_leader) const {
  if (!on_leader) return InvalidArgument("Observe() needs a function that takes the leader");
  ViewOptions patient = WithTimeout(options_, Milliseconds(0));
  // Another member could return an earlier leader.
  patient.read = ReadMode::kLinearizable;
  // The client with the oldest key is elected.
  const GetRequest oldest{.range = KeyRange::Prefix(name + "/"),
                          .limit = 1,
                          .order = GetRequest::Order::kAscend,
                          .order_by = GetRequest::Target::kCreate};
  KeyValue leader;
  while (true) {
    Result<GetResult> read = Kv(client_, patient).Get(oldest);
    if (PauseIfLoginWasUnchecked(read.status())) continue;
    KEEL_ASSIGN_OR_RETURN(const GetResult found, std::move(read));
    KeyRange changing = oldest.range;
    if (!found.kvs.empty()) {
      changing = KeyRange::One(found.kvs[0].key);
      if (leader != found.kvs[0] && !on_leader(leader = found.kvs[0])) return {};
    }
    Watcher watcher(client_, {.range = changing, .start = found.header.revision.Next()}, patient);
    const Status changed = watcher.Next().status();
    // If the start revision was compacted, the next read returns the current leader.
    if (!changed.ok() && changed.code() != Code::kOutOfRange) return changed;
  }
}

}  // namespace keel::client
