#include "server/api/limits/memory_budget.h"

#include <algorithm>
#include <utility>

#include "server/api/translate/errors.h"

namespace keel::server_api {

size_t MemoryBudget::used_bytes() const {
  size_t sum_bytes = 0;
  for (const Ledger& ledger : ledgers_) sum_bytes += ledger.used_bytes;
  return sum_bytes;
}

size_t MemoryBudget::LimitBytes(Account account) const {
  size_t left_bytes = room_bytes_;
  const size_t guaranteed_bytes = left_bytes / 8;
  for (const Ledger& other : ledgers_) {
    if (&other == &At(account)) continue;
    left_bytes -= std::min(left_bytes, std::max<size_t>(other.used_bytes, guaranteed_bytes));
  }
  return std::max(left_bytes, guaranteed_bytes);
}

Reservation::Reservation(std::shared_ptr<MemoryBudget> budget, Account account,
                         std::string consumer)
    : budget_(std::move(budget)), account_(account), consumer_(std::move(consumer)) {}

Reservation::Reservation(Reservation&& other) noexcept
    : budget_(std::move(other.budget_)),
      account_(other.account_),
      consumer_(std::move(other.consumer_)),
      size_bytes_(std::exchange(other.size_bytes_, 0)) {}

Status Reservation::TryResize(size_t size_bytes, size_t granted_bytes) {
  if (Change(size_bytes, granted_bytes)) return {};
  ++budget_->At(account_).refusals;
  return TooManyRequests("this member has no more memory for this client's " +
                         std::string(kAccountNames[static_cast<size_t>(account_)]) +
                         ": try again with fewer at a time, or raise its --memory-limit");
}

bool Reservation::Change(size_t size_bytes, size_t granted_bytes) {
  if (size_bytes == size_bytes_) return true;
  MemoryBudget::Ledger& ledger = budget_->At(account_);
  const size_t limit_bytes = budget_->LimitBytes(account_);
  const MutexLock lock(&ledger.mutex);
  const auto held = ledger.bytes_by_consumer.try_emplace(consumer_).first;
  const size_t own_bytes = held->second - size_bytes_ + size_bytes;
  const size_t all_bytes = ledger.used_bytes - size_bytes_ + size_bytes;
  const size_t free_bytes = limit_bytes - std::min(limit_bytes, all_bytes);
  // These add up slowly: for 10,000 consumers, to 0.6 of the limit.
  const size_t little_bytes = limit_bytes / 16 / ledger.bytes_by_consumer.size();
  const bool fits = size_bytes < size_bytes_ ||
                    own_bytes <= std::max({3 * free_bytes, little_bytes, granted_bytes});
  if (fits) {
    held->second = own_bytes;
    ledger.used_bytes = all_bytes;
    size_bytes_ = size_bytes;
  }
  if (held->second == 0) ledger.bytes_by_consumer.erase(held);
  return fits;
}

}  // namespace keel::server_api
