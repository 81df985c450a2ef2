// A permission within __keel/instances/ lets a user report on its instances, and store nothing
// else. So an application that may only read cannot fill the cluster. Any thread may use this.
#pragma once

#include <optional>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/read/read_view.h"

namespace keel::server_api {

struct ReportWrite {
  std::string key;
  kv::KeyRange permitted;
};
// Returns the report that the command writes under such a permission, if any. It is an error if
// the command writes anything but one small key with a lease there.
[[nodiscard]] Result<std::optional<ReportWrite>> FindReport(const kv::Command& command,
                                                            const kv::AuthState& auth);
// Refuses a new key if the permission has too many. It may block.
Status CheckRoomFor(const ReportWrite& report, const kv::ReadView& view);

}  // namespace keel::server_api
