#include "kv/store/pending_writes.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/mutant.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

constexpr size_t kKeptEventsMax = 8192;
// Longer effects are replaced by their checksum, so that a huge delete does not keep its keys
// again.
constexpr size_t kEffectsBytesMax = size_t{64} << 10;
// Earlier batches reach LevelDB in the background. An iterator from before that moment must not
// show their records, and steps over thousands of them in each search, so it is soon replaced.
constexpr int kIteratorUsesMax = 32;
constexpr uint64_t kRowBytesPerPassedKey = 256;
constexpr uint64_t kKeysPerLongCommandStep = 4'096;

void AppendEffect(std::string* out, const EventView& event) {
  char numbers[6 * kVarint64BytesMax];
  numbers[0] = static_cast<char>(event.kind);
  char* end = EncodeVarint64(numbers + 1, event.kv.key.size());
  out->append(numbers, static_cast<size_t>(end - numbers));
  out->append(event.kv.key);
  end = numbers;
  for (const uint64_t number : {event.kv.create.value(), event.kv.mod.value(), event.kv.version,
                                event.kv.lease.value(), event.previous.value()}) {
    end = EncodeVarint64(end, number);
  }
  if (event.kv.expires_at_ms != 0) end = EncodeVarint64(end, event.kv.expires_at_ms);
  out->append(numbers, static_cast<size_t>(end - numbers));
}

}  // namespace

// Returns an iterator for one search. The changes of this batch are in written_, not in the engine.
// While the cache of keys is small, searches are too rare to need the engine's cache.
EngineIterator& PendingWrites::iterator() {
  if (iterator_ == nullptr || ++iterator_uses_ > kIteratorUsesMax) {
    iterator_ = parts_.engine->Iterate({.fill_cache = parts_.key_cache->is_enlarged()});
    iterator_uses_ = 1;
  }
  return *iterator_;
}

Result<std::optional<KeyMetadata>> PendingWrites::FindHead(std::string_view key,
                                                           const Bits128& key_hash) {
  if (const auto found = written_->find(key_hash); found != written_->end()) {
    if (events_[found->second.event_at].kind == EventKind::kDelete)
      return std::optional<KeyMetadata>();
    return std::optional(heads_[found->second.head_at]);
  }
  if (auto cached = parts_.key_cache->Find(key_hash); cached.has_value()) return cached;
  if (!parts_.key_map->MayExist(key)) return std::optional<KeyMetadata>();
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> head, SeekHead(key, key_hash));
  if (!head.has_value()) parts_.key_map->CountMiss(key);
  return head;
}

Result<std::optional<KeyMetadata>> PendingWrites::SeekHead(std::string_view key,
                                                           const Bits128& key_hash) {
  const std::string prefix = layout::DataPrefix(key);
  EngineIterator& at = iterator();
  at.Seek(prefix);
  if (!at.Valid()) {
    KEEL_RETURN_IF_ERROR(at.status());
    return std::optional<KeyMetadata>();
  }
  const auto mod = RevisionInDataKey(at.key(), prefix);
  if (!mod.has_value()) return std::optional<KeyMetadata>();
  DataRecord record;
  if (!DecodeData(at.value(), &record)) return UndecodableRecord(at.key());
  if (record.deleted) return std::optional<KeyMetadata>();
  const KeyMetadata head = record.MetadataAt(*mod);
  parts_.key_cache->CountMiss();
  parts_.key_cache->Put(key_hash, head);
  return std::optional<KeyMetadata>(head);
}

