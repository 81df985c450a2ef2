// Registrations, and the format of their keys.
#include <algorithm>
#include <utility>

#include "api/releases/json_object.h"
#include "base/bytes.h"
#include "base/text.h"
#include "client/cpp/live/kept_key.h"
#include "keel/services.h"

namespace keel {

namespace {

Status CheckRegistration(const ServiceInstance& instance, const RegisterOptions& options) {
  const std::string& address = instance.address;
  const auto is_blank = [](unsigned char byte) { return byte <= ' '; };
  if (address.empty() || !IsUtf8(address) || std::ranges::any_of(address, is_blank)) {
    return InvalidArgument("invalid address " + QuoteValue(address) +
                           ": want one such as 10.0.0.7:8080");
  }
  if (instance.weight < 0 || instance.weight > ServiceInstance::kWeightMax) {
    return InvalidArgument("invalid weight " + std::to_string(instance.weight) +
                           ": want 0 to 10000");
  }
  if (options.ttl < Seconds(1) || options.ttl > std::chrono::hours(24)) {
    return InvalidArgument("invalid ttl of " + std::to_string(options.ttl.count()) +
                           " s: want 1 to 86400");
  }
  return {};
}

}  // namespace

std::optional<ServiceInstance> ServiceInstance::Parse(std::string_view json) {
  auto instance = releases::ReadJsonObject(json, [](const releases::JsonObject& object) {
    const int64_t given = object.Has("Weight") ? object.Number("Weight") : 1;
    return ServiceInstance{.address = object.Text("Addr"),
                           .weight = static_cast<int>(std::clamp<int64_t>(given, -1, kWeightMax)),
                           .labels = object.Texts("Labels")};
  });
  if (instance.has_value() && (instance->address.empty() || instance->weight < 0)) instance.reset();
  return instance;
}

std::string ServiceInstance::Encode() const {
  return releases::WriteJson({{"Op", 0},
                              {"Addr", address},
                              {"Metadata", nullptr},
                              {"Weight", weight},
                              {"Labels", labels}});
}

Status CheckServiceName(std::string_view name) {
  if (!name.empty() && name.find('/') == std::string_view::npos) return {};
  return InvalidArgument("invalid name of a service " + QuoteValue(name) +
                         ": want one without a slash, such as orders");
}

Result<Registration> Registration::Register(const Client& client, const std::string& name,
                                            const ServiceInstance& instance,
                                            const RegisterOptions& options) {
  KEEL_RETURN_IF_ERROR(internal::CheckMayWait(*client.core()));
  KEEL_RETURN_IF_ERROR(CheckServiceName(name));
  KEEL_RETURN_IF_ERROR(CheckRegistration(instance, options));
  const std::string key = kServicesPrefix + name + "/" + instance.address;
  auto kept = MakeForThisProcess<KeptKey>(
      &client, KeptKey::Options{.key = [key](LeaseId /*lease*/) { return std::string(key); },
                                .values = {.healthy = instance.Encode()},
                                .ttl = options.ttl,
                                .description = "the registration " + key,
                                .is_awaited = true,
                                .is_healthy = options.is_healthy});
  KEEL_RETURN_IF_ERROR(kept->AwaitStart());
  return Registration(std::move(kept));
}

Registration::Registration(std::shared_ptr<KeptKey> key) : key_(std::move(key)) {}
Registration::Registration(Registration&& other) noexcept = default;
Registration& Registration::operator=(Registration&& other) noexcept = default;
Registration::~Registration() = default;

bool Registration::is_registered() const { return key_ != nullptr && key_->is_stored(); }

void Registration::Close() {
  if (key_ != nullptr) key_->Close();
}

}  // namespace keel
