#include "tests/sim/node/leases.h"

#include <algorithm>
#include <utility>

#include "server/node/messages/envelope.h"

namespace keel::nodesim {

namespace {

constexpr size_t kHolders = 4;
constexpr uint64_t kTtlMaxS = 2;
constexpr uint64_t kLeaseRetryUs = 200'000;
constexpr uint64_t kLeasePollUs = 50'000;
// Upper limit for the drift of a leader's clock.
constexpr uint64_t kDriftPercent = 10;

}  // namespace

void Leases::Start() {
  for (size_t i = 0; i < kHolders; ++i) {
    holders_.push_back(std::make_unique<Holder>());
    Holder* holder = holders_.back().get();
    holder->number = i;
    tracker_->After(tracker_->prng().Below(1'000'000), [this, holder] { Take(holder); });
  }
}

uint64_t Leases::LongestUs() const { return kTtlMaxS * 1'000'000 * (100 + kDriftPercent) / 100; }

void Leases::Take(Holder* holder) {
  if (tracker_->is_closed()) return;
  node_test::SimMember* member = tracker_->Pick(false);
  const auto again = [this, holder] {
    tracker_->After(kLeaseRetryUs, [this, holder] { Take(holder); });
  };
  if (member == nullptr) return again();
  holder->id = kv::LeaseId(tracker_->prng().Next() >> 1 | 1);
  holder->ttl_s = tracker_->prng().Between(1, kTtlMaxS);
  holder->key = "lease/" + std::to_string(holder->id.value());
  holder->is_tied = false;
  kv::Command command;
  command.operation = kv::LeaseGrantOp{.id = holder->id, .ttl_s = holder->ttl_s};
  tracker_->Propose(member, std::move(command),
                    [this, holder, again,
                     requested_us = tracker_->now_us()](const node::ProposalOutcome* outcome) {
                      const auto* applied =
                          outcome == nullptr ? nullptr : std::get_if<node::Applied>(outcome);
                      if (applied == nullptr || applied->outcome.error != kv::KvError::kNone) {
                        return again();
                      }
                      Tie(holder, requested_us);
                    });
}

void Leases::Tie(Holder* holder, uint64_t requested_us) {
  holder->renewed_us = requested_us;
  holder->renew_until_us = tracker_->now_us() + tracker_->prng().Below(6'000'000);
  node_test::SimMember* member = tracker_->Pick(false);
  if (member == nullptr) return LetGo(holder);
  const OpNumber number = tracker_->history().Add(
      {.kind = OpKind::kPut, .key = holder->key, .invoked_us = tracker_->now_us()});
  kv::PutOp put;
  put.key = holder->key;
  put.value = ValueOf(number, "");
  put.lease = holder->id;
  kv::Command command;
  command.operation = std::move(put);
  tracker_->Propose(
      member, std::move(command), [this, holder, number](const node::ProposalOutcome* outcome) {
        Op& op = tracker_->history().At(number);
        op.outcome = Outcome::kUnknown;
        const auto* applied = outcome == nullptr ? nullptr : std::get_if<node::Applied>(outcome);
        if (applied == nullptr) return LetGo(holder);
        const bool is_put = applied->outcome.error == kv::KvError::kNone;
        op.outcome = is_put ? Outcome::kOk : Outcome::kRefused;
        op.done = is_put;
        op.revision = applied->outcome.revision;
        op.returned_us = tracker_->now_us();
        holder->is_tied = is_put;
        is_put ? Renew(holder) : LetGo(holder);
      });
}

void Leases::Renew(Holder* holder) {
  if (tracker_->is_closed() || tracker_->now_us() >= holder->renew_until_us ||
      IsGone(holder->key)) {
    return LetGo(holder);
  }
  node_test::SimMember* member = tracker_->Pick(tracker_->prng().OneIn(2));
  const auto again = [this, holder](uint64_t pause_us) {
    tracker_->After(pause_us, [this, holder] { Renew(holder); });
  };
  if (member == nullptr) return again(kLeasePollUs);
  tracker_->Renew(
      member, holder->id,
      [holder, again, requested_us = tracker_->now_us()](const node::LeaseQueryResult* answer) {
        const bool renewed = answer != nullptr && answer->led && answer->found;
        if (renewed) holder->renewed_us = requested_us;
        again(renewed ? holder->ttl_s * 250'000 : kLeasePollUs);
      });
}

void Leases::OnAppended(std::span<const raft::Entry> entries) {
  for (const raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kCommand) continue;
    const auto envelope = node::DecodeEnvelope(entry.payload.view());
    const auto revoke = envelope ? kv::DecodeLeaseRevoke(envelope->command) : std::nullopt;
    if (!revoke.has_value()) continue;
    for (const auto& holder : holders_) {
      if (!holder->is_tied || std::ranges::count(revoke->ids, holder->id) == 0) continue;
      tracker_->After(0, [this, late = *holder] { RenewLate(late); });
    }
  }
}

void Leases::RenewLate(const Holder& holder) {
  node_test::SimMember* const member = tracker_->Pick(/*leader=*/true);
  if (member == nullptr || tracker_->is_closed()) return;
  tracker_->Renew(member, holder.id,
                  [this, renewed = Past{holder.key, holder.ttl_s, tracker_->now_us()}](
                      const node::LeaseQueryResult* answer) {
                    if (answer != nullptr && answer->led && answer->found) past_.push_back(renewed);
                  });
}

void Leases::LetGo(Holder* holder) {
  past_.push_back({holder->key, holder->ttl_s, holder->renewed_us});
  if (!holder->is_tied) return tracker_->After(kLeaseRetryUs, [this, holder] { Take(holder); });
  // Only the moment at which the lease expires matters, so wait until shortly before it.
  const uint64_t ends_us = holder->renewed_us + holder->ttl_s * 1'000'000;
  const uint64_t from_us = ends_us > kLeaseRetryUs ? ends_us - kLeaseRetryUs : 0;
  const uint64_t wait_us = from_us > tracker_->now_us() ? from_us - tracker_->now_us() : 0;
  tracker_->After(wait_us, [this, holder] {
    if (!IsGone(holder->key)) phases_->Begin(sim::Phase::kLeaseExpiry, PhaseKey(*holder));
    Await(holder);
  });
}

void Leases::Await(Holder* holder) {
  if (!IsGone(holder->key)) return tracker_->After(kLeasePollUs, [this, holder] { Await(holder); });
  phases_->End(sim::Phase::kLeaseExpiry, PhaseKey(*holder));
  Take(holder);
}

bool Leases::IsGone(const std::string& key) const {
  const RevisionHistory& revision_history = tracker_->revision_history();
  const kv::Event* last = revision_history.LastOf(key, revision_history.last());
  return last != nullptr && last->kind == kv::EventKind::kDelete;
}

std::string Leases::WhyNotExpired() const {
  const RevisionHistory& revision_history = tracker_->revision_history();
  for (const Past& past : past_) {
    const kv::Event* last = revision_history.LastOf(past.key, revision_history.last());
    if (last != nullptr && last->kind == kv::EventKind::kPut)
      return past.key + " still exists after its lease should have expired";
  }
  for (const auto& holder : holders_) {
    if (holder->is_tied && !IsGone(holder->key)) return holder->key + " still exists";
  }
  return "";
}

void Leases::Check() const {
  const RevisionHistory& revision_history = tracker_->revision_history();
  for (const Past& past : past_) {
    const kv::Event* last = revision_history.LastOf(past.key, revision_history.last());
    if (last == nullptr || last->kind != kv::EventKind::kDelete) continue;
    const uint64_t length_us = past.ttl_s * 1'000'000 * (100 - kDriftPercent) / 100;
    const uint64_t ended_us = revision_history.SeenUs(last->kv.mod);
    if (ended_us >= past.renewed_us + length_us) continue;
    tracker_->Report("lease-kept", past.key + " of " + std::to_string(past.ttl_s) +
                                       " s was renewed at " + std::to_string(past.renewed_us) +
                                       " us and deleted at " + std::to_string(ended_us) + " us");
  }
}

}  // namespace keel::nodesim
