#include "server/api/scan/reply_encoding.h"

#include <algorithm>
#include <bit>
#include <memory>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "base/check.h"
#include "base/coding.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

// All field numbers but that of the deadline are below 16, so their tags have one byte.
constexpr uint64_t kDeadlineTag = mvccpb::KeyValue::kExpiresAtMsFieldNumber << 3;
char NumberTag(int field) { return static_cast<char>(field << 3); }
char BytesTag(int field) { return static_cast<char>(field << 3 | 2); }

// Divides the number of bits by 7 and rounds up, without a division.
size_t VarintBytes(uint64_t number) { return (9 * std::bit_width(number | 1) + 64) / 64; }
// Fields that are zero or empty are left out.
size_t NumberFieldBytes(uint64_t number) { return number == 0 ? 0 : 1 + VarintBytes(number); }
size_t BytesFieldBytes(uint64_t size) { return NumberFieldBytes(size) + size; }

char* PutField(char* at, char tag, uint64_t number) {
  if (number == 0) return at;
  *at = tag;
  return EncodeVarint64(at + 1, number);
}

// Returns the size of the entry as a KeyValue.
size_t KeyValueBytes(const kv::RangeReader::Entry& entry) {
  return BytesFieldBytes(entry.key.size()) + NumberFieldBytes(entry.create.value()) +
         NumberFieldBytes(entry.mod.value()) + NumberFieldBytes(entry.version) +
         BytesFieldBytes(entry.value_bytes) + NumberFieldBytes(entry.lease.value()) +
         (entry.expires_at_ms == 0 ? 0
                                   : VarintBytes(kDeadlineTag) + VarintBytes(entry.expires_at_ms));
}

char* PutBytesField(char* at, int field, std::string_view bytes) {
  return std::copy(bytes.begin(), bytes.end(), PutField(at, BytesTag(field), bytes.size()));
}

kv::RangeReader::Entry EntryOf(const kv::KeyValue& kv) {
  return {kv.key, kv.create, kv.mod, kv.version, kv.lease, kv.value.size(), kv.expires_at_ms};
}

}  // namespace

[[gnu::flatten]] size_t KeyValueFieldBytes(const kv::RangeReader::Entry& entry) {
  return BytesFieldBytes(KeyValueBytes(entry));
}

[[gnu::flatten]] char* PutKeyValueField(char* at, const kv::RangeReader::Entry& entry,
                                        std::string_view value) {
  using Fields = mvccpb::KeyValue;
  KEEL_CHECK(value.size() == entry.value_bytes) << "a value has another size than its record says";
  at = PutField(at, BytesTag(pb::RangeResponse::kKvsFieldNumber), KeyValueBytes(entry));
  at = PutBytesField(at, Fields::kKeyFieldNumber, entry.key);
  at = PutField(at, NumberTag(Fields::kCreateRevisionFieldNumber), entry.create.value());
  at = PutField(at, NumberTag(Fields::kModRevisionFieldNumber), entry.mod.value());
  at = PutField(at, NumberTag(Fields::kVersionFieldNumber), entry.version);
  at = PutBytesField(at, Fields::kValueFieldNumber, value);
  at = PutField(at, NumberTag(Fields::kLeaseFieldNumber), entry.lease.value());
  if (entry.expires_at_ms == 0) return at;
  return EncodeVarint64(EncodeVarint64(at, kDeadlineTag), entry.expires_at_ms);
}

Payload EncodeRange(const pb::ResponseHeader& header, const kv::RangeResult& result) {
  using Fields = pb::RangeResponse;
  const size_t header_bytes = header.ByteSizeLong();
  size_t size_bytes = 1 + VarintBytes(header_bytes) + header_bytes + NumberFieldBytes(result.more) +
                      NumberFieldBytes(result.count);
  for (const kv::KeyValue& kv : result.kvs) size_bytes += KeyValueFieldBytes(EntryOf(kv));
  auto bytes = std::make_shared_for_overwrite<char[]>(size_bytes);
  const std::string_view message(bytes.get(), size_bytes);
  bytes[0] = BytesTag(Fields::kHeaderFieldNumber);
  char* at = EncodeVarint64(bytes.get() + 1, header_bytes);
  header.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(at));
  at += header_bytes;
  for (const kv::KeyValue& kv : result.kvs) at = PutKeyValueField(at, EntryOf(kv), kv.value);
  at = PutField(at, NumberTag(Fields::kMoreFieldNumber), result.more);
  PutField(at, NumberTag(Fields::kCountFieldNumber), result.count);
  return Payload::Slice(std::move(bytes), message);
}

Payload StreamMessageOf(std::string_view head, std::string_view rest) {
  std::string message(1, BytesTag(pb::RangeStreamResponse::kRangeResponseFieldNumber));
  message.reserve(1 + kVarint64BytesMax + head.size() + rest.size());
  AppendVarint64(&message, head.size() + rest.size());
  message.append(head).append(rest);
  return Payload::Of(std::move(message));
}

}  // namespace keel::server_api
