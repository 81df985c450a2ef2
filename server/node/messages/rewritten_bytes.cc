#include "server/node/messages/rewritten_bytes.h"

#include <algorithm>
#include <string_view>
#include <variant>

#include "kv/command/txn.h"
#include "kv/session/session_table.h"
#include "kv/table/table.h"

namespace keel::node {

namespace {

// The key of an index entry is stored twice, and once more while LevelDB moves it to an SSTable.
constexpr uint64_t kCopiesOfIndexEntry = 3;

// A table has up to eight indexes of three fields of 512 bytes.
uint64_t IndexBytesMax(size_t key_bytes, size_t row_bytes) {
  return 8 * kCopiesOfIndexEntry * (32 + key_bytes + std::min<uint64_t>(row_bytes, 3 * 512));
}

bool MayBeRow(std::string_view value) {
  const size_t first = value.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && value[first] == '{';
}

// This leaves out puts.
bool ReturnsData(const kv::RequestOp& op) {
  if (const auto* remove = std::get_if<kv::DeleteRangeOp>(&op)) return remove->prev_kv;
  if (const auto* update = std::get_if<kv::UpdateOp>(&op)) return update->returns_row;
  if (const auto* query = std::get_if<kv::QueryOp>(&op)) return !query->is_check;
  return std::holds_alternative<kv::RangeRequest>(op);
}

}  // namespace

uint64_t RewrittenBytesMax(const kv::Command& command) {
  const auto* table = std::get_if<kv::TableOp>(&command.operation);
  // An index entry is about as large as the parts of its row that it repeats. A definition makes
  // the first step itself.
  if (table != nullptr && table->action != kv::TableAction::kDrop) {
    return kCopiesOfIndexEntry * kv::kTableStepBytes;
  }
  constexpr uint64_t kValueBytesMax = uint64_t{16} << 20;
  uint64_t values = 0;
  uint64_t rows = 0;
  uint64_t index_bytes = 0;
  bool returns_data = false;
  const auto count_put = [&](const kv::PutOp* put) {
    if (put == nullptr) return;
    values += put->ignore_value ? 1 : 0;
    returns_data |= put->prev_kv;
    if (MayBeRow(put->value)) index_bytes += IndexBytesMax(put->key.size(), put->value.size());
  };
  count_put(std::get_if<kv::PutOp>(&command.operation));
  if (const auto* remove = std::get_if<kv::DeleteRangeOp>(&command.operation)) {
    returns_data = remove->prev_kv;
  }
  if (const auto* txn = std::get_if<kv::TxnOp>(&command.operation)) {
    kv::ForEachOperation(*txn, [&](const kv::RequestOp& op) {
      returns_data |= ReturnsData(op);
      count_put(std::get_if<kv::PutOp>(&op));
      if (const auto* insert = std::get_if<kv::InsertOp>(&op))
        index_bytes += IndexBytesMax(insert->id.size(), insert->value.size());
      const auto* update = std::get_if<kv::UpdateOp>(&op);
      if (update != nullptr) index_bytes += IndexBytesMax(update->id.size(), kv::kRowBytesMax);
      if (update != nullptr || kv::RewritesTask(op)) ++rows;
    });
  }
  // The command pays for each new index entry, and for each value that it reads.
  const uint64_t budget_bytes = command.budget_bytes == 0 ? UINT64_MAX : command.budget_bytes;
  const bool stores_reply = returns_data && !command.origin.session.IsNone();
  return kCopiesOfIndexEntry * std::min(index_bytes / kCopiesOfIndexEntry, budget_bytes) +
         std::min(values * kValueBytesMax + rows * kv::kRowBytesMax,
                  budget_bytes / (values == 0 ? kv::kParseCostBytes : 1)) +
         (stores_reply ? 2 * kv::SessionLimits().answer_bytes_max : 0);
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
