#include "kv/engine/level_log.h"

#include <zstd.h>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"

namespace keel::kv {

namespace {

constexpr size_t kBlockBytes = 32 * 1024;
constexpr size_t kHeaderBytes = 7;
constexpr uint8_t kCompressed = 0x80;
// A single small write should not wait for the compression.
constexpr size_t kCompressedBytesMin = 1024;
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

// Reads the fragments of a file, and restores the compressed ones.
class FragmentReader {
 public:
  explicit FragmentReader(std::string_view file) : file_(file) {}

  // Skips the zeros at the end of a block, which is too small there for a header. Returns whether
  // the file has more bytes.
  bool SkipPadding() {
    const size_t left = kBlockBytes - original_offset_ % kBlockBytes;
    if (left < kHeaderBytes) {
      offset_ += left;
      original_offset_ += left;
    }
    return offset_ < file_.size();
  }
  // Reads the next fragment, and returns the error, or null on success.
  const char* Next() {
    const std::string_view rest = file_.substr(offset_);
    if (rest.size() < kHeaderBytes) return "a header is incomplete";
    const size_t stored_bytes =
        kHeaderBytes + static_cast<uint8_t>(rest[4]) + (size_t{static_cast<uint8_t>(rest[5])} << 8);
    const auto stored_type = static_cast<uint8_t>(rest[6]);
    const uint8_t type = stored_type & (kCompressed - 1);
    if (type == kZero || type > kLast) return "no fragment begins here";
    if (rest.size() < stored_bytes) return "a fragment is incomplete";
    bytes_ = rest.substr(0, stored_bytes);
    if (type != stored_type && !Decompress(type)) return "a fragment cannot be decompressed";
    if (original_offset_ % kBlockBytes + bytes_.size() > kBlockBytes) {
      return "a fragment reaches beyond its block";
    }
    if (MaskedCrc32c(bytes_.substr(6)) != DecodeFixed32(bytes_.data())) {
      return "a checksum does not match";
    }
    offset_ += stored_bytes;
    original_offset_ += bytes_.size();
    return nullptr;
  }

  // The last fragment as LevelDB wrote it.
  [[nodiscard]] std::string_view bytes() const { return bytes_; }
  [[nodiscard]] uint8_t type() const { return static_cast<uint8_t>(bytes_[6]); }
  // Its end in the file, and in the log that LevelDB wrote.
  [[nodiscard]] size_t offset() const { return offset_; }
  [[nodiscard]] size_t original_offset() const { return original_offset_; }

 private:
  bool Decompress(uint8_t type) {
    if (context_ == nullptr) context_.reset(ZSTD_createDCtx());
    KEEL_CHECK(context_ != nullptr) << "cannot decompress a log: out of memory";
    buffer_.resize(kBlockBytes);
    const size_t length =
        ZSTD_decompressDCtx(context_.get(), &buffer_[kHeaderBytes], kBlockBytes - kHeaderBytes,
                            bytes_.data() + kHeaderBytes, bytes_.size() - kHeaderBytes);
    if (ZSTD_isError(length) != 0) return false;
    bytes_.copy(buffer_.data(), sizeof(uint32_t));
    SetLength(length, buffer_.data());
    buffer_[6] = static_cast<char>(type);
    bytes_ = {buffer_.data(), kHeaderBytes + length};
    return true;
  }

  const std::string_view file_;
  size_t offset_ = 0;
  size_t original_offset_ = 0;
  std::string_view bytes_;
  std::string buffer_;
  std::unique_ptr<ZSTD_DCtx, size_t (*)(ZSTD_DCtx*)> context_{nullptr, ZSTD_freeDCtx};
};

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

void FragmentCompressor::Compress(size_t payload_bytes, std::string* bytes) {
  if (payload_bytes < kCompressedBytesMin) return;
  KEEL_CHECK(bytes->size() >= kHeaderBytes + payload_bytes) << "a fragment has no header";
  if (context_ == nullptr) context_.reset(ZSTD_createCCtx(), ZSTD_freeCCtx);
  KEEL_CHECK(context_ != nullptr) << "cannot compress a log: out of memory";
  const size_t payload_at = bytes->size() - payload_bytes;
  frame_.resize(kBlockBytes);
  const size_t length = ZSTD_compressCCtx(context_.get(), frame_.data(), payload_bytes - 1,
                                          bytes->data() + payload_at, payload_bytes, /*level=*/1);
  if (ZSTD_isError(length) != 0) return;  // the frame would not be shorter
  bytes->replace(payload_at, payload_bytes, frame_, 0, length);
  char* const header = bytes->data() + payload_at - kHeaderBytes;
  SetLength(length, header);
  header[6] = static_cast<char>(header[6] | kCompressed);
}

std::string ExpandLevelLog(std::string_view file) {
  std::string log;
  size_t end = 0;
  for (FragmentReader fragment(file); fragment.SkipPadding() && fragment.Next() == nullptr;) {
    log.resize(fragment.original_offset() - fragment.bytes().size());
    log += fragment.bytes();
    end = fragment.offset();
  }
  return log.append(file.substr(end));
}

Status ReadManifestLogs(const std::vector<std::string>& records, ManifestLogs* logs) {
  for (const std::string& record : records) {
    if (!ReadEdit(record, logs)) return DataLoss("a record of the MANIFEST cannot be decoded");
  }
  return Status::Ok();
}

}  // namespace keel::kv
