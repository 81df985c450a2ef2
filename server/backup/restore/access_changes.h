// Reads what a backup says about logins, without restoring it. The calls block.
#pragma once

#include <functional>
#include <string>

#include "kv/command/command.h"
#include "server/backup/restore/restore.h"

namespace keel::restore {

using OnProgress = std::function<Status(const RestoreOptions::Progress&)>;

// Returns the sealed CA of the state in the file, or an empty text. It reads the whole file.
[[nodiscard]] Result<std::string> ReadSealedCa(backup::SnapshotFileReader* file,
                                               const OnProgress& on_progress);

// Visits the archived operations that follow the entry `after`. Some may have been refused. Returns
// false if the archive lacks some entries between that and its end.
[[nodiscard]] Result<bool> ForEachArchivedOperation(
    const backup::Archive& archive, Index after,
    const std::function<void(const kv::Operation&, uint64_t time_ms)>& visit,
    const OnProgress& on_progress);

}  // namespace keel::restore
