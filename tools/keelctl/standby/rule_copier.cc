#include "tools/keelctl/standby/rule_copier.h"

#include "api/keel/admin.pb.h"
#include "api/keel/history.pb.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {
namespace {

// Makes `copied` equal to `wanted`, removals first. `write` gets an empty value for a removal.
template <class Map, class Write>
Status Follow(Map* copied, const Map& wanted, const Write& write) {
  for (const auto& [name, value] : Map(*copied)) {
    if (wanted.contains(name)) continue;
    KEEL_RETURN_IF_ERROR(write(name, typename Map::mapped_type()));
    copied->erase(name);
  }
  for (const auto& [name, value] : wanted) {
    if (copied->contains(name) && copied->at(name) == value) continue;
    KEEL_RETURN_IF_ERROR(write(name, value));
    (*copied)[name] = value;
  }
  return {};
}

}  // namespace

Result<bool> RuleCopier::Copy(Calls& source, Calls& target) {
  const Limits again{.is_idempotent = true};
  const auto listed =
      source.Any<api::SettingsResponse>(method::kListSettings, api::ListSettingsRequest(), again);
  if (listed.status().code() == Code::kUnimplemented) return false;
  KEEL_RETURN_IF_ERROR(listed.status());
  decltype(settings_) settings;
  for (const auto& each : listed->settings()) {
    if (each.is_stored()) settings[each.name()] = each.value();
  }
  // These describe one site.
  for (const char* own : {"archive", "quota-backend-bytes", "read-only"}) settings.erase(own);
  const bool has_changed = settings != settings_;
  KEEL_RETURN_IF_ERROR(Follow(&settings_, settings, [&](const auto& name, const auto& value) {
    api::SetSettingRequest set;  // a reset has the name in the same field
    set.set_name(name);
    set.set_new_value(value);
    return target
        .Any<api::SettingsResponse>(value.empty() ? method::kResetSetting : method::kSetSetting,
                                    set, again)
        .status();
  }));
  KEEL_ASSIGN_OR_RETURN(const auto rules, source.Any<api::ListKeptResponse>(
                                              method::kListKept, api::ListKeptRequest(), again));
  decltype(kept_) kept;
  for (const auto& each : rules.prefixes()) kept[each.prefix()] = {each.for_ms(), each.versions()};
  KEEL_RETURN_IF_ERROR(Follow(&kept_, kept, [&](const auto& prefix, const auto& limits) {
    api::KeepRequest keep;
    keep.set_prefix(prefix);
    keep.set_for_ms(limits.first);
    keep.set_versions(limits.second);
    return target.Any<api::KeepResponse>(method::kKeepHistory, keep, again).status();
  }));
  return has_changed;
}

}  // namespace keel::ctl
