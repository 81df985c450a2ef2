#include <optional>
#include <utility>

#include "api/v3electionpb/v3election.pb.h"
#include "server/api/request/denial.h"
#include "server/api/services/add_services.h"
#include "server/api/services/key_search.h"
#include "server/api/services/methods.h"
#include "server/api/services/queued_call.h"
#include "server/api/translate/translate.h"

namespace keel::server_api {

namespace {

// The elected client has the oldest key in the queue.
kv::RangeRequest RangeOfElected(const std::string& name) {
  kv::RangeRequest request{.keys = kv::PrefixRange(QueueWaiter::PrefixOf(name)), .limit = 1};
  request.sort_order = kv::SortOrder::kAscend;
  request.sort_target = kv::SortTarget::kCreate;
  return request;
}

v3electionpb::LeaderResponse DescribeElected(const ApiContext& context, FirstKey&& elected) {
  v3electionpb::LeaderResponse response;
  *response.mutable_header() = context.Header(elected.view->revision());
  Write(*std::move(elected.kv), response.mutable_kv());
  return response;
}

// Runs `op` if the key still belongs to the elected client.
void IfElected(const PartsPtr& parts, const v3electionpb::LeaderKey& leader, kv::RequestOp op,
               const Caller& caller, ProposeDone done) {
  kv::TxnOp txn;
  kv::Compare compare;
  compare.keys.begin = leader.key();
  compare.target = kv::CompareTarget::kCreate;
  compare.number = static_cast<uint64_t>(leader.rev());
  txn.compares.push_back(std::move(compare));
  txn.success.push_back(std::move(op));
  parts->proposer.Propose({.command = {caller.origin, std::move(txn)}, .essential = true},
                          std::move(done));
}

void Proclaim(const PartsPtr& parts, const v3electionpb::ProclaimRequest& message,
              const Caller& caller, const Reply& reply) {
  if (!message.has_leader()) return reply.Fail(StatusOf(ApiError::kLeaderKeyMissing));
  kv::PutOp put;
  put.key = message.leader().key();
  put.value = message.value();
  put.lease = kv::LeaseId(static_cast<uint64_t>(message.leader().lease()));
  IfElected(parts, message.leader(), std::move(put), caller,
            [reply](const Result<node::Applied>& applied) {
              if (!applied.ok()) return reply.Fail(AsEtcdClientError(applied.status()));
              if (!std::get<kv::TxnResult>(applied->outcome.answer).succeeded) {
                return reply.Fail(StatusOf(ApiError::kElectionNotLeader));
              }
              v3electionpb::ProclaimResponse response;
              *response.mutable_header() = reply.Header(applied->outcome.revision);
              reply.Send(response);
            });
}

void Resign(const PartsPtr& parts, const v3electionpb::ResignRequest& message, const Caller& caller,
            const Reply& reply) {
  if (!message.has_leader()) return reply.Fail(StatusOf(ApiError::kLeaderKeyMissing));
  kv::DeleteRangeOp remove;
  remove.keys.begin = message.leader().key();
  IfElected(parts, message.leader(), std::move(remove), caller,
            [reply](const Result<node::Applied>& applied) {
              if (!applied.ok()) return reply.Fail(AsEtcdClientError(applied.status()));
              v3electionpb::ResignResponse response;
              *response.mutable_header() = reply.Header(applied->outcome.revision);
              reply.Send(response);
            });
}

void Leader(const PartsPtr& parts, const v3electionpb::LeaderRequest& message, const Caller& caller,
            const Reply& reply) {
  parts->reads.Add([parts, caller, reply, name = message.name()](const Result<ViewPtr>& view) {
    if (Status why = CheckCurrent(view); !why.ok()) return reply.Fail(std::move(why));
    auto make_request = [reply, name]() -> std::optional<kv::RangeRequest> {
      if (reply.IsWanted()) return RangeOfElected(name);
      reply.Fail(Cancelled("the client left before its turn"));
      return std::nullopt;
    };
    FindFirstKey(parts, caller, std::move(make_request), [reply](Result<FirstKey> elected) {
      if (!elected.ok()) return reply.Fail(ReadFailure(elected.status()));
      if (!elected->kv.has_value()) return reply.Fail(StatusOf(ApiError::kElectionNoLeader));
      reply.Send(DescribeElected(reply.context(), *std::move(elected)));
    });
  });
}

// Streams the elected client, and sends it again whenever it or its value changes. A slow reader
// may miss intermediate changes, but never the last one.
class ObserveStream final : public net::CallHandler, public OpenStream {
 public:
  ObserveStream(PartsPtr parts, net::ServerCall call, const Caller& caller)
      : parts_(std::move(parts)),
        call_(call),
        caller_(caller),
        follower_(parts_->watches, [this] { Poll(); }) {
    parts_->streams->Add(this, &caller_);
  }
  ~ObserveStream() override {
    parts_->streams->Remove(this);
    *alive_ = false;
  }

