// Limits the connections of a listener, in such a way that a new one always gets in.
//
// The newest connections have an overflow area beyond the limit, of about an eighth of its size, so
// that a probe or a member has time for its request, whatever the others do. When newer ones push a
// connection out of that area, it takes a free place within the limit, or else that of the
// oldest connection that was never used, or else that of the one that has been idle the longest.
// If all are busy, it is closed itself, unless it has a user and one of them has none. So a busy
// connection keeps its place, but clients without a login cannot keep out those that have one.
//
// It belongs to one thread. Its owner numbers the connections and closes them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <unordered_map>

namespace keel::net {

class ConnectionLimit {
 public:
  explicit ConnectionLimit(size_t connections_max);
  ConnectionLimit(const ConnectionLimit&) = delete;
  ConnectionLimit& operator=(const ConnectionLimit&) = delete;

  // Adds a connection, which is unused at first. Returns the connection that must close to make
  // room, which no longer counts.
  [[nodiscard]] std::optional<uint64_t> Add(uint64_t number);
  enum class Use : uint8_t { kIdle, kBusy, kBusyForUser };
  // Notes that the connection has just been used, and its state now.
  void NoteUse(uint64_t number, Use use);
  // Does nothing if the connection does not count.
  void Remove(uint64_t number);

 private:
  using Queue = std::list<uint64_t>;
  struct Entry {
    Queue* queue;
    Queue::iterator position;
    Queue* due;  // its queue once it has left `newest_`
  };

  // Moves the connection to the end of the queue that is due.
  static void Requeue(Entry* entry);

  const size_t newest_max_;
  const size_t established_max_;
  // Each connection is in one of these queues, which begin with the oldest.
  Queue newest_;
  Queue unused_;
  Queue idle_;
  Queue busy_;
  Queue busy_for_user_;
  std::unordered_map<uint64_t, Entry> entries_;
};

}  // namespace keel::net
