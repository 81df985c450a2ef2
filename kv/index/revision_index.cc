#include "kv/index/revision_index.h"

#include <algorithm>
#include <utility>

namespace keel::kv {

namespace {

// The first byte of a packed record. That of a single change is its kind, 0 or 1.
constexpr char kPacked = 2;
constexpr size_t kPackedBytes = 4096;
// The flags of a packed change.
constexpr uint8_t kIsDelete = 1;
constexpr uint8_t kBeginsRevision = 2;

}  // namespace

void ChangePacker::Add(Revision revision, uint32_t sub, const RevisionRecord& change,
                       WriteBatch* batch) {
  const bool is_first = record_.empty();
  if (is_first) {
    record_.push_back(kPacked);
    AppendVarint64(&record_, revision.value());
    AppendVarint32(&record_, sub);
    key_.clear();
  }
  const auto shared_bytes =
      static_cast<size_t>(std::ranges::mismatch(key_, change.key).in1 - key_.begin());
  char head[1 + 3 * kVarint64BytesMax];
  head[0] = static_cast<char>((change.kind == EventKind::kDelete ? kIsDelete : 0) |
                              (sub == 0 && !is_first ? kBeginsRevision : 0));
  char* end = EncodeVarint64(head + 1, change.previous.IsNone() ? 0 : revision - change.previous);
  end = EncodeVarint64(end, shared_bytes);
  end = EncodeVarint64(end, change.key.size() - shared_bytes);
  record_.append(head, static_cast<size_t>(end - head)).append(change.key.substr(shared_bytes));
  revision_ = revision;
  sub_ = sub;
  key_ = change.key;
  if (record_.size() >= kPackedBytes) Flush(batch);
}

void ChangePacker::Flush(WriteBatch* batch) {
  if (record_.empty()) return;
  batch->Put(layout::RevisionKey(revision_, sub_), record_);
  record_.clear();
}

void ChangeUnpacker::Reset(std::string_view record_key, std::string_view record) {
  is_single_ = !record.starts_with(kPacked);
  is_first_ = true;
  key_.clear();
  if (is_single_) {
    reader_ = ByteReader(std::string_view());
    has_failed_ =
        !ParseRevisionKey(record_key, &revision_, &sub_) || !DecodeRevision(record, &change_);
    return;
  }
  reader_ = ByteReader(record.substr(1));
  uint64_t revision = 0;
  has_failed_ = !reader_.ReadVarint64(&revision) || !reader_.ReadVarint32(&sub_);
  revision_ = Revision(revision);
}

bool ChangeUnpacker::Next() {
  if (has_failed_ || is_at_end()) return false;
  if (std::exchange(is_single_, false)) return true;
  uint8_t flags = 0;
  uint64_t distance = 0;
  uint64_t shared_bytes = 0;
  std::string_view rest;
  reader_.ReadByte(&flags);
  reader_.ReadVarint64(&distance);
  reader_.ReadVarint64(&shared_bytes);
  has_failed_ = !reader_.ReadLengthPrefixed(&rest) || shared_bytes > key_.size();
  if (has_failed_) return false;
  if ((flags & kBeginsRevision) != 0) {
    revision_ = revision_.Next();
    sub_ = 0;
  } else if (!is_first_) {
    ++sub_;
  }
  is_first_ = false;
  key_.resize(shared_bytes);
  key_.append(rest);
  change_ = {.kind = (flags & kIsDelete) != 0 ? EventKind::kDelete : EventKind::kPut,
             .previous = Revision(distance == 0 ? 0 : revision_.value() - distance),
             .key = key_};
  return true;
}

ChangeIterator::ChangeIterator(EngineIterator* iterator, Revision from)
    : iterator_(iterator), family_(layout::Prefix(Family::kRevisions)), from_(from) {
  iterator_->Seek(layout::RevisionKey(from, 0));
}

bool ChangeIterator::Next() {
  while (true) {
    while (record_.Next()) {
      if (record_.revision() >= from_) return true;
    }
    if (!record_.is_at_end()) return false;
    if (has_record_) iterator_->Next();
    has_record_ = iterator_->Valid() && iterator_->key().starts_with(family_);
    if (!has_record_) return false;
    record_.Reset(iterator_->key(), iterator_->value());
  }
}

Status ChangeIterator::status() const {
  return record_.has_failed() ? UndecodableRecord(iterator_->key()) : iterator_->status();
}

}  // namespace keel::kv
