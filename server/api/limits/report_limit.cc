#include "server/api/limits/report_limit.h"

#include "api/releases/records.h"
#include "kv/command/txn.h"

namespace keel::server_api {

namespace {

constexpr size_t kReportBytesMax = 8 << 10;
constexpr size_t kReportsMax = 10'000;

// Returns nothing if a wider permission covers the key too.
std::optional<kv::KeyRange> FindReportPermission(const kv::AuthState& auth, const std::string& name,
                                                 const std::string& key) {
  if (!key.starts_with(releases::kInstancesPrefix) || auth.IsRoot(name)) return std::nullopt;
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
  const auto check = [&](const std::string& key, const kv::PutOp* put) {
    const auto permitted = FindReportPermission(auth, command.origin.user, key);
    if (!permitted.has_value()) return;
    is_valid &= !report.has_value() && put != nullptr && !put->lease.IsNone() &&
                key.size() + put->value.size() <= kReportBytesMax;
    report = {.key = key, .permitted = *permitted};
  };
  if (const auto* put = std::get_if<kv::PutOp>(&command.operation)) check(put->key, put);
  if (const auto* txn = std::get_if<kv::TxnOp>(&command.operation)) {
    kv::ForEachOperation(*txn, [&check](const kv::RequestOp& op) {
      if (const auto* put = std::get_if<kv::PutOp>(&op)) check(put->key, put);
      if (const auto* add = std::get_if<kv::AddOp>(&op)) check(add->key, nullptr);
    });
  }
  if (is_valid) return report;
  return InvalidArgument(
      "this user may write only reports under __keel/instances/: one in a request, with a lease, "
      "and of at most 8 KiB");
}

Status CheckRoomFor(const ReportWrite& report, const kv::ReadView& view) {
  KEEL_ASSIGN_OR_RETURN(const auto old,
                        view.Get(report.key, view.revision(), /*with_value=*/false));
  if (old.has_value()) return {};
  const auto cursor =
      view.Walk(report.permitted, view.revision(), kv::Direction::kForward, /*fill_cache=*/true);
  for (size_t count = 0; count < kReportsMax; ++count) {
    if (!cursor->Next()) return cursor->status();
  }
  return ResourceExhausted("the application has 10,000 reports under __keel/instances/ already");
}

}  // namespace keel::server_api
