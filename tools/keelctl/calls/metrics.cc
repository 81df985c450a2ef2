#include "tools/keelctl/calls/metrics.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <vector>

#include "api/keel/metrics.pb.h"
#include "base/text.h"
#include "tools/keelctl/calls/http.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// The value of a label inside of name{...}.
std::optional<std::string> LabelOf(std::string_view full, std::string_view label) {
  const std::string start = std::string(label) + "=\"";
  size_t at = full.find("{" + start);
  if (at == std::string_view::npos) at = full.find("," + start);
  if (at == std::string_view::npos) return std::nullopt;
  const size_t begin = at + 1 + start.size();
  return std::string(full.substr(begin, full.find('"', begin) - begin));
}

}  // namespace

Metrics Metrics::Parse(std::string_view page) {
  Metrics metrics;
  for (const std::string& line : Split(page, '\n')) {
    if (line.empty() || line.front() == '#') continue;
    const size_t brace = line.find('}');
    const size_t space = line.find(' ', brace == std::string::npos ? 0 : brace);
    if (space == std::string::npos) continue;
    metrics.values_[line.substr(0, space)] = std::strtod(line.c_str() + space + 1, nullptr);
  }
  return metrics;
}

std::optional<double> Metrics::Find(std::string_view name) const {
  const auto found = values_.find(name);
  if (found == values_.end()) return std::nullopt;
  return found->second;
}

double Metrics::ValueOr(std::string_view name, double fallback) const {
  return Find(name).value_or(fallback);
}

double Metrics::Sum(std::string_view name) const {
  double sum = 0;
  for (auto at = values_.lower_bound(name); at != values_.end() && at->first.starts_with(name);
       ++at) {
    const char next = at->first.size() > name.size() ? at->first[name.size()] : '{';
    if (next == '{') sum += at->second;
  }
  return sum;
}

std::optional<double> Metrics::Quantile(std::string_view histogram, double quantile,
                                        const Metrics* before) const {
  struct Bucket {
    double bound;
    double count;
  };
  std::vector<Bucket> buckets;
  const std::string start = std::string(histogram) + "_bucket{";
  for (auto at = values_.lower_bound(start); at != values_.end() && at->first.starts_with(start);
       ++at) {
    const auto bound = LabelOf(at->first, "le");
    if (!bound) continue;
    const double past = before == nullptr ? 0 : before->ValueOr(at->first, 0);
    buckets.push_back(
        {*bound == "+Inf" ? INFINITY : std::strtod(bound->c_str(), nullptr), at->second - past});
  }
  std::sort(buckets.begin(), buckets.end(),
            [](const Bucket& a, const Bucket& b) { return a.bound < b.bound; });
  if (buckets.empty() || buckets.back().count < 1) return std::nullopt;
  for (const Bucket& bucket : buckets) {
    if (bucket.count >= quantile * buckets.back().count) return bucket.bound;
  }
  return buckets.back().bound;
}

std::map<std::string, double> Metrics::ByLabel(std::string_view name,
                                               std::string_view label) const {
  std::map<std::string, double> out;
  const std::string start = std::string(name) + "{";
  for (auto at = values_.lower_bound(start); at != values_.end() && at->first.starts_with(start);
       ++at) {
    if (const auto value = LabelOf(at->first, label)) out[*value] = at->second;
  }
  return out;
}

std::vector<Metrics::Sample> Metrics::Samples(
    std::string_view name, std::initializer_list<std::string_view> labels) const {
  std::vector<Sample> samples;
  const std::string start = std::string(name) + "{";
  for (auto at = values_.lower_bound(start); at != values_.end() && at->first.starts_with(start);
       ++at) {
    Sample& sample = samples.emplace_back(Sample{.labels = {}, .value = at->second});
    for (const std::string_view label : labels)
      sample.labels.push_back(LabelOf(at->first, label).value_or(""));
  }
  return samples;
}

std::string Metrics::Label(std::string_view name, std::string_view label) const {
  const std::map<std::string, double> samples = ByLabel(name, label);
  return samples.empty() ? "" : samples.begin()->first;
}

std::optional<MemberLabels> FindMemberLabels(const Metrics& metrics) {
  constexpr std::string_view kInfo = "keel_member_info";
  const auto id = ParseUint(metrics.Label(kInfo, "id"), 16);
  if (!id.ok()) return std::nullopt;
  return MemberLabels{.id = *id,
                      .cluster_id = ParseUint(metrics.Label(kInfo, "cluster_id"), 16).value_or(0),
                      .name = metrics.Label(kInfo, "name"),
                      .data_dir = metrics.Label(kInfo, "data_dir")};
}

Result<MetricsPage> FetchMetrics(Calls& calls, const std::string& endpoint, uint64_t timeout_us) {
  const auto over_http = HttpGet(calls.options(), endpoint, "/metrics", timeout_us);
  if (over_http.ok() && over_http->code == 200) {
    return MetricsPage{.metrics = Metrics::Parse(over_http->body),
                       .date_seconds = over_http->date_seconds};
  }
  const auto by_grpc = calls.At<api::GetMetricsResponse>(
      endpoint, method::kMetrics, api::GetMetricsRequest(), {.timeout_us = timeout_us});
  if (by_grpc.ok()) return MetricsPage{.metrics = Metrics::Parse(by_grpc->page())};
  if (!over_http.ok()) return over_http.status();
  return Unavailable("/metrics answers " + std::to_string(over_http->code));
}

}  // namespace keel::ctl
