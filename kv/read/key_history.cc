#include "kv/read/key_history.h"

#include <algorithm>
#include <utility>

#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

// One step may read as many entries of the index as all earlier ones, within these bounds. The
// first steps are small so that the other search soon gets its turn, and none delays other reads.
constexpr size_t kWindowEntriesMin = 64;
constexpr size_t kWindowEntriesMax = 4096;
// A page ends after this many bytes, so that large values do not make a huge reply.
constexpr size_t kHistoryPageBytes = size_t{1} << 20;
// A value that is cut must still be read whole, so the bytes that are read have their own limit.
constexpr size_t kHistoryReadBytes = size_t{32} << 20;
// Step() reports its work in bytes, like all scans. A record needs a search, and an entry a step.
constexpr size_t kRecordWorkBytes = 128;
constexpr size_t kEntryWorkBytes = 16;

Result<HistoryStart> ReadStateAt(const ReadView& view, Revision revision) {
  KEEL_ASSIGN_OR_RETURN(const std::optional<RevisionOrigin> origin, view.OriginOf(revision));
  return HistoryStart{revision, origin.has_value() ? origin->time_ms : 0};
}

}  // namespace

Result<HistoryExtent> HistoryExtent::Of(const ReadView& view, const KeyRange& keys) {
  KEEL_ASSIGN_OR_RETURN(const KeepRules rules, KeepRules::Load(view.engine(), view.snapshot()));
  const KeepRule* const rule = rules.FindCovering(keys);
  HistoryExtent extent;
  if (rule == nullptr) {
    KEEL_ASSIGN_OR_RETURN(extent.start, ReadStateAt(view, std::max(view.compacted(), Revision(1))));
    return extent;
  }
  KEEL_ASSIGN_OR_RETURN(const KeptQueues queues, LoadKeptQueues(view.engine(), view.snapshot()));
  extent.start = StartOf(*rule, queues);
  extent.queue = rule->queue;
  KEEL_ASSIGN_OR_RETURN(extent.queued, ReadCompactorCursor(view.engine(), view.snapshot()));
  return extent;
}

ChangePageReader::ChangePageReader(const ReadView& view, Options options)
    : options_(std::move(options)),
      iterator_(view.Iterate(/*fill_cache=*/false)),
      index_iterator_(view.Iterate(/*fill_cache=*/false)),
      bounds_(RecordsOf(options_.keys)),
      jumps_(&view.dead_ranges(), &bounds_, options_.after, Direction::kForward),
      values_(view.engine()),
      searched_(options_.start) {
  if (searched_.revision <= options_.after) phase_ = Phase::kDone;
}

