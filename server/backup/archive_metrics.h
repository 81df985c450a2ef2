// Adds the metrics of the archive to a member's page. Any thread may call it.
#pragma once

#include "kv/read/read_view.h"
#include "server/admin/metrics.h"
#include "server/backup/archive_runner.h"
#include "server/config/config.h"

namespace keel::server {

void AddArchiveMetrics(const Config& config, const ArchiveRunner& runner, const kv::ReadView& view,
                       admin::Page* page);

}  // namespace keel::server
