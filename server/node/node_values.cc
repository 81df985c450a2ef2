// Repairs damaged values with copies from the other members.
//
// A value is named by its key and revision, because each member keeps it in another place. The
// store accepts a copy only if it has the checksum of the original. A lost request is not repeated:
// the next read of the value queues it again.
#include <utility>

#include "server/node/node.h"

namespace keel::node {

void Node::RequestDamagedValues() {
  const std::shared_ptr<kv::Store> store = apply_.machine().ShareStore();
  if (store->engine().values() == nullptr) return;
  ValueRequest request;
  for (const std::string& record_key : store->engine().values()->TakeDamaged()) {
    ValueName name;
    if (kv::ParseDataKey(record_key, &name.key, &name.mod))
      request.names.push_back(std::move(name));
  }
  if (request.names.empty()) return;
  if (store->engine().values()->FindDamagedFiles().has_open) {
    environment_.roles.apply->Post([store] { store->CloseValueFiles(); });
  }
  if (environment_.on_value_damaged) environment_.on_value_damaged(request.names);
  for (const raft::Member& member : core_->config().members()) {
    if (member.id != core_->id()) environment_.transport->Send(member.id, Lane::kBulk, request);
  }
}

void Node::OnValueRequest(NodeId from, ValueRequest request) {
  environment_.roles.pool->Post([this, from, request = std::move(request)]() mutable {
    const auto now = view();
    for (ValueName& name : request.names) {
      auto found = now->VersionAt(name.key, name.mod);
      if (!found.ok() || !found->has_value()) continue;
      ValueReply reply{.name = std::move(name), .value = Payload::Of(std::move((*found)->value))};
      environment_.roles.node->Post([this, from, reply = std::move(reply)] {
        if (!shutdown_.is_closed()) environment_.transport->Send(from, Lane::kBulk, reply);
      });
    }
  });
}

void Node::OnValueReply(ValueReply reply) {
  environment_.roles.pool->Post([this, reply = std::move(reply)] {
    const std::shared_ptr<kv::Store> store = apply_.machine().ShareStore();
    const Result<bool> repaired =
        store->collector().Repair(reply.name.key, reply.name.mod, reply.value.view());
    if (!repaired.ok()) {
      return environment_.roles.node->Post([this, why = repaired.status()] { OnFailed(why); });
    }
    if (!*repaired) return;
    environment_.roles.apply->Post([this, name = reply.name] {
      apply_.machine().RenewView();
      environment_.roles.node->Post([this, name] {
        if (environment_.on_value_repaired) environment_.on_value_repaired(name);
      });
    });
  });
}

}  // namespace keel::node