Result<std::string> PendingWrites::ValueAt(std::string_view key, Revision mod) {
  const Bits128 key_hash = HashOf(key);
  if (const auto found = written_->find(key_hash); found != written_->end()) {
    const KeyValueView& newest = events_[found->second.event_at].kv;
    if (newest.mod == mod) return std::string(newest.value);
  }
  // The cached pointer saves a search, unless the value has moved or is damaged.
  if (const auto head = parts_.key_cache->Find(key_hash);
      head.has_value() && head->mod == mod && head->pointer.file != 0) {
    ValueReader cached(parts_.engine);
    if (std::string_view value; cached.TryRead(head->pointer, &value)) return std::string(value);
  }
  const std::string at = layout::DataKey(key, mod);
  std::string bytes;
  const EngineSnapshotPtr snapshot = parts_.engine->Snapshot();  // keeps the value's file
  KEEL_ASSIGN_OR_RETURN(const bool there, parts_.engine->Get(at, &bytes, snapshot.get()));
  DataRecord record;
  if (!there || !DecodeData(bytes, &record) || record.deleted) return UndecodableRecord(at);
  ValueReader values(parts_.engine);
  KEEL_ASSIGN_OR_RETURN(const std::string_view value, ReadValue(&values, at, record));
  return std::string(value);
}

const PendingWrites::EventsByKey& PendingWrites::SortEarlierEvents() {
  for (; sorted_events_ < earlier_events().size(); ++sorted_events_)
    by_key_.insert_or_assign(events_[sorted_events_].kv.key, sorted_events_);
  return by_key_;
}

void PendingWrites::PutRecords(std::string_view key, const DataRecord& data,
                               const RevisionRecord& revision) {
  const Revision at = parts_.state->revision.Next();
  layout::SetDataKey(key, at, &key_bytes_);
  SetData(data, &value_bytes_);
  batch_.Put(key_bytes_, value_bytes_);
  changes_.Add(at, sub_, revision, &batch_);
}

Status PendingWrites::Put(const PutOp& op) {
  const Bits128 key_hash = HashOf(op.key);
  KEEL_ASSIGN_OR_RETURN(const auto old, FindHead(op.key, key_hash));
  return PutVersion({.key = op.key,
                     .value = op.value,
                     .create = old.has_value() ? old->create : parts_.state->revision.Next(),
                     .version = old.has_value() ? old->version + 1 : 1,
                     .lease = op.lease,
                     .expires_at_ms = op.expires_at_ms},
                    op.value_offset, key_hash, old);
}

Status PendingWrites::PutVersion(KeyValueView kv, size_t value_offset, const Bits128& key_hash,
                                 const std::optional<KeyMetadata>& old) {
  const std::string_view key = kv.key;
  const std::string_view value = kv.value;
  const LeaseId lease = kv.lease;
  kv.mod = parts_.state->revision.Next();
  KeyMetadata head{.mod = kv.mod,
                   .create = kv.create,
                   .version = kv.version,
                   .lease = lease,
                   .value_bytes = value.size(),
                   .expires_at_ms = kv.expires_at_ms};
  const Revision previous = old.has_value() ? old->mod : Revision();
  DataRecord data{.create = head.create,
                  .version = head.version,
                  .lease = lease,
                  .sub = sub_,
                  .expires_at_ms = kv.expires_at_ms};
  if (values_.Takes(value, key.size())) {
    const LogPlace place = value_offset == 0 ? LogPlace() : source_.place.Plus(value_offset);
    KEEL_ASSIGN_OR_RETURN(data.pointer, values_.Add(value, place));
    head.pointer = data.pointer;
  } else {
    data.value = value;
  }
  PutRecords(key, data, {.kind = EventKind::kPut, .previous = previous, .key = key});
  if (old.has_value() && old->lease != lease && !old->lease.IsNone()) {
    batch_.Delete(layout::AttachedKey(old->lease, key));
  }
  if (!lease.IsNone() && (!old.has_value() || old->lease != lease)) {
    batch_.Put(layout::AttachedKey(lease, key), {});
  }
  if (const uint64_t old_ms = old.has_value() ? old->expires_at_ms : 0;
      old_ms != kv.expires_at_ms) {
    deadlines_.Remove(key, old_ms);
    deadlines_.Add(key, kv.expires_at_ms);
  }
  const uint64_t gone_bytes = old.has_value() ? key.size() + old->value_bytes : 0;
  const uint64_t come_bytes = key.size() + value.size();
  parts_.state->live_keys += old.has_value() ? 0 : 1;
  parts_.state->live_bytes += come_bytes - gone_bytes;
  changed_bytes_ += ChangeBytes(key, old.has_value() ? old->value_bytes : 0);
  kv.key = Keep(key);
  kv.value = value_offset == 0 ? Keep(value) : source_.command.substr(value_offset, value.size());
  Record(key_hash, head, {.kind = EventKind::kPut, .kv = kv, .previous = previous});
  return Status::Ok();
}

