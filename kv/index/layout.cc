#include "kv/index/layout.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/bytes.h"
#include "base/coding.h"

namespace keel::kv {

namespace {

constexpr size_t kNumberBytes = 8;
constexpr size_t kSubBytes = 4;
constexpr char kAfterAttached = static_cast<char>(Family::kAttached) + 1;

// A zero byte becomes 00 ff, and the key ends with 00 01. So a key sorts before its extensions, and
// the versions of one key stay together.
constexpr char kEscape = '\0';
constexpr char kEscapedZero = '\xff';
constexpr char kTerminator = '\x01';

void AppendEscaped(std::string* out, std::string_view key) {
  size_t from = 0;
  for (size_t zero = key.find(kEscape); zero != std::string_view::npos;
       zero = key.find(kEscape, from)) {
    out->append(key.substr(from, zero + 1 - from));
    out->push_back(kEscapedZero);
    from = zero + 1;
  }
  out->append(key.substr(from));
  constexpr char kEnd[] = {kEscape, kTerminator};
  out->append(kEnd, sizeof(kEnd));
}

// Writes the number with its highest byte first and returns the position behind it.
char* EncodeBigEndian64(char* at, uint64_t value) {
  if constexpr (std::endian::native == std::endian::little) value = __builtin_bswap64(value);
  std::memcpy(at, &value, sizeof(value));
  return at + sizeof(value);
}

char* EncodeBigEndian32(char* at, uint32_t value) {
  if constexpr (std::endian::native == std::endian::little) value = __builtin_bswap32(value);
  std::memcpy(at, &value, sizeof(value));
  return at + sizeof(value);
}

// The flags of a data record. All other bits are zero.
constexpr uint8_t kDeleted = 1;
constexpr uint8_t kLeased = 2;
constexpr uint8_t kPointer = 4;
constexpr uint8_t kExpires = 8;

}  // namespace

void AppendBigEndian64(std::string* out, uint64_t value) {
  char bytes[kNumberBytes];
  EncodeBigEndian64(bytes, value);
  out->append(bytes, kNumberBytes);
}

uint64_t DecodeBigEndian64(std::string_view bytes) {
  uint64_t value = 0;
  if (bytes.size() >= kNumberBytes) std::memcpy(&value, bytes.data(), kNumberBytes);
  if constexpr (std::endian::native == std::endian::little) value = __builtin_bswap64(value);
  return value;
}

void AppendNextKey(std::string_view key, std::string_view* previous, std::string* out) {
  const size_t shared_bytes = std::ranges::mismatch(key, *previous).in1 - key.begin();
  AppendVarint64(out, shared_bytes);
  AppendLengthPrefixed(out, key.substr(shared_bytes));
  *previous = key;
}

bool ReadNextKey(ByteReader* reader, std::string* key) {
  uint64_t shared_bytes = 0;
  std::string_view rest;
  reader->ReadVarint64(&shared_bytes);
  if (!reader->ReadLengthPrefixed(&rest) || shared_bytes > key->size()) return false;
  key->resize(shared_bytes);
  key->append(rest);
  return true;
}

namespace layout {

std::string Prefix(Family family) { return std::string(1, static_cast<char>(family)); }

std::string DataPrefix(std::string_view key) {
  std::string out;
  out.reserve(kFamilyPrefixBytes + key.size() + 2 + kNumberBytes);
  out.push_back(static_cast<char>(Family::kData));
  AppendEscaped(&out, key);
  return out;
}

void SetDataKey(std::string_view key, Revision revision, std::string* out) {
  out->assign(1, static_cast<char>(Family::kData));
  AppendEscaped(out, key);
  AppendBigEndian64(out, ~revision.value());
}

std::string DataKey(std::string_view key, Revision revision) {
  std::string out;
  out.reserve(kFamilyPrefixBytes + key.size() + 2 + kNumberBytes);
  SetDataKey(key, revision, &out);
  return out;
}

std::string BeforeVersions(std::string prefix) {
  prefix.back() = kTerminator - 1;
  return prefix;
}

std::string AfterVersions(std::string prefix) {
  prefix.back() = kTerminator + 1;
  return prefix;
}

std::string DataEnd(const KeyRange& keys) {
  if (keys.IsSingle()) return DataPrefix(keys.begin + '\0');
  return keys.IsOpen() ? Prefix(Family::kDataEnd) : DataPrefix(keys.end);
}

std::string RevisionKey(Revision revision, uint32_t sub) {
  char bytes[kFamilyPrefixBytes + kNumberBytes + kSubBytes];
  bytes[0] = static_cast<char>(Family::kRevisions);
  EncodeBigEndian32(EncodeBigEndian64(bytes + kFamilyPrefixBytes, revision.value()), sub);
  return std::string(bytes, sizeof(bytes));
}

std::string NumberKey(Family family, uint64_t number) {
  std::string out = Prefix(family);
  AppendBigEndian64(&out, number);
  return out;
}

std::string OutcomeKey(SessionId session, uint64_t sequence) {
  std::string out = NumberKey(Family::kOutcomes, session.value());
  AppendBigEndian64(&out, sequence);
  return out;
}

std::string AttachedKey(LeaseId lease, std::string_view key) {
  return NumberKey(Family::kAttached, lease.value()).append(key);
}

std::string AttachedBegin(LeaseId lease) {
  return NumberKey(Family::kAttached, lease.value()) + '\0';
}

// No user's key is empty, so the record is not one of the next lease. The highest id has no next.
std::string AttachedEnd(LeaseId lease) {
  if (lease.value() == UINT64_MAX) return std::string(1, kAfterAttached);
  return NumberKey(Family::kAttached, lease.value() + 1);
}

std::string DeadlineKey(uint64_t expires_at_ms, std::string_view key) {
  return NumberKey(Family::kDeadlines, expires_at_ms).append(key);
}

std::string TimesKey(Revision last) {
  std::string out = NameKey(Family::kState, "times");
  AppendBigEndian64(&out, last.value());
  return out;
}

std::string NameKey(Family family, std::string_view name) { return Prefix(family).append(name); }

}  // namespace layout

std::optional<std::string_view> KeyInDataPrefix(std::string_view prefix, std::string* buffer) {
  if (prefix.size() < kFamilyPrefixBytes + 2) return std::nullopt;
  const char* const end = prefix.data() + prefix.size() - 2;
  if (end[0] != kEscape || end[1] != kTerminator) return std::nullopt;
  std::string_view escaped(prefix.data() + kFamilyPrefixBytes, end);
  size_t zero = escaped.find(kEscape);
  if (zero == std::string_view::npos) return escaped;
  for (buffer->clear(); zero != std::string_view::npos; zero = escaped.find(kEscape)) {
    if (zero + 1 == escaped.size() || escaped[zero + 1] != kEscapedZero) return std::nullopt;
    buffer->append(escaped.substr(0, zero + 1));
    escaped.remove_prefix(zero + 2);
  }
  return buffer->append(escaped);
}

bool ParseDataKey(std::string_view bytes, std::string* key, Revision* revision) {
  if (bytes.size() < kNumberBytes) return false;
  const size_t prefix_bytes = bytes.size() - kNumberBytes;
  const auto found = KeyInDataPrefix(bytes.substr(0, prefix_bytes), key);
  if (!found.has_value()) return false;
  if (found->data() != key->data()) *key = *found;
  *revision = Revision(~DecodeBigEndian64(bytes.substr(prefix_bytes)));
  return true;
}

std::optional<Revision> RevisionInDataKey(std::string_view bytes, std::string_view prefix) {
  if (bytes.size() != prefix.size() + kNumberBytes) return std::nullopt;
  // Neighbouring keys mostly differ at their ends, and this comparison needs no call.
  const size_t tail = prefix.size() - std::min(prefix.size(), kNumberBytes);
  if (tail != 0 && std::memcmp(bytes.data() + tail, prefix.data() + tail, kNumberBytes) != 0) {
    return std::nullopt;
  }
  if (!bytes.starts_with(prefix)) return std::nullopt;
  return Revision(~DecodeBigEndian64(bytes.substr(prefix.size())));
}

std::optional<DeadlineEntry> ParseDeadlineKey(std::string_view bytes) {
  if (bytes.size() < kFamilyPrefixBytes + kNumberBytes) return std::nullopt;
  bytes.remove_prefix(kFamilyPrefixBytes);
  return DeadlineEntry{DecodeBigEndian64(bytes), bytes.substr(kNumberBytes)};
}

void SetData(const DataRecord& record, std::string* out) {
  out->clear();
  if (record.deleted) {
    out->push_back(static_cast<char>(kDeleted));
    AppendVarint32(out, record.sub);
    return;
  }
  char head[1 + 9 * kVarint64BytesMax];
  head[0] = static_cast<char>((record.lease.IsNone() ? 0 : kLeased) |
                              (record.has_pointer() ? kPointer : 0) |
                              (record.expires_at_ms == 0 ? 0 : kExpires));
  char* end = EncodeVarint64(head + 1, record.sub);
  end = EncodeVarint64(end, record.create.value());
  end = EncodeVarint64(end, record.version);
  if (!record.lease.IsNone()) end = EncodeVarint64(end, record.lease.value());
  if (record.expires_at_ms != 0) end = EncodeVarint64(end, record.expires_at_ms);
  if (record.has_pointer()) {
    end = EncodeVarint64(end, record.pointer.file);
    end = EncodeVarint64(end, record.pointer.offset);
    end = EncodeVarint64(end, record.pointer.size_bytes);
    EncodeFixed32(end, record.pointer.checksum);
    end += sizeof(uint32_t);
  }
  out->reserve(record.value.size() + sizeof(head));
  out->append(head, static_cast<size_t>(end - head));
  out->append(record.value);
}

std::string EncodeData(const DataRecord& record) {
  std::string out;
  SetData(record, &out);
  return out;
}

// Lists spend much of their time here, so this function uses no ByteReader.
[[gnu::flatten]] bool DecodeData(std::string_view bytes, DataRecord* record) {
  if (bytes.empty()) return false;
  const auto flags = static_cast<uint8_t>(bytes.front());
  const char* const end = bytes.data() + bytes.size();
  uint64_t sub = 0;
  const char* at = DecodeVarint64(bytes.data() + 1, end, &sub);
  if (sub > UINT32_MAX) return false;
  // A temporary record would be copied with wide loads, which wait for its narrow stores.
  record->deleted = flags == kDeleted;
  record->sub = static_cast<uint32_t>(sub);
  record->create = Revision();
  record->version = 0;
  record->lease = LeaseId();
  record->value = {};
  record->pointer = {};
  record->expires_at_ms = 0;
  if (record->deleted) return at == end;
  if ((flags & ~(kLeased | kPointer | kExpires)) != 0) return false;
  uint64_t create = 0;
  uint64_t lease = 0;
  at = DecodeVarint64(at, end, &create);
  at = DecodeVarint64(at, end, &record->version);
  if ((flags & kLeased) != 0) at = DecodeVarint64(at, end, &lease);
  if ((flags & kExpires) != 0) {
    at = DecodeVarint64(at, end, &record->expires_at_ms);
    if (record->expires_at_ms == 0) return false;
  }
  if (at == nullptr || create == 0 || record->version == 0) return false;
  if ((flags & kLeased) != 0 && lease == 0) return false;
  record->create = Revision(create);
  record->lease = LeaseId(lease);
  if ((flags & kPointer) == 0) {
    record->value = {at, end};
    return true;
  }
  uint64_t size_bytes = 0;
  at = DecodeVarint64(at, end, &record->pointer.file);
  at = DecodeVarint64(at, end, &record->pointer.offset);
  at = DecodeVarint64(at, end, &size_bytes);
  if (at == nullptr || end - at != sizeof(uint32_t) || size_bytes > UINT32_MAX) return false;
  record->pointer.size_bytes = static_cast<uint32_t>(size_bytes);
  record->pointer.checksum = DecodeFixed32(at);
  return record->has_pointer();
}

bool IsStop(std::string_view record) {
  DataRecord data;
  return record.starts_with(static_cast<char>(kDeleted)) && DecodeData(record, &data) &&
         data.is_stop();
}

bool IsLocalRecord(std::string_view key, std::string_view record) {
  const char letter = key.front();
  const auto family = static_cast<Family>(letter);
  if (family == Family::kData) return IsStop(record);
  if (family == Family::kAttached || family == Family::kDeadlines) {
    return key.size() == kFamilyPrefixBytes + kNumberBytes;
  }
  return family == Family::kDataEnd || family == Family::kStops || family == Family::kKeyMap ||
         letter == kAfterAttached;
}

void SetRevision(const RevisionRecord& record, std::string* out) {
  char head[1 + kVarint64BytesMax];
  head[0] = static_cast<char>(record.kind);
  const char* end = EncodeVarint64(head + 1, record.previous.value());
  out->assign(head, static_cast<size_t>(end - head));
  out->append(record.key);
}

std::string EncodeRevision(const RevisionRecord& record) {
  std::string out;
  SetRevision(record, &out);
  return out;
}

bool DecodeRevision(std::string_view bytes, RevisionRecord* record) {
  ByteReader reader(bytes);
  uint8_t kind = 0;
  uint64_t previous = 0;
  if (!reader.ReadByte(&kind) || kind > 1 || !reader.ReadVarint64(&previous)) return false;
  record->kind = static_cast<EventKind>(kind);
  record->previous = Revision(previous);
  record->key = reader.rest();
  return !record->key.empty();
}

bool ParseRevisionKey(std::string_view bytes, Revision* revision, uint32_t* sub) {
  if (bytes.size() != kFamilyPrefixBytes + kNumberBytes + kSubBytes) return false;
  *revision = Revision(DecodeBigEndian64(bytes.substr(kFamilyPrefixBytes)));
  uint32_t number = 0;
  for (const char c : bytes.substr(kFamilyPrefixBytes + kNumberBytes)) {
    number = (number << 8) | static_cast<unsigned char>(c);
  }
  *sub = number;
  return true;
}

Status UndecodableRecord(std::string_view engine_key) {
  constexpr size_t kShownBytesMax = 64;
  return DataLoss(
      "the record at key " + ToPrintable(engine_key, kShownBytesMax) +
      " cannot be decoded; this member's data is damaged: replace the member, so that its "
      "peers send it a new copy");
}

}  // namespace keel::kv
