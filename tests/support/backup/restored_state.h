// Restores a moment of an archive with the code of keelctl, and reads the result. The call blocks.
#pragma once

#include <string>
#include <vector>

#include "kv/store/store.h"
#include "server/backup/restore/archive_restore.h"
#include "server/backup/restore/staging_directory.h"

namespace keel::restore {

struct RestoredState {
  RestoredPoint point;
  std::vector<std::string> warnings;
  std::vector<kv::KeyValue> kvs;
};

// It uses options.data_dir as a scratch directory, which it removes again.
inline Result<RestoredState> RestoreAndRead(const backup::Archive& archive, const Target& target,
                                            const RestoreOptions& options) {
  KEEL_ASSIGN_OR_RETURN(const RestorePlan plan, PlanRestore(archive, target, *options.clock));
  RestoredState state{.warnings = plan.warnings};
  KEEL_ASSIGN_OR_RETURN(state.point, RebuildState(plan, options, options.data_dir));
  {
    KEEL_ASSIGN_OR_RETURN(const auto engine, OpenState(options, options.data_dir));
    KEEL_ASSIGN_OR_RETURN(const auto store, kv::Store::Open({.engine = engine.get()}));
    KEEL_ASSIGN_OR_RETURN(auto all, store->view()->Range({.keys = kv::PrefixRange("")}));
    state.kvs = std::move(all.kvs);
  }
  RemoveTree(options.files, options.data_dir);
  return state;
}

}  // namespace keel::restore
