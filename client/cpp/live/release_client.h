// The part that an instance plays in the releases of one config: it reads the versions that are on
// offer to it, and reports what it runs. Live configs and `keelctl render` share this.
//
// One thread may use a ReleaseClient.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/live/kept_key.h"
#include "client/cpp/live/snapshot.h"
#include "keel/client.h"
#include "keel/releases.h"

namespace keel {

// A watch does not notice that the cluster was restored to an older revision, so instances read
// their config again after this time.
inline constexpr Milliseconds kRereadInterval{60'000};

// Fills in the name and the labels from the environment where the program has given none.
[[nodiscard]] Result<Instance> CompleteInstance(Instance instance);

// One version of a config.
struct Offer {
  ConfigValues values;
  std::string version;
  bool is_candidate = false;
  // It comes from the cache, and the cluster has not confirmed it.
  bool from_cache = false;

  [[nodiscard]] static Offer Of(ConfigValues values, bool is_candidate);
};

// The versions to which an instance can fall back. Its cache has a copy of them.
struct GoodVersions {
  // The accepted candidate, for as long as it is on offer.
  std::optional<Offer> candidate;
  // The last promoted version that was accepted.
  std::optional<Offer> promoted;

  void Accept(const Offer& offer);
  void DropCandidateUnlessIn(const std::vector<Offer>& offers);
  // Returns those that exist, the candidate first.
  [[nodiscard]] std::vector<Offer> InOrder() const;

  // These convert from and to entries of a cache file, beside which others may be stored.
  [[nodiscard]] static GoodVersions FromCache(const ConfigValues& entries);
  [[nodiscard]] ConfigValues ToCache(ConfigValues others = {}) const;
};

class ReleaseClient {
 public:
  ReleaseClient(const Client* client, std::string prefix, Instance instance)
      : client_(client), prefix_(std::move(prefix)), instance_(std::move(instance)) {}

  // Returns the candidate if a release chooses this instance, and then the promoted version.
  [[nodiscard]] Result<std::vector<Offer>> ReadOffers(Snapshot* snapshot);
  // The reason for which a config without keys is rejected.
  [[nodiscard]] Status NoKeys() const;

  // Returns at once; the report is written in the background.
  void Report(const std::string& version, const std::optional<Rejection>& rejected,
              const std::function<bool()>& is_healthy = {});
  void DeleteReport() { report_.reset(); }

 private:
  [[nodiscard]] Result<std::optional<Offer>> ReadCandidate(Snapshot* snapshot) const;

  const Client* const client_;
  const std::string prefix_;
  const Instance instance_;
  bool has_warned_ = false;
  std::optional<KeptKey> report_;
};

}  // namespace keel
