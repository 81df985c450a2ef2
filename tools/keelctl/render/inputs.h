// The data from which `render` makes one set of files: a version of the config under --prefix,
// other keys, and the instances of services. They come from the cluster, or from the cache.
//
// Use everything here on the main thread.
#pragma once

#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/live/cache_file.h"
#include "client/cpp/live/release_client.h"
#include "client/cpp/live/snapshot.h"
#include "keel/services.h"

namespace keel::ctl {

// The resolvers of the services that --service names.
class ServiceLists {
 public:
  ServiceLists(const keel::Client* client, std::string cache_directory)
      : client_(client), cache_directory_(std::move(cache_directory)) {}

  // If the service has no resolver yet, this waits for the cluster for at most `timeout`.
  [[nodiscard]] Result<const keel::Resolver*> Find(const std::string& name,
                                                   keel::Milliseconds timeout);
  // Returns whether a list has changed since the last call.
  [[nodiscard]] bool TakeChange() { return has_changed_.exchange(false); }

 private:
  const keel::Client* const client_;
  const std::string cache_directory_;
  std::atomic<bool> has_changed_ = false;  // set by the threads of the resolvers
  std::map<std::string, keel::Resolver> resolvers_;
};

class RenderInputs {
 public:
  struct Options {
    // Empty without --prefix. The keys under it come from `config`.
    std::string prefix;
    const keel::Offer* config = nullptr;
    // The other keys come from the snapshot. Without one, they come from `cached`.
    keel::Snapshot* snapshot = nullptr;
    const keel::CacheFile::Entries* cached = nullptr;
    ServiceLists* services = nullptr;
    keel::Milliseconds service_timeout{0};
    // Whether a stale list of a service counts as a failure of the cluster.
    bool needs_fresh_lists = false;
    // Whether the lists come from `cached` too, as they were when the files last passed the check.
    bool uses_cached_lists = false;
  };

  explicit RenderInputs(Options options) : options_(std::move(options)) {}

  [[nodiscard]] Result<std::optional<std::string>> Get(const std::string& key);
  // Returns the keys without the prefix.
  [[nodiscard]] Result<keel::ConfigValues> List(const std::string& prefix);
  [[nodiscard]] Result<std::vector<keel::ServiceInstance>> ListInstances(const std::string& name);

  // OK, or the first failure to get data. The keys are not to blame for that.
  [[nodiscard]] const Status& failure() const { return failure_; }
  // The keys outside the config and the lists that were read, in the form of Options::cached.
  [[nodiscard]] const keel::CacheFile::Entries& read() const { return read_; }

 private:
  [[nodiscard]] bool IsInConfig(const std::string& key) const;
  [[nodiscard]] Result<std::optional<std::string>> GetOther(const std::string& key) const;
  [[nodiscard]] Result<keel::ConfigValues> ListOthers(const std::string& prefix) const;
  [[nodiscard]] Result<std::vector<keel::ServiceInstance>> FindInstances(
      const std::string& name) const;
  Status NoteFailure(const Status& status);

  const Options options_;
  keel::CacheFile::Entries read_;
  Status failure_;
};

}  // namespace keel::ctl
