#include "server/api/release/report_rules.h"

#include <algorithm>
#include <cstring>

#include "api/releases/records.h"
#include "kv/command/traits.h"
#include "server/api/release/config_reader.h"

namespace keel::server_api {

namespace {

constexpr size_t kReportBytesMax = 8 << 10;
constexpr uint64_t kReportsMax = 10'000;

// Returns nothing if a wider permission covers the key too.
std::optional<kv::KeyRange> FindReportPermission(const kv::AuthState& auth, const std::string& name,
                                                 const std::string& key) {
  if (auth.IsRoot(name)) return std::nullopt;
  const auto user = auth.users().find(name);
  if (user == auth.users().end()) return std::nullopt;
  std::optional<kv::KeyRange> found;
  for (const auto& [role_name, role] : auth.roles()) {
    if (!user->second.roles.contains(role_name)) continue;
    for (const kv::Permission& held : role.permissions) {
      if (held.kind == kv::PermissionKind::kRead || !held.keys.Contains(key)) continue;
      if (!held.keys.begin.starts_with(releases::kInstancesPrefix)) return std::nullopt;
      found = held.keys;
    }
  }
  return found;
}

}  // namespace

Result<std::optional<ReportWrite>> FindReport(const kv::Command& command,
                                              const kv::AuthState& auth) {
  std::optional<ReportWrite> report;
  bool is_valid = true;
  kv::ForEachPart(kv::TraitsOfCommand(command.operation), [&](const kv::OpTraits& part) {
    if (!part.PutsPlainKey() || !part.keys.name().starts_with(releases::kInstancesPrefix)) return;
    const std::string key(part.keys.name());
    if (auth.CheckKeys(command.origin, {.begin = key}, kv::AuthState::Access::kWrite) ==
        kv::KvError::kPermissionDenied)
      return;
    const auto permitted = FindReportPermission(auth, command.origin.user, key);
    const bool is_small = !part.lease.IsNone() && key.size() + part.value.size() <= kReportBytesMax;
    if (permitted.has_value()) is_valid &= is_small && !report.has_value();
    if (!report.has_value()) report = {.key = key, .permitted = permitted};
  });
  if (is_valid) return report;
  return InvalidArgument(
      "this user may write only reports under __keel/instances/: one in a request, with a lease, "
      "and of at most 8 KiB");
}

Status CheckNewReport(const ReportWrite& report, const kv::ReadView& view, uint64_t quota_bytes) {
  KEEL_ASSIGN_OR_RETURN(const auto old,
                        view.Get(report.key, view.revision(), /*with_value=*/false));
  if (old.has_value()) return {};
  const std::string name = report.key.substr(std::strlen(releases::kInstancesPrefix));
  if (const size_t at = name.rfind("/@"); at != std::string::npos)
    KEEL_RETURN_IF_ERROR(CheckNoTableIn(view, name.substr(0, at + 1)));
  if (!report.permitted.has_value()) return {};
  const kv::RangeRequest all{.keys = *report.permitted, .count_only = true};
  kv::RangeReader reader(view, all, 0);
  while (reader.Next() != kv::RangeReader::Step::kEnd) continue;
  const uint64_t count_max =
      quota_bytes == 0 ? kReportsMax : std::min(kReportsMax, quota_bytes / 8 / kReportBytesMax);
  if (reader.count() < count_max) return reader.status();
  return ResourceExhausted("the application has " + std::to_string(count_max) +
                           " reports under __keel/instances/ already");
}

}  // namespace keel::server_api
