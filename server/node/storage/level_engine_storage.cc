#include "server/node/storage/level_engine_storage.h"

#include <memory>
#include <utility>

namespace keel::node {

Result<std::unique_ptr<LevelEngineStorage>> LevelEngineStorage::Open(
    const kv::LevelOptions& options, const std::string& root) {
  KEEL_ASSIGN_OR_RETURN(kv::StoreDirectory directory,
                        kv::StoreDirectory::Open(options.files, root));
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
  opening_ = std::async(std::launch::async, [this] { return OpenAt(directory_.active()); });
}

Result<std::unique_ptr<kv::Engine>> LevelEngineStorage::OpenActive() {
  return opening_.valid() ? opening_.get() : OpenAt(directory_.active());
}

Result<std::unique_ptr<kv::Engine>> LevelEngineStorage::OpenIncoming() {
  KEEL_RETURN_IF_ERROR(directory_.ClearIncoming());
  return OpenAt(directory_.incoming());
}

Status LevelEngineStorage::ActivateIncoming() {
  const std::string old = directory_.active();
  KEEL_RETURN_IF_ERROR(directory_.Activate());
  replaced_.push_back(old);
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
