// Looks up host names, and remembers the last good addresses of each.
//
// Every request asks DNS again, so that a name that has moved is followed at once. The remembered
// addresses are used only if that lookup fails or is slow. A slow lookup goes on when nobody waits
// for it any more, and its answer serves the next request. Each name has at most one lookup at a
// time. The class belongs to the executor of its Network, and does no I/O itself.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/executor.h"
#include "net/io/network.h"
#include "net/lifetime_token.h"

namespace keel::net {

class NameCache {
 public:
  // A lookup that takes longer counts as slow.
  static constexpr uint64_t kSlowUs = 100'000;
  // Each running lookup costs a thread. At the limit, further ones fail at once.
  static constexpr size_t kLookupsMax = 64;
  // At the limit, all names without a running lookup are forgotten.
  static constexpr size_t kNamesMax = 1024;

  using Callback = std::function<void(const Network::LookupResult&)>;
  // The request is cancelled when this is destroyed.
  using Request = std::shared_ptr<const Callback>;

  NameCache(Executor* executor, Network* network) : executor_(executor), network_(network) {}

  // Calls `done` once, in a later task.
  [[nodiscard]] Request Find(const std::string& name, Callback done);

 private:
  struct Entry {
    std::vector<std::string> addresses;  // of the last lookup that succeeded
    uint64_t lookup = 0;                 // the number of the running lookup, or 0
    bool is_slow = false;                // about the running lookup
    std::vector<std::weak_ptr<const Callback>> waiting;
  };

  void StartLookup(const std::string& name, Entry* entry);
  void OnSlow(const std::string& name, uint64_t lookup);
  void OnLookupDone(const std::string& name, Network::LookupResult result);
  // Answers all waiting requests with the remembered addresses, or with `error` if there are none.
  void Answer(Entry* entry, const Status& error);

  Executor* const executor_;
  Network* const network_;
  std::map<std::string, Entry> entries_;
  size_t running_lookups_ = 0;
  uint64_t last_lookup_ = 0;
  LifetimeToken alive_;
};

}  // namespace keel::net
