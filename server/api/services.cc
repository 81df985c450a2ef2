#include "server/api/services.h"

#include "net/services/health_service.h"
#include "net/services/reflection_service.h"
#include "server/api/add_services.h"
#include "server/api/console_service.h"
#include "server/api/core.h"
#include "server/api/shared_state.h"
#include "server/api/watch_dispatcher.h"

namespace keel::api {

SharedState::SharedState(const ServiceOptions& options, const Services::Environment& environment)
    : tokens({.clock = environment.clock, .jwt = options.jwt, .ttl_ms = options.token_ttl_ms}),
      rate_limiter(options.rate_limits),
      slow_requests({.threshold_ms = options.slow_request_ms,
                     .log = environment.log,
                     .clock = environment.clock}),
      hasher({.executor = environment.logins != nullptr ? environment.logins : environment.pool,
              .method = options.bcrypt_cost == 0 ? "$y$" : "$2b$",
              .cost = options.bcrypt_cost}) {}

struct Services::Parts {
  std::shared_ptr<SharedState> shared;
  CorePtr core;
  net::HealthService health;
  bool is_stopped = false;
};

Services::Services(const ServiceOptions& options, const Environment& environment)
    : parts_(std::make_unique<Parts>()) {
  parts_->shared = environment.sibling != nullptr
                       ? environment.sibling->parts_->shared
                       : std::make_shared<SharedState>(options, environment);
  parts_->core = std::make_shared<Core>(options, environment, parts_->shared);
}

Services::~Services() { parts_->core->Close(); }

void Services::Register(net::MethodTable* methods) {
  const CorePtr& core = parts_->core;
  AddKv(core, methods);
  AddAuth(core, methods);
  AddLease(core, methods);
  const auto dispatcher = std::make_shared<WatchDispatcher>(core);
  AddWatch(dispatcher, methods);
  AddLock(dispatcher, methods);
  AddElection(dispatcher, methods);
  AddSession(core, methods);
  AddHistory(core, methods);
  AddStandby(core, methods);
  AddCluster(core, methods);
  AddMaintenance(core, methods);
  parts_->health.AddTo(methods);
  net::AddReflection(methods);
  core->AwaitState([parts = parts_.get()] {
    if (!parts->is_stopped) parts->health.SetAll(true);
  });
}

void Services::RegisterConsole(ConsoleSources sources, net::MethodTable* methods) {
  AddConsole(parts_->core, std::move(sources), methods);
}

std::deque<SlowRequestRecord> Services::recent_slow_requests() const {
  return parts_->core->slow_requests().recent();
}

bool Services::holds_state() const { return parts_->core->holds_state(); }

const ServiceCounts& Services::counts() const { return parts_->core->counts(); }

uint64_t Services::slow_requests() const { return parts_->core->slow_requests().count(); }

const AdmissionQueue& Services::admission(Lane lane) const { return parts_->core->admission(lane); }

const RateLimiter& Services::rate_limiter() const { return parts_->core->rate_limiter(); }

void Services::NoteRemoval() { parts_->core->NoteRemoval(); }

void Services::Stop() {
  parts_->is_stopped = true;
  parts_->health.SetAll(false);
  parts_->core->Stop();
}

}  // namespace keel::api
