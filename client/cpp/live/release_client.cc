#include "client/cpp/live/release_client.h"

#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>

#include "base/bytes.h"

namespace keel::client {

namespace {

constexpr char kCachedValues[] = "config/";
constexpr char kCachedCandidate[] = "is_candidate";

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

Offer Offer::FromCache(const ConfigValues& entries) {
  return Of(EntriesUnder(entries, kCachedValues), entries.contains(kCachedCandidate));
}

ConfigValues Offer::ToCache() const {
  ConfigValues entries;
  for (const auto& [name, value] : values) entries[kCachedValues + name] = value;
  if (is_candidate) entries[kCachedCandidate] = "";
  return entries;
}

Result<std::vector<Offer>> ReleaseClient::ReadOffers(Snapshot* snapshot) {
  KEEL_ASSIGN_OR_RETURN(ConfigValues promoted, snapshot->List(prefix_));
  Result<std::optional<Offer>> candidate = ReadCandidate(snapshot);
  if (candidate.status().code() == Code::kPermissionDenied) {
    candidate = std::nullopt;
    if (!std::exchange(has_warned_, true)) {
      PrintWarning("this instance takes no part in releases: grant its role permission to read " +
                   ReleaseKey(prefix_) + " and " + CandidatePrefix(prefix_));
    }
  }
  KEEL_RETURN_IF_ERROR(candidate.status());
  std::vector<Offer> offers;
  if (candidate->has_value()) offers.push_back(std::move(**candidate));
  offers.push_back(Offer::Of(std::move(promoted), /*is_candidate=*/false));
  return offers;
}

Result<std::optional<Offer>> ReleaseClient::ReadCandidate(Snapshot* snapshot) const {
  KEEL_ASSIGN_OR_RETURN(const auto text, snapshot->Get(ReleaseKey(prefix_)));
  const std::optional<Release> release = Release::Parse(text.value_or(""));
  if (!release || !release->Chooses(prefix_, instance_)) return std::nullopt;
  KEEL_ASSIGN_OR_RETURN(ConfigValues values, snapshot->List(CandidatePrefix(prefix_)));
  Offer candidate = Offer::Of(std::move(values), /*is_candidate=*/true);
  if (candidate.version != release->version) return std::nullopt;
  return std::optional(std::move(candidate));
}

Status ReleaseClient::NoKeys() const {
  return InvalidArgument("there are no keys under " + QuoteValue(prefix_) +
                         ": check the prefix, or write the config with keelctl apply");
}

void ReleaseClient::Report(const std::string& version, const std::optional<Rejection>& rejected) {
  const InstanceReport report{
      .prefix = prefix_, .instance = instance_, .version = version, .rejected = rejected};
  if (report_.has_value()) return report_->Set(report.Encode());
  report_.emplace(
      client_,
      KeptKey::Options{.key = [prefix = prefix_](LeaseId id) { return ReportKey(prefix, id); },
                       .value = report.Encode(),
                       .description = "this instance's report under " + ReportsPrefix(prefix_)});
}

}  // namespace keel::client
