#include "tests/sim/node/steady_lease.h"

#include <string>
#include <utility>

namespace keel::nodesim {

namespace {

// The other holders choose odd ids.
constexpr kv::LeaseId kSteadyLease{2};
constexpr uint64_t kSteadyTtlS = 1;
constexpr uint64_t kSteadyRenewalUs = kSteadyTtlS * 1'000'000 / 4;

}  // namespace

// Renewals begin at once, because the grant may take effect long before the holder learns of it.
void SteadyLease::Start() {
  Grant();
  Renew();
}

void SteadyLease::Grant() {
  if (tracker_->is_closed()) return;
  const auto again = [this] { tracker_->After(kSteadyRenewalUs, [this] { Grant(); }); };
  node_test::SimMember* const member = tracker_->Pick(true);
  if (member == nullptr) return again();
  kv::Command command;
  command.operation = kv::LeaseGrantOp{.id = kSteadyLease, .ttl_s = kSteadyTtlS};
  tracker_->Propose(
      member, std::move(command), [this, again](const node::ProposalOutcome* outcome) {
        const auto* applied = outcome == nullptr ? nullptr : std::get_if<node::Applied>(outcome);
        is_granted_ = applied != nullptr && (applied->outcome.error == kv::KvError::kNone ||
                                             applied->outcome.error == kv::KvError::kLeaseExists);
        if (!is_granted_) again();
      });
}

void SteadyLease::Renew() {
  if (tracker_->is_closed()) return;
  sent_us_ = tracker_->now_us();
  node_test::SimMember* const chosen = tracker_->Pick(false);
  if (std::exchange(is_renewed_, false) && chosen != nullptr) {
    RenewAt(chosen);
  } else {
    for (node_test::SimMember* member : tracker_->Running()) RenewAt(member);
  }
  tracker_->After(kSteadyRenewalUs, [this] { Renew(); });
}

void SteadyLease::RenewAt(node_test::SimMember* member) {
  member->node().RenewLease(kSteadyLease, [this, sent_us = sent_us_, was_granted = is_granted_](
                                              const node::LeaseQueryResult& answer) {
    if (!answer.led || tracker_->is_closed()) return;
    if (answer.found && sent_us == sent_us_) is_renewed_ = true;
    if (answer.found || !was_granted) return;
    tracker_->Report("renewed-lease-lives",
                     "a lease was renewed on time, but the renewal that began at " +
                         std::to_string(sent_us) + " us finds that it has ended");
  });
}

}  // namespace keel::nodesim
