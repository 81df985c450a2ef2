#include "kv/read/key_history.h"

#include <algorithm>
#include <utility>

#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

// The most entries of the index that one step reads.
constexpr size_t kWindowEntriesMax = 4096;
constexpr size_t kHistoryPageBytes = size_t{1} << 20;
// Values that are cut must be read whole.
constexpr size_t kHistoryReadBytes = size_t{32} << 20;
constexpr size_t kRecordWorkBytes = 128;
constexpr size_t kEntryWorkBytes = 16;

}  // namespace

ChangePageReader::ChangePageReader(const ReadView& view, Options options)
    : options_(std::move(options)),
      iterator_(view.Iterate(/*fill_cache=*/false)),
      records_end_(layout::DataEnd(options_.keys)),
      values_(view.engine()),
      searched_(options_.start) {
  if (searched_.revision <= options_.after) phase_ = Phase::kDone;
}

Result<size_t> ChangePageReader::Step() {
  if (phase_ == Phase::kSearchKeys) return SearchNextKey();
  return phase_ == Phase::kSearchIndex ? SearchNextWindow() : LoadNextChange();
}

std::optional<ChangePosition> ChangePageReader::next() const {
  const ChangePosition next =
      found_.empty() ? searched_ : std::min(found_.begin()->first, searched_);
  return next.revision > options_.after ? std::optional(next) : std::nullopt;
}

void ChangePageReader::AddFound(ChangePosition at, std::string_view key) {
  if (at < options_.start || (IsFull() && !(at < found_.rbegin()->first))) return;
  if (found_.try_emplace(at, key).second) held_bytes_ += key.size();
  if (found_.size() > options_.changes_max + 1) {
    held_bytes_ -= found_.extract(std::prev(found_.end())).mapped().size();
  }
}

Result<size_t> ChangePageReader::SearchNextKey() {
  if (records_ == 0) iterator_->Seek(layout::DataPrefix(options_.keys.begin));
  KEEL_RETURN_IF_ERROR(iterator_->status());
  if (!iterator_->Valid() || iterator_->key() >= records_end_) {
    searched_ = {.revision = options_.after};
    phase_ = Phase::kLoad;
    return size_t{0};
  }
  if (records_ >= options_.records_max) {
    phase_ = Phase::kSearchIndex;
    return size_t{0};
  }
  std::string key;
  Revision newest;
  if (!ParseDataKey(iterator_->key(), &key, &newest)) return UndecodableRecord(iterator_->key());
  const std::string prefix = layout::DataPrefix(key);
  const size_t records_before = records_++;
  std::optional<Revision> at = SeekVersion(iterator_.get(), prefix, options_.start.revision);
  while (at.has_value() && *at > options_.after &&
         !(IsFull() && *at < found_.rbegin()->first.revision)) {
    DataRecord record;
    if (!DecodeData(iterator_->value(), &record)) return UndecodableRecord(iterator_->key());
    AddFound({*at, record.sub}, key);
    ++records_;
    at = SeekVersion(iterator_.get(), prefix, at->Prev());
  }
  // No version has revision 0, so this skips the rest of the key.
  if (SeekVersion(iterator_.get(), prefix, Revision()).has_value()) {
    return UndecodableRecord(iterator_->key());
  }
  return (records_ - records_before) * (kRecordWorkBytes + key.size());
}

// The engine iterates only forwards, so the search goes back in windows of revisions. If a window
// has too many entries, the next step tries a smaller one, down to a part of one revision.
Result<size_t> ChangePageReader::SearchNextWindow() {
  const Revision last = searched_.revision;
  const uint64_t revisions = std::min(window_revisions_, last - options_.after);
  const Revision first(last.value() - revisions + 1);
  ChangeIterator entries(iterator_.get(), first);
  if (first == last) iterator_->Seek(layout::RevisionKey(last, searched_.sub));
  size_t count = 0;
  std::optional<ChangePosition> unread;
  while (!unread.has_value() && entries.Next() && entries->revision() <= last) {
    const ChangePosition at{entries->revision(), entries->sub()};
    if (++count > kWindowEntriesMax) {
      unread = at;
    } else if (options_.keys.Contains(entries->change().key)) {
      AddFound(at, entries->change().key);
    }
  }
  KEEL_RETURN_IF_ERROR(entries.status());
  index_entries_ += count + 1;
  if (unread.has_value() && first != last) {
    window_revisions_ = std::max<uint64_t>(revisions / 8, 1);
    return count * kEntryWorkBytes;
  }
  searched_ = unread.value_or(ChangePosition{.revision = first.Prev()});
  if (count < kWindowEntriesMax / 2) window_revisions_ = 2 * revisions;
  if (searched_.revision <= options_.after || index_entries_ >= options_.index_entries_max ||
      (IsFull() && found_.rbegin()->first < searched_)) {
    phase_ = Phase::kLoad;
  }
  return count * kEntryWorkBytes;
}

