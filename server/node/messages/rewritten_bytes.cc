#include "server/node/messages/rewritten_bytes.h"

#include <algorithm>
#include <variant>

#include "kv/command/txn.h"
#include "kv/table/table.h"

namespace keel::node {

uint64_t RewrittenBytesMax(const kv::Command& command) {
  constexpr uint64_t kValueBytesMax = uint64_t{16} << 20;
  uint64_t values = 0;
  uint64_t rows = 0;
  if (const auto* put = std::get_if<kv::PutOp>(&command.operation)) values = put->ignore_value;
  if (const auto* txn = std::get_if<kv::TxnOp>(&command.operation)) {
    kv::ForEachOperation(*txn, [&](const kv::RequestOp& op) {
      values += std::holds_alternative<kv::PutOp>(op) && std::get<kv::PutOp>(op).ignore_value;
      rows += std::holds_alternative<kv::UpdateOp>(op) || std::holds_alternative<kv::ClaimOp>(op) ||
              std::holds_alternative<kv::SettleOp>(op);
    });
  }
  const uint64_t budget_bytes = command.budget_bytes == 0 ? UINT64_MAX : command.budget_bytes;
  return std::min(values * kValueBytesMax + rows * kv::kRowBytesMax,
                  budget_bytes / (values == 0 ? kv::kParseCostBytes : 1));
}

void RewrittenBytes::Add(Index index, uint64_t size_bytes) {
  if (size_bytes == 0) return;
  // The entry may replace others, or arrive a second time.
  for (; !totals_before_.empty() && totals_before_.back().first >= index;
       totals_before_.pop_back()) {
    total_bytes_ = totals_before_.back().second;
  }
  totals_before_.emplace_back(index, total_bytes_);
  total_bytes_ += size_bytes;
}

uint64_t RewrittenBytes::After(Index index) const {
  const auto next =
      std::ranges::upper_bound(totals_before_, index, {}, &std::pair<Index, uint64_t>::first);
  return next == totals_before_.end() ? 0 : total_bytes_ - next->second;
}

void RewrittenBytes::ForgetThrough(Index index) {
  while (!totals_before_.empty() && totals_before_.front().first <= index)
    totals_before_.pop_front();
}

}  // namespace keel::node
