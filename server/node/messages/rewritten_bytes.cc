#include "server/node/messages/rewritten_bytes.h"

#include <algorithm>
#include <string_view>

#include "kv/command/traits.h"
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

}  // namespace

uint64_t RewrittenBytesMax(const kv::Command& command) {
  const kv::CommandTraits traits = kv::TraitsOfCommand(command.operation);
  // An index entry is about as large as the parts of its row that it repeats.
  if (traits.builds_index) return kCopiesOfIndexEntry * kv::kTableStepBytes;
  constexpr uint64_t kValueBytesMax = uint64_t{16} << 20;
  uint64_t values = 0;
  uint64_t rows = 0;
  uint64_t index_bytes = 0;
  bool returns_data = false;
  kv::ForEachPart(traits, [&](const kv::OpTraits& part) {
    const bool rewrites_row = part.rewritten == kv::Rewritten::kRow;
    values += part.rewritten == kv::Rewritten::kValue ? 1 : 0;
    rows += rewrites_row ? 1 : 0;
    returns_data |= part.returns_data;
    if (!part.Puts() || (!part.keys.IsInTable() && !MayBeRow(part.value))) return;
    index_bytes +=
        IndexBytesMax(part.keys.name().size(), rewrites_row ? kv::kRowBytesMax : part.value.size());
  });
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
