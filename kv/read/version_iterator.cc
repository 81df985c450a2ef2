#include "kv/read/version_iterator.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "kv/read/read_view.h"

namespace keel::kv {

namespace {
// Up to about this many records, stepping is cheaper than seeking.
constexpr int kStepsMax = 8;
constexpr size_t kReadAheadKeysMax = 64;
constexpr size_t kReadAheadBytesMax = size_t{1} << 20;
// A deleted key has a deletion and at least one other version. A stop stands among many tombstones.
constexpr uint64_t kRecordsPerDeletedKey = 2;
constexpr uint64_t kRecordsPerStop = 128;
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
                                 bool fill_cache, Direction direction)
    : VersionIterator(view, RecordsOf(keys), at, fill_cache, direction) {}

VersionIterator::VersionIterator(const ReadView& view, RecordRange records, Revision at,
                                 bool fill_cache, Direction direction)
    : view_(&view),
      iterator_(view.Iterate(fill_cache)),
      values_(view.engine()),
      at_(at),
      direction_(direction),
      records_(std::move(records)),
      jumps_(&view.dead_ranges(), &records_, at, direction) {}

VersionIterator::VersionIterator(const Newest& store, const KeyRange& keys, Revision at,
                                 Direction direction)
    : iterator_(store.engine->Iterate({})),
      values_(store.engine),
      at_(at),
      direction_(direction),
      records_(RecordsOf(keys)),
      jumps_(store.dead_ranges, &records_, at, direction) {}

bool VersionIterator::Fail(std::string_view record_key) {
  failure_ = UndecodableRecord(record_key);
  return false;
}

bool VersionIterator::Next() {
  if (position_ == Position::kEnded) return false;
  if (keys_ahead_ != 0) --keys_ahead_;
  is_paused_ = false;
  for (uint64_t keys = 1; direction_ == Direction::kForward ? StepForward() : StepBackward();
       ++keys) {
    if (!record_.deleted || is_newer_) return true;
    dead_records_ += record_.is_stop() ? kRecordsPerStop : kRecordsPerDeletedKey;
    is_paused_ = may_pause_ && keys == kKeysPerPause;
    if (is_paused_) return true;
  }
  position_ = Position::kEnded;
  return false;
}

// Lists spend most of their time here, and the compiler would leave the small functions as calls.
[[gnu::flatten]] bool VersionIterator::StepForward() {
  if (const std::string* const target = jumps_.FindJump(prefix_)) {
    if (*target >= records_.before) return false;
    iterator_->Seek(*target);
  } else if (position_ == Position::kUnknown) {
    iterator_->Seek(prefix_);
  } else if (position_ == Position::kAtKey) {
    iterator_->Next();
    // No version has revision 0, so this skips the rest of the key.
    if (SeekVersion(iterator_.get(), prefix_, Revision()).has_value()) return Fail(prefix_);
  }
  return iterator_->Valid() && iterator_->key() < records_.before && EnterKey() && ReadFromNewest();
}

bool VersionIterator::StepBackward() {
  if (const std::string* const target = jumps_.FindJump(prefix_)) {
    if (*target <= records_.after) return false;
    prefix_ = *target;
    return SeekAndRead();
  }
  if (position_ != Position::kBehindKey) iterator_->SeekBefore(prefix_);
  if (!iterator_->Valid() || iterator_->key() <= records_.after || !EnterKey()) return false;
  // Only a step beyond the key shows which version is its newest, and none may enter a dead range.
  return jumps_.FindJump(prefix_) == nullptr ? ReadFromOldest() : SeekAndRead();
}

bool VersionIterator::EnterKey() {
  const std::string_view at = iterator_->key();
  if (at.size() <= sizeof(uint64_t)) return Fail(at);
  const size_t prefix_bytes = at.size() - sizeof(uint64_t);
  if (prefix_.size() != prefix_bytes) prefix_.resize(prefix_bytes);
  std::memcpy(prefix_.data(), at.data(), prefix_bytes);
  // Reading the copy at once would make the processor wait until it is stored.
  const auto key = KeyInDataPrefix(at.substr(0, prefix_bytes), &key_buffer_);
  if (!key.has_value()) return Fail(at);
  const bool is_in_buffer = key->data() == key_buffer_.data();
  key_ = {is_in_buffer ? key->data() : prefix_.data() + kFamilyPrefixBytes, key->size()};
  mod_ = Revision(~DecodeBigEndian64({at.data() + prefix_bytes, sizeof(uint64_t)}));
  is_newer_ = false;
  return true;
}

bool VersionIterator::ReadFromNewest() {
  position_ = Position::kAtKey;
  if (mod_ > at_) {
    if (view_ == nullptr) {
      if (!DecodeData(iterator_->value(), &record_)) return Fail(iterator_->key());
      is_newer_ = !record_.deleted;
    }
    const std::optional<Revision> older = SeekVersion(iterator_.get(), prefix_, at_);
    if (!older.has_value()) {
      position_ = direction_ == Direction::kForward ? Position::kBehindKey : Position::kUnknown;
      record_ = {.deleted = true};
      return iterator_->Valid() || iterator_->status().ok();
    }
    mod_ = *older;
  }
  return DecodeData(iterator_->value(), &record_) || Fail(iterator_->key());
}

bool VersionIterator::ReadFromOldest() {
  copied_key_.clear();
  std::optional<Revision> next = mod_;
  for (int step = 0; next.has_value(); ++step) {
    if (step == kStepsMax || IsStop(iterator_->value())) return SeekAndRead();
    if (*next <= at_) {
      mod_ = *next;
      copied_key_ = iterator_->key();
      copied_record_ = iterator_->value();
    } else if (view_ == nullptr) {
      if (!DecodeData(iterator_->value(), &record_)) return Fail(iterator_->key());
      is_newer_ = !record_.deleted;
    }
    iterator_->Prev();
    if (!iterator_->Valid() && !iterator_->status().ok()) return false;
    next = iterator_->Valid() ? RevisionInDataKey(iterator_->key(), prefix_) : std::nullopt;
  }
  position_ = Position::kBehindKey;
  record_ = {.deleted = true};
  return copied_key_.empty() || DecodeData(copied_record_, &record_) || Fail(copied_key_);
}

bool VersionIterator::SeekAndRead() {
  iterator_->Seek(prefix_);
  if (iterator_->Valid() && RevisionInDataKey(iterator_->key(), prefix_).has_value()) {
    return EnterKey() && ReadFromNewest();
  }
  // The key at the end of a jump may be compacted, or newer than the view.
  position_ = Position::kUnknown;
  record_ = {.deleted = true};
  is_newer_ = false;
  return iterator_->status().ok();
}

void VersionIterator::StopFillingCache() {
  if (view_ == nullptr) return;
  std::unique_ptr<EngineIterator> other = view_->Iterate(/*fill_cache=*/false);
  other->Seek(record_key());
  // After a failure the old iterator stays, and reports the failure if it meets it too.
  DataRecord record;
  if (!other->Valid() || !DecodeData(other->value(), &record)) return;
  record_ = record;
  iterator_ = std::move(other);
  position_ = Position::kAtKey;
}

void VersionIterator::ReadAhead() {
  KEEL_CHECK(view_ != nullptr);
  read_ahead_keys_ = std::min(2 * read_ahead_keys_, kReadAheadKeysMax);
  RecordRange rest = direction_ == Direction::kForward
                         ? RecordRange{layout::BeforeVersions(prefix_), records_.before}
                         : RecordRange{records_.after, layout::AfterVersions(prefix_)};
  VersionIterator ahead(*view_, std::move(rest), at_, /*fill_cache=*/true, direction_);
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
  return ReadValue(&values_, record_key(), record_);
}

Result<KeyValue> KeyCursor::ToKeyValue(bool with_value) {
  KeyValue kv = MetadataOf(key_, record_.MetadataAt(mod_));
  if (with_value) {
    KEEL_ASSIGN_OR_RETURN(kv.value, value());
  }
  return kv;
}

}  // namespace keel::kv
