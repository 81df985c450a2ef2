#include "server/api/services/console_service.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "api/keel/console.pb.h"
#include "server/api/services/key_search.h"
#include "server/api/services/members.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

// Shares one running fetch, and for a short time its result, among all calls.
class SharedFetch : public std::enable_shared_from_this<SharedFetch> {
 public:
  struct Options {
    std::function<void(ConsoleSources::Done)> fetch;
    uint64_t reuse_ms = 0;  // a result that is younger is not fetched again
    uint64_t wait_ms = 0;   // after this time, a call gets the previous result
  };
  // Empty while the first fetch runs.
  using Fetched = std::optional<Result<std::string>>;

  void Get(const ContextPtr& context, const Options& options,
           std::function<void(const Fetched&)> done) {
    const uint64_t age_ms = context->clock().MonotonicMs() - fetched_ms_;
    if (fetched_.has_value() && age_ms < options.reuse_ms) return done(fetched_);
    if (age_ms > kExpiryMs) fetched_.reset();
    waiting_.push_back(std::move(done));
    const auto self = shared_from_this();
    if (waiting_.size() == 1) {
      context->client_thread().PostAfter(options.wait_ms * 1'000, [self, round = round_] {
        if (self->round_ == round) self->Answer();
      });
    }
    if (std::exchange(is_running_, true)) return;
    options.fetch([self, context](Result<std::string> result) {
      context->client_thread().Post([self, context, result = std::move(result)] {
        self->is_running_ = false;
        self->fetched_ = result;
        self->fetched_ms_ = context->clock().MonotonicMs();
        self->Answer();
      });
    });
  }

 private:
  static constexpr uint64_t kExpiryMs = 15'000;

  void Answer() {
    ++round_;
    for (const auto& done : std::exchange(waiting_, {})) done(fetched_);
  }

  Fetched fetched_;
  uint64_t fetched_ms_ = 0;
  bool is_running_ = false;
  uint64_t round_ = 0;
  std::vector<std::function<void(const Fetched&)>> waiting_;  // the admission queue limits it
};

void WriteStore(const kv::Store& store, api::GetClusterResponse* response) {
  response->set_keys(store.state().live_keys);
  response->set_leases(store.leases().leases().size());
  response->set_compact_revision(store.state().compacted.value());
  response->set_is_standby(store.standby().has_value());
  for (const auto& [kind, member] : store.alarms().raised()) {
    etcdserverpb::AlarmMember* const alarm = response->add_alarms();
    alarm->set_memberid(member.value());
    alarm->set_alarm(kind == kv::AlarmKind::kCorrupt ? etcdserverpb::CORRUPT
                                                     : etcdserverpb::NOSPACE);
  }
}

void WriteReport(const SharedFetch::Fetched& fetched, api::GetClusterResponse::Member* member) {
  if (!fetched.has_value()) return member->set_is_pending(true);
  if (!fetched->ok()) return member->set_error(std::string(fetched->status().message()));
  if ((*fetched)->empty()) return;
  if (!member->mutable_report()->ParseFromString(**fetched)) member->clear_report();
}

class ConsoleService : public std::enable_shared_from_this<ConsoleService> {
 public:
  explicit ConsoleService(ConsoleSources sources) : sources_(std::move(sources)) {}

