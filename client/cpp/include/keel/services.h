// Service discovery: an instance registers its address under the name of its service, and callers
// resolve that name to a list, from which they pick an instance for each request.
//
//   auto registration = Registration::Register(client, "orders", {.address = "10.0.0.7:8080"});
//   auto orders = Resolver::Resolve(client, "orders");
//   if (const auto instance = orders->Pick()) Call(instance->address);
//
// docs/guides/services.md says what happens in an outage. Any thread may call the methods. Both
// classes can be moved, and their destructors close them. Warnings go to the observer. The Client
// must outlive them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "keel/client.h"
#include "keel/lease.h"
#include "keel/releases.h"

namespace keel {

// The keys are services/NAME/ADDRESS, as in etcd's Go package naming/endpoints.
inline constexpr char kServicesPrefix[] = "services/";

struct ServiceInstance {
  static constexpr int kWeightMax = 10'000;

  std::string address = {};
  // The instance's share of the picks. With 0 it is listed, but never picked.
  int weight = 1;
  Labels labels = {};

  // Reads the value of a key. Returns nothing if that is no registration.
  [[nodiscard]] static std::optional<ServiceInstance> Parse(std::string_view json);
  [[nodiscard]] std::string Encode() const;
  friend bool operator==(const ServiceInstance&, const ServiceInstance&) = default;
};

// Returns OK, or INVALID_ARGUMENT if the name is empty or has a slash.
[[nodiscard]] Status CheckServiceName(std::string_view name);

class KeptKey;

struct RegisterOptions {
  // If the process dies, the instance leaves the lists after this time.
  Seconds ttl{10};
  // The instance is listed only while this returns true. Another thread calls it every few seconds.
  // An exception counts as false, and so does a call that takes more than five seconds.
  std::function<bool()> is_healthy = {};
};

// Keeps an instance registered, also after its lease was lost or its key was deleted.
class [[nodiscard]] Registration {
 public:
  // Waits until the instance is registered. If the cluster is unavailable for three seconds, it
  // succeeds too, and goes on in the background.
  [[nodiscard]] static Result<Registration> Register(const Client& client, const std::string& name,
                                                     const ServiceInstance& instance,
                                                     const RegisterOptions& options = {});
  Registration(Registration&& other) noexcept;
  Registration& operator=(Registration&& other) noexcept;
  ~Registration();

  // False until the cluster has the key, and while it cannot be reached.
  [[nodiscard]] bool is_registered() const;
  // Removes the instance. It waits for the cluster for at most two seconds.
  void Close();

 private:
  explicit Registration(std::shared_ptr<KeptKey> key);

  std::shared_ptr<KeptKey> key_;
};

struct ResolveOptions {
  // Keeps the list, for a start while the cluster is down. Each instance needs its own directory.
  // Empty: KEEL_CACHE_DIRECTORY; without that there is no cache.
  std::string cache_directory = {};
  // Called with each later list, perhaps before Resolve has returned. It runs on a thread of the
  // resolver, and may close or destroy it.
  std::function<void(const std::vector<ServiceInstance>&)> on_change = {};
  // How long Resolve waits for the cluster before it takes the cache or fails. The default is three
  // seconds; without a cached list, a slow cluster then gets the client's timeout as well.
  std::optional<Milliseconds> start_timeout = {};
};

// Keeps the list of a service current. Its methods never ask the cluster.
class Resolver {
 public:
  // Waits for the first list, which may be empty. Fails if neither the cluster nor the cache has
  // one, and always for a refused login or certificate, or a missing permission.
  [[nodiscard]] static Result<Resolver> Resolve(const Client& client, const std::string& name,
                                                ResolveOptions options = {});
  Resolver(Resolver&& other) noexcept;
  Resolver& operator=(Resolver&& other) noexcept;
  ~Resolver();

  // Sorted by address.
  [[nodiscard]] std::vector<ServiceInstance> instances() const;
  // Picks by weight, and spreads the picks of each instance evenly. Returns nothing if no instance
  // has a weight above 0.
  [[nodiscard]] Optional<ServiceInstance> Pick() const;
  // Like Pick, but all weights above 0 count as equal.
  [[nodiscard]] Optional<ServiceInstance> PickRoundRobin() const;
  // Whether the cluster does not confirm the list at present. While it is stale, and for 15 seconds
  // afterwards, the list loses no instance.
  [[nodiscard]] bool is_stale() const;

  // Stops following the service, and waits for a running callback. The last list stays.
  void Close();

 private:
  class State;
  explicit Resolver(std::shared_ptr<State> state);

  std::shared_ptr<State> state_;
};

}  // namespace keel
