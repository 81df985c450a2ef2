#include "client/cpp/live/release_client.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>

#include "base/bytes.h"

namespace keel {

namespace {

// In the cache, an entry with such a name marks a version. The names of its values follow it.
constexpr char kCachedCandidate[] = "candidate/";
constexpr char kCachedPromoted[] = "promoted/";

std::string InstanceVariable(const char* name) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): libkeel never changes the environment.
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

Result<Instance> CompleteInstance(Instance instance) {
  if (instance.name.empty()) instance.name = InstanceVariable("KEEL_INSTANCE");
  if (instance.name.empty()) {
    std::array<char, 256> host{};
    if (gethostname(host.data(), host.size() - 1) != 0) return ErrnoStatus(errno, "gethostname");
    instance.name = host.data();
  }
  if (instance.labels.empty()) {
    KEEL_RETURN_IF_ERROR(
        AddLabels(InstanceVariable("KEEL_LABELS"), &instance.labels).WithContext("KEEL_LABELS"));
  }
  return instance;
}

Offer Offer::Of(ConfigValues values, bool is_candidate) {
  values.erase("");
  std::string version = ConfigVersion(values);
  return {.values = std::move(values), .version = std::move(version), .is_candidate = is_candidate};
}

void GoodVersions::Accept(const Offer& offer) {
  candidate.reset();
  (offer.is_candidate ? candidate : promoted) = offer;
}

void GoodVersions::DropCandidateUnlessIn(const std::vector<Offer>& offers) {
  if (candidate && std::ranges::count(offers, candidate->version, &Offer::version) == 0) {
    candidate.reset();
  }
}

std::vector<Offer> GoodVersions::InOrder() const {
  std::vector<Offer> versions;
  if (candidate) versions.push_back(*candidate);
  if (promoted) versions.push_back(*promoted);
  return versions;
}

GoodVersions GoodVersions::FromCache(const ConfigValues& entries) {
  const auto find = [&](const std::string& mark) -> std::optional<Offer> {
    if (!entries.contains(mark)) return std::nullopt;
    Offer offer = Offer::Of(EntriesUnder(entries, mark), mark == kCachedCandidate);
    offer.from_cache = true;
    return offer;
  };
  return {.candidate = find(kCachedCandidate), .promoted = find(kCachedPromoted)};
}

ConfigValues GoodVersions::ToCache(ConfigValues others) const {
  std::erase_if(others, [](const auto& entry) {
    return entry.first.starts_with(kCachedCandidate) || entry.first.starts_with(kCachedPromoted);
  });
  for (const Offer& offer : InOrder()) {
    const std::string mark = offer.is_candidate ? kCachedCandidate : kCachedPromoted;
    others[mark] = "";
    for (const auto& [name, value] : offer.values) others[mark + name] = value;
  }
  return others;
}

Result<std::vector<Offer>> ReleaseClient::ReadOffers(Snapshot* snapshot) {
  KEEL_ASSIGN_OR_RETURN(ConfigValues promoted, snapshot->List(prefix_));
  Result<std::optional<Offer>> candidate = ReadCandidate(snapshot);
  if (candidate.status().code() == Code::kPermissionDenied) {
    candidate = std::nullopt;
    if (!std::exchange(has_warned_, true)) {
      Warn(client_->view(),
           "this instance takes no part in releases: grant its role permission to read " +
               releases::ReleaseKey(prefix_) + " and " + releases::CandidatePrefix(prefix_));
    }
  }
  KEEL_RETURN_IF_ERROR(candidate.status());
  std::vector<Offer> offers;
  if (candidate->has_value()) offers.push_back(std::move(**candidate));
  offers.push_back(Offer::Of(std::move(promoted), /*is_candidate=*/false));
  return offers;
}

Result<std::optional<Offer>> ReleaseClient::ReadCandidate(Snapshot* snapshot) const {
  KEEL_ASSIGN_OR_RETURN(const auto text, snapshot->Get(releases::ReleaseKey(prefix_)));
  const std::optional<releases::Release> release = releases::Release::Parse(text.value_or(""));
  if (!release || !release->Chooses(prefix_, instance_)) {
    // So a release at 10% costs the other 90% of the instances no call.
    snapshot->FilterChanges(releases::ReleaseKey(prefix_),
                            [prefix = prefix_, instance = instance_](const std::string& value) {
                              const std::optional<releases::Release> next =
                                  releases::Release::Parse(value);
                              return next && next->Chooses(prefix, instance);
                            });
    return std::nullopt;
  }
  KEEL_ASSIGN_OR_RETURN(ConfigValues values, snapshot->List(releases::CandidatePrefix(prefix_)));
  Offer candidate = Offer::Of(std::move(values), /*is_candidate=*/true);
  if (candidate.version != release->version) return std::nullopt;
  return std::optional(std::move(candidate));
}

Status ReleaseClient::NoKeys() const {
  return InvalidArgument("there are no keys under " + QuoteValue(prefix_) +
                         ": check the prefix, or write the config with keelctl apply");
}

void ReleaseClient::Report(const std::string& version, const std::optional<Rejection>& rejected,
                           const std::function<bool()>& is_healthy) {
  releases::InstanceReport report{
      .prefix = prefix_, .instance = instance_, .version = version, .rejected = rejected};
  KeptKey::Values values{.healthy = report.Encode()};
  report.is_unhealthy = true;
  values.unhealthy = report.Encode();
  if (report_.has_value()) return report_->Set(std::move(values));
  report_.emplace(
      client_,
      KeptKey::Options{
          .key = [prefix = prefix_](LeaseId id) { return releases::ReportKey(prefix, id.value()); },
          .values = std::move(values),
          .description = "this instance's report under " + releases::ReportsPrefix(prefix_),
          .is_healthy = is_healthy});
}

}  // namespace keel
