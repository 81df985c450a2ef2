#include <algorithm>
#include <utility>

#include "api/keel/standby.pb.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

// Room for the other fields of a command, and for the name of its user.
constexpr size_t kCopyOverheadBytes = 512;

void ReportStandby(const kv::Store& store, const Reply& reply) {
  api::StandbyResponse response;
  *response.mutable_header() = reply.Header(store.state().revision);
  response.set_is_new(store.IsNew());
  response.set_auth_revision(store.auth().revision().value());
  response.set_auth_enabled(store.auth().enabled());
  response.set_part_bytes_max(
      std::max(reply.context().limits().request_bytes_max, 2 * kCopyOverheadBytes) -
      kCopyOverheadBytes);
  response.set_fence(static_cast<api::FenceStep>(store.switchover().fence()));
  response.set_fence_target_id(store.switchover().target_id());
  response.set_fence_target_urls(store.switchover().target_urls());
  response.set_holds_leases(store.switchover().holds_leases());
  if (const std::optional<kv::StandbyState>& standby = store.standby()) {
    response.set_is_standby(true);
    response.set_source_id(standby->source_id);
    response.set_is_loading(standby->is_loading);
    response.set_compacted(standby->compacted.value());
    response.set_source_revision(standby->source_revision.value());
    response.set_complete_at_ms(standby->complete_at_ms);
  }
  reply.Send(response);
}

void GetStandbyStatus(const PartsPtr& parts, const api::StandbyStatusRequest& /*message*/,
                      const Caller& /*caller*/, const Reply& reply) {
  parts->reads.Add([parts, reply](const Result<ViewPtr>& view) {
    if (!view.ok()) return reply.Fail(view.status());
    parts->context->node().RunOnApply(
        [reply](const node::StateMachine& machine) { ReportStandby(machine.store(), reply); });
  });
}

void ChangeStandby(const PartsPtr& parts, kv::Operation operation, const Caller& caller,
                   const Reply& reply) {
  parts->proposer.Propose({.command = {caller.origin, std::move(operation)}, .reply = reply},
                          [reply](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            api::StandbyResponse response;
                            *response.mutable_header() = reply.Header(applied->outcome.revision);
                            reply.Send(response);
                          });
}

void CopyToStandby(const PartsPtr& parts, const api::CopyRequest& message, const Caller& caller,
                   const Reply& reply) {
  ChangeStandby(parts,
                kv::CopyOp{.part = message.part(),
                           .parts = message.parts(),
                           .checksum = message.checksum(),
                           .bytes = message.data()},
                caller, reply);
}

void PromoteStandby(const PartsPtr& parts, const api::PromoteRequest& message, const Caller& caller,
                    const Reply& reply) {
  ChangeStandby(
      parts, kv::PromoteOp{message.bump_revision(), message.holds_leases(), message.skipped_ids()},
      caller, reply);
}

void ChangeFence(const PartsPtr& parts, const api::FenceRequest& message, const Caller& caller,
                 const Reply& reply) {
  if (!api::FenceStep_IsValid(message.fence())) return reply.Fail(StatusOf(ApiError::kBadRequest));
  ChangeStandby(parts,
                kv::FenceOp{static_cast<kv::Fence>(message.fence()), message.target_id(),
                            message.target_urls()},
                caller, reply);
}

void ReleaseHeldLeases(const PartsPtr& parts, const api::ReleaseLeasesRequest& /*message*/,
                       const Caller& caller, const Reply& reply) {
  ChangeStandby(parts, kv::ReleaseLeasesOp(), caller, reply);
}

}  // namespace

void AddStandby(const PartsPtr& parts, net::MethodTable* methods) {
  constexpr MethodRules kRoot{.access = Access::kRoot};
  constexpr MethodRules kStandby{.access = Access::kStandby};
  const std::string service = "/keel.api.Standby/";
  methods->AddUnary(service + "Status",
                    Unary<api::StandbyStatusRequest>(parts, kStandby, GetStandbyStatus));
  methods->AddUnary(service + "Copy", Unary<api::CopyRequest>(parts, kRoot, CopyToStandby));
  methods->AddUnary(service + "Promote", Unary<api::PromoteRequest>(parts, kRoot, PromoteStandby));
  methods->AddUnary(service + "Fence", Unary<api::FenceRequest>(parts, kStandby, ChangeFence));
  methods->AddUnary(service + "ReleaseLeases",
                    Unary<api::ReleaseLeasesRequest>(parts, kRoot, ReleaseHeldLeases));
}

}  // namespace keel::server_api
