#include <optional>
#include <utility>

#include "api/v3electionpb/v3election.pb.h"
#include "server/api/add_services.h"
#include "server/api/methods.h"
#include "server/api/queued_call.h"
#include "server/api/translate.h"

namespace keel::api {

namespace {

// Returns the elected client's key, if there is one: the oldest key in the queue.
Result<std::optional<kv::KeyValue>> FindElected(const kv::ReadView& view, const std::string& name,
                                                const kv::Origin& origin) {
  kv::RangeRequest request{.keys = kv::PrefixRange(QueueWaiter::PrefixOf(name)), .limit = 1};
  request.sort_order = kv::SortOrder::kAscend;
  request.sort_target = kv::SortTarget::kCreate;
  const kv::KvError refused =
      view.auth().CheckKeys(origin, request.keys, kv::AuthState::Access::kRead);
  if (refused != kv::KvError::kNone) return StatusOf(refused);
  KEEL_ASSIGN_OR_RETURN(kv::RangeResult found, view.Range(request));
  if (found.kvs.empty()) return std::optional<kv::KeyValue>();
  return std::optional<kv::KeyValue>(std::move(found.kvs.front()));
}

// Runs `op` if the key still belongs to the elected client.
void IfElected(const CorePtr& core, const v3electionpb::LeaderKey& leader, kv::RequestOp op,
               const Caller& caller, ProposeDone done) {
  kv::TxnOp txn;
  kv::Compare compare;
  compare.keys.begin = leader.key();
  compare.target = kv::CompareTarget::kCreate;
  compare.number = static_cast<uint64_t>(leader.rev());
  txn.compares.push_back(std::move(compare));
  txn.success.push_back(std::move(op));
  core->Propose(caller, {.operation = std::move(txn), .essential = true}, std::move(done));
}

void Proclaim(const CorePtr& core, const v3electionpb::ProclaimRequest& message,
              const Caller& caller, const Reply& reply) {
  if (!message.has_leader()) return reply.Fail(StatusOf(ApiError::kLeaderKeyMissing));
  kv::PutOp put;
  put.key = message.leader().key();
  put.value = message.value();
  put.lease = kv::LeaseId(static_cast<uint64_t>(message.leader().lease()));
  IfElected(core, message.leader(), std::move(put), caller,
            [core, reply](const Result<node::Applied>& applied) {
              if (!applied.ok()) return reply.Fail(AsEtcdClientError(applied.status()));
              if (!std::get<kv::TxnResult>(applied->outcome.answer).succeeded) {
                return reply.Fail(StatusOf(ApiError::kElectionNotLeader));
              }
              v3electionpb::ProclaimResponse response;
              *response.mutable_header() = core->Header(applied->outcome.revision);
              reply.Send(response);
            });
}

void Resign(const CorePtr& core, const v3electionpb::ResignRequest& message, const Caller& caller,
            const Reply& reply) {
  if (!message.has_leader()) return reply.Fail(StatusOf(ApiError::kLeaderKeyMissing));
  kv::DeleteRangeOp remove;
  remove.keys.begin = message.leader().key();
  IfElected(core, message.leader(), std::move(remove), caller,
            [core, reply](const Result<node::Applied>& applied) {
              if (!applied.ok()) return reply.Fail(AsEtcdClientError(applied.status()));
              v3electionpb::ResignResponse response;
              *response.mutable_header() = core->Header(applied->outcome.revision);
              reply.Send(response);
            });
}

void Leader(const CorePtr& core, const v3electionpb::LeaderRequest& message, const Caller& caller,
            const Reply& reply) {
  core->Read(Core::Where::kPool, [core, reply, name = message.name(),
                                  origin = caller.origin](const Result<ViewPtr>& view) {
    if (Status why = CheckCurrent(view); !why.ok()) return reply.Fail(std::move(why));
    auto elected = FindElected(**view, name, origin);
    if (!elected.ok()) return reply.Fail(ReadFailure(elected.status()));
    if (!elected->has_value()) return reply.Fail(StatusOf(ApiError::kElectionNoLeader));
    v3electionpb::LeaderResponse response;
    *response.mutable_header() = core->Header((*view)->revision());
    Write(std::move(**elected), response.mutable_kv());
    reply.Send(response);
  });
}

// Streams the elected client, and sends it again whenever it or its value changes. A slow reader
// may miss intermediate changes, but never the last one.
class ObserveStream final : public net::CallHandler, public OpenStream {
 public:
  ObserveStream(std::shared_ptr<WatchDispatcher> dispatcher, net::ServerCall call,
                const Caller& caller)
      : core_(dispatcher->core()),
        call_(call),
        caller_(caller),
        follower_(std::move(dispatcher), [this] { Poll(); }) {
    core_->Add(this);
  }
  ~ObserveStream() override {
    core_->Remove(this);
    *alive_ = false;
  }

