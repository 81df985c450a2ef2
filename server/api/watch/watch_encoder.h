// Encodes watch responses.
//
// Many watchers get the same events. So each event is encoded once, kept in a cache while other
// watchers are likely to need it, and copied into each response after its header. Belongs to the
// client thread.
#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "api/etcdserverpb/watch.pb.h"
#include "base/payload.h"
#include "kv/watch/watch_hub.h"

namespace keel::server_api {

// Returns an upper bound for the encoded size of the events.
[[nodiscard]] size_t EventsBytesMax(const std::vector<kv::WatchedRevision>& revisions);

class WatchEncoder {
 public:
  struct Options {
    size_t cache_bytes_max = size_t{4} << 20;
    size_t fragment_bytes = size_t{3} << 19;
  };
  explicit WatchEncoder(const Options& options) : options_(options) {}

  // Returns the responses that contain `revisions`, in order: one, or several if `fragment` is set
  // and one would be too large. `head` contains everything except the events.
  [[nodiscard]] std::vector<Payload> Encode(const etcdserverpb::WatchResponse& head,
                                            const std::vector<kv::WatchedRevision>& revisions,
                                            bool fragment);
  // Returns the memory of the cache, which exceeds its limit by at most one event.
  [[nodiscard]] size_t cache_bytes() const { return bytes_; }

 private:
  // A revision changes each key at most once.
  struct EventId {
    Revision revision;
    std::string_view key;
    bool has_previous = false;

    friend bool operator==(const EventId&, const EventId&) = default;
  };
  struct Hash {
    size_t operator()(const EventId& id) const {
      return std::hash<std::string_view>()(id.key) + 2 * id.revision.value() + id.has_previous;
    }
  };
  // Holds only copies, so that it keeps no revision in memory.
  struct CachedEvent {
    std::string key;
    EventId id;  // points to `key`
    std::string field;

    [[nodiscard]] size_t size_bytes() const;
  };
  // Returns the event encoded as a field of a response. `previous` may be null.
  [[nodiscard]] const std::string& EventOf(const kv::EventView& event,
                                           const kv::KeyValueView* previous);

  const Options options_;
  std::deque<CachedEvent> events_;  // oldest first
  std::unordered_map<EventId, const CachedEvent*, Hash> cache_;
  size_t bytes_ = 0;
};

}  // namespace keel::server_api
