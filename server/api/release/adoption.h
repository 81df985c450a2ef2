// Judges a release by the reports of its instances. It keeps only counts and a few examples, so any
// number of reports fit. One thread at a time may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "api/keel/releases.pb.h"
#include "api/releases/records.h"

namespace keel::server_api {

// A program that crashes is usually started again, and then makes a new report. So a report that is
// newer than the last step replaces a lost one only at this age. The report of a dead program lasts
// ten seconds, or twenty with a failover.
inline constexpr uint64_t kSettledReportAgeMs = 30'000;

// A release remembers so many instances that were unhealthy before they got its candidate. Further
// ones object for as long as they stay unhealthy.
inline constexpr size_t kUnhealthyBeforeMax = 1'000;

class AdoptionCounter {
 public:
  AdoptionCounter(std::string prefix, releases::Release release)
      : prefix_(std::move(prefix)), release_(std::move(release)) {}

  // `is_settled` says that the report is older than the last step, or than kSettledReportAgeMs.
  void Add(const releases::InstanceReport& report, bool is_settled);
  [[nodiscard]] api::ReleaseAdoption Finish() const;

 private:
  void Object(api::ReleaseObjection::Kind kind, const std::string& name, const std::string& detail);

  const std::string prefix_;
  const releases::Release release_;
  uint64_t chosen_ = 0;
  uint64_t settled_ = 0;  // of the chosen ones
  uint64_t running_ = 0;
  uint64_t still_unhealthy_ = 0;
  std::map<api::ReleaseObjection::Kind, api::ReleaseObjection> objections_;
};

}  // namespace keel::server_api
