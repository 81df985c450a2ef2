// Collects the flags that have the name of a setting of the cluster.
#include <gflags/gflags.h>

#include <algorithm>
#include <string>

#include "base/numbers.h"
#include "server/config/flags.h"

namespace keel::server {

namespace {

// etcd's flags allow some values that a setting spells differently.
std::string SettingTextOf(kv::Setting id, const std::string& flag, const Config& config) {
  if (id == kv::Setting::kQuotaBytes) return std::to_string(config.quota_bytes);
  if (id == kv::Setting::kMaxRequestBytes) return std::to_string(config.request_bytes_max);
  if (id != kv::Setting::kCompactionRetention) return flag;
  if (config.compaction_mode != CompactionMode::kRevision) {
    return ParseNumber<uint64_t>(flag).value_or(0) != 0 ? flag + 'h' : flag;
  }
  return std::to_string(config.compaction_retention_revisions) + "rev";
}

}  // namespace

Status SetSettingFlags(Config* config) {
  for (const kv::SettingInfo& info : kv::kSettings) {
    if (info.rule == kv::FlagRule::kNone) continue;
    std::string name(info.name);
    std::ranges::replace(name, '-', '_');
    const gflags::CommandLineFlagInfo flag = gflags::GetCommandLineFlagInfoOrDie(name.c_str());
    const std::string text = SettingTextOf(info.id, flag.current_value, *config);
    if (text.empty() || (flag.is_default && text == info.default_text)) continue;
    if (!kv::SettingValue::Parse(info.id, text).has_value()) {
      return InvalidArgument("--" + std::string(info.name) + ": invalid value \"" + text +
                             "\": want a value such as " + std::string(info.default_text));
    }
    config->setting_flags[info.id] = text;
  }
  return {};
}

}  // namespace keel::server
