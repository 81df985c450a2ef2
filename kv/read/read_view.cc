#include "kv/read/read_view.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "kv/index/kept_history.h"
#include "kv/index/key_blocks.h"
#include "kv/index/key_cache.h"
#include "kv/index/revision_index.h"
#include "kv/index/value_cache.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

bool TryReadFile(Engine* engine, const ValuePointer& pointer, bool may_wait, std::string* value) {
  ValueReader values(engine, std::exchange(*value, {}));
  std::string_view found;
  if (!(may_wait ? values.TryRead(pointer, &found) : values.ReadCached(pointer, &found)))
    return false;
  *value = std::move(values).TakeValue();
  return true;
}

Status NotCached() { return Unavailable("the key or its value is not cached"); }

constexpr uint64_t kQuickValueBytesMax = uint64_t{64} << 10;
Status TooLargeForEffort() { return ResourceExhausted("the value is too large for a quick read"); }

}  // namespace

std::unique_ptr<EngineIterator> ReadView::Iterate(bool fill_cache) const {
  return options_.engine->Iterate({.snapshot = options_.snapshot, .fill_cache = fill_cache});
}

bool ReadView::IsKept(const KeyRange& keys) const {
  return options_.keep_rules->FindCovering(keys) != nullptr;
}

KvError ReadView::CheckRevision(Revision at) const {
  if (options_.is_loading) return KvError::kStandbyIsLoading;
  if (at > revision()) return KvError::kFutureRevision;
  return at < compacted() ? KvError::kCompacted : KvError::kNone;
}

std::unique_ptr<KeyCursor> ReadView::Walk(const KeyRange& keys, Revision at, Direction direction,
                                          bool fill_cache) const {
  return std::make_unique<VersionIterator>(*this, keys, at, fill_cache, direction);
}

Result<std::string> ReadView::ValueAt(std::string_view key, Revision mod) const {
  KEEL_ASSIGN_OR_RETURN(std::optional<KeyValue> version, VersionAt(key, mod));
  if (!version.has_value()) return UndecodableRecord(layout::DataKey(key, mod));
  return std::move(version->value);
}

Result<CountedKeys> ReadView::Count(const KeyRange& keys, Revision at) const {
  return blocks().Count(keys, at);
}

Result<bool> ReadView::TryReadValue(const KeyMetadata& head, bool may_wait, KeyValue* kv) const {
  if (head.pointer.file != 0) return TryReadFile(engine(), head.pointer, may_wait, &kv->value);
  KEEL_ASSIGN_OR_RETURN(kv->value, ValueAt(kv->key, head.mod));
  return true;
}

Result<std::optional<KeyValue>> ReadView::Get(std::string_view key, Revision at, bool with_value,
                                              ReadEffort effort) const {
  KeyValue kv;
  KEEL_ASSIGN_OR_RETURN(const bool exists, GetInto(key, at, with_value, effort, &kv));
  return exists ? std::optional(std::move(kv)) : std::nullopt;
}

