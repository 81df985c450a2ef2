// Loads the keys under a prefix as an object of your own type, and keeps it current.
//
//   struct Settings {
//     std::string greeting = "hello";
//     int limit = 10;
//   };
//   KEEL_JSON(Settings, greeting, limit)
//
//   auto config = LiveConfig<Settings>::Load(client, "app/");
//   if (config.ok()) Serve(config->current()->value);
//
// Each version comes from one revision. One that does not fit the type, or that the check refuses,
// is rejected, and the last good one stays. The instance takes part in staged releases, and reports
// what it runs. docs/guides/live_config.md explains this. LiveConfig<ConfigValues> has no fields,
// only the names and values as they are.
//
// Any thread may call the methods. The check and the callback run one at a time on a thread of the
// config, so they may block and use the client. Warnings go to the observer. The Client must
// outlive the config.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "keel/client.h"
#include "keel/config_decoder.h"
#include "keel/releases.h"

namespace keel {

// The part of a version that does not depend on its type.
struct ConfigInfo {
  ConfigValues raw;
  // Names the contents; it is the same in all languages and on all instances.
  std::string version;
  // A release has given this version to the instance, and has not promoted it yet.
  bool is_candidate = false;
  // The version comes from the cache, and the cluster has not confirmed it yet.
  bool from_cache = false;
};

template <class T>
struct Config : ConfigInfo {
  T value;
};

template <class T>
struct ConfigOptions {
  // Returns an error to reject a version. Its message goes into the report of the instance, so it
  // should contain no secret. The first version is checked too.
  std::function<Status(const T&)> check = {};
  // Called with each later version, perhaps before Load has returned. It may skip versions.
  std::function<void(const Config<T>&)> on_change = {};
  // Empty: KEEL_INSTANCE, or else the host name.
  std::string instance = {};
  // Empty: KEEL_LABELS, such as "zone=a,tier=web".
  Labels labels = {};
  // Keeps the current version, for a start while the cluster is down. Each instance needs its own
  // directory. Empty: KEEL_CACHE_DIRECTORY; without that there is no cache.
  std::string cache_directory = {};
  // Whether a prefix without keys is acceptable.
  bool allow_empty = false;
  // The instance reports whether this returns true, so a release stops at a candidate that makes it
  // unhealthy. Another thread calls it every few seconds, and Close waits for a running call. An
  // exception counts as false, and so does a call that takes more than five seconds.
  std::function<bool()> is_healthy = {};
};

namespace internal {

// Does the work of LiveConfig for any type.
class ConfigFollower {
 public:
  // Adds an accepted value to the information on its version.
  using Builder = std::function<std::shared_ptr<const ConfigInfo>(ConfigInfo)>;
  struct Options {
    std::string prefix;
    std::function<Result<Builder>(const ConfigValues&)> accept;
    std::function<void(const ConfigInfo&)> on_change;
    Instance instance;
    std::string cache_directory;
    bool allow_empty = false;
    std::function<bool()> is_healthy = {};
  };

  [[nodiscard]] static Result<std::unique_ptr<ConfigFollower>> Start(const Client* client,
                                                                     Options options);
  ConfigFollower(const ConfigFollower&) = delete;
  ConfigFollower& operator=(const ConfigFollower&) = delete;
  ~ConfigFollower() { Close(); }

  [[nodiscard]] std::shared_ptr<const ConfigInfo> current() const;
  [[nodiscard]] std::optional<Rejection> rejected() const;
  void Close();

 private:
  class State;
  explicit ConfigFollower(std::shared_ptr<State> state) : state_(std::move(state)) {}

  const std::shared_ptr<State> state_;
};

}  // namespace internal

// A LiveConfig can be moved. Its destructor closes it.
template <class T>
class LiveConfig {
 public:
  // Waits for the first acceptable version. If the cluster is unavailable for three seconds, or
  // offers nothing acceptable, it takes the one in the cache. Without that, it returns the
  // cluster's error, or FAILED_PRECONDITION with the reason for the rejection. A refused login or
  // certificate, or a missing permission, always fails it. `prefix` must end in a slash.
  [[nodiscard]] static Result<LiveConfig> Load(const Client& client, std::string prefix,
                                               ConfigOptions<T> options = {}) {
    internal::ConfigFollower::Options plain{
        .prefix = std::move(prefix),
        .instance = {.name = std::move(options.instance), .labels = std::move(options.labels)},
        .cache_directory = std::move(options.cache_directory),
        .allow_empty = options.allow_empty,
        .is_healthy = std::move(options.is_healthy)};
    plain.accept = [check = std::move(options.check), prefix = plain.prefix](
                       const ConfigValues& values) -> Result<internal::ConfigFollower::Builder> {
      KEEL_ASSIGN_OR_RETURN(T decoded, internal::DecodeConfig<T>(prefix, values));
      if (check) KEEL_RETURN_IF_ERROR(check(decoded));
      return [value = std::move(decoded)](ConfigInfo info) {
        return std::make_shared<const Config<T>>(Config<T>{std::move(info), value});
      };
    };
    plain.on_change = [on_change = std::move(options.on_change)](const ConfigInfo& info) {
      if (on_change) on_change(static_cast<const Config<T>&>(info));
    };
    KEEL_ASSIGN_OR_RETURN(auto follower,
                          internal::ConfigFollower::Start(&client, std::move(plain)));
    return LiveConfig(std::move(follower));
  }

  // Never waits, and is never null. The object does not change, so keep it for a whole request.
  [[nodiscard]] std::shared_ptr<const Config<T>> current() const {
    return std::static_pointer_cast<const Config<T>>(follower_->current());
  }
  // The version that is on offer and was refused, if there is one.
  [[nodiscard]] Optional<Rejection> rejected() const { return follower_->rejected(); }

  // Stops following the config, deletes the report, and waits for a running callback. The callback
  // itself may close or destroy the config. current() keeps the last version.
  void Close() { follower_->Close(); }

 private:
  explicit LiveConfig(std::unique_ptr<internal::ConfigFollower> follower)
      : follower_(std::move(follower)) {}

  std::unique_ptr<internal::ConfigFollower> follower_;
};

}  // namespace keel
