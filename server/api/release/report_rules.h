// A permission within __keel/instances/ lets a user report on its instances, and store nothing
// else. So an application that may only read cannot fill the cluster. A report is also the
// moment to tell a live config that its prefix has a table. Any thread may use this.
#pragma once

#include <optional>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/read/read_view.h"

namespace keel::server_api {

struct ReportWrite {
  std::string key;
  std::optional<kv::KeyRange> permitted;  // nothing: the user has a wider permission
};
// Returns the report that the command may write, if any. Under such a permission, it is an error to
// write anything but one small key with a lease.
[[nodiscard]] Result<std::optional<ReportWrite>> FindReport(const kv::Command& command,
                                                            const kv::AuthState& auth);
// Refuses a new key if the permission has too many, or if its config has a table. It may block.
Status CheckNewReport(const ReportWrite& report, const kv::ReadView& view, uint64_t quota_bytes);

}  // namespace keel::server_api