Result<bool> PendingWrites::Delete(std::string_view key) {
  KEEL_ASSIGN_OR_RETURN(const auto old, FindHead(key));
  if (!old.has_value()) return false;
  if (const Table* const table = parts_.tables->FindIndexedOf(key)) {
    KEEL_ASSIGN_OR_RETURN(const std::string value, ValueAt(key, old->mod));
    KEEL_RETURN_IF_ERROR(DeleteEntriesOf(*table, {.key = key, .value = value}));
  }
  DeleteVersion(key, *old);
  return true;
}

Status PendingWrites::Delete(KeyCursor* cursor) {
  if (const Table* const table = parts_.tables->FindIndexedOf(cursor->key())) {
    KEEL_ASSIGN_OR_RETURN(const std::string_view value, cursor->value());
    KEEL_RETURN_IF_ERROR(DeleteEntriesOf(*table, {.key = cursor->key(), .value = value}));
  }
  DeleteVersion(cursor->key(), cursor->record().MetadataAt(cursor->mod()));
  return {};
}

Status PendingWrites::DeleteEntriesOf(const Table& table, const KeyValueView& row) {
  if (KEEL_MUTANT(kEntryOutlivesRow)) return {};
  CountPassedKeys(table.indexes.size() + row.value.size() / kRowBytesPerPassedKey);
  for (const std::string& entry : table.EntriesOf(row))
    KEEL_RETURN_IF_ERROR(Delete(entry).status());
  return {};
}

void PendingWrites::DeleteVersion(std::string_view key, const KeyMetadata& old) {
  if (!old.lease.IsNone()) batch_.Delete(layout::AttachedKey(old.lease, key));
  deadlines_.Remove(key, old.expires_at_ms);
  parts_.state->live_keys -= 1;
  parts_.state->live_bytes -= key.size() + old.value_bytes;
  changed_bytes_ += ChangeBytes(key, old.value_bytes);
  PutDeletion(key, old.mod);
}

void PendingWrites::PutDeletion(std::string_view key, Revision previous) {
  const Revision at = parts_.state->revision.Next();
  PutRecords(key, {.deleted = true, .sub = sub_},
             {.kind = EventKind::kDelete, .previous = previous, .key = key});
  Record(HashOf(key), std::nullopt,
         {.kind = EventKind::kDelete, .kv = {.key = Keep(key), .mod = at}, .previous = previous});
}

std::string_view PendingWrites::Keep(std::string_view bytes) {
  if (bytes.empty()) return {};
  kept_bytes_ += bytes.size();
  char* const copy = static_cast<char*>(arena_.allocate(bytes.size(), 1));
  return {copy, bytes.copy(copy, bytes.size())};
}

void PendingWrites::SkipTo(Revision last) {
  KEEL_CHECK(!changed() && last >= parts_.state->revision);
  if (last == parts_.state->revision) return;
  // These records count revisions one by one.
  changes_.Flush(&batch_);
  times_.Flush(parts_.state->revision, &other_records_);
  parts_.state->revision = last;
}

Status PendingWrites::Copy(const KeyValue& version) {
  if (version.version == 0) {
    KEEL_ASSIGN_OR_RETURN(const bool has_existed, Delete(version.key));
    if (!has_existed) PutDeletion(version.key, Revision());
    return {};
  }
  const Bits128 key_hash = HashOf(version.key);
  KEEL_ASSIGN_OR_RETURN(const auto old, FindHead(version.key, key_hash));
  return PutVersion(ViewOf(version), 0, key_hash, old);
}

