#include "api/keel/session.pb.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

template <class Response>
ProposeDone Answering(const Reply& reply, Response response) {
  return [reply, response](const Result<node::Applied>& applied) mutable {
    if (!applied.ok()) return reply.Fail(applied.status());
    *response.mutable_header() = reply.Header(applied->outcome.revision);
    reply.Send(response);
  };
}

// The commands that open and close a session do not belong to a session themselves.
void Open(const PartsPtr& parts, const api::OpenRequest& /*message*/, const Caller& caller,
          const Reply& reply) {
  api::OpenResponse response;
  response.set_session(parts->context->GenerateId());
  const kv::SessionOpenOp open{kv::SessionId(response.session())};
  parts->proposer.Propose({.command = {WithoutSession(caller).origin, open}},
                          Answering(reply, response));
}

void Close(const PartsPtr& parts, const api::CloseRequest& message, const Caller& caller,
           const Reply& reply) {
  const kv::SessionCloseOp close{kv::SessionId(message.session())};
  parts->proposer.Propose({.command = {WithoutSession(caller).origin, close}, .essential = true},
                          Answering(reply, api::CloseResponse()));
}

}  // namespace

void AddSession(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary("/keel.api.Session/Open", Unary<api::OpenRequest>(parts, {}, Open));
  methods->AddUnary("/keel.api.Session/Close", Unary<api::CloseRequest>(parts, {}, Close));
}

}  // namespace keel::server_api
