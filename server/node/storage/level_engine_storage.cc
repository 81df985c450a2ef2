#include "server/node/storage/level_engine_storage.h"

#include <memory>
#include <utility>

namespace keel::node {

Result<std::unique_ptr<LevelEngineStorage>> LevelEngineStorage::Open(
    const kv::LevelOptions& options, const std::string& root) {
  KEEL_ASSIGN_OR_RETURN(kv::StoreDirectory directory,
                        kv::StoreDirectory::OpenEvenIfDamaged(options.files, root));
  return std::unique_ptr<LevelEngineStorage>(new LevelEngineStorage(options, std::move(directory)));
}

Result<std::unique_ptr<kv::Engine>> LevelEngineStorage::OpenAt(const std::string& path) {
  kv::LevelOptions options = options_;
  options.directory = path;
  options.token = std::make_shared<char>();
  engines_[path] = options.token;
  KEEL_ASSIGN_OR_RETURN(std::unique_ptr<kv::Engine> engine, kv::LevelEngine::Open(options));
  return engine;
}

void LevelEngineStorage::OpenActiveInBackground() {
  if (!directory_.damage().ok()) return;
  opening_ = std::async(std::launch::async, [this] { return OpenAt(directory_.active()); });
}

Result<std::unique_ptr<kv::Engine>> LevelEngineStorage::OpenActive() {
  KEEL_RETURN_IF_ERROR(directory_.damage());
  return opening_.valid() ? opening_.get() : OpenAt(directory_.active());
}

Result<std::unique_ptr<kv::Engine>> LevelEngineStorage::OpenStandIn(const Status& damage) {
  KEEL_RETURN_IF_ERROR(directory_.Remove(directory_.stand_in()));
  KEEL_ASSIGN_OR_RETURN(std::unique_ptr<kv::Engine> engine, OpenAt(directory_.stand_in()));
  (void)engine->sstables()->NoteDamage(damage);
  return engine;
}

Result<std::unique_ptr<kv::Engine>> LevelEngineStorage::OpenIncoming() {
  KEEL_RETURN_IF_ERROR(directory_.ClearIncoming());
  return OpenAt(directory_.incoming());
}

Status LevelEngineStorage::ActivateIncoming() {
  KEEL_ASSIGN_OR_RETURN(std::vector<std::string> stores, directory_.ListStores());
  KEEL_RETURN_IF_ERROR(directory_.Activate());
  std::erase(stores, directory_.active());
  replaced_ = std::move(stores);
  return {};
}

Result<bool> LevelEngineStorage::RemoveReplaced() {
  while (!replaced_.empty() && engines_[replaced_.back()].expired()) {
    const std::string path = std::move(replaced_.back());
    replaced_.pop_back();
    engines_.erase(path);
    KEEL_RETURN_IF_ERROR(directory_.Remove(path));
  }
  return replaced_.empty();
}

}  // namespace keel::node
