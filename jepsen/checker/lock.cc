// The checker of the model lock, for locks with fencing tokens. An :acquire returns the :revision
// at which the client got the lock, which is its token. Every operation under the lock is a
// :guarded with the token as its value. Elections follow the same rules with other names:
// :campaign, :proclaim and :resign, and :leader returns the token of the current leader.
//
//   - No two acquires have the same token, and later acquires have higher tokens.
//   - After a :guarded has succeeded, no :guarded with a lower token succeeds.
//   - A :leader that returns a token counts as a :guarded with that token.
//   - No client gets the lock between the reply to another client's :acquire and the call of its
//     :release.
#include <map>
#include <optional>

#include "jepsen/checker/check.h"
#include "jepsen/checker/real_time.h"
#include "jepsen/checker/search/parts.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {
namespace {

struct Hold {
  const Operation* acquire;
  const Operation* release;  // null if the client never called release
};

enum class LockEvent : uint8_t { kAcquire, kGuarded, kRelease, kSeen };

std::optional<LockEvent> LockEventOf(const std::string& f) {
  static const std::map<std::string, LockEvent> events = {
      {"acquire", LockEvent::kAcquire}, {"campaign", LockEvent::kAcquire},
      {"guarded", LockEvent::kGuarded}, {"proclaim", LockEvent::kGuarded},
      {"release", LockEvent::kRelease}, {"resign", LockEvent::kRelease},
      {"leader", LockEvent::kSeen}};
  const auto found = events.find(f);
  return found == events.end() ? std::nullopt : std::optional(found->second);
}

Result<Judgement> JudgeLock(std::span<const Operation> operations) {
  std::map<int64_t, const Operation*> by_token;
  std::vector<Layered> acquires;
  std::vector<Layered> guarded;
  std::map<std::string, const Operation*> held;  // the acquire of each process that holds the lock
  std::vector<Hold> holds;
  for (const Operation& operation : operations) {
    const auto event = LockEventOf(operation.f);
    if (event == LockEvent::kRelease) {
      // Once the release is called, another client may get the lock, even if the release fails.
      const auto hold = held.find(operation.process);
      if (hold == held.end()) continue;
      holds.push_back({.acquire = hold->second, .release = &operation});
      held.erase(hold);
      continue;
    }
    if (!event) {
      return BadOperation(operation,
                          "the model lock supports :acquire, :guarded and :release, or for "
                          "elections :campaign, :proclaim, :resign and :leader");
    }
    if (operation.outcome != Outcome::kOk) continue;
    if (event != LockEvent::kAcquire) {
      const Value& token = event == LockEvent::kSeen ? operation.output : operation.input;
      if (!token.IsInteger()) {
        return BadOperation(operation, "the value must be the token that :acquire returned");
      }
      guarded.push_back({.operation = &operation, .layer = token.integer});
      continue;
    }
    if (!operation.revisions.store) {
      return BadOperation(operation, "a successful :acquire needs a :revision, which is its token");
    }
    const auto [other, is_new] = by_token.try_emplace(*operation.revisions.store, &operation);
    if (!is_new)
      return Wrong("token", "two acquires have the same token", {other->second, &operation});
    acquires.push_back({.operation = &operation, .layer = *operation.revisions.store});
    held[operation.process] = &operation;
  }
  if (const auto conflict = FindConflict(acquires)) {
    return Wrong("token", "a later acquire has a lower token", {conflict->first, conflict->second});
  }
  if (const auto conflict = FindConflict(guarded)) {
    return Wrong("fence", "an operation with a lower token succeeded after one with a higher token",
                 {conflict->first, conflict->second});
  }
  // The periods in which a client certainly held the lock must not overlap: in order of their
  // tokens, each must end before the next begins.
  std::map<int64_t, Hold> by_order;
  for (const auto& [process, acquire] : held)
    holds.push_back({.acquire = acquire, .release = nullptr});
  for (const Hold& hold : holds) by_order[*hold.acquire->revisions.store] = hold;
  std::optional<Hold> last;
  for (const auto& [token, hold] : by_order) {
    if (last && last->release->called > hold.acquire->answered) {
      return Wrong("held-twice", "another client got the lock before it was released",
                   {last->acquire, last->release, hold.acquire});
    }
    const bool is_released = hold.release != nullptr;
    if (is_released && (!last || hold.release->called > last->release->called)) last = hold;
  }
  return Judgement{};
}

}  // namespace

CheckResult CheckLock(const CheckRequest& question) {
  std::vector<Judgement> judgements;
  std::map<std::string, std::vector<Operation>> locks;
  for (const Operation& operation : question.operations) {
    locks[operation.key.value_or(Value()).Canonical()].push_back(operation);
  }
  for (const auto& [name, operations] : locks) {
    auto judgement = JudgeLock(operations);
    if (!judgement.ok()) return judgement.status();
    judgement->key = operations.front().key;
    judgements.push_back(*std::move(judgement));
  }
  return judgements;
}

}  // namespace keel::jepsen
