// Adds the metrics of the archive to a member's page. Any thread may call it.
#pragma once

#include "kv/read/read_view.h"
#include "server/config/config.h"
#include "server/metrics/metrics.h"
#include "server/process/archive_runner.h"

namespace keel::server {

void AddArchiveMetrics(const Config& config, const ArchiveRunner& runner, const kv::ReadView& view,
                       metrics::Page* page);

}  // namespace keel::server
