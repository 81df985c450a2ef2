// A store on an in-memory engine, with helpers that apply one command each. For tests of single
// rules.
//
// The log time changes only when a test sets `now_ms`. One thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "kv/store/store.h"
#include "tests/support/kv/memory_engine.h"

namespace keel::kv {

class StoreWorld {
 public:
  explicit StoreWorld(const SessionLimits& sessions = {}) : limits_(sessions) { Restart(); }
  // Some tests have thousands of sessions or leases, so only their last state is checked.
  ~StoreWorld() { store_->CheckInvariants(); }

  Outcome Apply(Operation operation, Origin origin = {}) {
    return ApplyBytes(
        EncodeCommand({.origin = std::move(origin), .operation = std::move(operation)}));
  }
  Outcome ApplyBytes(const std::string& payload) {
    const LogEntry entry{.index = store_->state().applied.Next(),
                         .term = term,
                         .stamped_ms = now_ms + ahead_ms,
                         .monotonic_ms = now_ms,
                         .payload = payload,
                         .is_awaited = is_awaited};
    std::vector<Outcome> outcomes;
    const Status applied = store_->Apply(std::span(&entry, 1), &outcomes);
    KEEL_CHECK(applied.ok()) << applied;
    return outcomes.front();
  }
  Outcome Put(const std::string& key, const std::string& value, LeaseId lease = {}) {
    return Apply(PutOp{.key = key, .value = value, .lease = lease});
  }
  std::string Get(const std::string& key) {
    const auto range = store_->view()->Range({.keys = {.begin = key, .end = {}}});
    KEEL_CHECK(range.ok()) << range.status();
    return range->kvs.empty() ? "(none)" : range->kvs.front().value;
  }
  // Reopens the store on the same engine.
  void Restart() {
    store_.reset();
    StoreOptions options{
        .engine = &engine_, .sizes = sizes, .sessions = limits_, .counts = &counts};
    options.on_events = [this](std::span<const EventView> applied) {
      for (const EventView& event : applied) events.push_back(CopyOf(event));
    };
    options.on_lease = [this](LeaseId id, const Lease* lease) {
      if (on_lease) on_lease(id, lease);
    };
    auto store = Store::Open(std::move(options));
    KEEL_CHECK(store.ok()) << store.status();
    store_ = std::move(store).value();
  }
  [[nodiscard]] Store& store() { return *store_; }
  [[nodiscard]] MemoryEngine& engine() { return engine_; }

  Term term{1};
  int64_t ahead_ms = 0;  // the error of the cluster's time; the monotonic clock shows now_ms
  uint64_t now_ms = 1'000;
  bool is_awaited = true;
  // These two take effect at the next Restart.
  StoreSizes sizes;
  std::vector<Event> events;
  OperationCounts counts;
  std::function<void(LeaseId, const Lease*)> on_lease;

 private:
  const SessionLimits limits_;
  MemoryEngine engine_;
  std::unique_ptr<Store> store_;
};

}  // namespace keel::kv
