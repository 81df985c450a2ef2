// The driver's requests on live config and services (tests/system/clients/README.md).
//
// Any thread may call the methods of a LiveObject once Create has returned.
#pragma once

#include <keel/live_config.h>

#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "tests/system/clients/cpp/wire.h"

namespace keel::driver {

struct Database {
  std::string host;
  int64_t port = 0;
};
KEEL_JSON(Database, host, port)

struct Settings {
  std::string name;
  int64_t limit = 0;
  std::vector<std::string> tags;
  Database db;
};
KEEL_JSON(Settings, name, limit, tags, db)

// A config, a registration or a resolver.
class LiveObject {
 public:
  // Runs `load_config`, `register` or `resolve`.
  Json Create(const Client* client, const std::string& op, const Json& request);
  // Runs `current`, `instances`, `pick` or `close`.
  Json Run(const std::string& op, const Json& request);

 private:
  void LoadConfig(const Client* client, const Json& request);

  // A callback may run before its config is stored.
  std::mutex loading_;
  std::optional<LiveConfig<Settings>> config_;
  std::optional<Registration> registration_;
  std::optional<Resolver> resolver_;
};

}  // namespace keel::driver