  // Decoding the members' reports takes long, so the caller must have `turn`, which this leaves.
  void GetCluster(const PartsPtr& parts, const api::GetClusterRequest& request,
                  const Caller& caller, const Reply& reply, const std::string& turn) {
    if (!reply.IsWanted()) {
      parts->shared->user_turns.Leave(turn);
      return reply.Fail(Cancelled("the client left before its turn"));
    }
    const auto response = std::make_shared<api::GetClusterResponse>();
    const bool holds_state = parts->context->node().holds_state();
    const ViewPtr view = parts->context->view();
    response->set_auth_enabled(view->auth().enabled());
    response->set_is_root(holds_state &&
                          view->auth().CheckRoot(caller.origin) == kv::KvError::kNone);
    if (response->is_root()) response->set_cluster_token(parts->context->options().cluster_token);
    response->set_has_own_ca(parts->context->options().own_ca != nullptr);
    const auto samples_max = static_cast<int>(std::min<uint32_t>(request.samples_max(), 1'000));
    FetchMembers(parts, response, [parts, reply, response, samples_max, turn] {
      for (api::GetClusterResponse::Member& member : *response->mutable_members()) {
        if (!member.has_report()) continue;
        member.mutable_report()->clear_slow_requests();
        member.mutable_report()->clear_archive_probe();
        auto* const samples = member.mutable_report()->mutable_samples();
        samples->DeleteSubrange(0, std::max(samples->size() - samples_max, 0));
      }
      parts->context->node().RunOnApply(
          [parts, reply, response, turn](const node::StateMachine& machine) {
            const bool shows_store = parts->context->node().holds_state();
            *response->mutable_header() =
                reply.Header(shows_store ? machine.store().state().revision : Revision());
            if (shows_store) WriteStore(machine.store(), response.get());
            parts->context->pool().Post([parts, reply, response, turn] {
              reply.Send(*response);
              parts->shared->user_turns.Leave(turn);
            });
          });
    });
  }

  void ListSlowRequests(const PartsPtr& parts, const Reply& reply) {
    const auto cluster = std::make_shared<api::GetClusterResponse>();
    FetchMembers(parts, cluster, [parts, reply, cluster] {
      const uint64_t self = parts->context->node().status().id.value();
      api::ListSlowRequestsResponse response;
      response.set_threshold_ms(parts->context->options().slow_request_ms);
      for (const SlowRequestRecord& record : parts->context->slow_requests().recent()) {
        api::SlowRequest* const added = response.add_requests();
        WriteSlowRequest(record, added);
        added->set_member(self);
        added->set_key(record.key);
        added->set_key_is_cut(record.key_is_cut);
      }
      for (const api::GetClusterResponse::Member& member : cluster->members()) {
        if (member.member().id() == self) continue;
        for (const api::SlowRequest& request : member.report().slow_requests()) {
          api::SlowRequest* const added = response.add_requests();
          *added = request;
          added->set_member(member.member().id());
        }
      }
      reply.Send(response);
    });
  }

  void ListArchive(const Reply& reply) const { reply.Send(Payload::Of(sources_.list_archive())); }

 private:
  // Adds the members and their reports to `response`, and then calls `done`.
  void FetchMembers(const PartsPtr& parts, const std::shared_ptr<api::GetClusterResponse>& response,
                    std::function<void()> done) {
    FindMembers(parts->context, [self = shared_from_this(), parts, response,
                                 done = std::move(done)](const Members& members) {
      std::erase_if(self->reports_, [&](const auto& entry) { return !members.Has(entry.first); });
      etcdserverpb::MemberListResponse list;
      members.Write(list.mutable_members());
      if (list.members().empty()) return done();
      const auto missing = std::make_shared<int>(list.members_size());
      for (const etcdserverpb::Member& listed : list.members()) {
        const NodeId id(listed.id());
        api::GetClusterResponse::Member* const member = response->add_members();
        *member->mutable_member() = listed;
        member->set_votes(members.config->IsVoter(id));
        self->FetchReport(parts, members.InfoOf(id),
                          [member, missing, done](const SharedFetch::Fetched& fetched) {
                            WriteReport(fetched, member);
                            if (--*missing == 0) done();
                          });
      }
    });
  }

  void FetchReport(const PartsPtr& parts, const node::MemberInfo& member,
                   std::function<void(const SharedFetch::Fetched&)> done) {
    std::shared_ptr<SharedFetch>& report = reports_[member.id];
    if (report == nullptr) report = std::make_shared<SharedFetch>();
    const auto fetch = [&](ConsoleSources::Done fetched) {
      sources_.fetch_report(member, std::move(fetched));
    };
    // The wait is so short that a frozen member does not make this call a slow request.
    report->Get(parts->context, {.fetch = fetch, .reuse_ms = 500, .wait_ms = 200}, std::move(done));
  }

  const ConsoleSources sources_;
  std::map<NodeId, std::shared_ptr<SharedFetch>> reports_;
};

}  // namespace

void WriteSlowRequest(const SlowRequestRecord& record, api::SlowRequest* to) {
  to->set_time_ms(record.wall_ms);
  to->set_method(std::string(record.method));
  to->set_code(std::string(CodeName(record.code)));
  to->set_took_ms(record.took_ms);
  for (const auto& [name, took_ms] : record.stages) {
    api::SlowRequest::Stage* const stage = to->add_stages();
    stage->set_name(std::string(name));
    stage->set_took_ms(took_ms);
  }
}

void AddConsole(const PartsPtr& parts, ConsoleSources sources, net::MethodTable* methods) {
  constexpr MethodRules kUser{.learners = Learners::kServed, .old_state = OldState::kServed};
  constexpr MethodRules kRoot{
      .learners = Learners::kServed, .access = Access::kRoot, .is_local = true};
  const auto console = std::make_shared<ConsoleService>(std::move(sources));
  const auto get_cluster = [parts, console](const PartsPtr&, const api::GetClusterRequest& request,
                                            const Caller& caller, const Reply& reply) {
    // A member without a store does not know whether logins are on.
    if (parts->context->node().status().is_state_lost && caller.certificate_name.empty())
      return reply.Fail(StatusOf(ApiError::kCatchingUp));
    const std::string turn = ReadTurnOf("console", caller);
    parts->shared->user_turns.Run(turn, &parts->context->client_thread(), [=] {
      console->GetCluster(parts, request, caller, reply, turn);
    });
  };
  const auto list_slow = [parts, console](const PartsPtr&, const auto&, const Caller&,
                                          const Reply& reply) {
    console->ListSlowRequests(parts, reply);
  };
  const auto list_archive = [console](const PartsPtr&, const auto&, const Caller&,
                                      const Reply& reply) { console->ListArchive(reply); };
  const std::string service = "/keel.api.Console/";
  methods->AddUnary(service + "GetCluster",
                    Unary<api::GetClusterRequest>(parts, kUser, get_cluster));
  methods->AddUnary(service + "ListSlowRequests",
                    Unary<api::ListSlowRequestsRequest>(parts, kRoot, list_slow));
  methods->AddUnary(service + "ListArchive",
                    Unary<api::ListArchiveRequest>(parts, kRoot, list_archive));
}

}  // namespace keel::server_api
