// A call reads its keys in slices on the thread for reads, one call of a user at a time. A step
// then returns to the client thread, and proposes up to two transactions as that user.
#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "kv/auth/authorise.h"
#include "kv/command/traits.h"
#include "server/api/release/release_rules.h"
#include "server/api/scan/scan.h"
#include "server/api/services/add_services.h"
#include "server/api/services/key_search.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kConfigSliceUs = 1'000;
// A config fits into one request, but counts more than its keys and values while it is read.
constexpr size_t kConfigBytesMin = size_t{4} << 20;
// A config also exists in the changes, the transactions and the reply.
constexpr size_t kConfigCopies = 4;

struct ConfigRead {
  PartsPtr parts;
  Reply reply;
  std::string turn;
  // Runs on the thread for reads. The reservation covers what it makes of the state.
  std::function<void(const ConfigState&, Reservation)> done;
  ViewPtr view = nullptr;
  std::optional<ConfigReader> reader = std::nullopt;
  std::optional<Reservation> memory = std::nullopt;
};

void ContinueConfigRead(const std::shared_ptr<ConfigRead>& read) {
  const ApiContext& context = *read->parts->context;
  Status status;
  for (Slice slice({.clock = &context.clock(), .duration_us = kConfigSliceUs});
       status.ok() && !slice.is_over() && !read->reader->done();) {
    const Result<size_t> bytes = read->reader->Step();
    status = bytes.status();
    slice.CountStep(bytes.value_or(0));
  }
  if (status.ok()) {
    status = read->memory->TryResize(kConfigCopies *
                                     (read->reader->held_bytes() + read->reply.request_bytes()));
  }
  if (status.ok() && !read->reader->done())
    return context.ToPool(read->reply.consumer(), [read] { ContinueConfigRead(read); });
  read->parts->shared->user_turns.Leave(read->turn);
  status.ok() ? read->done(read->reader->state(), *std::move(read->memory))
              : read->reply.Fail(status);
}

void StartConfigRead(const std::shared_ptr<ConfigRead>& read, ConfigReader::Options options) {
  const ApiContext& context = *read->parts->context;
  read->view = context.view();
  Status why = read->reply.IsWanted() ? CheckCurrent(read->view)
                                      : Cancelled("the client left before its turn");
  if (!why.ok()) {
    read->parts->shared->user_turns.Leave(read->turn);
    return read->reply.Fail(std::move(why));
  }
  options.now_ms = context.node().TimeMs();
  options.config_bytes_max = std::max<size_t>(kConfigBytesMin, context.limits().request_bytes_max);
  read->reader.emplace(*read->view, std::move(options));
  read->memory.emplace(context.Reserve(Account::kScans, read->reply.consumer()));
  context.ToPool(read->reply.consumer(), [read] { ContinueConfigRead(read); });
}

void ReadConfig(const PartsPtr& parts, Result<ConfigReader::Options> options, const Caller& caller,
                const Reply& reply, std::function<void(const ConfigState&, Reservation)> done) {
  if (!options.ok()) return reply.Fail(options.status());
  reply.trace()->SetKey(options->prefix);
  options->origin = caller.origin;
  parts->reads.Add([parts, reply, turn = ReadTurnOf("config", caller), done = std::move(done),
                    options = *std::move(options)](const Result<ViewPtr>& view) {
    if (!view.ok()) return reply.Fail(view.status());
    parts->shared->user_turns.Run(turn, &parts->context->client_thread(), [=] {
      // NOLINTNEXTLINE(modernize-make-shared): with clang 14, it cannot make an aggregate.
      StartConfigRead(std::shared_ptr<ConfigRead>(new ConfigRead{parts, reply, turn, done}),
                      options);
    });
  });
}

void Describe(const PartsPtr& parts, const api::DescribeReleaseRequest& message,
              const Caller& caller, const Reply& reply) {
  ReadConfig(parts, PlanRead(message), caller, reply,
             [reply](const ConfigState& state, Reservation /*memory*/) {
               api::DescribeReleaseResponse response = DescribeRelease(state);
               *response.mutable_header() = reply.Header(state.revision);
               reply.Send(response);
             });
}

struct RunningStep {
  PartsPtr parts;
  Reply reply;
  kv::Origin origin;
  ReleasePlan plan;
  Reservation memory;
};

Status ExplainStepFailure(const Status& failure) {
  const bool is_too_large =
      HasReason(failure, ApiError::kTooManyOps) || HasReason(failure, ApiError::kRequestTooLarge);
  if (!is_too_large) return failure;
  return FailedPrecondition(
      "the config does not fit into one transaction, which by default holds 4,000 keys and 1.5 MB: "
      "release a part of it, with a longer prefix");
}

// Proposes the precheck, then the transaction, and then replies.
void ContinueStep(const std::shared_ptr<RunningStep>& step) {
  const bool is_precheck = step->plan.precheck.has_value();
  std::optional<kv::TxnOp> txn =
      std::exchange(is_precheck ? step->plan.precheck : step->plan.txn, {});
  if (!txn.has_value()) return step->reply.Send(step->plan.response);
  if (!step->reply.IsWanted()) return step->reply.Fail(Cancelled("the client has left"));
  // A step that only deletes keys frees space, and an abort must pass under overload.
  const bool only_deletes = !kv::AnyPart(*txn, &kv::OpTraits::Puts);
  step->parts->proposer.Propose(
      {.command = {step->origin, *std::move(txn)}, .essential = only_deletes, .reply = step->reply},
      [step, is_precheck](const Result<node::Applied>& applied) {
        if (!applied.ok()) return step->reply.Fail(ExplainStepFailure(applied.status()));
        if (is_precheck) return ContinueStep(step);
        if (!std::get<kv::TxnResult>(applied->outcome.answer).succeeded)
          return step->reply.Fail(ChangedMeanwhile());
        *step->plan.response.mutable_header() = step->reply.Header(applied->outcome.revision);
        step->plan.response.set_is_written(true);
        ContinueStep(step);
      });
}

void TakeStep(const PartsPtr& parts, api::ReleaseStepRequest& message, const Caller& caller,
              const Reply& reply) {
  const auto request = std::make_shared<const api::ReleaseStepRequest>(std::move(message));
  auto plan_step = [parts, request, origin = WithoutSession(caller).origin, reply](
                       const ConfigState& state, Reservation memory) mutable {
    Result<ReleasePlan> plan = PlanStep(state, *request, origin);
    if (!plan.ok()) return reply.Fail(plan.status());
    *plan->response.mutable_header() = reply.Header(state.revision);
    origin.note = plan->note;
    const ViewPtr now = parts->context->view();
    if (plan->txn.has_value()) {
      const kv::KvError refused = kv::AuthoriseKeys(now->auth(), origin, *plan->txn);
      if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
    }
    if (request->dry_run()) plan->txn.reset();
    const auto step = std::make_shared<RunningStep>(
        RunningStep{parts, reply, origin, *std::move(plan), std::move(memory)});
    parts->context->client_thread().Post([step] { ContinueStep(step); });
  };
  ReadConfig(parts, PlanRead(*request), caller, reply, std::move(plan_step));
}

}  // namespace

void AddReleases(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary("/keel.api.Releases/Describe",
                    Unary<api::DescribeReleaseRequest>(parts, {}, Describe));
  methods->AddUnary("/keel.api.Releases/TakeStep",
                    Unary<api::ReleaseStepRequest>(parts, {}, TakeStep));
}

}  // namespace keel::server_api
