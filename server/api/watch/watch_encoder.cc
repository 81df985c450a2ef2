#include "server/api/watch/watch_encoder.h"

#include <utility>

#include "server/api/translate/translate.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

// The field `fragment` with the value true.
constexpr char kFragmentBytes[] = {pb::WatchResponse::kFragmentFieldNumber << 3, 1};
constexpr std::string_view kFragmentField(kFragmentBytes, sizeof(kFragmentBytes));

// Encodes an event as a field of a WatchResponse, by encoding a response that contains only this
// event. Encoded fields can be concatenated into a larger message.
std::string FieldOf(const kv::EventView& event, const kv::KeyValueView* previous) {
  pb::WatchResponse carrier;
  mvccpb::Event* to = carrier.add_events();
  to->set_type(event.kind == kv::EventKind::kPut ? mvccpb::Event::PUT : mvccpb::Event::DELETE);
  Write(kv::CopyOf(event.kv), to->mutable_kv());
  if (previous != nullptr) Write(kv::CopyOf(*previous), to->mutable_prev_kv());
  return carrier.SerializeAsString();
}

}  // namespace

size_t EventsBytesMax(const std::vector<kv::WatchedRevision>& revisions) {
  constexpr size_t kNumbersBytesMax = 80;
  const auto size_of = [](const kv::KeyValueView& kv) {
    return kNumbersBytesMax + kv.key.size() + kv.value.size();
  };
  size_t bytes = 0;
  for (const kv::WatchedRevision& watched : revisions) {
    for (size_t i = 0; i < watched.picked.size(); ++i) {
      bytes += size_of(watched.revision.events[watched.picked[i]].kv);
    }
    for (const auto& previous : watched.previous) bytes += previous ? size_of(*previous) : 0;
  }
  return bytes;
}

size_t WatchEncoder::CachedEvent::size_bytes() const {
  constexpr size_t kMapNodeBytes = 96;
  return sizeof(CachedEvent) + kMapNodeBytes + key.capacity() + field.capacity();
}

const std::string& WatchEncoder::EventOf(const kv::EventView& event,
                                         const kv::KeyValueView* previous) {
  const EventId id{
      .revision = event.kv.mod, .key = event.kv.key, .has_previous = previous != nullptr};
  if (const auto found = cache_.find(id); found != cache_.end()) return found->second->field;
  while (bytes_ > options_.cache_bytes_max) {
    bytes_ -= events_.front().size_bytes();
    cache_.erase(events_.front().id);
    events_.pop_front();
  }
  CachedEvent& cached = events_.emplace_back(
      CachedEvent{.key = std::string(event.kv.key), .id = id, .field = FieldOf(event, previous)});
  cached.id.key = cached.key;
  cache_.emplace(cached.id, &cached);
  bytes_ += cached.size_bytes();
  return cached.field;
}

std::vector<Payload> WatchEncoder::Encode(const pb::WatchResponse& head,
                                          const std::vector<kv::WatchedRevision>& revisions,
                                          bool fragment) {
  std::vector<Payload> responses;
  // One deletion with its previous values can be huge, so a response is built without a copy.
  std::string response;
  const size_t head_bytes = head.ByteSizeLong();
  if (!fragment) response.reserve(head_bytes + EventsBytesMax(revisions));
  head.AppendToString(&response);
  const auto add = [&](const std::string& field) {
    const bool is_full =
        fragment && response.size() > head_bytes &&
        response.size() + kFragmentField.size() + field.size() >= options_.fragment_bytes;
    if (is_full) {
      response += kFragmentField;
      responses.push_back(Payload::Of(std::exchange(response, head.SerializeAsString())));
    }
    response += field;
  };
  for (const kv::WatchedRevision& watched : revisions) {
    for (size_t i = 0; i < watched.picked.size(); ++i) {
      const kv::KeyValueView* previous =
          watched.previous.empty() ? nullptr : watched.previous[i].get();
      add(EventOf(watched.revision.events[watched.picked[i]], previous));
    }
  }
  responses.push_back(Payload::Of(std::move(response)));
  return responses;
}

}  // namespace keel::server_api
