// The settings of the cluster (docs/reference/settings.md): their names, and their values.
//
// The values are one record of the state. Only `read-only` and the limits on sessions and leases
// change the outcome of a command; the members read the others from their views. Settings is a
// plain value. Views share it, so each change makes a new one.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/engine/engine.h"

namespace keel::kv {

enum class SettingType : uint8_t { kText, kCount, kBytes, kDuration, kHistory, kSwitch };

// Says what a member's flag of the same name does.
enum class FlagRule : uint8_t {
  kEtcd,     // it holds on that member, as in etcd, while the cluster has no value
  kFirst,    // it becomes the cluster's value if there is none
  kArchive,  // the same, and the cluster has a value from the moment when it gets an archive
  kNone,     // there is no such flag
};

struct SettingInfo {
  Setting id;
  std::string_view name;
  SettingType type;
  FlagRule rule;
  std::string_view default_text;
  // The bounds for an operator's value, unless that is the default.
  uint64_t min = 0;
  uint64_t max = uint64_t{1} << 60;
};

// The retention "auto" halves a history of this size, as ChangeBytes counts it (state.h).
inline constexpr uint64_t kAutoHistoryBytes = uint64_t{256} << 20;
inline constexpr uint64_t kKeptHistoryBytesDefault = 268'435'456;
inline constexpr uint64_t kLeasesMaxDefault = 500'000;

// The settings that operators see.
inline constexpr auto kSettings = [] {
  using enum SettingType;
  using enum FlagRule;
  return std::to_array<SettingInfo>({
      {Setting::kArchive, "archive", kText, kFirst, ""},
      {Setting::kArchiveInterval, "archive-interval", kDuration, kArchive, "auto", 1},
      {Setting::kArchiveBaseInterval, "archive-base-interval", kDuration, kArchive, "24h", 1},
      {Setting::kArchiveBaseLogBytes, "archive-base-log-bytes", kBytes, kArchive, "268435456", 1},
      {Setting::kArchiveRetention, "archive-retention", kDuration, kArchive, "168h"},
      {Setting::kArchiveDailyBases, "archive-daily-bases", kCount, kArchive, "30", 0, 500},
      {Setting::kArchiveRehearsalInterval, "archive-rehearsal-interval", kDuration, kArchive,
       "24h"},
      {Setting::kCompactionRetention, "auto-compaction-retention", kHistory, kEtcd, "auto"},
      {Setting::kQuotaBytes, "quota-backend-bytes", kBytes, kEtcd, "0", 1 << 20},
      // With less, a login or a session might not fit.
      {Setting::kMaxRequestBytes, "max-request-bytes", kBytes, kEtcd, "1572864", 4 << 10, 16 << 20},
      {Setting::kMaxKeyBytes, "max-key-bytes", kBytes, kFirst, "4096", 1},
      {Setting::kMaxTxnOps, "max-txn-ops", kCount, kEtcd, "128", 1},
      {Setting::kMaxTxnReadBytes, "max-txn-read-bytes", kBytes, kFirst, "67108864", 1},
      {Setting::kMaxSessionBytes, "max-session-bytes", kBytes, kNone, "67108864", 1 << 20},
      {Setting::kMaxLeases, "max-leases", kCount, kNone, "500000", 2},
      {Setting::kMaxKeptHistoryBytes, "max-kept-history-bytes", kBytes, kNone, "268435456", 1},
      {Setting::kReadOnly, "read-only", kSwitch, kFirst, "false"},
      {Setting::kEncryptionAtRest, "encryption-at-rest", kSwitch, kNone, "false"},
  });
}();

// Parses a number of bytes, which may end in KiB, MiB, GiB or TiB.
[[nodiscard]] std::optional<uint64_t> ParseSizeBytes(std::string_view text);

struct SettingValue {
  std::string text;
  uint64_t number = 0;  // a duration is in milliseconds, and a switch is 0 or 1
  bool counts_revisions = false;

  // Returns nothing if `text` is not of the setting's type.
  [[nodiscard]] static std::optional<SettingValue> Parse(Setting id, const std::string& text);
  // Unlike the texts, "24h" and "1d" are equivalent.
  [[nodiscard]] bool IsEquivalent(const SettingValue& other) const;
};

class Settings {
 public:
  [[nodiscard]] static Result<Settings> Load(Engine* engine);
  void Save(WriteBatch* batch) const;

  // Returns false, and changes nothing, if a value is not of its setting's type.
  [[nodiscard]] bool Apply(const SettingsOp& op);
  // A restored cluster may be a drill, so it must not inherit the archive of its source.
  void ForgetArchiveAddress();

  // Returns null if the setting has no value.
  [[nodiscard]] const SettingValue* Find(Setting id) const;
  [[nodiscard]] uint64_t NumberOr(Setting id, uint64_t fallback) const;
  [[nodiscard]] std::string TextOr(Setting id, std::string_view fallback) const;
  [[nodiscard]] uint64_t leases_max() const {
    return NumberOr(Setting::kMaxLeases, kLeasesMaxDefault);
  }
  // Returns whether joins and restores need a key. Each member that starts with one sets this.
  [[nodiscard]] bool has_encryption_at_rest() const {
    return NumberOr(Setting::kEncryptionAtRest, 0) != 0;
  }
  // Returns whether an archiver would work alike with both.
  [[nodiscard]] bool HasSameArchive(const Settings& other) const;

 private:
  std::map<Setting, SettingValue> values_;
};

}  // namespace keel::kv
