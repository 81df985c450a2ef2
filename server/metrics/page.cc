#include "server/metrics/page.h"

#include <prometheus/text_serializer.h>

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

namespace keel::metrics {

namespace {

double ToSeconds(uint64_t us) { return static_cast<double>(us) / 1e6; }

void AddValues(const prometheus::ClientMetric& from, prometheus::ClientMetric* to) {
  to->counter.value += from.counter.value;
  to->gauge.value += from.gauge.value;
  to->histogram.sample_count += from.histogram.sample_count;
  to->histogram.sample_sum += from.histogram.sample_sum;
  for (size_t i = 0; i < from.histogram.bucket.size(); ++i) {
    to->histogram.bucket[i].cumulative_count += from.histogram.bucket[i].cumulative_count;
  }
}

}  // namespace

prometheus::MetricFamily& Page::Family(const Name& name) {
  if (families_.empty() || families_.back().name != name.name) {
    prometheus::MetricFamily& family = families_.emplace_back();
    family.name = name.name;
    family.help = name.help;
    family.type = name.kind == Kind::kCounter ? prometheus::MetricType::Counter
                                              : prometheus::MetricType::Gauge;
  }
  return families_.back();
}

void Page::Add(const Name& name, double value, const std::vector<Label>& labels) {
  prometheus::ClientMetric& metric = Family(name).metric.emplace_back();
  for (const Label& label : labels) metric.label.push_back({std::string(label.name), label.value});
  metric.counter.value = value;
  metric.gauge.value = value;
}

void Page::Add(const Name& name, const Histogram& histogram, const std::vector<Label>& labels) {
  prometheus::MetricFamily& family = Family(name);
  family.type = prometheus::MetricType::Histogram;
  prometheus::ClientMetric& metric = family.metric.emplace_back();
  for (const Label& label : labels) metric.label.push_back({std::string(label.name), label.value});
  prometheus::ClientMetric::Histogram& into = metric.histogram;
  for (size_t bucket = 0; bucket < Histogram::kBuckets; ++bucket) {
    into.sample_count += histogram.count(bucket);
    into.bucket.push_back({into.sample_count, ToSeconds(Histogram::BoundUs(bucket))});
  }
  into.sample_count += histogram.count(Histogram::kBuckets);
  into.sample_sum = ToSeconds(histogram.sum_us());
}

std::string Page::ToString() const {
  std::ostringstream out;
  prometheus::TextSerializer().Serialize(out, families_);
  return out.str();
}

void Page::Append(Page page) {
  for (prometheus::MetricFamily& family : page.families_) families_.push_back(std::move(family));
}

void Page::Merge(Page page) {
  for (prometheus::MetricFamily& family : page.families_) {
    const auto same = std::ranges::find(families_, family.name, &prometheus::MetricFamily::name);
    if (same == families_.end()) {
      families_.push_back(std::move(family));
      continue;
    }
    std::map<std::vector<prometheus::ClientMetric::Label>, size_t> positions;
    for (size_t i = 0; i < same->metric.size(); ++i) positions[same->metric[i].label] = i;
    for (prometheus::ClientMetric& metric : family.metric) {
      const auto found = positions.find(metric.label);
      if (found == positions.end()) {
        same->metric.push_back(std::move(metric));
      } else {
        AddValues(metric, &same->metric[found->second]);
      }
    }
  }
}

std::string ToLabel(std::string text) {
  std::ranges::replace_if(text, [](char c) { return c < ' ' || c > 'z' || c == '"'; }, '?');
  return text;
}

}  // namespace keel::metrics
