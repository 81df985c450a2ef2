// The two calls of `keelctl purge`. docs/design/purge.md has the design.
#include <string>
#include <utility>

#include "api/keel/admin.pb.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

using PurgeStage = node::PurgeProgress::Stage;
static_assert(static_cast<int>(PurgeStage::kFailed) == api::PurgeMemberResponse::FAILED);

// Watchers and standbys pass the new revision in this time, and retries get their replies.
constexpr uint64_t kPurgeGraceUs = 3'000'000;
constexpr uint64_t kTableWorkPollUs = 200'000;

void EndHistoryAt(const PartsPtr& parts, Revision revision, const kv::Origin& origin,
                  const Reply& reply) {
  if (!reply.IsWanted()) return reply.Fail(Cancelled("the client has left"));
  parts->proposer.Propose({.command = {origin, kv::PurgeOp{revision}}, .essential = true},
                          [revision, reply](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            api::PurgeHistoryResponse response;
                            *response.mutable_header() = reply.Header(applied->outcome.revision);
                            response.set_revision(static_cast<int64_t>(revision.value()));
                            response.set_index(applied->index.value());
                            reply.Send(response);
                          });
}

void MakePurgeRevision(const PartsPtr& parts, const kv::Origin& origin, const Reply& reply) {
  parts->proposer.Propose({.command = {origin, kv::NewRevisionOp()}, .essential = true},
                          [parts, origin, reply](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            const Revision revision = applied->outcome.revision;
                            parts->context->client_thread().PostAfter(kPurgeGraceUs, [=] {
                              EndHistoryAt(parts, revision, origin, reply);
                            });
                          });
}

// The entries of a dropped index are deleted in steps, and may have the fields of deleted rows.
void AwaitTableWork(const PartsPtr& parts, const kv::Origin& origin, const Reply& reply) {
  if (!reply.IsWanted()) return reply.Fail(Cancelled("the client has left"));
  parts->reads.Add([parts, origin, reply](const Result<ViewPtr>& view) {
    if (const Status current = CheckCurrent(view); !current.ok()) return reply.Fail(current);
    if (!(*view)->has_table_work()) return MakePurgeRevision(parts, origin, reply);
    parts->context->client_thread().PostAfter(kTableWorkPollUs,
                                              [=] { AwaitTableWork(parts, origin, reply); });
  });
}

void PurgeHistory(const PartsPtr& parts, const api::PurgeHistoryRequest& /*message*/,
                  const Caller& caller, const Reply& reply) {
  AwaitTableWork(parts, caller.origin, reply);
}

// The log must be archived and applied up to its last entry at the start of the purge. In an idle
// cluster, that needs one more entry if the last one is the archive's own record, or was replaced.
void AppendEmptyEntry(node::Node* node) {
  node->Propose({.command = Payload::Of(kv::EncodeClusterCommand(kv::PurgeOp())),
                 .essential = true,
                 .done = [](const node::ProposalOutcome&) {}});
}

void PurgeMember(const PartsPtr& parts, const api::PurgeMemberRequest& message,
                 const Caller& /*caller*/, const Reply& reply) {
  if (message.index() == 0) {
    return reply.Fail(InvalidArgument("index is 0: pass the one that PurgeHistory has returned"));
  }
  parts->context->node().RequestPurge(
      Index(message.index()), [reply](const node::PurgeProgress& progress) {
        const ApiContext& context = reply.context();
        if (progress.stage == PurgeStage::kCatchingUp ||
            progress.stage == PurgeStage::kAwaitingArchive) {
          AppendEmptyEntry(&context.node());
        }
        api::PurgeMemberResponse response;
        *response.mutable_header() = context.Header(context.view()->revision());
        response.set_stage(static_cast<api::PurgeMemberResponse::Stage>(progress.stage));
        response.set_copied_bytes(progress.copied_bytes);
        response.set_failure(std::string(progress.failure.message()));
        for (const std::string& path : progress.other_copies) response.add_other_copies(path);
        response.set_has_audit_log(!context.options().audit_rules.empty());
        reply.Send(response);
      });
}

}  // namespace

void AddPurge(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary(
      "/keel.api.Admin/PurgeHistory",
      Unary<api::PurgeHistoryRequest>(parts, {.access = Access::kRoot}, PurgeHistory));
  constexpr MethodRules kAtEachMember{
      .learners = Learners::kServed, .access = Access::kRoot, .is_local = true};
  methods->AddUnary("/keel.api.Admin/PurgeMember",
                    Unary<api::PurgeMemberRequest>(parts, kAtEachMember, PurgeMember));
}

}  // namespace keel::server_api
