// Faults that stall a leader which is connected to all other nodes. The workload `renewal` shows
// whether leases survive them.
#include <array>
#include <deque>

#include "jepsen/nemesis/fault.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

// Each step is less than three times as slow as the one before, so no sync stands out.
class DegradingDisk final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* /*prng*/) override {
    const auto leader = arena->Leader();
    if (!leader) return Effect::kNothing;
    victim_ = *leader;
    what_ = arena->cluster()->NameOf(victim_) + " by 0.9, 2.4 and then 6.5 s";
    ShimControl* const control = arena->shims()->Of(victim_);
    syncs_before_ = control->slowed_syncs;
    control->slow_sync_us = kSyncsUs.front();
    const auto degrade = [control, began = std::chrono::steady_clock::now()]() -> Result<bool> {
      if (control->slow_sync_us == 0) return true;  // the fault has ended
      const auto step = static_cast<size_t>((std::chrono::steady_clock::now() - began) / kStep);
      control->slow_sync_us = kSyncsUs[std::min(step, kSyncsUs.size() - 1)];
      return false;
    };
    arena->AddDeferredTask({.what = "degrading a disk", .work = degrade});
    return Effect::kConfirmed;
  }

  Status ConfirmAtEnd(FaultContext* arena) override {
    if (arena->shims()->Of(victim_)->slowed_syncs == syncs_before_) {
      return Internal("the fault did not slow down any sync");
    }
    if (arena->Leader() != victim_) return {};
    return DeadlineExceeded(arena->cluster()->NameOf(victim_) +
                            " still leads, although the other disks are far faster");
  }

  Status Stop(FaultContext* arena) override {
    arena->shims()->Of(victim_)->slow_sync_us = 0;
    return {};
  }

 private:
  static constexpr std::array<uint64_t, 3> kSyncsUs = {900'000, 2'400'000, 6'500'000};
  static constexpr std::chrono::seconds kStep{5};

  size_t victim_ = 0;
  uint64_t syncs_before_ = 0;
};

// Writes a million keys, or as many as the machine can write in time, and deletes them at once.
class HugeDelete final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* /*prng*/) override {
    const auto leader = arena->Leader();
    if (!leader) return Effect::kNothing;
    KEEL_RETURN_IF_ERROR(Fill(arena, *leader));
    const etcdserverpb::RangeRequest range = RangeOfPrefix(kPrefix);
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(range.key());
    request.set_range_end(range.range_end());
    const auto reply = arena->SendRequest<etcdserverpb::DeleteRangeResponse>(
        {.node = *leader, .path = "/etcdserverpb.KV/DeleteRange", .timeout_us = kTimeoutUs},
        request);
    if (!reply.ok() && CertainlyNotDone(reply.status())) return Effect::kAttempted;
    what_ = reply.ok() ? std::to_string(reply->deleted()) + " keys" : reply.status().ToString();
    return Effect::kConfirmed;
  }

  Status Stop(FaultContext* /*arena*/) override { return {}; }

 private:
  static constexpr const char* kPrefix = "/chaos/many/";
  static constexpr size_t kKeyCount = 1'000'000;
  static constexpr size_t kKeysPerTxn = 125;
  static constexpr size_t kTxnsAtOnce = 16;
  static constexpr std::chrono::seconds kFillTime{20};
  static constexpr uint64_t kTimeoutUs = 30'000'000;

  // A transaction that fails only makes the delete smaller.
  static Status Fill(FaultContext* arena, size_t node) {
    const auto deadline = std::chrono::steady_clock::now() + kFillTime;
    std::deque<std::future<Result<etcdserverpb::TxnResponse>>> calls;
    for (size_t key = 0; key < kKeyCount && std::chrono::steady_clock::now() < deadline;) {
      if (!arena->Sleep(std::chrono::milliseconds(0))) return Cancelled("interrupted");
      etcdserverpb::TxnRequest txn;
      for (size_t i = 0; i < kKeysPerTxn; i++) {
        ThenPut(&txn, kPrefix + std::to_string(kKeyCount + key++), "");
      }
      calls.push_back(arena->Call<etcdserverpb::TxnResponse>(
          {.node = node, .path = "/etcdserverpb.KV/Txn", .timeout_us = kTimeoutUs}, txn));
      if (calls.size() < kTxnsAtOnce) continue;
      calls.front().wait();
      calls.pop_front();
    }
    for (const auto& call : calls) call.wait();
    return {};
  }
};

}  // namespace

std::unique_ptr<Fault> MakeDegradingDisk() { return std::make_unique<DegradingDisk>(); }
std::unique_ptr<Fault> MakeHugeDelete() { return std::make_unique<HugeDelete>(); }

}  // namespace keel::jepsen
