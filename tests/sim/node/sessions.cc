#include "tests/sim/node/sessions.h"

#include <algorithm>
#include <utility>

namespace keel::nodesim {

namespace {

constexpr size_t kClients = 3;
constexpr uint64_t kOrderEvery = 5;
constexpr uint64_t kCloneEvery = 10;
constexpr uint64_t kOvertakeEvery = 10;
constexpr uint64_t kSessionPauseUs = 150'000;
constexpr uint64_t kSessionRetryUs = 100'000;

}  // namespace

void Sessions::Start() {
  for (size_t i = 0; i < kClients; ++i) {
    clients_.push_back(std::make_unique<Client>());
    clients_.back()->key = "session/" + std::to_string(i);
    StepLater(clients_.back().get(), kSessionPauseUs);
  }
  clients_[1]->twin = clients_[2].get();
  clients_[2]->twin = clients_[1].get();
}

bool Sessions::IsIdle() const {
  return std::all_of(clients_.begin(), clients_.end(),
                     [](const auto& client) { return client->op == 0; });
}

void Sessions::StepLater(Client* client, uint64_t pause_us_max) {
  tracker_->After(tracker_->prng().Between(1, pause_us_max), [this, client] { Step(client); });
}

void Sessions::Step(Client* client) {
  if (tracker_->is_closed() && client->op == 0) return;
  node_test::SimMember* member = tracker_->Pick(false);
  if (member == nullptr) return StepLater(client, kSessionRetryUs);
  const Client* twin = client->twin;
  if (client->op == 0 && twin != nullptr && twin->is_open && tracker_->prng().OneIn(kCloneEvery)) {
    client->session = twin->session;
    client->sequence = twin->sequence;
  }
  client->is_open ? Put(client, member) : OpenSession(client, member);
}

void Sessions::OpenSession(Client* client, node_test::SimMember* member) {
  client->session = kv::SessionId(tracker_->prng().Next() | 1);
  client->sequence = 0;
  kv::Command command;
  command.operation = kv::SessionOpenOp{client->session};
  tracker_->Propose(
      member, std::move(command), [this, client](const node::ProposalOutcome* outcome) {
        const auto* applied = outcome == nullptr ? nullptr : std::get_if<node::Applied>(outcome);
        client->is_open = applied != nullptr && applied->outcome.error == kv::KvError::kNone;
        StepLater(client, kSessionRetryUs);
      });
}

kv::Origin Sessions::TakeSequence(Client* client) {
  ++client->sequence;
  return {.session = client->session,
          .sequence = client->sequence,
          .lowest_unacknowledged = client->sequence,
          .nonce = tracker_->prng().Next()};
}

// Sends a later command before the put. One reply fills a session here (profile.cc).
void Sessions::Overtake(Client* client, node_test::SimMember* member) {
  kv::Command command{.origin = TakeSequence(client), .operation = kv::TxnOp()};
  command.origin.lowest_unacknowledged = client->origin.sequence;
  tracker_->Propose(member, std::move(command), [this, client](const node::ProposalOutcome*) {
    StepLater(client, kSessionRetryUs);
  });
}

// Like the libraries, this repeats the put in a new session only if it cannot have taken effect.
void Sessions::LeaveSession(Client* client) {
  client->is_open = false;
  if (client->is_in_doubt) {
    tracker_->history().At(std::exchange(client->op, 0)).outcome = Outcome::kUnknown;
    ++client->unknown_puts;
  }
  StepLater(client, kSessionRetryUs);
}

void Sessions::Put(Client* client, node_test::SimMember* member) {
  if (client->op == 0) {
    client->op = tracker_->history().Add(
        {.kind = OpKind::kPut, .key = client->key, .invoked_us = tracker_->now_us()});
    client->is_in_doubt = false;
    ++client->puts;
  }
  if (client->origin.session.IsNone()) {
    client->origin = TakeSequence(client);
    if (client->twin == nullptr && tracker_->prng().OneIn(kOvertakeEvery)) {
      return Overtake(client, member);
    }
  }
  kv::PutOp put;
  put.key = client->key;
  put.value = ValueOf(client->op, "");
  kv::Command command;
  command.origin = client->origin;
  command.operation = put;
  if (client->op % kOrderEvery == 0) {
    kv::TxnOp order = orders_->MakeOrder(client->op);
    order.success.emplace_back(put);
    order.failure.emplace_back(put);
    command.operation = std::move(order);
  }
  tracker_->Propose(
      member, std::move(command),
      [this, client](const node::ProposalOutcome* outcome) { OnPut(client, outcome); });
}

void Sessions::OnPut(Client* client, const node::ProposalOutcome* outcome) {
  const auto* applied = outcome == nullptr ? nullptr : std::get_if<node::Applied>(outcome);
  // The put may have taken effect, or may still do so. Repeat it with the same sequence number.
  if (applied == nullptr) {
    client->is_in_doubt |= outcome == nullptr || std::holds_alternative<node::Unknown>(*outcome);
    return StepLater(client, kSessionRetryUs);
  }
  client->origin = {};
  const bool is_taken = applied->outcome.error == kv::KvError::kSessionShared ||
                        applied->outcome.error == kv::KvError::kSessionAcknowledged;
  if (is_taken && client->twin != nullptr) return LeaveSession(client);
  Op& op = tracker_->history().At(client->op);
  client->op = 0;
  if (applied->outcome.error == kv::KvError::kCorrupt ||
      applied->outcome.error == kv::KvError::kOutOfBounds) {
    op.outcome = Outcome::kRefused;
    --client->puts;
    return StepLater(client, kSessionPauseUs);
  }
  if (applied->outcome.error != kv::KvError::kNone) {
    tracker_->Report("session", "a put of " + client->key + " failed: " +
                                    std::string(kv::KvErrorText(applied->outcome.error)));
    return;
  }
  op.outcome = Outcome::kOk;
  op.done = true;
  op.returned_us = tracker_->now_us();
  op.revision = applied->outcome.revision;
  StepLater(client, kSessionPauseUs);
  const kv::Event* written = tracker_->revision_history().LastOf(client->key, op.revision);
  // The revision is not published yet, so the check is not possible.
  if (written == nullptr || written->kv.mod != op.revision) return;
  const uint64_t version = written->kv.version;
  if (version <= client->puts && version + client->unknown_puts >= client->puts) return;
  tracker_->Report("exactly-once", client->key + " is at version " +
                                       std::to_string(written->kv.version) + " after " +
                                       std::to_string(client->puts) + " puts");
}

}  // namespace keel::nodesim
