#include "server/api/release/step_txn.h"

#include <cmath>
#include <utility>

namespace keel::server_api {

ConfigChanges DiffConfigs(const releases::ConfigValues& before,
                          const releases::ConfigValues& after) {
  ConfigChanges changes;
  auto old = before.begin();
  auto fresh = after.begin();
  while (old != before.end() || fresh != after.end()) {
    const bool has_old =
        fresh == after.end() || (old != before.end() && old->first <= fresh->first);
    const bool has_fresh = !has_old || (fresh != after.end() && old->first == fresh->first);
    if (!has_old || !has_fresh || old->second != fresh->second) {
      api::ConfigChange* const change = changes.Add();
      change->set_name(has_old ? old->first : fresh->first);
      if (has_old) change->set_before(old->second);
      if (has_fresh) change->set_after(fresh->second);
    }
    if (has_old) ++old;
    if (has_fresh) ++fresh;
  }
  return changes;
}

void StepTxn::Require(kv::Compare compare) { compares_.push_back(std::move(compare)); }

void StepTxn::RequireCount(const kv::KeyRange& keys, size_t count) {
  Require({.keys = keys, .target = kv::CompareTarget::kCount, .number = count});
}

void StepTxn::RequireNoPutSince(const kv::KeyRange& keys, Revision first) {
  Require({keys, kv::CompareResult::kLess, kv::CompareTarget::kMod, first.value()});
}

void StepTxn::RequireUnchanged(const StoredConfig& config) {
  RequireNoPutSince(kv::PrefixRange(config.prefix), read_at_.Next());
  RequireCount(kv::PrefixRange(config.prefix), config.values.size() + (config.has_head ? 1 : 0));
}

void StepTxn::RequireUnchanged(const kv::KeyValue& kv) {
  Require({.keys = {.begin = kv.key}, .target = kv::CompareTarget::kMod, .number = kv.mod.value()});
}

void StepTxn::Put(std::string key, std::string value) {
  writes_.emplace_back(kv::PutOp{.key = std::move(key), .value = std::move(value)});
}

void StepTxn::Delete(kv::KeyRange keys) {
  writes_.emplace_back(kv::DeleteRangeOp{std::move(keys)});
}

void StepTxn::Change(const std::string& prefix, const ConfigChanges& changes) {
  for (const api::ConfigChange& change : changes) {
    const std::string key = prefix + change.name();
    change.has_after() ? Put(key, change.after()) : Delete({.begin = key});
  }
}

void StepTxn::EndRelease(const std::string& prefix) {
  Delete({.begin = releases::ReleaseKey(prefix)});
  Delete(kv::PrefixRange(releases::CandidatePrefix(prefix)));
}

// The limit of operations holds for the sum of a transaction and of one that is nested in it, so
// a square holds far more than a list.
kv::TxnOp StepTxn::Take() {
  kv::TxnOp square{.compares = std::move(compares_)};
  const auto side = static_cast<size_t>(std::ceil(std::sqrt(writes_.size())));
  for (size_t i = 0; i < writes_.size(); ++i) {
    if (i % side == 0) square.success.emplace_back(kv::NestedTxn{{kv::TxnOp()}});
    std::get<kv::NestedTxn>(square.success.back())
        .txn.front()
        .success.push_back(std::move(writes_[i]));
  }
  return square;
}

}  // namespace keel::server_api
