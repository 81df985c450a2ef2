// Derives the options of the node and of its storage engine from the flags, the memory and the size
// of the disk. These functions block; any thread may call them.
#pragma once

#include "base/clock.h"
#include "base/file_system.h"
#include "server/config/config.h"
#include "server/node/options.h"
#include "server/node/storage/level_engine_storage.h"

namespace keel::server {

[[nodiscard]] node::NodeOptions NodeOptionsOf(const Config& config, FileSystem* disk,
                                              const Clock* clock);
[[nodiscard]] kv::LevelOptions EngineOptionsOf(const Config& config, FileSystem* files,
                                               const Clock* clock);

}  // namespace keel::server
