// A page of metrics in Prometheus' text format. A plain value; any thread may use it.
#pragma once

#include <prometheus/metric_family.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/histogram.h"

namespace keel::metrics {

class Page {
 public:
  enum class Kind : uint8_t { kCounter, kGauge };
  struct Name {
    std::string_view name;
    std::string_view help;
    Kind kind = Kind::kGauge;
  };
  struct Label {
    std::string_view name;
    std::string value;
  };
  // Values of the same name must be added one after the other.
  void Add(const Name& name, double value, const std::vector<Label>& labels = {});
  void Add(const Name& name, const Histogram& histogram, const std::vector<Label>& labels = {});
  // Appends the metrics of another page. The two pages must have no name in common.
  void Append(Page page);
  // Adds the values of another page to those with the same name and labels, and appends the others.
  void Merge(Page page);
  [[nodiscard]] std::string ToString() const;

 private:
  [[nodiscard]] prometheus::MetricFamily& Family(const Name& name);

  std::vector<prometheus::MetricFamily> families_;
};

// Replaces the bytes that could make the page unreadable, which a path may contain.
[[nodiscard]] std::string ToLabel(std::string text);

}  // namespace keel::metrics
