#include "tools/keelctl/standby/rule_copier.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "api/keel/admin.pb.h"
#include "api/keel/history.pb.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {
namespace {

const Limits kAgain{.is_idempotent = true};
constexpr std::string_view kEncryptionSetting = "encryption-at-rest";

// Returns whether it has changed a setting.
Result<bool> CopySettings(const api::SettingsResponse& source, Calls& target) {
  using Setting = api::SettingsResponse::Setting;
  KEEL_ASSIGN_OR_RETURN(
      const auto present,
      target.Any<api::SettingsResponse>(method::kListSettings, api::ListSettingsRequest(), kAgain));
  bool has_changed = false;
  for (const Setting& wanted : source.settings()) {
    const std::string& name = wanted.name();
    // These describe one site.
    if (name.starts_with("archive") || name == "quota-backend-bytes" || name == "read-only" ||
        name == kEncryptionSetting)
      continue;
    const auto old = std::ranges::find(present.settings(), name, &Setting::name);
    if (old == present.settings().end() || old->value() == wanted.value()) continue;
    // A default can depend on the machine.
    if (!wanted.is_stored() && wanted.flag().empty() && !old->is_stored()) continue;
    api::SetSettingRequest set;
    set.set_name(name);
    set.set_new_value(wanted.value());
    KEEL_RETURN_IF_ERROR(
        target.Any<api::SettingsResponse>(method::kSetSetting, set, kAgain).status());
    has_changed = true;
  }
  return has_changed;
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

// Zero limits remove the rule.
Status WriteRule(Calls& target, const std::string& prefix, const Rules::mapped_type& limits) {
  api::KeepRequest keep;
  keep.set_prefix(prefix);
  keep.set_for_ms(limits.first);
  keep.set_versions(limits.second);
  return target.Any<api::KeepResponse>(method::kKeepHistory, keep, kAgain).status();
}

Result<bool> HasEncryptionAtRest(Calls& calls) {
  const auto reply =
      calls.Any<api::SettingsResponse>(method::kListSettings, api::ListSettingsRequest(), kAgain);
  if (reply.status().code() == Code::kUnimplemented) return false;
  KEEL_RETURN_IF_ERROR(reply.status());
  return std::ranges::any_of(reply->settings(), [](const auto& setting) {
    return setting.name() == kEncryptionSetting && setting.value() == "true";
  });
}

}  // namespace

Status EncryptionAtRest::Check() const {
  if (!at_source || at_target) return {};
  return FailedPrecondition(
      "the source has encryption at rest, and the target stores its data in plain text: restart "
      "the target's members with --encryption-key-file, or add --drop-encryption");
}

Result<EncryptionAtRest> ReadEncryptionAtRest(Calls& source, Calls& target) {
  EncryptionAtRest found;
  KEEL_ASSIGN_OR_RETURN(found.at_source, HasEncryptionAtRest(source));
  KEEL_ASSIGN_OR_RETURN(found.at_target, HasEncryptionAtRest(target));
  return found;
}

Result<bool> CopyRules(Calls& source, Calls& target) {
  const auto settings =
      source.Any<api::SettingsResponse>(method::kListSettings, api::ListSettingsRequest(), kAgain);
  if (settings.status().code() == Code::kUnimplemented) return false;
  KEEL_RETURN_IF_ERROR(settings.status());
  KEEL_ASSIGN_OR_RETURN(const bool has_changed, CopySettings(*settings, target));
  KEEL_ASSIGN_OR_RETURN(const Rules rules, ReadRules(source));
  KEEL_ASSIGN_OR_RETURN(const Rules old_rules, ReadRules(target));
  // Removals come first, because the number of rules is limited.
  for (const auto& [prefix, limits] : old_rules) {
    if (!rules.contains(prefix)) KEEL_RETURN_IF_ERROR(WriteRule(target, prefix, {}));
  }
  for (const auto& [prefix, limits] : rules) {
    if (!old_rules.contains(prefix) || old_rules.at(prefix) != limits)
      KEEL_RETURN_IF_ERROR(WriteRule(target, prefix, limits));
  }
  return has_changed;
}

}  // namespace keel::ctl
