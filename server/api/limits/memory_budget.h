// Counts the memory that a member holds for its clients, and decides who may take more.
//
// The budget is a tree with two rules. The MemoryMonitor sets its root, the room for all clients.
//  - An account may use the room that the others leave, and each is left at least an eighth.
//  - Within an account, a consumer may hold three times what is still free. So the largest one is
//    refused first, and always leaves room for the next. Even a full account has a little for a
//    consumer who holds next to nothing.
//
// The memory of connections cannot be refused, so net::Server closes those of the largest consumer.
// Any thread may use the budget, and its reservations keep it alive.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "base/status.h"

namespace keel::server_api {

enum class Account : uint8_t { kConnections, kRequests, kScans, kWatchers };
inline constexpr auto kAccountNames =
    std::to_array<std::string_view>({"connections", "requests", "scans", "watchers"});

class MemoryBudget {
 public:
  explicit MemoryBudget(size_t room_bytes) : room_bytes_(room_bytes) {}

  void SetRoom(size_t room_bytes) { room_bytes_ = room_bytes; }
  void CountConnections(ptrdiff_t change_bytes) {
    At(Account::kConnections).used_bytes += change_bytes;
  }

  [[nodiscard]] size_t room_bytes() const { return room_bytes_; }
  [[nodiscard]] size_t used_bytes() const;
  [[nodiscard]] size_t used_bytes(Account account) const { return At(account).used_bytes; }
  [[nodiscard]] uint64_t refusals(Account account) const { return At(account).refusals; }
  [[nodiscard]] size_t LimitBytes(Account account) const;
  // Returns whether memory that could not be refused has taken the account far beyond its limit.
  [[nodiscard]] bool IsOverdrawn(Account account) const {
    return used_bytes(account) > LimitBytes(account) / 4 * 5;
  }
  // Returns whether the account is so empty that memory may be used to save time.
  [[nodiscard]] bool HasPlenty(Account account) const {
    return used_bytes(account) < LimitBytes(account) / 4;
  }

 private:
  friend class Reservation;
  struct Ledger {
    std::atomic<size_t> used_bytes = 0;
    std::atomic<uint64_t> refusals = 0;
    Mutex mutex;
    std::map<std::string, size_t> bytes_by_consumer KEEL_GUARDED_BY(mutex);
  };
  [[nodiscard]] Ledger& At(Account account) const { return ledgers_[static_cast<size_t>(account)]; }

  std::atomic<size_t> room_bytes_;
  mutable std::array<Ledger, kAccountNames.size()> ledgers_;
};

// A part of an account that one consumer holds, until the object is destroyed. It begins empty.
class Reservation {
 public:
  Reservation(std::shared_ptr<MemoryBudget> budget, Account account, std::string consumer);
  Reservation(Reservation&& other) noexcept;
  Reservation& operator=(Reservation&&) = delete;
  ~Reservation() { Resize(0); }

  // Changes nothing, and returns the error for the client, if the consumer may not grow so much.
  // It may always hold `granted_bytes`.
  [[nodiscard]] Status TryResize(size_t size_bytes, size_t granted_bytes = 0);
  // This is for memory that is freed, or that is too late to refuse.
  void Resize(size_t size_bytes) { (void)Change(size_bytes, SIZE_MAX); }
  [[nodiscard]] size_t size_bytes() const { return size_bytes_; }

 private:
  [[nodiscard]] bool Change(size_t size_bytes, size_t granted_bytes);

  std::shared_ptr<MemoryBudget> budget_;
  Account account_;
  std::string consumer_;
  size_t size_bytes_ = 0;
};

// A call that waits for a lock, a leader or a task has a watcher, and copies of its request in
// searches and commands.
[[nodiscard]] inline size_t WaiterBytes(size_t request_bytes) { return 2'000 + 12 * request_bytes; }

}  // namespace keel::server_api
