// Keeps objects as files in a local or mounted directory.
//
// A file is written under a name that begins with ".staging-", synced, and then renamed. So two
// writers must never write the same name at once.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/backup/store/object_store.h"

namespace keel::backup {

class DirectoryStore final : public ObjectStore {
 public:
  struct Options {
    FileSystem* files = nullptr;
    std::string directory;
  };
  explicit DirectoryStore(Options options) : options_(std::move(options)) {}

  [[nodiscard]] std::string address() const override { return options_.directory; }
  [[nodiscard]] bool is_remote() const override { return false; }
  [[nodiscard]] std::unique_ptr<ObjectStore> Folder(const std::string& name) const override;

  Result<std::vector<ObjectInfo>> ListAfter(const std::string& after) override;
  Result<std::vector<std::string>> ListNames() override;
  Result<std::string> Get(const std::string& name) override;
  Result<std::unique_ptr<ReadableFile>> Open(const std::string& name) override;

  Status Prepare() override;
  Status Put(const std::string& name, std::string_view bytes) override;
  Result<std::unique_ptr<ObjectWriter>> Create(const std::string& name) override;

  Status Remove(std::span<const std::string> names) override;
  void RemoveIfEmpty() override { (void)options_.files->RemoveDirectory(options_.directory); }
  Status RemoveUnfinished(const IsAbandoned& is_abandoned) override;

 private:
  [[nodiscard]] std::string PathOf(const std::string& name) const {
    return options_.directory + "/" + name;
  }
  Status SyncNamesAbove();

  const Options options_;
};

}  // namespace keel::backup
