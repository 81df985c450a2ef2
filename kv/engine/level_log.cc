#include "kv/engine/level_log.h"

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

struct Fragment {
  uint8_t type = kZero;
  std::string_view payload;
};

// Reads the fragment at `at`, and returns the error, or null on success.
const char* ReadFragment(std::string_view file, size_t at, Fragment* fragment) {
  if (file.size() - at < kHeaderBytes) return "a header is incomplete";
  const char* header = file.data() + at;
  const size_t length = static_cast<unsigned char>(header[4]) +
                        (static_cast<size_t>(static_cast<unsigned char>(header[5])) << 8);
  fragment->type = static_cast<uint8_t>(header[6]);
  if (fragment->type == kZero || fragment->type > kLast) return "no fragment begins here";
  if (at % kBlockBytes + kHeaderBytes + length > kBlockBytes)
    return "a fragment reaches beyond its block";
  if (file.size() - at - kHeaderBytes < length) return "a fragment is incomplete";
  if (MaskedCrc32c(file.substr(at + 6, 1 + length)) != DecodeFixed32(header)) {
    return "a checksum does not match";
  }
  fragment->payload = file.substr(at + kHeaderBytes, length);
  return nullptr;
}

bool ReadFileNumbers(ByteReader* reader, uint64_t tag) {
  uint64_t number = 0;
  std::string_view key;
  switch (tag) {
    case 5:  // compact pointer: level, key
      return reader->ReadVarint64(&number) && reader->ReadLengthPrefixed(&key);
    case 6:  // deleted file: level, number
      return reader->ReadVarint64(&number) && reader->ReadVarint64(&number);
    case 7:  // new file: level, number, size, smallest, largest
      return reader->ReadVarint64(&number) && reader->ReadVarint64(&number) &&
             reader->ReadVarint64(&number) && reader->ReadLengthPrefixed(&key) &&
             reader->ReadLengthPrefixed(&key);
    default:
      return false;
  }
}

bool ReadEdit(std::string_view record, ManifestLogs* logs) {
  ByteReader reader(record);
  while (!reader.AtEnd()) {
    uint64_t tag = 0;
    uint64_t ignored = 0;
    std::string_view name;
    if (!reader.ReadVarint64(&tag)) return false;
    bool read = false;
    switch (tag) {
      case 1:  // comparator
        read = reader.ReadLengthPrefixed(&name);
        break;
      case 2:
        read = reader.ReadVarint64(&logs->log_number);
        break;
      case 3:  // next file number
        read = reader.ReadVarint64(&ignored);
        break;
      case 4:
        read = reader.ReadVarint64(&logs->last_sequence);
        break;
      case 9:
        read = reader.ReadVarint64(&logs->previous_log_number);
        break;
      default:
        read = ReadFileNumbers(&reader, tag);
    }
    if (!read) return false;
  }
  return true;
}

}  // namespace

LevelLogScan ScanLevelLog(std::string_view file, size_t record_bytes_max) {
  LevelLogScan scan;
  std::string record;
  bool inside = false;
  size_t at = 0;
  while (at < file.size()) {
    const size_t left = kBlockBytes - at % kBlockBytes;
    if (left < kHeaderBytes) {
      at += left;  // too small for a header, so filled with zeros
      continue;
    }
    Fragment fragment;
    if (const char* wrong = ReadFragment(file, at, &fragment); wrong != nullptr) {
      scan.error_text = wrong;
      return scan;
    }
    const bool begins = fragment.type == kFull || fragment.type == kFirst;
    if (begins == inside) {
      scan.error_text = "fragments out of order";
      return scan;
    }
    if (begins) record.clear();
    record.append(fragment.payload.substr(0, record_bytes_max - record.size()));
    at += kHeaderBytes + fragment.payload.size();
    inside = fragment.type == kFirst || fragment.type == kMiddle;
    if (inside) continue;
    scan.records.push_back(record);
    scan.good_bytes = at;
  }
  if (inside) scan.error_text = "a record is incomplete";
  // The zeros at the end of a block are not damage.
  if (!inside) scan.good_bytes = file.size();
  return scan;
}

Status ReadManifestLogs(const std::vector<std::string>& records, ManifestLogs* logs) {
  for (const std::string& record : records) {
    if (!ReadEdit(record, logs)) return DataLoss("a record of the MANIFEST cannot be decoded");
  }
  return Status::Ok();
}

}  // namespace keel::kv
