// A store that behaves like the worst S3 that Keel accepts, on top of another store: its listings
// are late, and an upload that has failed may arrive later. It counts the requests.
//
// The store and all its folders share one StoreFaults, which the test owns and may change. Several
// threads may read at once, but only if no uploads are under way.
#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/checksum.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

struct StoreFaults {
  std::function<uint64_t()> now_ms = [] { return uint64_t{0}; };
  bool is_remote = false;  // readers then fetch on several threads
  // A listing shows the names of this long ago.
  uint64_t listing_lag_ms = 0;
  bool fails_listings = false;
  // If this returns a delay, the upload fails at once, and arrives after the delay.
  std::function<uint64_t(const std::string& path)> delay_of_upload;
  std::function<void(std::vector<std::string>* names)> on_list;
  std::function<void(const std::string& name, std::string* bytes)> on_get;

  std::atomic<size_t> requests = 0;
  std::string changed_object;  // a path that has got two different contents

  // The rest belongs to the stores. The keys are whole paths.
  std::map<std::string, uint64_t> created_ms;
  std::map<std::string, uint64_t> removed_ms;
  std::map<std::string, uint64_t> checksums;
  std::multimap<uint64_t, std::function<void()>> late_uploads;
};

class UnreliableStore final : public ObjectStore {
 public:
  UnreliableStore(std::shared_ptr<ObjectStore> store, StoreFaults* faults)
      : store_(std::move(store)), faults_(faults) {}

  [[nodiscard]] std::string address() const override { return store_->address(); }
  [[nodiscard]] bool is_remote() const override { return faults_->is_remote; }
  [[nodiscard]] std::unique_ptr<ObjectStore> Folder(const std::string& name) const override {
    return std::make_unique<UnreliableStore>(store_->Folder(name), faults_);
  }

  Result<std::vector<ObjectInfo>> ListAfter(const std::string& after) override {
    KEEL_ASSIGN_OR_RETURN(const auto names, ListNames());
    std::vector<ObjectInfo> objects;
    std::map<std::string, uint64_t> sizes;
    for (const ObjectInfo& info : store_->ListAfter(after).value_or(objects))
      sizes[info.name] = info.size_bytes;
    for (const std::string& name : names) {
      if (name > after && !name.starts_with('.')) objects.push_back({name, sizes[name]});
    }
    return objects;
  }
  Result<std::vector<std::string>> ListNames() override {
    if (faults_->fails_listings) return Unavailable(address() + ": the listing has timed out");
    KEEL_ASSIGN_OR_RETURN(const auto present, Request()->ListNames());
    std::set<std::string> names(present.begin(), present.end());
    ForRecent(faults_->removed_ms, [&](const std::string& name) { names.insert(name); });
    ForRecent(faults_->created_ms, [&](const std::string& name) { names.erase(name); });
    std::vector<std::string> listed(names.begin(), names.end());
    faults_->requests += listed.size() / kNamesPerRequest;
    if (faults_->on_list) faults_->on_list(&listed);
    return listed;
  }
  Result<std::string> Get(const std::string& name) override {
    KEEL_ASSIGN_OR_RETURN(std::string bytes, Request()->Get(name));
    if (faults_->on_get) faults_->on_get(name, &bytes);
    return bytes;
  }
  Result<std::unique_ptr<ReadableFile>> Open(const std::string& name) override {
    return Request()->Open(name);
  }

  Status Prepare() override { return store_->Prepare(); }
  Status Put(const std::string& name, std::string_view bytes) override {
    const std::string path = address() + "/" + name;
    if (faults_->checksums.try_emplace(path, Checksum(bytes)).first->second != Checksum(bytes))
      faults_->changed_object = path;
    const uint64_t delay_ms = faults_->delay_of_upload ? faults_->delay_of_upload(path) : 0;
    faults_->created_ms.try_emplace(path, faults_->now_ms() + delay_ms);
    if (delay_ms == 0) return Request()->Put(name, bytes);
    faults_->late_uploads.emplace(
        faults_->now_ms() + delay_ms,
        [store = store_, name, copy = std::string(bytes)] { (void)store->Put(name, copy); });
    return Unavailable(path + ": the upload has timed out");
  }
  Result<std::unique_ptr<ObjectWriter>> Create(const std::string& name) override {
    faults_->created_ms.try_emplace(address() + "/" + name, faults_->now_ms());
    return Request()->Create(name);
  }

  Status Remove(std::span<const std::string> names) override {
    faults_->requests += (names.size() + kNamesPerRequest - 1) / kNamesPerRequest;
    for (const std::string& name : names)
      faults_->removed_ms.try_emplace(address() + "/" + name, faults_->now_ms());
    return store_->Remove(names);
  }
  void RemoveIfEmpty() override { store_->RemoveIfEmpty(); }
  Status RemoveUnfinished(const IsAbandoned& is_abandoned) override {
    return Request()->RemoveUnfinished(is_abandoned);
  }

 private:
  static constexpr size_t kNamesPerRequest = 1'000;

  ObjectStore* Request() {
    ++faults_->requests;
    auto& late = faults_->late_uploads;
    while (!late.empty() && late.begin()->first <= faults_->now_ms())
      late.extract(late.begin()).mapped()();
    return store_.get();
  }

  // Visits the names in this folder whose change a listing does not show yet.
  void ForRecent(const std::map<std::string, uint64_t>& changes,
                 const std::function<void(const std::string&)>& visit) const {
    const std::string prefix = address() + "/";
    for (auto change = changes.lower_bound(prefix);
         faults_->listing_lag_ms != 0 && change != changes.end() &&
         change->first.starts_with(prefix);
         ++change) {
      const std::string name = change->first.substr(prefix.size());
      if (name.find('/') == name.npos &&
          faults_->now_ms() < change->second + faults_->listing_lag_ms)
        visit(name);
    }
  }

  const std::shared_ptr<ObjectStore> store_;
  StoreFaults* const faults_;
};

}  // namespace keel::backup