  net::Flow OnMessage(std::string_view bytes) override {
    const auto request = net::ParseMessage<v3electionpb::LeaderRequest>(bytes);
    if (!request.ok()) {
      End(request.status());
    } else if (!name_.has_value()) {
      if (const Status why = memory_.TryResize(WaiterBytes(request->name().size())); !why.ok()) {
        End(why);
        return net::Flow::kPause;
      }
      name_ = request->name();
      accounting_ = Accounting(parts_->context.get(), caller_, &*request);
      if (const Status why = accounting_.CountRequest(bytes.size()); !why.ok()) {
        End(why);
        return net::Flow::kPause;
      }
      // This member may be behind, so read linearizably: a client that already knows a leader must
      // not get an older one.
      parts_->reads.Add([alive = alive_, this](const Result<ViewPtr>& view) {
        if (*alive) view.ok() ? Poll() : OnFound(view.status());
      });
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
    const KeyAccess read{.keys = RangeOfElected(name_.value_or("")).keys, .reads = true};
    call_.Finish(ExplainDenial(why, parts_->context->view()->auth(), caller_, read));
  }
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

 private:
  void Poll() {
    if (!writable_) {
      behind_ = true;
      return;
    }
    auto make_request = [alive = alive_, this] {
      return *alive ? std::optional(RangeOfElected(*name_)) : std::nullopt;
    };
    FindFirstKey(parts_, caller_, std::move(make_request),
                 [context = parts_->context, alive = alive_, this](Result<FirstKey> found) {
                   context->client_thread().Post([alive, this, found = std::move(found)]() mutable {
                     if (*alive) OnFound(std::move(found));
                   });
                 });
  }

  void OnFound(Result<FirstKey> found) {
    if (!found.ok()) return End(AsEtcdClientError(found.status()));
    accounting_.Audit({});
    const Revision at = found->view->revision();
    if (found->kv.has_value() && found->kv->mod != last_sent_) {
      const Revision mod = found->kv->mod;
      const v3electionpb::LeaderResponse response =
          DescribeElected(*parts_->context, *std::move(found));
      accounting_.CountReply(response.ByteSizeLong());
      const net::WriteResult result = call_.Write(net::SerializeMessage(response));
      if (result == net::WriteResult::kGone) return;
      writable_ = result == net::WriteResult::kMore;
      behind_ = result == net::WriteResult::kRefused;
      if (behind_) return;
      last_sent_ = mod;
    }
    follower_.Await({.keys = kv::PrefixRange(QueueWaiter::PrefixOf(*name_)), .start = at.Next()});
  }

  const PartsPtr parts_;
  const net::ServerCall call_;
  const Caller caller_;
  Accounting accounting_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  KeyWatcher follower_;
  std::optional<std::string> name_;
  Reservation memory_ = parts_->context->Reserve(Account::kWatchers, caller_.consumer());
  Revision last_sent_;
  bool writable_ = true;
  bool behind_ = false;
};

}  // namespace

void AddElection(const PartsPtr& parts, net::MethodTable* methods) {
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
          [](const ApiContext& context, const QueueRequest& queue_request, const Turn& turn) {
            v3electionpb::CampaignResponse response;
            *response.mutable_header() = context.Header(turn.now);
            response.mutable_leader()->set_name(queue_request.name);
            response.mutable_leader()->set_key(turn.key);
            response.mutable_leader()->set_rev(static_cast<int64_t>(turn.revision.value()));
            response.mutable_leader()->set_lease(static_cast<int64_t>(turn.lease.value()));
            return net::SerializeMessage(response);
          }};
  const std::string service = "/v3electionpb.Election/";
  methods->AddStreaming(service + "Campaign", CampaignCall::Method(parts, rules));
  methods->AddUnary(service + "Proclaim",
                    Unary<v3electionpb::ProclaimRequest>(parts, {}, Proclaim));
  methods->AddUnary(service + "Leader", Unary<v3electionpb::LeaderRequest>(parts, {}, Leader));
  methods->AddUnary(service + "Resign", Unary<v3electionpb::ResignRequest>(parts, {}, Resign));
  methods->AddStreaming(
      service + "Observe",
      Streaming(parts, {}, [parts](const PartsPtr&, net::ServerCall call, const Caller& caller) {
        return std::make_unique<ObserveStream>(parts, call, caller);
      }));
}

}  // namespace keel::server_api