  net::Flow OnMessage(std::string_view bytes) override {
    const auto request = net::ParseMessage<v3electionpb::LeaderRequest>(bytes);
    if (!request.ok()) {
      End(request.status());
    } else if (!name_.has_value()) {
      name_ = request->name();
      accounting_ = Accounting(core_.get(), caller_, &*request);
      if (const Status why = accounting_.CountRequest(bytes.size()); !why.ok()) {
        End(why);
        return net::Flow::kPause;
      }
      // This member may be behind, so read linearizably: a client that already knows a leader must
      // not get an older one.
      core_->Read(Core::Where::kPool,
                  [find = Finder()](const Result<ViewPtr>& view) { find(view); });
    }
    return net::Flow::kMore;
  }
  void OnHalfClose() override {
    if (!name_.has_value()) End(Internal("the client sent no request message"));
  }
  void OnWritable() override {
    writable_ = true;
    if (std::exchange(behind_, false)) Poll();
  }
  void End(const Status& why) override {
    follower_.Stop();
    accounting_.Audit(why);
    call_.Finish(why);
  }
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

 private:
  void Poll() {
    if (!writable_) {
      behind_ = true;
      return;
    }
    core_->pool().Post([find = Finder(), view = core_->view()] { find(view); });
  }

  // Returns a function that looks for the elected client in a view, on the pool, and passes it to
  // OnFound on the client thread.
  std::function<void(const Result<ViewPtr>&)> Finder() {
    return [core = core_, alive = alive_, name = *name_, origin = caller_.origin,
            this](const Result<ViewPtr>& view) {
      using Found = Result<std::optional<kv::KeyValue>>;
      const Status current = CheckCurrent(view);
      const auto found = std::make_shared<Found>(current.ok() ? FindElected(**view, name, origin)
                                                              : Found(current));
      const Revision at = view.ok() ? (*view)->revision() : Revision();
      core->ToClientThread([alive, this, found, at] {
        if (*alive) OnFound(*found, at);
      });
    };
  }

  void OnFound(const Result<std::optional<kv::KeyValue>>& found, Revision at) {
    if (!found.ok()) return End(AsEtcdClientError(found.status()));
    accounting_.Audit({});
    const std::optional<kv::KeyValue>& elected = *found;
    if (elected.has_value() && elected->mod != last_sent_) {
      last_sent_ = elected->mod;
      v3electionpb::LeaderResponse response;
      *response.mutable_header() = core_->Header(at);
      Write(*elected, response.mutable_kv());
      accounting_.CountReply(response.ByteSizeLong());
      const net::WriteResult result = call_.Write(net::SerializeMessage(response));
      if (result == net::WriteResult::kGone) return;
      writable_ = result == net::WriteResult::kMore;
    }
    follower_.Await({.keys = kv::PrefixRange(QueueWaiter::PrefixOf(*name_)), .start = at.Next()});
  }

  const CorePtr core_;
  const net::ServerCall call_;
  const Caller caller_;
  Accounting accounting_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  KeyWatcher follower_;
  std::optional<std::string> name_;
  Revision last_sent_;
  bool writable_ = true;
  bool behind_ = false;
};

}  // namespace

void AddElection(const std::shared_ptr<WatchDispatcher>& dispatcher, net::MethodTable* methods) {
  using CampaignCall = QueuedCall<v3electionpb::CampaignRequest>;
  const CampaignCall::Rules rules{
      .queue_request =
          [](const v3electionpb::CampaignRequest& request) {
            return QueueRequest{.name = request.name(),
                                .lease = kv::LeaseId(static_cast<uint64_t>(request.lease())),
                                .value = request.value(),
                                .expired = ApiError::kElectionSessionExpired};
          },
      .answer =
          [](const Core& core, const QueueRequest& queue_request, const Turn& turn) {
            v3electionpb::CampaignResponse response;
            *response.mutable_header() = core.Header(turn.now);
            response.mutable_leader()->set_name(queue_request.name);
            response.mutable_leader()->set_key(turn.key);
            response.mutable_leader()->set_rev(static_cast<int64_t>(turn.revision.value()));
            response.mutable_leader()->set_lease(static_cast<int64_t>(turn.lease.value()));
            return net::SerializeMessage(response);
          }};
  const std::string service = "/v3electionpb.Election/";
  methods->AddStreaming(service + "Campaign", CampaignCall::Method(dispatcher, rules));
  const CorePtr core = dispatcher->core();
  methods->AddUnary(service + "Proclaim", Unary<v3electionpb::ProclaimRequest>(core, {}, Proclaim));
  methods->AddUnary(service + "Leader", Unary<v3electionpb::LeaderRequest>(core, {}, Leader));
  methods->AddUnary(service + "Resign", Unary<v3electionpb::ResignRequest>(core, {}, Resign));
  methods->AddStreaming(
      service + "Observe",
      Streaming(core, {}, [dispatcher](const CorePtr&, net::ServerCall call, const Caller& caller) {
        return std::make_unique<ObserveStream>(dispatcher, call, caller);
      }));
}

}  // namespace keel::api
