// Limits the connections of a listener, in such a way that a new one always gets in.
//
// The newest connections have an overflow area beyond the limit, of about an eighth of its size, so
// that a probe or a member has time for its request, whatever the others do. When newer ones push a
// connection out of that area, it takes a free place within the limit, or that of an idle
// connection. If there is none, it is closed. A connection that arrived below the limit always
// finds a place, and keeps it while it is in use.
//
// A plain value. Its owner numbers the connections and closes them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <set>
#include <unordered_map>

namespace keel::net {

class ConnectionLimit {
 public:
  explicit ConnectionLimit(size_t connections_max);

  // `number` must be higher than all earlier ones. Returns the connection that must close to make
  // room, which no longer counts.
  [[nodiscard]] std::optional<uint64_t> Add(uint64_t number,
                                            const std::function<bool(uint64_t)>& is_idle);
  // Does nothing if the connection does not count.
  void Remove(uint64_t number);

 private:
  const size_t newest_max_;
  const size_t established_max_;
  std::set<uint64_t> newest_;
  std::list<uint64_t> established_;  // the next one to examine is first
  std::unordered_map<uint64_t, std::list<uint64_t>::iterator> places_;
};

}  // namespace keel::net
