#include "kv/read/bulk_reader.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/file_system.h"

namespace keel::kv {

namespace {

// With Linux's default settings, one request may prefetch no more than this.
constexpr size_t kBulkReadBytesMax = size_t{128} << 10;
// A sync of the log may have to wait for the prefetched reads: 8 large ones, or 64 small ones.
constexpr size_t kPrefetchedCostBytesMax = size_t{1} << 20;

size_t PrefetchCostBytes(const FileExtent& extent) {
  return std::max(extent.size_bytes, kPrefetchedCostBytesMax / 64);
}

}  // namespace

bool BulkReader::has_room() const {
  const size_t used_bytes =
      bytes_.size() + entries_.size() * sizeof(Entry) + places_.size() * sizeof(Place);
  return empty() || (next_entry_ == 0 && next_place_ == 0 && used_bytes < options_.window_bytes);
}

size_t BulkReader::held_bytes() const {
  return bytes_.capacity() + entries_.capacity() * sizeof(Entry) +
         places_.capacity() * sizeof(Place) + encoded_.capacity();
}

void BulkReader::Add(std::string_view record_key, const DataRecord& record) {
  KEEL_CHECK(has_room());
  if (empty()) {
    bytes_.clear();
    entries_.clear();
    places_.clear();
    next_entry_ = next_place_ = prefetched_end_ = 0;
  }
  SetData(record, &encoded_);
  if (record.has_pointer()) places_.push_back({record.pointer, entries_.size()});
  entries_.push_back({.offset = static_cast<uint32_t>(bytes_.size()),
                      .key_bytes = static_cast<uint32_t>(record_key.size()),
                      .record_bytes = static_cast<uint32_t>(encoded_.size()),
                      .is_verified = !record.has_pointer()});
  bytes_.append(record_key).append(encoded_);
  if (options_.keeps_values) bytes_.append(record.pointer.size_bytes, '\0');
}

// A gap is shorter than a page, so the disk reads no page that has none of the values.
FileExtent BulkReader::JoinPlaces(size_t* place) const {
  const ValuePointer& first = places_[*place].pointer;
  FileExtent extent{.file = first.file, .offset = first.offset, .size_bytes = first.size_bytes};
  while (++*place < places_.size()) {
    const ValuePointer& next = places_[*place].pointer;
    const uint64_t begin = next.offset - first.offset;
    if (next.file != first.file || begin >= extent.size_bytes + kFilePageBytes) break;
    if (begin + next.size_bytes > kBulkReadBytesMax) break;
    extent.size_bytes = std::max<size_t>(extent.size_bytes, begin + next.size_bytes);
  }
  return extent;
}

void BulkReader::Prefetch(ValueReader* values) {
  while (prefetched_end_ < places_.size() && prefetched_cost_bytes_ < kPrefetchedCostBytesMax) {
    const FileExtent extent = JoinPlaces(&prefetched_end_);
    values->Prefetch(extent);
    prefetched_cost_bytes_ += PrefetchCostBytes(extent);
  }
}

BulkReader::ReadSize BulkReader::Read(ValueReader* values) {
  if (next_place_ == 0) {
    std::ranges::sort(places_, {}, [](const Place& place) {
      return std::pair(place.pointer.file, place.pointer.offset);
    });
  }
  Prefetch(values);
  const size_t first = next_place_;
  const FileExtent extent = JoinPlaces(&next_place_);
  prefetched_cost_bytes_ -= PrefetchCostBytes(extent);
  const bool is_loaded = values->Load(extent).ok();
  ReadSize size{.total_bytes = extent.size_bytes};
  for (size_t place = first; place < next_place_; ++place) {
    const ValuePointer& pointer = places_[place].pointer;
    Entry& entry = entries_[places_[place].entry];
    std::string_view value;
    entry.is_verified = is_loaded && values->Find(pointer, &value);
    if (options_.keeps_values) std::ranges::copy(value, bytes_.data() + entry.value_offset());
    size.value_bytes += pointer.size_bytes;
  }
  return size;
}

std::string_view BulkReader::next_key() const {
  const Entry& entry = entries_[next_entry_];
  return std::string_view(bytes_).substr(entry.offset, entry.key_bytes);
}

BulkReader::Record BulkReader::Take(ValueReader* values) {
  while (has_reads()) Read(values);
  Record record{.key = next_key()};
  const Entry& entry = entries_[next_entry_++];
  const std::string_view bytes = bytes_;
  KEEL_CHECK(
      DecodeData(bytes.substr(entry.offset + entry.key_bytes, entry.record_bytes), &record.data));
  record.is_verified = entry.is_verified;
  record.verified_value = record.data.has_pointer() && options_.keeps_values
                              ? bytes.substr(entry.value_offset(), record.data.pointer.size_bytes)
                              : record.data.value;
  return record;
}

}  // namespace keel::kv
