#include "kv/read/version_iterator.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "kv/read/key_blocks.h"
#include "kv/read/read_view.h"

namespace keel::kv {

namespace {
// Up to about this many records, stepping is cheaper than seeking.
constexpr int kStepsMax = 8;
constexpr size_t kReadAheadKeysMax = 64;
constexpr size_t kReadAheadBytesMax = size_t{1} << 20;
}  // namespace

Result<std::string_view> ReadValue(ValueReader* values, std::string_view record_key,
                                   const DataRecord& record) {
  if (!record.has_pointer()) return record.value;
  return values->Read(record_key, record.pointer);
}

void SetMetadata(std::string_view key, const KeyMetadata& head, KeyValue* kv) {
  kv->key = key;
  kv->value.clear();
  kv->create = head.create;
  kv->mod = head.mod;
  kv->version = head.version;
  kv->lease = head.lease;
  kv->expires_at_ms = head.expires_at_ms;
}

KeyValue MetadataOf(std::string_view key, const KeyMetadata& head) {
  KeyValue kv;
  SetMetadata(key, head, &kv);
  return kv;
}

std::optional<Revision> SeekVersion(EngineIterator* iterator, std::string_view prefix,
                                    Revision at) {
  for (int step = 0; iterator->Valid(); ++step) {
    const std::optional<Revision> revision = RevisionInDataKey(iterator->key(), prefix);
    if (!revision.has_value() || *revision <= at) return revision;
    // A stop among the versions of a key is probably followed by many tombstones of that key.
    if (step == 0 || (step < kStepsMax && !IsStop(iterator->value()))) {
      iterator->Next();
      continue;
    }
    std::string target(prefix);
    AppendBigEndian64(&target, ~at.value());
    iterator->Seek(target);
  }
  return std::nullopt;
}

VersionIterator::VersionIterator(const ReadView& view, const KeyRange& keys, Revision at,
                                 bool fill_cache)
    : VersionIterator(view, Bounds{layout::DataPrefix(keys.begin), layout::DataEnd(keys)}, at,
                      fill_cache) {}

VersionIterator::VersionIterator(const ReadView& view, Bounds records, Revision at, bool fill_cache)
    : view_(&view),
      iterator_(view.Iterate(fill_cache)),
      values_(view.engine()),
      at_(at),
      records_(std::move(records)),
      dead_run_(view.blocks().dead_ranges(),
                {.newest = view.revision(), .compacted = view.compacted(), .at = at}) {}

VersionIterator::VersionIterator(const Newest& store, const KeyRange& keys, Revision at)
    : iterator_(store.engine->Iterate({})),
      values_(store.engine),
      at_(at),
      records_{layout::DataPrefix(keys.begin), layout::DataEnd(keys)},
      dead_run_(store.dead_ranges,
                {.newest = store.revision, .compacted = store.compacted, .at = store.compacted}),
      shows_hidden_(true) {}

bool VersionIterator::Fail() {
  failure_ = UndecodableRecord(iterator_->key());
  return false;
}

bool VersionIterator::ShowHidden(Revision newest) {
  mod_ = newest;
  record_ = {.deleted = true};
  return true;
}

bool VersionIterator::JumpIfDead() {
  const std::optional<std::string> behind = dead_run_.Pass(key_, mod_, record_);
  if (behind.has_value()) iterator_->Seek(layout::DataPrefix(*behind));
  return behind.has_value();
}

// Lists spend most of their time here, and the compiler would leave the small functions as calls.
[[gnu::flatten]] bool VersionIterator::Next() {
  if (!failure_.ok()) return false;
  if (prefix_.empty()) {
    iterator_->Seek(records_.begin);
  } else if (is_at_key_) {
    iterator_->Next();
  }
  is_at_key_ = false;
  if (keys_ahead_ != 0) --keys_ahead_;
  while (iterator_->Valid()) {
    const std::string_view at = iterator_->key();
    if (!prefix_.empty() && RevisionInDataKey(at, prefix_).has_value()) {
      // No version has revision 0, so this skips the rest of the previous key.
      if (SeekVersion(iterator_.get(), prefix_, Revision()).has_value()) return Fail();
      continue;
    }
    if (at >= records_.end) break;
    if (at.size() <= sizeof(uint64_t)) return Fail();
    const size_t prefix_bytes = at.size() - sizeof(uint64_t);
    if (prefix_.size() != prefix_bytes) prefix_.resize(prefix_bytes);
    std::memcpy(prefix_.data(), at.data(), prefix_bytes);
    // Reading the copy at once would make the processor wait until it is stored.
    const auto key = KeyInDataPrefix(at.substr(0, prefix_bytes), &key_buffer_);
    if (!key.has_value()) return Fail();
    const bool is_in_buffer = key->data() == key_buffer_.data();
    key_ = {is_in_buffer ? key->data() : prefix_.data() + kFamilyPrefixBytes, key->size()};
    mod_ = Revision(~DecodeBigEndian64({at.data() + prefix_bytes, sizeof(uint64_t)}));
    const Revision newest = mod_;
    if (mod_ > at_) {
      dead_run_.End();
      const std::optional<Revision> older = SeekVersion(iterator_.get(), prefix_, at_);
      if (!older.has_value() && shows_hidden_) return ShowHidden(newest);
      if (!older.has_value()) continue;
      mod_ = *older;
    }
    if (!DecodeData(iterator_->value(), &record_)) return Fail();
    if (mod_ == newest && JumpIfDead()) continue;
    is_at_key_ = !record_.deleted;
    if (is_at_key_) return true;
    if (shows_hidden_) return ShowHidden(newest);
  }
  dead_run_.End();
  return false;
}

void VersionIterator::StopFillingCache() {
  if (view_ == nullptr) return;
  std::unique_ptr<EngineIterator> other = view_->Iterate(/*fill_cache=*/false);
  other->Seek(iterator_->key());
  // After a failure the old iterator stays, and reports the failure if it meets it too.
  DataRecord record;
  if (!other->Valid() || !DecodeData(other->value(), &record)) return;
  record_ = record;
  iterator_ = std::move(other);
}

void VersionIterator::ReadAhead() {
  KEEL_CHECK(view_ != nullptr);
  read_ahead_keys_ = std::min(2 * read_ahead_keys_, kReadAheadKeysMax);
  VersionIterator ahead(*view_, Bounds{prefix_, records_.end}, at_, /*fill_cache=*/true);
  for (size_t bytes = 0;
       keys_ahead_ < read_ahead_keys_ && bytes < kReadAheadBytesMax && ahead.Next();
       ++keys_ahead_) {
    if (!ahead.record_.has_pointer()) continue;
    bytes += ahead.record_.pointer.size_bytes;
    std::string_view unused;
    (void)ahead.values_.ReadCached(ahead.record_.pointer, &unused);
  }
}

Result<std::string_view> VersionIterator::value() {
  if (record_.has_pointer() && view_ != nullptr && keys_ahead_ == 0) {
    if (std::string_view cached; values_.ReadCached(record_.pointer, &cached)) return cached;
    ReadAhead();
  }
  return ReadValue(&values_, iterator_->key(), record_);
}

Result<KeyValue> KeyCursor::ToKeyValue(bool with_value) {
  KeyValue kv = MetadataOf(key_, record_.MetadataAt(mod_));
  if (with_value) {
    KEEL_ASSIGN_OR_RETURN(kv.value, value());
  }
  return kv;
}

}  // namespace keel::kv
