#include "server/api/watch_encoder.h"

#include <utility>

#include "server/api/translate.h"

namespace keel::api {

namespace pb = etcdserverpb;

namespace {

// Encodes an event as a field of a WatchResponse, by encoding a response that contains only this
// event. Encoded fields can be concatenated into a larger message.
std::string FieldOf(const kv::Event& event, const kv::KeyValue* previous) {
  pb::WatchResponse carrier;
  mvccpb::Event* to = carrier.add_events();
  to->set_type(event.kind == kv::EventKind::kPut ? mvccpb::Event::PUT : mvccpb::Event::DELETE);
  Write(event.kv, to->mutable_kv());
  if (previous != nullptr) Write(*previous, to->mutable_prev_kv());
  return carrier.SerializeAsString();
}

}  // namespace

size_t WatchEncoder::CachedEvent::size_bytes() const {
  constexpr size_t kMapNodeBytes = 96;
  return sizeof(CachedEvent) + kMapNodeBytes + key.capacity() + field.capacity();
}

const std::string& WatchEncoder::EventOf(const kv::Event& event, const kv::KeyValue* previous) {
  const EventId id{
      .revision = event.kv.mod, .key = event.kv.key, .has_previous = previous != nullptr};
  if (const auto found = cache_.find(id); found != cache_.end()) return found->second->field;
  while (bytes_ > options_.cache_bytes_max) {
    bytes_ -= events_.front().size_bytes();
    cache_.erase(events_.front().id);
    events_.pop_front();
  }
  CachedEvent& cached = events_.emplace_back(
      CachedEvent{.key = event.kv.key, .id = id, .field = FieldOf(event, previous)});
  cached.id.key = cached.key;
  cache_.emplace(cached.id, &cached);
  bytes_ += cached.size_bytes();
  return cached.field;
}

std::vector<Payload> WatchEncoder::Encode(const pb::WatchResponse& head,
                                          const std::vector<kv::WatchedRevision>& revisions,
                                          bool fragment) {
  std::vector<Payload> responses;
  const std::string whole_head = head.SerializeAsString();
  pb::WatchResponse piece = head;
  piece.set_fragment(true);
  const std::string piece_head = fragment ? piece.SerializeAsString() : std::string();
  std::string events;
  size_t count = 0;
  const auto add = [&](const std::string& field) {
    const bool full = fragment && count > 0 &&
                      piece_head.size() + events.size() + field.size() >= options_.fragment_bytes;
    if (full) {
      responses.push_back(Payload::Of(piece_head + events));
      events.clear();
      count = 0;
    }
    events += field;
    ++count;
  };
  for (const kv::WatchedRevision& watched : revisions) {
    for (size_t i = 0; i < watched.picked.size(); ++i) {
      const kv::KeyValue* previous = watched.previous.empty() ? nullptr : watched.previous[i].get();
      add(EventOf(watched.revision->events[watched.picked[i]], previous));
    }
  }
  responses.push_back(Payload::Of(whole_head + events));
  return responses;
}

}  // namespace keel::api
