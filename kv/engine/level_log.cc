#include "kv/engine/level_log.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"

namespace keel::kv {

namespace {

constexpr size_t kBlockBytes = 32 * 1024;
constexpr size_t kHeaderBytes = 7;
enum FragmentType : uint8_t { kZero = 0, kFull = 1, kFirst = 2, kMiddle = 3, kLast = 4 };

// Computes the checksum as LevelDB stores it. It is masked, because a CRC over data that contains
// CRCs is weak.
uint32_t MaskedCrc32c(std::string_view bytes) {
  const uint32_t crc = Crc32c(bytes);
  return ((crc >> 15) | (crc << 17)) + 0xa282ead8u;
}

void SetLength(size_t length, char* header) {
  header[4] = static_cast<char>(length);
  header[5] = static_cast<char>(length >> 8);
}

class FragmentReader {
 public:
  explicit FragmentReader(std::string_view file) : file_(file) {}

  // Skips the zeros at the end of a block, which is too small there for a header. Returns whether
  // the file has more bytes.
  bool SkipPadding() {
    const size_t left = kBlockBytes - offset_ % kBlockBytes;
    if (left < kHeaderBytes) offset_ += left;
    return offset_ < file_.size();
  }
  // Reads the next fragment, and returns the error, or null on success.
  const char* Next() {
    const std::string_view rest = file_.substr(offset_);
    if (rest.size() < kHeaderBytes) return "a header is incomplete";
    const size_t size_bytes =
        kHeaderBytes + static_cast<uint8_t>(rest[4]) + (size_t{static_cast<uint8_t>(rest[5])} << 8);
    bytes_ = rest.substr(0, size_bytes);
    if (type() == kZero || type() > kLast) return "no fragment begins here";
    if (rest.size() < size_bytes) return "a fragment is incomplete";
    if (offset_ % kBlockBytes + size_bytes > kBlockBytes)
      return "a fragment reaches beyond its block";
    if (MaskedCrc32c(bytes_.substr(6)) != DecodeFixed32(bytes_.data())) {
      return "a checksum does not match";
    }
    offset_ += size_bytes;
    return nullptr;
  }

  // The last fragment, and its end in the file.
  [[nodiscard]] std::string_view bytes() const { return bytes_; }
  [[nodiscard]] uint8_t type() const { return static_cast<uint8_t>(bytes_[6]); }
  [[nodiscard]] size_t offset() const { return offset_; }

