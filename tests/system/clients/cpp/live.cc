#include "tests/system/clients/cpp/live.h"

#include <chrono>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <thread>

namespace keel::driver {

namespace {

std::function<bool()> HealthOf(const Json& request) {
  return [file = request.value("ill_file", "")] {
    const auto read = [&file] {
      std::string illness;
      std::ifstream(file) >> illness;
      return illness;
    };
    while (read() == "hang") std::this_thread::sleep_for(std::chrono::milliseconds(50));
    if (read() == "throw") throw std::runtime_error("the database is down");
    return !std::filesystem::exists(file);
  };
}

Json ConfigToJson(const Config<Settings>& config) {
  Json raw = Json::array();
  for (const auto& [name, value] : config.raw)
    raw.push_back(Json::array({ToJson(name), ToJson(value)}));
  return {{"value", config.value},
          {"raw", raw},
          {"version", config.version},
          {"is_candidate", config.is_candidate},
          {"from_cache", config.from_cache}};
}

Json InstancesToJson(const std::vector<ServiceInstance>& instances) {
  Json list = Json::array();
  for (const ServiceInstance& each : instances) {
    list.push_back({{"address", each.address}, {"weight", each.weight}, {"labels", each.labels}});
  }
  return list;
}

}  // namespace

void LiveObject::LoadConfig(const Client* client, const Json& request) {
  const std::string stream = request.at("name");
  ConfigOptions<Settings> options{.instance = request.value("instance", ""),
                                  .labels = request.value("labels", Labels()),
                                  .cache_directory = request.value("cache_directory", ""),
                                  .allow_empty = request.value("allow_empty", false),
                                  .is_healthy = HealthOf(request)};
  options.check = [stream, request](const Settings& settings) {
    Print({{"stream", stream}, {"checked", settings}});
    if (settings.name == "check crashes") return Internal("the check has crashed");
    if (FindField<int64_t>(request, "reject") != settings.limit) return Status();
    return InvalidArgument(request.value("reason", "the limit is not allowed"));
  };
  options.on_change = [this, stream](const Config<Settings>& config) {
    Print({{"stream", stream}, {"config", ConfigToJson(config)}});
    if (config.value.name != "callback closes") return;
    const std::lock_guard lock(loading_);
    config_->Close();
    Print({{"stream", stream}, {"closed", true}});
  };
  const std::lock_guard lock(loading_);
  config_ = Unwrap(LiveConfig<Settings>::Load(*client, BytesOf(request.at("prefix")), options));
}

Json LiveObject::Create(const Client* client, const std::string& op, const Json& request) {
  if (op == "load_config") {
    LoadConfig(client, request);
    return {{"config", ConfigToJson(*config_->current())}};
  }
  const std::string service = request.at("service");
  if (op == "register") {
    const ServiceInstance instance{.address = request.at("address"),
                                   .weight = request.value("weight", 1),
                                   .labels = request.value("labels", Labels())};
    registration_ = Unwrap(
        Registration::Register(*client, service, instance, {.is_healthy = HealthOf(request)}));
    return Json::object();
  }
  ResolveOptions options{.cache_directory = request.value("cache_directory", "")};
  options.on_change = [request](const std::vector<ServiceInstance>& instances) {
    Print({{"stream", request.at("name")}, {"instances", InstancesToJson(instances)}});
  };
  resolver_ = Unwrap(Resolver::Resolve(*client, service, options));
  return Run("instances", request);
}

Json LiveObject::Run(const std::string& op, const Json& request) {
  if (op == "current") {
    const std::optional<Rejection> rejected = config_.value().rejected();
    return {
        {"config", ConfigToJson(*config_->current())},
        {"rejected",
         rejected ? Json{{"version", rejected->version}, {"reason", rejected->reason}} : Json()}};
  }
  if (op == "instances") {
    return {{"instances", InstancesToJson(resolver_.value().instances())},
            {"is_stale", resolver_->is_stale()}};
  }
  if (op == "pick") {
    Json addresses = Json::array();
    for (int i = 0; i < request.at("count").get<int>(); ++i) {
      const auto picked = request.value("round_robin", false) ? resolver_.value().PickRoundRobin()
                                                              : resolver_.value().Pick();
      addresses.push_back(picked ? Json(picked->address) : Json());
    }
    return {{"addresses", addresses}};
  }
  if (config_) config_->Close();
  if (registration_) registration_->Close();
  if (resolver_) resolver_->Close();
  return Json::object();
}

}  // namespace keel::driver