// The cache gets the new metadata at once, while the key's bucket is in the processor's cache. This
// is safe, because reads look in written_ first until the batch is written, and after a failed
// batch the store is unusable.
void PendingWrites::Record(const Bits128& key_hash, const std::optional<KeyMetadata>& head,
                           const EventView& event) {
  AppendEffect(&effects_, event);
  if (effects_.size() > kEffectsBytesMax)
    AppendFixed64(&effects_, Checksum(std::exchange(effects_, {})));
  written_->insert_or_assign(key_hash,
                             Written{.event_at = events_.size(), .head_at = heads_.size()});
  if (head.has_value()) {
    heads_.push_back(*head);
    parts_.key_cache->Put(key_hash, *head);
  } else {
    parts_.key_cache->Erase(key_hash, event.kv.mod);
  }
  events_.push_back(event);
  ++sub_;
}

void PendingWrites::CountPassedKeys(uint64_t count) {
  passed_keys_ += count;
  if (passed_keys_ < kKeysPerLongCommandStep || parts_.counts == nullptr) return;
  passed_keys_ = 0;
  parts_.counts->apply_steps.Add();
  parts_.counts->long_command_steps.Add();
}

void PendingWrites::EndCommand() {
  if (!changed()) return;
  parts_.state->revision = parts_.state->revision.Next();
  static const Origin nobody;
  times_.Add(*parts_.state, source_.sender != nullptr ? *source_.sender : nobody);
  parts_.state->changed_bytes += std::exchange(changed_bytes_, 0);
  sub_ = 0;
}

void PendingWrites::EndWithEmptyRevision() {
  KEEL_CHECK(!changed());
  changes_.Flush(&batch_);  // its records count revisions one by one
  sub_ = 1;
  EndCommand();
}

Status PendingWrites::WriteRecords(Index applied) {
  changes_.Flush(&batch_);
  ClearWritten();
  KEEL_RETURN_IF_ERROR(values_.Write(batch_, applied));
  batch_.Clear();
  parts_.key_map->Update(events_, parts_.state->compacted);
  if (parts_.counts != nullptr) parts_.counts->apply_steps.Add();
  if (!summary_.has_value()) return {};
  summary_->Add(events_);
  ClearEvents();
  return {};
}

Status PendingWrites::WriteStep() {
  if (!summary_.has_value()) {
    summary_.emplace();
    const std::string marker = layout::NameKey(Family::kState, kUnfinishedName);
    batch_.Put(marker, {});
    other_records_.Delete(marker);
  }
  return WriteRecords(Index());
}

Status PendingWrites::Write() {
  KEEL_CHECK(!changed()) << "Write was called in the middle of a command";
  batch_.Append(other_records_);
  other_records_.Clear();
  times_.Flush(parts_.state->revision, &batch_);
  if (KEEL_MUTANT(kAppliedApart40)) KEEL_RETURN_IF_ERROR(WriteRecords(Index()));
  batch_.Put(layout::NameKey(Family::kState, kStateName), EncodeState(*parts_.state));
  return WriteRecords(parts_.state->applied);
}

void PendingWrites::ClearWritten() {
  const size_t keys = written_->size();
  written_.reset();
  written_arena_.release();
  // The next batch probably has as many keys.
  written_.emplace(std::min(keys, kArenaStartBytes / 32), &written_arena_);
  heads_.clear();
  if (heads_.capacity() > kKeptEventsMax) heads_.shrink_to_fit();
}

void PendingWrites::Clear() {
  summary_.reset();
  ClearEvents();
}

void PendingWrites::ClearEvents() {
  arena_.release();
  kept_bytes_ = 0;
  events_.clear();
  by_key_.clear();
  sorted_events_ = 0;
  if (events_.capacity() > kKeptEventsMax) events_.shrink_to_fit();
  iterator_.reset();
}

}  // namespace keel::kv
