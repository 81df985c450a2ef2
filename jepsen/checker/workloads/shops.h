// The part that the checkers of orders and of tables share: each shop is judged by itself.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "jepsen/checker/workloads/judges.h"

namespace keel::jepsen {

struct ShopModel {
  const char* name = nullptr;
  bool (*is_well_formed)(const Operation&) = nullptr;
  const char* complaint = nullptr;  // about an operation that is not well formed
  std::string_view write;           // the function that must succeed at least once
};

// Gives the operations of each :key to a Judge of its own, and collects their anomalies.
template <typename Judge>
Result<Report> JudgeEachShop(const PairedHistory& history, const ShopModel& model) {
  std::map<int64_t, Judge> shops;
  for (const Operation& operation : history.operations) {
    if (!operation.key || !model.is_well_formed(operation)) {
      return BadOperation(operation, model.complaint);
    }
    shops[operation.key->integer].Add(operation);
  }
  Report report{.model = model.name,
                .operation_count = history.operations.size(),
                .part_count = shops.size()};
  for (auto& [shop, judge] : shops) {
    std::optional<Judgement> wrong = judge.FindAnomaly();
    if (!wrong.has_value()) continue;
    wrong->key = Value::Integer(shop);
    report.verdict = Verdict::kNotLinearizable;
    report.judgements.push_back(*std::move(wrong));
  }
  RequireSuccess(history, model.write, &report);
  return report;
}

}  // namespace keel::jepsen
