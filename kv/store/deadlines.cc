#include "kv/store/deadlines.h"

#include <algorithm>
#include <utility>

#include "kv/index/layout.h"

namespace keel::kv {

namespace {

constexpr uint64_t kSearchAheadMs = 60'000;
// One command deletes about a thousand keys, or four times as many if they have one deadline.
constexpr size_t kExpiryCostBytes = 256;
constexpr size_t kExpiryBudgetBytes = size_t{256} << 10;
constexpr size_t kSameDeadlineBudgetBytes = 4 * kExpiryBudgetBytes;

// No user's key is empty, so this record is not a key of the index.
std::string EndOfSearch(uint64_t now_ms) {
  return layout::DeadlineKey(now_ms + kSearchAheadMs, {});
}

}  // namespace

void Deadlines::Add(std::string_view key, uint64_t expires_at_ms) {
  if (expires_at_ms == 0) return;
  StoreState& state = *parts_.state;
  const bool is_only = ++state.expiring_keys == 1;
  if (is_only || expires_at_ms < state.next_expiry_ms) state.next_expiry_ms = expires_at_ms;
  std::string record = layout::DeadlineKey(expires_at_ms, key);
  parts_.batch->Put(record, {});
  if (record < search_from_) search_from_ = std::move(record);
}

void Deadlines::Remove(std::string_view key, uint64_t expires_at_ms) {
  if (expires_at_ms == 0) return;
  --parts_.state->expiring_keys;
  parts_.batch->Delete(layout::DeadlineKey(expires_at_ms, key));
}

void Deadlines::PrepareSearch(uint64_t now_ms) { parts_.batch->Put(EndOfSearch(now_ms), {}); }

Result<std::vector<std::string>> Deadlines::TakeDue(uint64_t now_ms, const BytesRead& bytes_read) {
  std::string end = EndOfSearch(now_ms);
  parts_.batch->Delete(end);
  std::vector<std::string> due;
  if (parts_.state->next_expiry_ms > now_ms) return due;
  const auto iterator = parts_.engine->Iterate({.fill_cache = false});
  iterator->Seek(std::max(search_from_, layout::DeadlineKey(parts_.state->next_expiry_ms, {})));
  size_t spent_bytes = 0;
  for (uint64_t previous_ms = 0; iterator->Valid() && iterator->key() < end; iterator->Next()) {
    const auto entry = ParseDeadlineKey(iterator->key());
    if (!entry.has_value()) return UndecodableRecord(iterator->key());
    if (entry->key.empty()) {  // the end of a search that was refused or interrupted
      parts_.batch->Delete(iterator->key());
      continue;
    }
    const bool is_same = std::exchange(previous_ms, entry->expires_at_ms) == entry->expires_at_ms;
    if (entry->expires_at_ms > now_ms ||
        spent_bytes >= (is_same ? kSameDeadlineBudgetBytes : kExpiryBudgetBytes)) {
      end = iterator->key();
      break;
    }
    KEEL_ASSIGN_OR_RETURN(const uint64_t read_bytes, bytes_read(entry->key));
    spent_bytes += kExpiryCostBytes + entry->key.size() + read_bytes / 8;
    due.emplace_back(entry->key);
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  parts_.state->next_expiry_ms = DecodeBigEndian64(end.substr(kFamilyPrefixBytes));
  search_from_ = std::move(end);
  return due;
}

}  // namespace keel::kv
