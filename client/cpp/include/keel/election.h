// Leader election among clients: many clients campaign under one name, one at a time is elected,
// and the elected client publishes a value.
//
// `Election` is an election that this client has won. It resigns when it is destroyed, as Lock
// unlocks. `Elections` offers the operations for clients that only want to know who is elected.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "keel/kv.h"
#include "keel/lock.h"

namespace keel {

class [[nodiscard]] Election {
 public:
  // Waits until this client is elected. Returns a Result<Election>.
  template <class Token = Blocking>
  static auto Campaign(const Kv& kv, std::string name, std::string value,
                       AcquireOptions options = {}, Token&& token = {}) {
    auto start = [kv, name = std::move(name), value = std::move(value),
                  options](Done<Result<Election>> done) {
      return StartCampaign(kv, name, value, options, std::move(done));
    };
    return internal::Run<Result<Election>>(*kv.view().core, std::move(start),
                                           std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<AcquireOptions> Token>
  static auto Campaign(const Kv& kv, std::string name, std::string value, Token&& token) {
    return Campaign(kv, std::move(name), std::move(value), {}, std::forward<Token>(token));
  }

  [[nodiscard]] const std::string& key() const { return lock_.key(); }
  [[nodiscard]] Revision revision() const { return lock_.revision_; }
  [[nodiscard]] LeaseId lease() const { return lock_.lease(); }
  [[nodiscard]] bool alive() const { return lock_.alive(); }
  // A condition for transactions: it is true only while this client is elected.
  [[nodiscard]] Compare Held() const { return lock_.Held(); }
  void OnLost(std::function<void(const Status&)> on_lost) { lock_.OnLost(std::move(on_lost)); }

  // Replaces the value that this client publishes. Returns a Status.
  template <class Token = Blocking>
  auto Proclaim(std::string value, Token&& token = {}) {
    return internal::Run<Status>(*view_.core, PlanProclaim(std::move(value)),
                                 std::forward<Token>(token));
  }
  template <class... Token>
  auto Resign(Token&&... token) {
    return lock_.Unlock(std::forward<Token>(token)...);
  }

 private:
  Election(View view, Lock lock) : view_(std::move(view)), lock_(std::move(lock)) {}
  static Operation StartCampaign(const Kv& kv, const std::string& name, std::string value,
                                 AcquireOptions options, Done<Result<Election>> done);
  [[nodiscard]] std::function<Operation(Done<Status>)> PlanProclaim(std::string value) const;

  View view_;
  Lock lock_;
};

class Elections {
 public:
  explicit Elections(const Kv& kv) : view_(kv.view()) {}

  // Takes the name of an election. Returns the key and value of the elected client, or nothing if
  // nobody is elected.
  KEEL_OPERATION(Result<Optional<KeyValue>>, Leader, std::string);

  // Calls `on_leader` on this thread with the elected client, and again after each change, until
  // `on_leader` returns false. If changes follow each other quickly, it may get only the last one.
  // Continues after network failures; any other failure is returned.
  Status Observe(const std::string& name,
                 const std::function<bool(const KeyValue&)>& on_leader) const;

 private:
  View view_;
};

}  // namespace keel
