#include "server/api/services/services.h"

#include <utility>

#include "net/services/health_service.h"
#include "net/services/reflection_service.h"
#include "server/api/services/add_services.h"
#include "server/api/services/console_service.h"
#include "server/api/services/service_parts.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kStatePollUs = 10'000;

Executor* OrPool(Executor* executor, const Services::Environment& environment) {
  return executor != nullptr ? executor : environment.pool;
}

}  // namespace

SharedState::SharedState(const ServiceOptions& options, const Services::Environment& environment)
    : workers(std::make_shared<FairWorkers>(environment.clock)),
      rate_limiter(std::make_shared<RateLimiter>(options.rate_limits)),
      slow_requests(std::make_shared<SlowRequests>(
          SlowRequests::Options{.threshold_ms = options.slow_request_ms,
                                .log = environment.log,
                                .clock = environment.clock})),
      memory(std::make_shared<MemoryBudget>(options.memory.clients_bytes_max)),
      tokens({.clock = environment.clock,
              .jwt = options.jwt,
              .ttl_ms = options.token_ttl_ms,
              .cluster_id = environment.node->cluster_id(),
              .member = environment.node->id(),
              .cluster_time_ms = [node = environment.node] { return node->TimeMs(); }}),
      hasher({.executor = OrPool(environment.logins, environment),
              .method = options.bcrypt_cost == 0 ? "$y$" : "$2b$",
              .cost = options.bcrypt_cost}) {}

ServiceParts::ServiceParts(const ServiceOptions& options, const Services::Environment& environment,
                           std::shared_ptr<SharedState> shared_state)
    : shared(std::move(shared_state)),
      context(std::make_shared<ApiContext>(
          options, ApiContext::Environment{.node = environment.node,
                                           .clock = environment.clock,
                                           .client_thread = environment.client_thread,
                                           .pool = environment.pool,
                                           .readers = environment.readers,
                                           .bulk = OrPool(environment.bulk, environment),
                                           .client_threads = environment.client_threads,
                                           .memory = shared->memory,
                                           .rate_limiter = shared->rate_limiter,
                                           .slow_requests = shared->slow_requests,
                                           .workers = shared->workers})),
      renewals(OrPool(environment.renewals, environment)),
      authoriser(environment.node, &shared->tokens, options.key_hash),
      streams(std::make_shared<StreamRegistry>(context)),
      reads(context),
      writes(context, &shared->user_turns),
      calls({.context = context,
             .authoriser = &authoriser,
             .reads = &reads,
             .streams = streams.get(),
             .shared = &shared->calls}),
      proposer(context, &reads, &writes, &shared->user_turns),
      scans(std::make_unique<ScanQueue>(context, &reads, environment.scans, &shared->scans)),
      watches(std::make_shared<WatchDispatcher>(context, shared->watch_pulls)) {}

void ServiceParts::Close() {
  context->client_thread().Close();
  reads.Close();
  writes.Close();
  calls.Close();
  for (SerialTasks* tasks : {&shared->login_attempts, &shared->login_hashes, &shared->user_turns,
                             shared->watch_pulls.get()}) {
    tasks->Clear();
  }
  shared->scans.privilege.Clear();
  shared->workers->Close();
  scans.reset();
  watches.reset();
}

Services::Services(const ServiceOptions& options, const Environment& environment)
    : parts_(std::make_shared<ServiceParts>(
          options, environment,
          environment.sibling != nullptr ? environment.sibling->parts_->shared
                                         : std::make_shared<SharedState>(options, environment))),
      is_ready_(environment.is_ready),
      health_(std::make_unique<net::HealthService>([this] { RefreshHealth(); })) {}

Services::~Services() { parts_->Close(); }

void Services::Register(net::MethodTable* methods) {
  AddKv(parts_, methods);
  AddTables(parts_, methods);
  AddAuth(parts_, methods);
  AddLease(parts_, methods);
  AddWatch(parts_, methods);
  AddLock(parts_, methods);
  AddElection(parts_, methods);
  AddSession(parts_, methods);
  AddSettings(parts_, methods);
  AddPurge(parts_, methods);
  AddHistory(parts_, methods);
  AddReleases(parts_, methods);
  AddStandby(parts_, methods);
  AddCluster(parts_, methods);
  AddSetup(parts_, methods);
  AddMaintenance(parts_, methods);
  health_->AddTo(methods);
  net::AddReflection(methods);
  PollUntilReady();
}

void Services::RefreshHealth() {
  health_->SetServing(is_ready_() && !parts_->streams->is_stopped());
}

void Services::PollUntilReady() {
  if (is_ready_() || parts_->streams->is_stopped()) return RefreshHealth();
  parts_->context->client_thread().PostAfter(kStatePollUs, [this] { PollUntilReady(); });
}

void Services::RegisterConsole(ConsoleSources sources, net::MethodTable* methods) {
  AddConsole(parts_, std::move(sources), methods);
}

void Services::CheckLogin(const net::CallContext& details, bool is_tiny,
                          OnceCallback<Status> done) {
  parts_->calls.CheckLogin(details, is_tiny, std::move(done));
}

std::deque<SlowRequestRecord> Services::recent_slow_requests() const {
  return parts_->shared->slow_requests->recent();
}

const ServiceOptions& Services::options() const { return parts_->context->options(); }

std::shared_ptr<MemoryBudget> Services::memory_budget() const { return parts_->shared->memory; }

bool Services::holds_state() const { return parts_->context->node().holds_state(); }

const ServiceCounts& Services::counts() const { return parts_->context->counts(); }

uint64_t Services::slow_requests() const { return parts_->shared->slow_requests->count(); }

const AdmissionQueue& Services::admission(Lane lane) const { return parts_->calls.admission(lane); }

const RateLimiter& Services::rate_limiter() const { return *parts_->shared->rate_limiter; }

void Services::NoteRemoval() { parts_->is_removed = true; }

// Unary calls are still served while their connections last, because those clients do not know yet
// that they should use another member.
void Services::Stop() {
  health_->SetServing(false);
  parts_->streams->Stop();
}

}  // namespace keel::server_api
