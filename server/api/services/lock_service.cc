#include <utility>

#include "api/v3lockpb/v3lock.pb.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"
#include "server/api/services/queued_call.h"

namespace keel::server_api {

namespace {

void Unlock(const PartsPtr& parts, const v3lockpb::UnlockRequest& message, const Caller& caller,
            const Reply& reply) {
  kv::DeleteRangeOp remove;
  remove.keys.begin = message.key();
  parts->proposer.Propose({.command = {caller.origin, std::move(remove)}, .essential = true},
                          [reply](const Result<node::Applied>& applied) {
                            if (!applied.ok())
                              return reply.Fail(AsEtcdClientError(applied.status()));
                            v3lockpb::UnlockResponse response;
                            *response.mutable_header() = reply.Header(applied->outcome.revision);
                            reply.Send(response);
                          });
}

}  // namespace

void AddLock(const PartsPtr& parts, net::MethodTable* methods) {
  using LockCall = QueuedCall<v3lockpb::LockRequest>;
  const LockCall::Rules rules{
      .queue_request =
          [](const v3lockpb::LockRequest& request) {
            return QueueRequest{.name = request.name(),
                                .lease = kv::LeaseId(static_cast<uint64_t>(request.lease())),
                                .value = {},
                                .expired = ApiError::kLockSessionExpired};
          },
      .answer =
          [](const ApiContext& context, const QueueRequest& /*contest*/, const Turn& turn) {
            v3lockpb::LockResponse response;
            *response.mutable_header() = context.Header(turn.now);
            response.set_key(turn.key);
            return net::SerializeMessage(response);
          }};
  methods->AddStreaming("/v3lockpb.Lock/Lock", LockCall::Method(parts, rules));
  methods->AddUnary("/v3lockpb.Lock/Unlock", Unary<v3lockpb::UnlockRequest>(parts, {}, Unlock));
}

}  // namespace keel::server_api