 private:
  const std::string_view file_;
  size_t offset_ = 0;
  std::string_view bytes_;
};

// The fields of a record of the MANIFEST.
enum EditTag : uint8_t {
  kComparatorTag = 1,
  kLogNumberTag = 2,
  kNextFileTag = 3,
  kLastSequenceTag = 4,
  kCompactPointerTag = 5,  // level, key
  kDeletedSSTableTag = 6,  // level, number
  kNewSSTableTag = 7,      // level, number, size, first key, last key
  kPreviousLogTag = 9,
};

void RemoveSSTable(uint64_t number, Manifest* manifest) {
  const auto removed = manifest->sstables.extract(number);
  if (!removed.empty()) manifest->needed_bytes -= removed.mapped().field.size();
}

bool ReadEditField(ByteReader* reader, Manifest* manifest) {
  const std::string_view from = reader->rest();
  uint64_t tag = 0;
  uint64_t level = 0;
  uint64_t number = 0;
  uint64_t size_bytes = 0;
  std::string_view text;
  if (!reader->ReadVarint64(&tag)) return false;
  switch (tag) {
    case kComparatorTag:
      if (!reader->ReadLengthPrefixed(&text)) return false;
      manifest->comparator = text;
      return true;
    case kLogNumberTag:
      return reader->ReadVarint64(&manifest->log_number);
    case kNextFileTag:
      return reader->ReadVarint64(&manifest->next_file_number);
    case kLastSequenceTag:
      return reader->ReadVarint64(&manifest->last_sequence);
    case kPreviousLogTag:
      return reader->ReadVarint64(&manifest->previous_log_number);
    case kCompactPointerTag:
      return reader->ReadVarint64(&level) && reader->ReadLengthPrefixed(&text);
    case kDeletedSSTableTag:
      if (!reader->ReadVarint64(&level) || !reader->ReadVarint64(&number)) return false;
      RemoveSSTable(number, manifest);
      manifest->last_removed = number;
      return true;
    case kNewSSTableTag:
      if (!reader->ReadVarint64(&level) || !reader->ReadVarint64(&number) ||
          !reader->ReadVarint64(&size_bytes) || !reader->ReadLengthPrefixed(&text) ||
          !reader->ReadLengthPrefixed(&text)) {
        return false;
      }
      RemoveSSTable(number, manifest);
      text = from.substr(0, from.size() - reader->rest().size());
      manifest->sstables[number] = {.size_bytes = size_bytes,
                                    .field = std::string(text),
                                    .is_moved = number == manifest->last_removed};
      manifest->needed_bytes += text.size();
      return true;
    default:
      return false;
  }
}

}  // namespace

LevelLogScan ScanLevelLog(std::string_view file, size_t record_bytes_max) {
  LevelLogScan scan;
  std::string record;
  bool inside = false;
  for (FragmentReader fragment(file); fragment.SkipPadding();) {
    if (const char* wrong = fragment.Next(); wrong != nullptr) {
      scan.error_text = wrong;
      return scan;
    }
    const bool begins = fragment.type() == kFull || fragment.type() == kFirst;
    if (begins == inside) {
      scan.error_text = "fragments out of order";
      return scan;
    }
    if (begins) record.clear();
    record.append(fragment.bytes().substr(kHeaderBytes, record_bytes_max - record.size()));
    inside = fragment.type() == kFirst || fragment.type() == kMiddle;
    if (inside) continue;
    scan.records.push_back(record);
    scan.good_bytes = fragment.offset();
  }
  if (inside) scan.error_text = "a record is incomplete";
  // The zeros at the end of a block are not damage.
  if (!inside) scan.good_bytes = file.size();
  return scan;
}

std::string FrameLevelRecord(std::string_view record, uint64_t file_bytes) {
  std::string bytes;
  for (bool is_first = true; is_first || !record.empty(); is_first = false) {
    size_t left = kBlockBytes - (file_bytes + bytes.size()) % kBlockBytes;
    if (left < kHeaderBytes) bytes.append(std::exchange(left, kBlockBytes), '\0');
    const size_t length = std::min(record.size(), left - kHeaderBytes);
    const bool is_last = length == record.size();
    const size_t at = bytes.size();
    bytes.append(kHeaderBytes - 1, '\0');
    bytes += static_cast<char>(is_first ? (is_last ? kFull : kFirst) : (is_last ? kLast : kMiddle));
    bytes += record.substr(0, length);
    record.remove_prefix(length);
    SetLength(length, &bytes[at]);
    EncodeFixed32(&bytes[at], MaskedCrc32c(std::string_view(bytes).substr(at + kHeaderBytes - 1)));
  }
  return bytes;
}

bool BeginsLevelRecord(std::string_view header) {
  KEEL_CHECK(header.size() == kHeaderBytes) << "a fragment has no header";
  return header.back() == kFull || header.back() == kFirst;
}

// Apply has checked the field.
Manifest::SSTable::Place Manifest::SSTable::DecodePlace() const {
  constexpr size_t kSequenceBytes = 8;  // LevelDB appends them to each key
  Place place;
  ByteReader reader(field);
  uint64_t skipped = 0;
  for (uint64_t* number : {&skipped, &place.level, &skipped, &skipped}) reader.ReadVarint64(number);
  for (std::string_view* key : {&place.first_key, &place.last_key}) {
    reader.ReadLengthPrefixed(key);
    key->remove_suffix(std::min(key->size(), kSequenceBytes));
  }
  return place;
}

// LevelDB encodes the deleted SSTables first, so an SSTable that moves to another level stays.
bool Manifest::Apply(std::string_view record) {
  for (ByteReader reader(record); !reader.AtEnd();) {
    if (!ReadEditField(&reader, this)) return false;
  }
  return true;
}

std::string Manifest::Encode() const {
  std::string record;
  AppendVarint64(&record, kComparatorTag);
  AppendLengthPrefixed(&record, comparator);
  for (const auto& [tag, number] :
       {std::pair(kLogNumberTag, log_number), std::pair(kPreviousLogTag, previous_log_number),
        std::pair(kNextFileTag, next_file_number), std::pair(kLastSequenceTag, last_sequence)}) {
    AppendVarint64(&record, tag);
    AppendVarint64(&record, number);
  }
  for (const auto& [number, sstable] : sstables) record += sstable.field;
  return record;
}

std::string SSTableName(uint64_t number) {
  constexpr size_t kDigitsMin = 6;
  const std::string digits = std::to_string(number);
  return std::string(kDigitsMin - std::min(kDigitsMin, digits.size()), '0') + digits + ".ldb";
}

}  // namespace keel::kv