Result<std::optional<PastChange::Version>> ChangePageReader::LoadVersion(std::string_view prefix) {
  KEEL_RETURN_IF_ERROR(iterator_->status());
  std::optional<PastChange::Version> version;
  const auto mod = iterator_->Valid() ? RevisionInDataKey(iterator_->key(), prefix) : std::nullopt;
  if (!mod.has_value()) return version;
  DataRecord record;
  if (!DecodeData(iterator_->value(), &record)) return UndecodableRecord(iterator_->key());
  if (record.deleted) return version;
  version = {.kv = MetadataOf("", record.MetadataAt(*mod)), .value_bytes = record.value_bytes()};
  if (options_.value_bytes_max == 0) return version;
  KEEL_ASSIGN_OR_RETURN(const std::string_view value,
                        ReadValue(&values_, iterator_->key(), record));
  version->kv.value = value.substr(0, options_.value_bytes_max);
  read_bytes_ += value.size();
  page_bytes_ += version->kv.value.size();
  held_bytes_ += version->kv.value.size();
  return version;
}

Result<size_t> ChangePageReader::LoadNextChange() {
  if (found_.empty() || !(found_.begin()->first < searched_) ||
      changes_.size() >= options_.changes_max || page_bytes_ > kHistoryPageBytes ||
      read_bytes_ > kHistoryReadBytes) {
    phase_ = Phase::kDone;
    return size_t{0};
  }
  auto found = found_.extract(found_.begin());
  PastChange change{.key = std::move(found.mapped()), .revision = found.key().revision};
  const size_t read_before = read_bytes_;
  const std::string prefix = layout::DataPrefix(change.key);
  const std::string record_key = layout::DataKey(change.key, change.revision);
  iterator_->Seek(record_key);
  KEEL_RETURN_IF_ERROR(iterator_->status());
  if (!iterator_->Valid() || iterator_->key() != record_key) return UndecodableRecord(record_key);
  KEEL_ASSIGN_OR_RETURN(change.after, LoadVersion(prefix));
  iterator_->Next();
  KEEL_ASSIGN_OR_RETURN(change.before, LoadVersion(prefix));
  if (!changes_.empty() && changes_.back().revision == change.revision) {
    change.origin = changes_.back().origin;
  } else {
    KEEL_ASSIGN_OR_RETURN(const auto origin, RevisionTimes::Find(iterator_.get(), change.revision));
    change.origin = origin.value_or(RevisionOrigin());
  }
  page_bytes_ += change.key.size();
  changes_.push_back(std::move(change));
  return read_bytes_ - read_before + 8 * kRecordWorkBytes;
}

Result<Revision> FindRevisionAt(const ReadView& view, Revision oldest, uint64_t time_ms) {
  // Times never go back. A revision without a time counts as older than all others.
  Revision earlier = oldest.Prev();
  Revision later = view.revision().Next();
  bool is_known = false;
  while (later - earlier > 1) {
    const Revision middle = earlier + (later - earlier) / 2;
    KEEL_ASSIGN_OR_RETURN(const std::optional<RevisionOrigin> origin, view.OriginOf(middle));
    if (origin.has_value() && origin->time_ms > time_ms) {
      later = middle;
    } else {
      earlier = middle;
      is_known = origin.has_value() || middle == Revision(1);
    }
  }
  return is_known ? earlier : Revision();
}

}  // namespace keel::kv
