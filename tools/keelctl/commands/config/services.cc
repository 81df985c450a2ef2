// services: lists the instances of services, and registers one for a program without a library.
#include "keel/services.h"

#include <map>
#include <utility>

#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/render/service_format.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

using InstancesByAddress = std::map<std::string, keel::ServiceInstance>;
using ServicesByName = std::map<std::string, InstancesByAddress>;

// Reads the same instances as a resolver does.
Result<ServicesByName> ReadServices(Calls& calls, const std::string& prefix) {
  ServicesByName services;
  const auto take = [&](const mvccpb::KeyValue& kv) {
    const std::string rest = kv.key().substr(std::string_view(keel::kServicesPrefix).size());
    const size_t slash = rest.find('/');
    const auto instance = keel::ServiceInstance::Parse(kv.value());
    if (instance.has_value() && slash != std::string::npos && slash != 0) {
      services[rest.substr(0, slash)].emplace(instance->address, *instance);
    }
    return true;
  };
  KEEL_RETURN_IF_ERROR(
      WalkPrefix(calls, {.prefix = prefix}, [](uint64_t /*total*/) {}, take).status());
  return services;
}

Printed PrintServices(const Style& style, const ServicesByName& services) {
  Table table{.heading = {"SERVICE", "INSTANCES"}};
  JsonArray json;
  for (const auto& [name, instances] : services) {
    table.rows.push_back({Printable(name), std::to_string(instances.size())});
    json.Add(JsonObject().Text("name", name).Unsigned("instances", instances.size()).End());
  }
  return Show(style, {[&] { return services.empty() ? "no services\n" : table.DrawPlain(); },
                      [&] { return json.End() + "\n"; }});
}

Printed PrintServiceInstances(const Style& style, const InstancesByAddress& instances) {
  Table table{.heading = {"ADDRESS", "WEIGHT", "LABELS"}};
  JsonArray json;
  for (const auto& [address, instance] : instances) {
    std::vector<std::string> pairs;
    JsonObject labels;
    for (const auto& [name, value] : instance.labels) {
      pairs.push_back(Printable(std::string(name).append("=").append(value)));
      labels.Text(name, value);
    }
    table.rows.push_back({Printable(address), std::to_string(instance.weight), Join(pairs, ",")});
    json.Add(JsonObject()
                 .Text("address", address)
                 .Number("weight", instance.weight)
                 .Raw("labels", labels.End())
                 .End());
  }
  return Show(style, {[&] {
                        return instances.empty()
                                   ? "no instances; `keelctl services` lists all services\n"
                                   : table.DrawPlain();
                      },
                      [&] { return json.End() + "\n"; }});
}

Result<keel::ServiceInstance> ReadInstanceToRegister(const CommandContext& context) {
  if (context.words().size() != 2) {
    return InvalidArgument(
        "services register needs a name and an address, such as: orders 10.0.0.7:8080");
  }
  const std::string& address = context.words()[1];
  if (!IsHostAndPort(address) || address.starts_with("0.0.0.0:") || address.starts_with("[::]:")) {
    return InvalidArgument(
        "invalid address " + Quote(address) +
        ": want the HOST:PORT at which callers reach the instance, such as 10.0.0.7:8080");
  }
  const int64_t weight = context.flags().Integer("weight");
  if (weight < 0 || weight > keel::ServiceInstance::kWeightMax) {
    return InvalidArgument("invalid --weight " + std::to_string(weight) + ": want 0 to 10000");
  }
  keel::ServiceInstance instance{.address = address, .weight = static_cast<int>(weight)};
  for (const std::string& label : context.flags().All("label")) {
    KEEL_RETURN_IF_ERROR(keel::AddLabels(label, &instance.labels));
  }
  return instance;
}

ExitCode RunServices(CommandContext& context) {
  if (context.words().size() > 1) {
    return context.Fail(ExitCode::kBadArguments,
                        "services takes at most one name; try: keelctl services --help");
  }
  std::string prefix = keel::kServicesPrefix;
  if (!context.words().empty()) {
    const Status status = keel::CheckServiceName(context.words()[0]);
    if (!status.ok()) return context.Fail(ExitCode::kBadArguments, status.message());
    prefix += context.words()[0] + "/";
  }
  Result<ServicesByName> services = ReadServices(context.calls(), prefix);
  if (!services.ok()) return context.Fail(services.status());
  return context.Print(
      context.words().empty()
          ? PrintServices(context.style(), *services)
          : PrintServiceInstances(context.style(), (*services)[context.words()[0]]));
}

ExitCode RunServicesRegister(CommandContext& context) {
  constexpr std::chrono::milliseconds kRegistrationPollInterval(50);
  const Result<keel::ServiceInstance> instance = ReadInstanceToRegister(context);
  if (!instance.ok()) return context.Fail(ExitCode::kBadArguments, instance.status().message());
  const std::string& name = context.words()[0];
  const keel::Client* const keel = &context.calls().client();
  const Result<keel::Registration> registration = [&] {
    const interrupt::BlockedSignals blocked_in_new_thread;
    return keel::Registration::Register(*keel, name, *instance);
  }();
  if (keel::ErrorKindOf(registration.status()) == keel::ErrorKind::kInvalidArgument) {
    return context.Fail(ExitCode::kBadArguments, registration.status().message());
  }
  if (!registration.ok()) return context.Fail(registration.status());
  for (std::optional<bool> was_registered; !interrupt::StopRequested();) {
    const bool is_registered = registration->is_registered();
    if (std::exchange(was_registered, is_registered) != is_registered) {
      context.terminal().Note(is_registered
                                  ? "registered " + instance->address + " as an instance of " + name
                                  : "the cluster does not confirm the registration; still trying");
    }
    interrupt::SleepUntil(std::chrono::steady_clock::now() + kRegistrationPollInterval);
  }
  return ExitCode::kSuccess;
}

constexpr std::string_view kServicesDetails =
    "Without a name, it lists all services and counts their instances.\n"
    "`keelctl services register` adds an instance, so write `services -- register` for a service\n"
    "of that name.\n";
constexpr Flag kServicesRegisterFlags[] = {
    {"weight", 0, FlagKind::kInteger, "1",
     "the instance's share of the requests, up to 10000; with 0 it gets none"},
    {"label", 0, FlagKind::kText, "", "a label such as zone=a; may be repeated"},
};
constexpr std::string_view kServicesRegisterDetails =
    "Run it beside a program that has no library. After an outage or a lost lease it registers\n"
    "again. The instance leaves the list at once after INT or TERM, and ten seconds after keelctl\n"
    "was killed. keelctl does not check whether the program answers.\n"
    "\n"
    "Example:\n"
    "  keelctl services register orders 10.0.0.7:8080 --weight 3 --label zone=a\n";

const Registration kServicesCommands(
    heading::kConfig, 60,
    {{"services", "[name]", "Lists the services, or the instances of one", RunServices,
      kServicesDetails},
     {"services register", "[options] <name> <address>",
      "Keeps an instance of a service registered until it is stopped", RunServicesRegister,
      kServicesRegisterDetails, kServicesRegisterFlags}});

}  // namespace
}  // namespace keel::ctl
