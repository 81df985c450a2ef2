// The production implementation of EngineStorage: LevelDB databases in kv/store-<n>; the file
// kv/ACTIVE names the active one.
//
// It is opened once, before the node. The calls block, and only one role calls them at a time
// (engine_storage.h).
#pragma once

#include <future>
#include <map>
#include <string>
#include <vector>

#include "kv/engine/level_engine.h"
#include "kv/snapshot/store_directory.h"
#include "server/node/storage/engine_storage.h"

namespace keel::node {

class LevelEngineStorage final : public EngineStorage {
 public:
  // `options.directory` is ignored: the stores are directories below `root`.
  [[nodiscard]] static Result<std::unique_ptr<LevelEngineStorage>> Open(
      const kv::LevelOptions& options, const std::string& root);

  // Starts the work of the next OpenActive on another thread. After a crash, LevelDB's recovery
  // takes about as long as that of the Raft log.
  void OpenActiveInBackground();

  Result<std::unique_ptr<kv::Engine>> OpenActive() override;
  Result<std::unique_ptr<kv::Engine>> OpenStandIn(const Status& damage) override;
  Result<std::unique_ptr<kv::Engine>> OpenIncoming() override;
  Status RemoveIncoming() override { return directory_.ClearIncoming(); }
  Status ActivateIncoming() override;
  Result<bool> RemoveReplaced() override;

 private:
  LevelEngineStorage(const kv::LevelOptions& options, kv::StoreDirectory directory)
      : options_(options), directory_(std::move(directory)) {}
  [[nodiscard]] Result<std::unique_ptr<kv::Engine>> OpenAt(const std::string& path);

  const kv::LevelOptions options_;
  kv::StoreDirectory directory_;
  std::map<std::string, std::weak_ptr<const void>> engines_;  // their tokens, by directory
  std::vector<std::string> replaced_;
  std::future<Result<std::unique_ptr<kv::Engine>>> opening_;  // uses the members above
};

}  // namespace keel::node
