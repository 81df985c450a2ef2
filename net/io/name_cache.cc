#include "net/io/name_cache.h"

#include <utility>

#include "base/mutant.h"

namespace keel::net {

NameCache::Request NameCache::Find(const std::string& name, Callback done) {
  if (entries_.size() >= kNamesMax && !entries_.contains(name)) {
    std::erase_if(entries_, [](const auto& known) { return known.second.lookup == 0; });
  }
  Entry& entry = entries_[name];
  if (KEEL_MUTANT(kForgetsAddresses79)) entry.addresses.clear();
  Request request = std::make_shared<const Callback>(std::move(done));
  std::erase_if(entry.waiting, [](const auto& waiter) { return waiter.expired(); });
  entry.waiting.push_back(request);
  if (entry.lookup == 0) {
    StartLookup(name, &entry);
  } else if (entry.is_slow && !entry.addresses.empty()) {
    Answer(&entry, {});
  }
  return request;
}

void NameCache::StartLookup(const std::string& name, Entry* entry) {
  if (running_lookups_ >= (KEEL_MUTANT(kOneLookupAtATime80) ? 1 : kLookupsMax)) {
    return Answer(entry, Unavailable("the name \"" + name +
                                     "\" is not looked up, because too many other lookups have no "
                                     "answer yet: check DNS"));
  }
  ++running_lookups_;
  entry->lookup = ++last_lookup_;
  entry->is_slow = false;
  executor_->PostAfter(kSlowUs,
                       alive_.Guard([this, name, lookup = last_lookup_] { OnSlow(name, lookup); }));
  network_->LookUp(name, alive_.Guard([this, name](Network::LookupResult result) {
    OnLookupDone(name, std::move(result));
  }));
}

void NameCache::OnSlow(const std::string& name, uint64_t lookup) {
  const auto found = entries_.find(name);
  if (found == entries_.end() || found->second.lookup != lookup) return;
  found->second.is_slow = true;
  if (!found->second.addresses.empty()) Answer(&found->second, {});
}

void NameCache::OnLookupDone(const std::string& name, Network::LookupResult result) {
  Entry& entry = entries_.at(name);
  --running_lookups_;
  entry.lookup = 0;
  if (result.ok()) entry.addresses = *result;
  Answer(&entry, result.status());
}

// Each answer has its own task, because a callback may destroy the cache.
void NameCache::Answer(Entry* entry, const Status& error) {
  const Network::LookupResult result = entry->addresses.empty()
                                           ? Network::LookupResult(error)
                                           : Network::LookupResult(entry->addresses);
  for (const auto& waiter : std::exchange(entry->waiting, {})) {
    executor_->Post([waiter, result] {
      if (const Request request = waiter.lock()) (*request)(result);
    });
  }
}

}  // namespace keel::net
