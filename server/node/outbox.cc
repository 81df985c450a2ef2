#include "server/node/outbox.h"

#include "base/mutant.h"

namespace keel::node {

void Outbox::Send(raft::Message message) {
  const NodeId to = message.to;
  CoreMessage core{.message = std::move(message)};
  // Other messages may wait in a queue, so their clock would be old when they arrive.
  if (raft::IsUrgent(core.message)) {
    core.clock = options_.clock->ReportFor(to);
    core.version_max = options_.version_max;
    core.disk = options_.disk();
  }
  if (CarriesVoided(core.message)) core.voided = options_.voided->list();
  if (std::holds_alternative<raft::HeartbeatRequest>(core.message.body)) {
    core.log_needed_after = options_.retention->needed_after();
    core.disk_need = options_.disk_need(to);
  }
  PeerMessage wrapped = std::move(core);
  const Traffic traffic = TrafficOf(wrapped);
  options_.transport->Send(to, traffic, std::move(wrapped));
}

void Outbox::SendAfter(raft::PersistId write, std::vector<raft::Message> messages) {
  if (KEEL_MUTANT(kSendsBeforeSync3)) {
    for (raft::Message& message : messages) Send(std::move(message));
    return;
  }
  if (!messages.empty()) waiting_.push_back({write, std::move(messages)});
}

void Outbox::OnPersisted(raft::PersistId write) {
  for (; !waiting_.empty() && waiting_.front().after <= write; waiting_.pop_front()) {
    // These messages need only the writes up to `after`. Report that write first, because a later
    // one of the same group may already have cut the log.
    if (options_.on_persisted) options_.on_persisted(waiting_.front().after);
    for (raft::Message& message : waiting_.front().messages) Send(std::move(message));
  }
  if (options_.on_persisted) options_.on_persisted(write);
}

}  // namespace keel::node
