#include "tools/keelctl/render/inputs.h"

#include <algorithm>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// In the cache, these are followed by a key with its value, and by a prefix whose keys are all
// there.
constexpr char kCachedKey[] = "key/";
constexpr char kCachedList[] = "list/";
// This is followed by "NAME/" to mark the list of a service, and by "NAME/ADDRESS" for an instance.
constexpr char kCachedService[] = "service/";

Status NotInCache(const std::string& key) {
  return Unavailable("the cache does not have " + Quote(key));
}

}  // namespace

Result<const keel::Resolver*> ServiceLists::Find(const std::string& name,
                                                 keel::Milliseconds timeout) {
  // A signal cannot interrupt Resolve, so a long wait consists of several short ones.
  for (keel::Milliseconds left = timeout; !resolvers_.contains(name); left -= keel::kStartTimeout) {
    const interrupt::BlockedSignals blocked_in_new_thread;
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    Result<keel::Resolver> resolver =
        keel::Resolver::Resolve(*client_, name,
                                {.cache_directory = cache_directory_,
                                 .on_change = [this](const auto& /*list*/) { has_changed_ = true; },
                                 .start_timeout = std::min(left, keel::kStartTimeout)});
    if (resolver.ok()) {
      resolvers_.emplace(name, *std::move(resolver));
    } else if (left <= keel::kStartTimeout || keel::IsLastingFailure(resolver.status())) {
      return resolver.status();
    }
  }
  return &resolvers_.at(name);
}

Status RenderInputs::NoteFailure(const Status& status) {
  if (failure_.ok()) failure_ = status;
  return status;
}

bool RenderInputs::IsInConfig(const std::string& key) const {
  return !options_.prefix.empty() && key.starts_with(options_.prefix);
}

Result<std::optional<std::string>> RenderInputs::Get(const std::string& key) {
  if (IsInConfig(key)) {
    const keel::ConfigValues& values = options_.config->values;
    const auto found = values.find(key.substr(options_.prefix.size()));
    return found == values.end() ? std::nullopt : std::optional(found->second);
  }
  Result<std::optional<std::string>> value = GetOther(key);
  if (!value.ok()) return NoteFailure(value.status());
  if (value->has_value()) read_[kCachedKey + key] = **value;
  return value;
}

Result<keel::ConfigValues> RenderInputs::List(const std::string& prefix) {
  const keel::ConfigValues& config = options_.config->values;
  if (IsInConfig(prefix)) return keel::EntriesUnder(config, prefix.substr(options_.prefix.size()));
  Result<keel::ConfigValues> keys = ListOthers(prefix);
  if (!keys.ok()) return NoteFailure(keys.status());
  std::erase_if(*keys, [&](const auto& entry) { return IsInConfig(prefix + entry.first); });
  read_[kCachedList + prefix] = "";
  const std::string cached_prefix = kCachedKey + prefix;
  for (const auto& [rest, value] : *keys) read_[cached_prefix + rest] = value;
  if (options_.prefix.starts_with(prefix)) {
    for (const auto& [name, value] : config)
      (*keys)[options_.prefix.substr(prefix.size()) + name] = value;
  }
  return keys;
}

Result<std::optional<std::string>> RenderInputs::GetOther(const std::string& key) const {
  if (options_.snapshot != nullptr) return options_.snapshot->Get(key);
  const auto found = options_.cached->find(kCachedKey + key);
  if (found != options_.cached->end()) return std::optional(found->second);
  return NotInCache(key);
}

Result<keel::ConfigValues> RenderInputs::ListOthers(const std::string& prefix) const {
  if (options_.snapshot != nullptr) return options_.snapshot->List(prefix);
  if (!options_.cached->contains(kCachedList + prefix)) return NotInCache(prefix);
  return keel::EntriesUnder(*options_.cached, kCachedKey + prefix);
}

Result<std::vector<keel::ServiceInstance>> RenderInputs::ListInstances(const std::string& name) {
  Result<std::vector<keel::ServiceInstance>> instances = FindInstances(name);
  if (!instances.ok()) return NoteFailure(instances.status());
  const std::string mark = kCachedService + name + "/";
  read_[mark] = "";
  for (const keel::ServiceInstance& instance : *instances)
    read_[mark + instance.address] = instance.Encode();
  return instances;
}

Result<std::vector<keel::ServiceInstance>> RenderInputs::FindInstances(
    const std::string& name) const {
  if (options_.uses_cached_lists) {
    const std::string mark = kCachedService + name + "/";
    if (!options_.cached->contains(mark)) return NotInCache(keel::kServicesPrefix + name + "/");
    std::vector<keel::ServiceInstance> instances;
    for (const auto& [address, value] : keel::EntriesUnder(*options_.cached, mark)) {
      if (auto instance = keel::ServiceInstance::Parse(value))
        instances.push_back(*std::move(instance));
    }
    return instances;
  }
  KEEL_ASSIGN_OR_RETURN(const keel::Resolver* const resolver,
                        options_.services->Find(name, options_.service_timeout));
  if (options_.needs_fresh_lists && resolver->is_stale()) {
    return Unavailable("the cluster is unavailable, so the list of the service " + Quote(name) +
                       " may be old");
  }
  return resolver->instances();
}

}  // namespace keel::ctl