Result<size_t> ChangePageReader::Step() {
  if (phase_ == Phase::kLoad) return LoadNextChange();
  // Every page must advance, or the list would never end.
  const bool may_search_index =
      index_entries_ < options_.index_entries_max || !(options_.start < searched_);
  // The search that has done less goes next. For one key, the index is never the cheaper one.
  const bool prefers_keys = options_.keys.IsSingle() || records_ < index_entries_;
  if (records_ < options_.records_max && (prefers_keys || !may_search_index))
    return SearchNextKey();
  if (may_search_index) return SearchNextWindow();
  phase_ = Phase::kLoad;
  return size_t{0};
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

bool ChangePageReader::MoveToNextKey() {
  if (records_ != 0 && options_.keys.IsSingle()) return false;
  if (const std::string* const target = jumps_.FindJump(prefix_)) {
    if (*target >= bounds_.before) return false;
    iterator_->Seek(*target);
  } else if (records_ == 0) {
    iterator_->Seek(prefix_);
  } else {
    // No version has revision 0, so this skips the rest of the key.
    (void)SeekVersion(iterator_.get(), prefix_, Revision());
  }
  return iterator_->Valid() && iterator_->key() < bounds_.before;
}

Result<size_t> ChangePageReader::SearchNextKey() {
  if (!MoveToNextKey()) {
    KEEL_RETURN_IF_ERROR(iterator_->status());
    searched_ = {.revision = options_.after};
    phase_ = Phase::kLoad;
    return size_t{0};
  }
  std::string key;
  Revision newest;
  if (!ParseDataKey(iterator_->key(), &key, &newest) || newest.IsNone())
    return UndecodableRecord(iterator_->key());
  prefix_ = layout::DataPrefix(key);
  const size_t records_before = records_++;
  std::optional<Revision> at = SeekVersion(iterator_.get(), prefix_, options_.start.revision);
  // Versions come newest first, so after one that is too old for the page, all are.
  while (at.has_value() && *at > options_.after &&
         !(IsFull() && *at < found_.rbegin()->first.revision)) {
    DataRecord record;
    if (!DecodeData(iterator_->value(), &record)) return UndecodableRecord(iterator_->key());
    AddFound({*at, record.sub}, key);
    ++records_;
    at = SeekVersion(iterator_.get(), prefix_, at->Prev());
  }
  KEEL_RETURN_IF_ERROR(iterator_->status());
  return (records_ - records_before) * (kRecordWorkBytes + key.size());
}

// The index can only be read forwards, so the search goes back in windows of revisions. A revision
// has from one to millions of changes, so the window adapts: it doubles while it has few entries.
// If it has too many, its newest ones are unread, so the next step tries a smaller one, down to a
// part of one revision.
Result<size_t> ChangePageReader::SearchNextWindow() {
  const Revision last = searched_.revision;
  // The compactor has moved older changes into the queue. No window lies in both places.
  const bool is_queued = last <= options_.extent.queued;
  const Revision after =
      is_queued ? options_.after : std::max(options_.after, options_.extent.queued);
  const uint64_t revisions = std::min(window_revisions_, last - after);
  const Revision first(last.value() - revisions + 1);
  const uint32_t first_sub = first == last ? searched_.sub : 0;
  const size_t count_max = std::clamp(index_entries_, kWindowEntriesMin, kWindowEntriesMax);
  size_t count = 0;
  std::optional<ChangePosition> unread;
  const auto consider = [&](ChangePosition at, std::string_view key) {
    if (++count > count_max) {
      unread = at;
    } else if (options_.keys.Contains(key)) {
      AddFound(at, key);
    }
  };
  if (is_queued) {
    KeptIterator entries(index_iterator_.get(), {options_.extent.queue, first}, first_sub);
    while (!unread.has_value() && entries.Next() && entries.revision() <= last) {
      if (!entries.is_origin()) consider({entries.revision(), entries.sub()}, entries.change().key);
    }
    KEEL_RETURN_IF_ERROR(entries.status());
  } else {
    ChangeIterator entries(index_iterator_.get(), first);
    if (first == last) index_iterator_->Seek(layout::RevisionKey(last, first_sub));
    while (!unread.has_value() && entries.Next() && entries->revision() <= last) {
      consider({entries->revision(), entries->sub()}, entries->change().key);
    }
    KEEL_RETURN_IF_ERROR(entries.status());
  }
  index_entries_ += count + 1;
  if (unread.has_value() && first != last) {
    window_revisions_ = std::max<uint64_t>(revisions / 8, 1);
    return count * kEntryWorkBytes;
  }
  searched_ = unread.value_or(ChangePosition{.revision = first.Prev()});
  if (count < count_max / 2) window_revisions_ = 2 * revisions;
  if (searched_.revision <= options_.after || (IsFull() && found_.rbegin()->first < searched_)) {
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

Result<RevisionOrigin> ChangePageReader::LoadOrigin(Revision revision) {
  if (revision > options_.extent.queued) {
    KEEL_ASSIGN_OR_RETURN(const auto origin, RevisionTimes::Find(iterator_.get(), revision));
    return origin.value_or(RevisionOrigin());
  }
  KeptIterator records(iterator_.get(), {options_.extent.queue, revision});
  if (records.Next() && records.revision() == revision) return records.origin();
  KEEL_RETURN_IF_ERROR(records.status());
  return DataLoss("the kept history lacks revision " + std::to_string(revision.value()));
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
    KEEL_ASSIGN_OR_RETURN(change.origin, LoadOrigin(change.revision));
  }
  page_bytes_ += change.key.size() + change.origin.note.size();
  changes_.push_back(std::move(change));
  return read_bytes_ - read_before + 8 * kRecordWorkBytes;
}

Result<Revision> FindRevisionAt(const ReadView& view, Revision oldest, uint64_t time_ms,
                                const TimeSpan<Revision>& span) {
  // A revision without a time counts as older than all others.
  Revision earlier = oldest.Prev();
  Revision later = view.revision().Next();
  bool is_known = false;
  while (later - earlier > 1) {
    const Revision middle = earlier + (later - earlier) / 2;
    KEEL_ASSIGN_OR_RETURN(const std::optional<RevisionOrigin> origin, view.OriginOf(middle));
    if (origin.has_value() && !span.Includes(middle, origin->time_ms, time_ms)) {
      later = middle;
    } else {
      earlier = middle;
      is_known = origin.has_value() || middle == Revision(1);
    }
  }
  return is_known ? earlier : Revision();
}

Result<HistoryStart> FindStateAt(const ReadView& view, const HistoryExtent& extent,
                                 uint64_t time_ms, const TimeSpan<Revision>& span) {
  const Revision oldest = std::max(extent.start.revision, extent.queued);
  KEEL_ASSIGN_OR_RETURN(const Revision recent, FindRevisionAt(view, oldest, time_ms, span));
  if (!recent.IsNone()) return ReadStateAt(view, recent);
  if (extent.queue == 0) return HistoryStart();
  // The queue has only the revisions that changed its prefix, so each probe finds the next of
  // those.
  const auto iterator = view.Iterate(/*fill_cache=*/false);
  HistoryStart earlier = extent.start;
  for (Revision later = extent.queued.Next(); later > earlier.revision.Next();) {
    const Revision middle = earlier.revision + (later - earlier.revision) / 2;
    KeptIterator records(iterator.get(), {extent.queue, middle});
    if (records.Next() && span.Includes(records.revision(), records.origin().time_ms, time_ms)) {
      earlier = {records.revision(), records.origin().time_ms};
    } else {
      later = middle;
    }
    KEEL_RETURN_IF_ERROR(records.status());
  }
  const bool is_known = earlier.time_ms != 0 || earlier.revision == Revision(1);
  return is_known && span.Includes(earlier.revision, earlier.time_ms, time_ms) ? earlier
                                                                               : HistoryStart();
}

}  // namespace keel::kv