Result<bool> ReadView::GetInto(std::string_view key, Revision at, bool with_value,
                               ReadEffort effort, KeyValue* kv) const {
  const bool may_wait = effort == ReadEffort::kWait;
  const Bits128 key_hash = options_.key_cache->HashOf(key);
  const std::optional<KeyMetadata> head = options_.key_cache->TryFind(key_hash);
  if (head.has_value() && head->mod <= at) {
    SetMetadata(key, *head, kv);
    if (!with_value || head->value_bytes == 0) return true;
    if (!may_wait && head->value_bytes > kQuickValueBytesMax) return TooLargeForEffort();
    const ValueCache::Id id{key_hash, head->mod};
    if (options_.value_cache->Find(id, &kv->value)) return true;
    KEEL_ASSIGN_OR_RETURN(const bool is_read, TryReadValue(*head, may_wait, kv));
    if (is_read) {
      options_.value_cache->Offer(id, kv->value);
      return true;
    }
    if (!may_wait) return NotCached();
  }
  const bool may_search =
      !options_.key_cache->is_store_large() && options_.key_cache->fits_most_keys();
  if (effort == ReadEffort::kCached && !may_search) return NotCached();
  const std::string prefix = layout::DataPrefix(key);
  if (dead_ranges().Covers(prefix, at)) return false;
  const auto iterator = Iterate(true);
  std::string target = prefix;
  AppendBigEndian64(&target, ~at.value());
  iterator->Seek(target);
  KEEL_RETURN_IF_ERROR(iterator->status());
  const auto mod = iterator->Valid() ? RevisionInDataKey(iterator->key(), prefix) : std::nullopt;
  if (!mod.has_value()) return false;
  DataRecord record;
  if (!DecodeData(iterator->value(), &record)) return UndecodableRecord(iterator->key());
  if (record.deleted) return false;
  if (at == revision()) {
    if (!head.has_value()) options_.key_cache->CountMiss();
    options_.key_cache->Offer(key_hash, record.MetadataAt(*mod), at);
  }
  SetMetadata(key, record.MetadataAt(*mod), kv);
  if (!with_value) return true;
  if (!may_wait && record.has_pointer()) {
    if (record.MetadataAt(*mod).value_bytes > kQuickValueBytesMax) return TooLargeForEffort();
    if (TryReadFile(engine(), record.pointer, may_wait, &kv->value)) return true;
    return NotCached();
  }
  ValueReader values(engine());
  KEEL_ASSIGN_OR_RETURN(kv->value, ReadValue(&values, iterator->key(), record));
  return true;
}

Result<std::optional<KeyValue>> ReadView::VersionAt(std::string_view key, Revision mod) const {
  const std::string at = layout::DataKey(key, mod);
  std::string bytes;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine()->Get(at, &bytes, snapshot()));
  if (!found) return std::optional<KeyValue>();
  DataRecord record;
  if (!DecodeData(bytes, &record)) return UndecodableRecord(at);
  if (record.deleted) return std::optional<KeyValue>();
  std::optional<KeyValue> kv = MetadataOf(key, record.MetadataAt(mod));
  ValueReader values(engine());
  KEEL_ASSIGN_OR_RETURN(kv->value, ReadValue(&values, at, record));
  return kv;
}

Result<std::optional<std::string>> ReadView::FillKeyCache(const std::string& from,
                                                          size_t keys_max) const {
  // Unused keys would push the used ones out.
  if (!options_.key_cache->fits_most_keys()) return std::optional<std::string>();
  const KeyRange rest{.begin = from, .end = std::string(1, '\0')};
  VersionIterator keys(*this, rest, revision(), /*fill_cache=*/false);
  std::vector<std::pair<Bits128, KeyMetadata>> found;
  found.reserve(keys_max);
  bool has_more = keys.Next();
  for (; has_more && found.size() < keys_max; has_more = keys.Next()) {
    found.emplace_back(options_.key_cache->HashOf(keys.key()),
                       keys.record().MetadataAt(keys.mod()));
  }
  KEEL_RETURN_IF_ERROR(keys.status());
  options_.key_cache->OfferAll(found, revision());
  return has_more ? std::optional<std::string>(keys.key()) : std::nullopt;
}

Result<std::optional<RevisionOrigin>> ReadView::OriginOf(Revision revision) const {
  return RevisionTimes::Find(Iterate(true).get(), revision);
}

Result<Event> ReadView::EventOf(Revision at, const RevisionRecord& change) const {
  Event event{.kind = change.kind, .kv = {}, .previous = change.previous};
  if (change.kind == EventKind::kPut) {
    KEEL_ASSIGN_OR_RETURN(auto kv, VersionAt(change.key, at));
    if (!kv.has_value()) return UndecodableRecord(layout::DataKey(change.key, at));
    event.kv = std::move(*kv);
  } else {
    event.kv.key = change.key;
    event.kv.mod = at;
  }
  return event;
}

}  // namespace keel::kv
