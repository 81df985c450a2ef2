// A directory that poses as a remote store. It counts the calls that are requests on S3, and a test
// can damage their replies. Several threads may read it at once.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "backup/store/object_store.h"

namespace keel::backup {

class RemoteStore final : public ObjectStore {
 public:
  explicit RemoteStore(ObjectStore* store) : store_(store) {}

  [[nodiscard]] std::string address() const override { return store_->address(); }
  [[nodiscard]] bool is_remote() const override { return true; }
  [[nodiscard]] std::unique_ptr<ObjectStore> Folder(const std::string& name) const override {
    return store_->Folder(name);
  }

  Result<std::vector<ObjectInfo>> ListAfter(const std::string& after) override {
    KEEL_ASSIGN_OR_RETURN(auto objects, Request()->ListAfter(after));
    requests += objects.size() / kNamesPerRequest;
    if (on_list) on_list(&objects);
    return objects;
  }
  Result<std::vector<std::string>> ListNames() override { return Request()->ListNames(); }
  Result<std::string> Get(const std::string& name) override {
    KEEL_ASSIGN_OR_RETURN(std::string bytes, Request()->Get(name));
    if (on_get) on_get(name, &bytes);
    return bytes;
  }
  Result<std::unique_ptr<ReadableFile>> Open(const std::string& name) override {
    return Request()->Open(name);
  }

  Status Prepare() override { return store_->Prepare(); }
  Status Put(const std::string& name, std::string_view bytes) override {
    return Request()->Put(name, bytes);
  }
  Result<std::unique_ptr<ObjectWriter>> Create(const std::string& name) override {
    return Request()->Create(name);
  }
  Status Settle(const std::vector<std::string>& names) override { return store_->Settle(names); }

  Status Remove(std::span<const std::string> names) override {
    requests += (names.size() + kNamesPerRequest - 1) / kNamesPerRequest;
    return store_->Remove(names);
  }
  Status RemoveUnfinished(const IsAbandoned& is_abandoned) override {
    return Request()->RemoveUnfinished(is_abandoned);
  }

  std::atomic<size_t> requests = 0;
  std::function<void(std::vector<ObjectInfo>*)> on_list;
  std::function<void(const std::string& name, std::string* bytes)> on_get;

 private:
  static constexpr size_t kNamesPerRequest = 1'000;

  ObjectStore* Request() {
    ++requests;
    return store_;
  }

  ObjectStore* const store_;
};

}  // namespace keel::backup
