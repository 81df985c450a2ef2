// A workload of keys with a TTL. A client puts a new key and reads it until it is gone. At random
// times it renews the key, changes its value or overwrites it with a plain put; some of these come
// just too late. After a write with an unknown outcome, the client turns to a new key.
#include <string>
#include <utility>
#include <vector>

#include "api/errors/list.h"
#include "api/keel/kv.pb.h"
#include "jepsen/checker/workloads/judges.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kExpiryClients = 8;
// The keys end no later than the leases of the other workloads, so they make no run longer.
constexpr uint64_t kKeyTtlMsMin = 1'500;
constexpr uint64_t kKeyTtlMsMax = 3'000;
// Only wrong clocks make a key live longer than this, and then maybe for an hour.
constexpr uint64_t kKeyAwaitedMs = kKeyTtlMsMax + 2'000;
// After the faults, the keys get 15 s to expire. A slow machine needs longer for these reads.
constexpr int kExpiryPollsMax = 150;

struct ExpiringKey {
  int64_t id = 0;  // 0 if the client has no key
  // At this time the client writes the key again or, if `next_f` is empty, gives it up.
  uint64_t next_us = 0;
  std::string next_f;
};

std::string NameOfExpiring(int64_t id) { return PrefixOf("expiry") + std::to_string(id); }

keel::api::TxnRequest MakeExpiryWrite(const Call& call) {
  keel::api::TxnRequest txn;
  keel::api::PutRequest* put = txn.add_success()->mutable_request_put();
  put->set_key(NameOfExpiring(call.key->integer));
  put->set_ttl_ms(call.value.integer);
  put->set_ignore_value(call.f == "renew");
  put->set_ignore_lease(call.f == "update");
  if (call.f != "renew") put->set_value(call.f);
  return txn;
}

// Maps each key to its remaining time, or to nil if it has no deadline.
Value RemainingTimesIn(const keel::api::TxnResponse& reply) {
  std::vector<std::pair<Value, Value>> keys;
  for (const auto& response : reply.responses()) {
    for (const auto& kv : response.response_range().kvs()) {
      keys.emplace_back(NumberOf(kv.key().substr(PrefixOf("expiry").size())),
                        kv.expires_at_ms() == 0
                            ? Value::Nil()
                            : Value::Integer(kv.expires_at_ms() - reply.time_ms()));
    }
  }
  return Value::Map(std::move(keys));
}

bool ExpiresSoon(const Value& remaining_times) {
  for (size_t i = 1; i < remaining_times.items.size(); i += 2) {
    const Value& time = remaining_times.items[i];
    if (time.IsInteger() && time.integer <= static_cast<int64_t>(kKeyAwaitedMs)) return true;
  }
  return false;
}

class ExpiryWorkload final : public Workload {
 public:
  explicit ExpiryWorkload(const Context& context)
      : Workload(context, kExpiryClients), keys_(slots().size()) {}

  void Step(Slot* slot, Done done) override {
    ExpiringKey& key = keys_[slot->place];
    const bool is_due = client_->clock().MonotonicUs() >= key.next_us;
    if (key.id != 0 && !is_due) return LookFor(slot, std::move(done));
    if (key.id == 0 || key.next_f.empty()) key = {.id = ++last_id_, .next_f = "put"};
    Call call{.f = key.next_f, .value = Value::Nil(), .key = Value::Integer(key.id)};
    if (call.f == "put" || call.f == "renew") {
      call.value = Value::Integer(static_cast<int64_t>(prng_.Between(kKeyTtlMsMin, kKeyTtlMsMax)));
    }
    Write(slot, std::move(call), std::move(done));
  }

  // One client waits for the keys to expire. Only its last read is part of the history.
  bool LastStep(Slot* slot, Done done) override {
    if (slot->place != 0 || has_read_all_) return false;
    Call call{.f = "read", .value = Value::Nil()};
    const bool is_last = polls_left_ == 0;
    if (is_last) recorder_.Invoke(*slot, call);
    keel::api::TxnRequest txn;
    *txn.add_success()->mutable_request_range() = RangeOfPrefix(PrefixOf("expiry"));
    SendRequest<keel::api::TxnResponse>(
        slot, kKeelTxnPath, txn,
        [this, slot, call, is_last, done](const Result<keel::api::TxnResponse>& reply) mutable {
          if (reply.ok()) call.value = RemainingTimesIn(*reply);
          if (is_last) {
            recorder_.Answered(slot, call, reply.status());
            has_read_all_ = reply.ok();
          } else if (reply.ok()) {
            polls_left_ = ExpiresSoon(call.value) ? polls_left_ - 1 : 0;
          }
          if (reply.ok() && polls_left_ == 0) return done();
          client_->executor()->PostAfter(kLastStepPauseUs, done);
        });
    return true;
  }

  [[nodiscard]] Result<Report> JudgeWithFaults(const PairedHistory& history,
                                               std::span<const Event> faults) const override {
    return JudgeExpiry(history, faults);
  }

 private:
  void PlanNextWrite(ExpiringKey* key) {
    const std::vector<std::string> choices = {"renew", "renew", "update", "overwrite", "", "", ""};
    key->next_f = choices[prng_.Below(choices.size())];
    const uint64_t wait_ms = key->next_f.empty() ? kKeyAwaitedMs : prng_.Below(kKeyTtlMsMax);
    key->next_us = client_->clock().MonotonicUs() + wait_ms * 1'000;
  }

  void Write(Slot* slot, Call call, Done done) {
    recorder_.Invoke(*slot, call);
    SendRequest<keel::api::TxnResponse>(
        slot, kKeelTxnPath, MakeExpiryWrite(call),
        [this, slot, call, done](const Result<keel::api::TxnResponse>& reply) mutable {
          const Status status = reply.status();
          const bool is_gone = HasReason(status, ApiError::kKeyNotFound);
          if (is_gone) call.value = Value::Keyword("gone");
          recorder_.Answered(slot, call, is_gone ? Status() : status);
          if (reply.ok() && call.f != "overwrite") {
            PlanNextWrite(&keys_[slot->place]);
          } else {
            keys_[slot->place] = {};
          }
          done();
        });
  }

  void LookFor(Slot* slot, Done done) {
    const int64_t id = keys_[slot->place].id;
    Call call{.f = "check", .value = Value::Nil(), .key = Value::Integer(id)};
    recorder_.Invoke(*slot, call);
    Range(slot, RangeOf(NameOfExpiring(id)),
          [this, slot, call, done](const Result<KeyValues>& reply) mutable {
            if (reply.ok() && reply->kvs().empty()) {
              call.value = Value::Keyword("gone");
              keys_[slot->place] = {};
            } else if (reply.ok()) {
              call.value = Value::Integer(reply->kvs(0).expires_at_ms());
            }
            recorder_.Answered(slot, call, reply.status());
            done();
          });
  }

  std::vector<ExpiringKey> keys_;  // by slot
  int64_t last_id_ = 0;
  int polls_left_ = kExpiryPollsMax;
  bool has_read_all_ = false;
};

}  // namespace

std::unique_ptr<Workload> MakeExpiry(const Workload::Context& context) {
  return std::make_unique<ExpiryWorkload>(context);
}

}  // namespace keel::jepsen
