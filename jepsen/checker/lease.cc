// The checker of the model lease: no lease expires too early, and none exists longer than a limit
// after its end.
//
//   :grant, :keepalive   value [lease ttl-ms]     :revoke   value lease (or [lease nil])
//   :check               value [lease nil]; returns [lease true] or [lease false]
//
// A :keepalive that returns [lease 0] has not found the lease. That must not happen early either,
// but the end of the lease may not be in the log yet, so it can still exist afterwards.
//
// All events need a :time in nanoseconds from one clock. A lease lives at least for its time to
// live after the call of its last renewal, and at most for its time to live plus the limit after
// the reply.
//
// A new leader gives every lease its full time to live again. So if the replies contain their
// :term, the checker reports a late lease only if it can prove the delay:
//   - A term has only one leader, and a grant has a :term only if that leader has replied to it.
//     It leads at the latest when it replies to a grant that was called after the first reply of
//     the term. It knows a lease that a follower has granted when it replies to a later grant.
//     The time to live starts at these moments or at the last renewal, whichever is latest.
//   - When that time is over, the leader proposes the end of the lease at its next tick. A grant
//     that the same leader receives later follows in the log. So once such a grant has succeeded,
//     the lease must be gone.
//   - That tick comes before the leader has been running for the limit. Each grant proves only a
//     short time of running, because a slow leader needs several round trips to end a lease.
//   - After a long pause, the leader gives the holders as long again to renew their leases.
//   - Clients and followers repeat renewals, so a copy may arrive just before the lease ends.
#include <algorithm>
#include <map>
#include <optional>

#include "jepsen/checker/check.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {
namespace {

constexpr int64_t kNsPerMs = 1'000'000;
constexpr int64_t kProvenNsMax = 350 * kNsPerMs;  // the running time that one grant proves
constexpr int64_t kLateNsMax = 2'000 * kNsPerMs;  // how long a lease may outlive its time to live
// These two are the server's (docs/design/failover.md).
constexpr int64_t kLongPauseNs = 2'000 * kNsPerMs;
constexpr int64_t kGraceNsMax = 10'000 * kNsPerMs;

struct Lease {
  std::vector<const Operation*> renewals;
  std::vector<const Operation*> refused_renewals;
  std::vector<const Operation*> revokes;
  std::vector<const Operation*> checks;
};

int64_t TtlNs(const Operation& renewal) { return renewal.input.items[1].integer * kNsPerMs; }

bool IsRefusedRenewal(const Operation& operation) {
  return operation.f == "keepalive" && operation.outcome == Outcome::kOk &&
         operation.output.IsPair() && operation.output.items[1].IsInteger() &&
         operation.output.items[1].integer <= 0;
}

bool IsAlive(const Operation& check) {
  const Value& answer = check.output.items[1];
  return answer.kind == ValueKind::kBool && answer.integer != 0;
}

// Facts about the leader of one term that successful grants prove.
struct Led {
  int64_t seen_ns = 0;  // time of the first reply in the term
  // grants that were called after the first reply of the term, in order of their replies
  std::vector<const Operation*> grants;
};
using Terms = std::map<int64_t, Led>;

Terms TermsOf(std::span<const Operation> operations) {
  Terms terms;
  std::vector<const Operation*> answered;
  for (const Operation& operation : operations) {
    if (operation.outcome != Outcome::kOk || !operation.revisions.term) continue;
    answered.push_back(&operation);
    const auto [at, is_new] = terms.try_emplace(*operation.revisions.term);
    const int64_t answer_ns = *operation.answer_time_ns;
    at->second.seen_ns = is_new ? answer_ns : std::min(at->second.seen_ns, answer_ns);
  }
  std::sort(answered.begin(), answered.end(), [](const Operation* a, const Operation* b) {
    return *a->answer_time_ns < *b->answer_time_ns;
  });
  for (const Operation* operation : answered) {
    Led& led = terms[*operation->revisions.term];
    if (operation->f != "grant" || *operation->call_time_ns <= led.seen_ns) continue;
    led.grants.push_back(operation);
  }
  return terms;
}

// Finds the first grant at whose reply the leader has taken over, and has applied the lease unless
// the renewal itself proves that.
const Operation* FindFirstKnowing(const Led& led, const Operation& renewal) {
  const auto found = std::ranges::find_if(led.grants, [&](const Operation* grant) {
    return renewal.revisions.term.has_value() || grant->called > renewal.answered;
  });
  return found == led.grants.end() ? nullptr : *found;
}

// Finds a grant that proves that the lease must be gone. The leader received the grant after it
// must have proposed the end of the lease, and replied before the check was called. `end_ns` is
// when the time to live was over.
const Operation* FindWitness(const Led& led, const Operation& check, int64_t end_ns) {
  int64_t called_ns = led.seen_ns;  // of the previous grant
  int64_t answered_ns = led.seen_ns;
  int64_t running_ns = 0;
  for (const Operation* grant : led.grants) {
    if (grant->answered >= check.called) return nullptr;
    if (*grant->call_time_ns < answered_ns) continue;  // it shares the previous round trip
    if (running_ns > kLateNsMax) return grant;
    const int64_t now_ns = *grant->answer_time_ns;
    if (const int64_t pause_ns = now_ns - called_ns; pause_ns >= kLongPauseNs) {
      end_ns = std::max(end_ns, now_ns + std::min(pause_ns, kGraceNsMax));
      running_ns = 0;
    }
    running_ns += std::clamp<int64_t>(now_ns - std::max(end_ns, answered_ns), 0, kProvenNsMax);
    called_ns = *grant->call_time_ns;
    answered_ns = now_ns;
  }
  return nullptr;
}

class LeaseJudge {
 public:
  LeaseJudge(const Lease& lease, const Terms& terms) : lease_(lease), terms_(terms) {}

