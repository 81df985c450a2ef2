#include "kv/index/settings.h"

#include <algorithm>
#include <utility>

#include "base/coding.h"
#include "base/numbers.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"

namespace keel::kv {

std::optional<uint64_t> ParseSizeBytes(std::string_view text) {
  int shift = 0;
  for (const std::string_view unit : {"KiB", "MiB", "GiB", "TiB"}) {
    shift += 10;
    if (!text.ends_with(unit)) continue;
    const auto count = ParseNumber<uint64_t>(text.substr(0, text.size() - unit.size()));
    if (!count.has_value() || *count > UINT64_MAX >> shift) return std::nullopt;
    return *count << shift;
  }
  return ParseNumber<uint64_t>(text);
}

std::optional<SettingValue> SettingValue::Parse(Setting id, const std::string& text) {
  constexpr std::string_view kRevisionsUnit = "rev";
  const auto* const info = std::ranges::find(kSettings, id, &SettingInfo::id);
  if (info == kSettings.end() || info->type == SettingType::kText) {
    return SettingValue{.text = text};
  }
  const bool has_revisions = info->type == SettingType::kHistory && text.ends_with(kRevisionsUnit);
  std::optional<uint64_t> parsed;
  if (info->type == SettingType::kCount) {
    parsed = ParseNumber<uint64_t>(text);
  } else if (info->type == SettingType::kSwitch) {
    if (text == "true") parsed = 1;
  } else if (info->type == SettingType::kBytes) {
    parsed = ParseSizeBytes(text);
  } else if (has_revisions) {
    parsed = ParseNumber<uint64_t>(text.substr(0, text.size() - kRevisionsUnit.size()));
  } else if (const std::optional<uint64_t> duration_ns = ParseDurationNs(text)) {
    parsed = (*duration_ns + 999'999) / 1'000'000;
  }
  if (!parsed.has_value() && text != info->default_text) return std::nullopt;
  return SettingValue{
      .text = text, .number = parsed.value_or(0), .counts_revisions = has_revisions};
}

bool SettingValue::IsEquivalent(const SettingValue& other) const {
  return text == other.text ||
         (number != 0 && number == other.number && counts_revisions == other.counts_revisions);
}

Result<Settings> Settings::Load(Engine* engine) {
  const std::string key = layout::NameKey(Family::kState, kSettingsName);
  std::string record;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(key, &record));
  Settings settings;
  for (ByteReader reader(record); found && !reader.AtEnd();) {
    uint8_t id = 0;
    std::string_view text;
    if (!reader.ReadByte(&id) || !reader.ReadLengthPrefixed(&text)) {
      return UndecodableRecord(key);
    }
    auto value = SettingValue::Parse(Setting{id}, std::string(text));
    if (!value.has_value() || Setting{id} > Setting::kLast) return UndecodableRecord(key);
    settings.values_[Setting{id}] = *std::move(value);
  }
  return settings;
}

void Settings::Save(WriteBatch* batch) const {
  const std::string key = layout::NameKey(Family::kState, kSettingsName);
  if (values_.empty()) return batch->Delete(key);
  std::string record;
  for (const auto& [id, value] : values_) {
    record.push_back(static_cast<char>(id));
    AppendLengthPrefixed(&record, value.text);
  }
  batch->Put(key, record);
}

bool Settings::Apply(const SettingsOp& op) {
  Settings next = *this;
  for (const SettingChange& change : op.changes) {
    if (change.action == SettingAction::kErase) {
      next.values_.erase(change.id);
      continue;
    }
    std::optional<SettingValue> value = SettingValue::Parse(change.id, change.text);
    if (!value.has_value()) return false;
    SettingValue& stored = next.values_.try_emplace(change.id, *value).first->second;
    if (change.action == SettingAction::kSet && stored.text != change.text) stored = *value;
  }
  // Otherwise a flag on one member could later shorten the retention of existing backups.
  for (const SettingInfo& info : kSettings) {
    if (info.rule != FlagRule::kArchive || next.Find(Setting::kArchive) == nullptr) continue;
    if (auto value = SettingValue::Parse(info.id, std::string(info.default_text))) {
      next.values_.try_emplace(info.id, *std::move(value));
    }
  }
  *this = std::move(next);
  return true;
}

void Settings::ForgetArchiveAddress() {
  for (const Setting id : {Setting::kArchive, Setting::kArchiveProbe}) values_.erase(id);
  // Its next archive must not be readable by mistake.
  if (TextOr(Setting::kArchiveEncrypted, "").empty()) values_.erase(Setting::kArchiveEncrypted);
}

const SettingValue* Settings::Find(Setting id) const {
  const auto found = values_.find(id);
  return found == values_.end() ? nullptr : &found->second;
}

uint64_t Settings::NumberOr(Setting id, uint64_t fallback) const {
  const SettingValue* const value = Find(id);
  return value == nullptr ? fallback : value->number;
}

std::string Settings::TextOr(Setting id, std::string_view fallback) const {
  const SettingValue* const value = Find(id);
  return value == nullptr ? std::string(fallback) : value->text;
}

bool Settings::HasSameArchive(const Settings& other) const {
  const auto is_same = [&](Setting id) { return TextOr(id, "") == other.TextOr(id, ""); };
  return is_same(Setting::kArchive) && is_same(Setting::kArchiveEncrypted) &&
         has_encryption_at_rest() == other.has_encryption_at_rest() &&
         std::ranges::all_of(kSettings, [&](const SettingInfo& info) {
           return info.rule != FlagRule::kArchive || is_same(info.id);
         });
}

}  // namespace keel::kv
