#include "api/keel/session.pb.h"
#include "server/api/add_services.h"
#include "server/api/methods.h"

namespace keel::api {

namespace {

template <class Response>
ProposeDone Answering(const CorePtr& core, const Reply& reply, Response response) {
  return [core, reply, response](const Result<node::Applied>& applied) mutable {
    if (!applied.ok()) return reply.Fail(applied.status());
    *response.mutable_header() = core->Header(applied->outcome.revision);
    reply.Send(response);
  };
}

// The commands that open and close a session do not belong to a session themselves.
void Open(const CorePtr& core, const OpenRequest& /*message*/, const Caller& caller,
          const Reply& reply) {
  OpenResponse response;
  response.set_session(core->GenerateId());
  const kv::SessionOpenOp open{kv::SessionId(response.session())};
  core->Propose(WithoutSession(caller), {.operation = open}, Answering(core, reply, response));
}

void Close(const CorePtr& core, const CloseRequest& message, const Caller& caller,
           const Reply& reply) {
  const kv::SessionCloseOp close{kv::SessionId(message.session())};
  core->Propose(WithoutSession(caller), {.operation = close, .essential = true},
                Answering(core, reply, CloseResponse()));
}

}  // namespace

void AddSession(const CorePtr& core, net::MethodTable* methods) {
  methods->AddUnary("/keel.api.Session/Open", Unary<OpenRequest>(core, {}, Open));
  methods->AddUnary("/keel.api.Session/Close", Unary<CloseRequest>(core, {}, Close));
}

}  // namespace keel::api
