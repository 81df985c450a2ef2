// The metrics of one member, parsed from its /metrics page. A plain value; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

class Metrics {
 public:
  // Parses Prometheus' text format, and skips lines that it cannot parse.
  [[nodiscard]] static Metrics Parse(std::string_view page);

  // Returns the value of a metric. `name` includes the labels: keel_alarm{alarm="NOSPACE"}.
  [[nodiscard]] std::optional<double> Find(std::string_view name) const;
  [[nodiscard]] double ValueOr(std::string_view name, double fallback) const;
  // Returns the sum of a metric over all its labels.
  [[nodiscard]] double Sum(std::string_view name) const;
  // Returns a quantile of the samples that a histogram got since `before` (of all samples, if
  // null), as the upper bound of its bucket. Returns nothing if there are no samples.
  [[nodiscard]] std::optional<double> Quantile(std::string_view histogram, double quantile,
                                               const Metrics* before) const;
  // Returns a metric's value for each value of `label`, such as the round trip for each peer.
  [[nodiscard]] std::map<std::string, double> ByLabel(std::string_view name,
                                                      std::string_view label) const;
  // Returns the values of some labels, and the number, for each sample of a metric.
  struct Sample {
    std::vector<std::string> labels;
    double value = 0;
  };
  [[nodiscard]] std::vector<Sample> Samples(std::string_view name,
                                            std::initializer_list<std::string_view> labels) const;
  // Returns a label of a metric that has one sample, or an empty string.
  [[nodiscard]] std::string Label(std::string_view name, std::string_view label) const;
  [[nodiscard]] bool empty() const { return values_.empty(); }

 private:
  std::map<std::string, double, std::less<>> values_;
};

// The labels of keel_member_info.
struct MemberLabels {
  uint64_t id = 0;
  uint64_t cluster_id = 0;
  std::string name;
  std::string data_dir;
};

// Returns nothing if the metrics lack these labels, as those of etcd do.
[[nodiscard]] std::optional<MemberLabels> FindMemberLabels(const Metrics& metrics);

struct MetricsPage {
  Metrics metrics;
  // The Date header of the HTTP response in seconds since 1970; 0 without one.
  int64_t date_seconds = 0;
};

// Requests the page over HTTP, or by gRPC if the endpoint serves no HTTP
// (--listen-client-http-urls).
[[nodiscard]] Result<MetricsPage> FetchMetrics(Calls& calls, const std::string& endpoint,
                                               uint64_t timeout_us);

}  // namespace keel::ctl