  [[nodiscard]] Judgement Judge() const {
    for (const Operation* refused : lease_.refused_renewals) {
      if (const Operation* renewal = FindEarly(*refused)) {
        return Wrong("early", "a renewal did not find the lease before its time to live was over",
                     {renewal, refused});
      }
    }
    const Operation* first_dead = nullptr;  // the first reply that showed the lease as gone
    for (const Operation* check : lease_.checks) {
      if (IsAlive(*check)) continue;
      if (const Operation* renewal = FindEarly(*check)) {
        return Wrong("early", "the lease expired before its time to live was over",
                     {renewal, check});
      }
      if (first_dead == nullptr || check->answered < first_dead->answered) first_dead = check;
    }
    for (const Operation* check : lease_.checks) {
      if (!IsAlive(*check)) continue;
      if (first_dead != nullptr && first_dead->answered < check->called) {
        return Wrong("revived", "the lease exists again after it had expired", {first_dead, check});
      }
      for (const Operation* revoke : lease_.revokes) {
        if (revoke->outcome != Outcome::kOk || revoke->answered > check->called) continue;
        return Wrong("revived", "the lease still exists after it was revoked", {revoke, check});
      }
      if (const Operation* last = FindLate(*check)) {
        return Wrong("late",
                     "the lease still exists although its time to live and the limit are over",
                     {last, check});
      }
    }
    return {};
  }

 private:
  // Returns a renewal whose time to live was not yet over when the check found the lease gone.
  [[nodiscard]] const Operation* FindEarly(const Operation& check) const {
    for (const Operation* revoke : lease_.revokes) {
      if (revoke->called < check.answered && revoke->outcome != Outcome::kFailed) return nullptr;
    }
    for (const Operation* renewal : lease_.renewals) {
      if (renewal->outcome != Outcome::kOk || renewal->answered > check.called) continue;
      if (*renewal->call_time_ns + TtlNs(*renewal) > *check.answer_time_ns) return renewal;
    }
    return nullptr;
  }

  // Returns the last renewal if the lease must have ended before the check was called.
  [[nodiscard]] const Operation* FindLate(const Operation& check) const {
    const Operation* last = nullptr;
    int64_t end_ns = 0;
    for (const Operation* renewal : lease_.renewals) {
      if (renewal->called > check.answered || renewal->outcome == Outcome::kFailed) continue;
      // this renewal may take effect at any time
      if (renewal->outcome == Outcome::kUnknown) return nullptr;
      const int64_t until_ns = *renewal->answer_time_ns + TtlNs(*renewal);
      if (last == nullptr || until_ns > end_ns) {
        last = renewal;
        end_ns = until_ns;
      }
    }
    const bool is_late = last != nullptr && *check.call_time_ns > end_ns + kLateNsMax;
    if (!is_late || terms_.empty()) return is_late ? last : nullptr;
    const int64_t repeated_ns = lease_.renewals.size() > 1 ? TtlNs(*last) : 0;
    for (const auto& [term, led] : terms_) {
      if (led.grants.empty() || *led.grants.back()->answer_time_ns < end_ns) continue;
      const Operation* known = FindFirstKnowing(led, *last);
      if (known == nullptr) continue;
      const int64_t anew_ns = std::max(end_ns, *known->answer_time_ns + TtlNs(*last));
      if (FindWitness(led, check, anew_ns + repeated_ns) != nullptr) return last;
    }
    return nullptr;
  }

  const Lease& lease_;
  const Terms& terms_;  // empty if the replies contain no terms
};

Status CheckShape(const Operation& operation) {
  const bool is_ok = operation.outcome == Outcome::kOk;
  if (!operation.call_time_ns || (is_ok && !operation.answer_time_ns)) {
    return BadOperation(operation, "the model lease needs a :time in every event");
  }
  if (operation.f == "revoke") return {};
  const bool renews = operation.f == "grant" || operation.f == "keepalive";
  if (!renews && operation.f != "check") {
    return BadOperation(operation,
                        "the model lease supports :grant, :keepalive, :revoke and :check");
  }
  if (!operation.input.IsPair() || (renews && !operation.input.items[1].IsInteger())) {
    return BadOperation(
        operation, renews ? "the value must be [lease ttl-ms]" : "the value must be [lease nil]");
  }
  if (operation.f == "check" && is_ok &&
      (!operation.output.IsPair() || operation.output.items[1].kind != ValueKind::kBool)) {
    return BadOperation(operation, "the result must be [lease true] or [lease false]");
  }
  return {};
}

}  // namespace

CheckResult CheckLease(const CheckRequest& question) {
  std::map<std::string, std::pair<Value, Lease>> leases;
  for (const Operation& operation : question.operations) {
    KEEL_RETURN_IF_ERROR(CheckShape(operation));
    const Value& id = operation.input.IsPair() ? operation.input.items[0] : operation.input;
    auto& [shown, lease] = leases[id.Canonical()];
    shown = id;
    if (operation.f == "revoke") {
      lease.revokes.push_back(&operation);
    } else if (IsRefusedRenewal(operation)) {
      lease.refused_renewals.push_back(&operation);
    } else if (operation.f != "check") {
      lease.renewals.push_back(&operation);
    } else if (operation.outcome == Outcome::kOk) {
      lease.checks.push_back(&operation);
    }
  }
  const Terms terms = TermsOf(question.operations);
  std::vector<Judgement> judgements;
  for (const auto& [name, found] : leases) {
    judgements.push_back(LeaseJudge(found.second, terms).Judge());
    judgements.back().key = found.first;
  }
  return judgements;
}

}  // namespace keel::jepsen
