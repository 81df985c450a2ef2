#include "server/node/integrity/value_repair.h"

#include <memory>
#include <string>

namespace keel::node {

void ValueRepair::RequestDamaged(const raft::Config& config) {
  const std::shared_ptr<kv::Store> store = options_.machine->ShareStore();
  if (store->engine().values() == nullptr) return;
  ValueRequest request;
  for (const std::string& record_key : store->engine().values()->TakeDamaged()) {
    ValueName name;
    if (kv::ParseDataKey(record_key, &name.key, &name.mod)) {
      request.names.push_back(std::move(name));
    }
  }
  if (request.names.empty()) return;
  if (store->engine().values()->FindDamagedFiles().has_open) {
    options_.roles.apply->Post([store] { store->CloseValueFiles(); });
  }
  if (options_.on_damaged) options_.on_damaged(request.names);
  for (const raft::Member& member : config.members()) {
    if (member.id != options_.self) options_.transport->Send(member.id, Traffic::kBulk, request);
  }
}

void ValueRepair::OnRequest(NodeId from, ValueRequest request) {
  options_.roles.pool->Post([this, from, request = std::move(request)]() mutable {
    const auto view = options_.machine->view();
    for (ValueName& name : request.names) {
      auto found = view->VersionAt(name.key, name.mod);
      if (!found.ok() || !found->has_value()) continue;
      ValueReply reply{.name = std::move(name), .value = Payload::Of(std::move((*found)->value))};
      options_.roles.node->Post([this, from, reply = std::move(reply)] {
        if (!is_stopped_) options_.transport->Send(from, Traffic::kBulk, reply);
      });
    }
  });
}

void ValueRepair::OnReply(ValueReply reply) {
  options_.roles.pool->Post([this, reply = std::move(reply)] {
    const std::shared_ptr<kv::Store> store = options_.machine->ShareStore();
    const Result<bool> repaired =
        store->collector().Repair(reply.name.key, reply.name.mod, reply.value.view());
    if (!repaired.ok()) {
      return options_.roles.node->Post(
          [this, why = repaired.status()] { options_.on_failed(why); });
    }
    if (!*repaired) return;
    options_.roles.apply->Post([this, name = reply.name] {
      options_.machine->RenewView();
      options_.roles.node->Post([this, name] {
        if (options_.on_repaired) options_.on_repaired(name);
      });
    });
  });
}

}  // namespace keel::node
