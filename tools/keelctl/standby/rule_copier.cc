#include "tools/keelctl/standby/rule_copier.h"

#include <map>
#include <string>
#include <utility>

#include "api/keel/admin.pb.h"
#include "api/keel/history.pb.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {
namespace {

const Limits kAgain{.is_idempotent = true};

// Makes `present` equal to `wanted`, removals first. `write` gets an empty value for a removal.
template <class Map, class Write>
Status Follow(const Map& present, const Map& wanted, const Write& write) {
  for (const auto& [name, value] : present) {
    if (!wanted.contains(name)) KEEL_RETURN_IF_ERROR(write(name, typename Map::mapped_type()));
  }
  for (const auto& [name, value] : wanted) {
    if (!present.contains(name) || present.at(name) != value)
      KEEL_RETURN_IF_ERROR(write(name, value));
  }
  return {};
}

using Values = std::map<std::string, std::string>;
Result<Values> ReadSettings(Calls& calls, bool with_flags) {
  KEEL_ASSIGN_OR_RETURN(
      const auto listed,
      calls.Any<api::SettingsResponse>(method::kListSettings, api::ListSettingsRequest(), kAgain));
  Values values;
  for (const auto& each : listed.settings()) {
    const std::string& name = each.name();
    // These describe one site.
    if (name.starts_with("archive") || name == "quota-backend-bytes" || name == "read-only")
      continue;
    if (each.is_stored() || (with_flags && !each.flag().empty())) values[name] = each.value();
  }
  return values;
}

using Rules = std::map<std::string, std::pair<int64_t, int64_t>>;  // the age and the versions
Result<Rules> ReadRules(Calls& calls) {
  KEEL_ASSIGN_OR_RETURN(const auto listed, calls.Any<api::ListKeptResponse>(
                                               method::kListKept, api::ListKeptRequest(), kAgain));
  Rules rules;
  for (const auto& each : listed.prefixes())
    rules[each.prefix()] = {each.for_ms(), each.versions()};
  return rules;
}

}  // namespace

Result<bool> CopyRules(Calls& source, Calls& target) {
  const Result<Values> values = ReadSettings(source, /*with_flags=*/true);
  if (values.status().code() == Code::kUnimplemented) return false;
  KEEL_RETURN_IF_ERROR(values.status());
  KEEL_ASSIGN_OR_RETURN(const Values old_values, ReadSettings(target, /*with_flags=*/false));
  KEEL_RETURN_IF_ERROR(Follow(old_values, *values, [&](const auto& name, const auto& value) {
    api::SetSettingRequest set;  // a reset has the name in the same field
    set.set_name(name);
    set.set_new_value(value);
    return target
        .Any<api::SettingsResponse>(value.empty() ? method::kResetSetting : method::kSetSetting,
                                    set, kAgain)
        .status();
  }));
  KEEL_ASSIGN_OR_RETURN(const Rules rules, ReadRules(source));
  KEEL_ASSIGN_OR_RETURN(const Rules old_rules, ReadRules(target));
  KEEL_RETURN_IF_ERROR(Follow(old_rules, rules, [&](const auto& prefix, const auto& limits) {
    api::KeepRequest keep;
    keep.set_prefix(prefix);
    keep.set_for_ms(limits.first);
    keep.set_versions(limits.second);
    return target.Any<api::KeepResponse>(method::kKeepHistory, keep, kAgain).status();
  }));
  return old_values != *values;
}

}  // namespace keel::ctl
