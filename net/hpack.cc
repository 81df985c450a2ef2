#include "net/hpack.h"

#include <nghttp2/nghttp2.h>

#include <cstdint>
#include <vector>

#include "base/check.h"
#include "net/footprint.h"

namespace keel::net {

namespace {

constexpr size_t kHpackTableBytes = 4096;
// Limits the memory of an idle connection.
constexpr size_t kCachedListBytesMax = 2048;
constexpr size_t kBytesPerField = 32;

// Removes an integer whose first byte has the bits of `mask` (RFC 7541, 5.1), and returns it.
size_t TakeInteger(std::string_view* block, uint8_t mask) {
  const auto take_byte = [block] {
    const auto byte = static_cast<uint8_t>(block->front());
    block->remove_prefix(1);
    return byte;
  };
  size_t number = take_byte() & mask;
  bool has_more = number == mask;
  for (int shift = 0; has_more; shift += 7) {
    const uint8_t byte = take_byte();
    number += size_t{byte & 0x7fU} << shift;
    has_more = byte >= 0x80;
  }
  return number;
}

// Returns whether a valid block adds a field to the table or resizes it (RFC 7541, 6).
bool ChangesTable(std::string_view block) {
  while (!block.empty()) {
    const auto first = static_cast<uint8_t>(block.front());
    if (first >= 0x80) {
      (void)TakeInteger(&block, 0x7f);
      continue;
    }
    if (first >= 0x20) return true;
    const bool has_literal_name = TakeInteger(&block, 0x0f) == 0;
    if (has_literal_name) block.remove_prefix(TakeInteger(&block, 0x7f));
    block.remove_prefix(TakeInteger(&block, 0x7f));
  }
  return false;
}

std::string_view TextOf(const uint8_t* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

// Secrets stay out of the table (RFC 7541, 7.1). So do the fields that differ in every request,
// because they would only push out useful entries.
bool BelongsInTable(std::string_view name) {
  return name != "authorization" && name != "token" && name != "keel-sequence" &&
         name != "keel-acknowledged";
}

nghttp2_nv Convert(Metadata::Field field) {
  // nghttp2's interface predates const, but it only reads the texts.
  const auto bytes = [](std::string_view text) {
    return const_cast<uint8_t*>(reinterpret_cast<const uint8_t*>(text.data()));
  };
  const auto flags = BelongsInTable(field.name) ? NGHTTP2_NV_FLAG_NONE : NGHTTP2_NV_FLAG_NO_INDEX;
  return {bytes(field.name), bytes(field.value), field.name.size(), field.value.size(),
          static_cast<uint8_t>(flags)};
}

// Begins at the end, where the fields of two calls are most likely to differ.
template <class Fields>
bool AreEqual(const Metadata& known, const Fields& fields) {
  if (known.empty() || known.size() != fields.size()) return false;
  for (size_t i = known.size(); i-- > 0;) {
    const Metadata::Field a = known[i];
    const Metadata::Field b = fields[i];
    if (a.value != b.value || a.name != b.name) return false;
  }
  return true;
}

}  // namespace

HeaderDecoder::HeaderDecoder(Limits limits) : limits_(limits) {
  KEEL_CHECK(nghttp2_hd_inflate_new(&inflater_) == 0) << "out of memory";
}

HeaderDecoder::~HeaderDecoder() { nghttp2_hd_inflate_del(inflater_); }

std::shared_ptr<DecodedBlock> HeaderDecoder::Decode(std::string_view block) {
  for (const CacheEntry& each : cache_) {
    if (!block.empty() && each.block == block) return each.decoded;
  }
  CacheEntry& entry = cache_[oldest_];
  entry.block.clear();
  std::shared_ptr<DecodedBlock> decoded = std::move(entry.decoded);
  if (decoded.use_count() != 1) decoded = std::make_shared<DecodedBlock>();
  decoded->fields.Clear();
  decoded->list_bytes = 0;
  decoded->rules.reset();
  if (!Inflate(block, decoded.get())) return nullptr;
  if (decoded->list_bytes > limits_.decoded_bytes_max) return decoded;
  const bool is_small = decoded->list_bytes <= kCachedListBytesMax;
  if (is_small) entry.decoded = decoded;
  if (ChangesTable(block)) {
    for (CacheEntry& each : cache_) each.block.clear();
  } else if (is_small) {
    entry.block = block;
    oldest_ = (oldest_ + 1) % kCachedBlocks;
  }
  return decoded;
}

void HeaderDecoder::AddTo(Footprint* footprint) const {
  const CacheEntry& newest = cache_[(oldest_ + kCachedBlocks - 1) % kCachedBlocks];
  if (newest.decoded == nullptr) return;
  footprint->Add(newest.block.data(), newest.block.size());
  footprint->Add(newest.decoded.get());
  newest.decoded->fields.AddTo(footprint);
}

bool HeaderDecoder::Inflate(std::string_view block, DecodedBlock* decoded) {
  // One byte can stand for a field of 4 KiB.
  while (decoded->list_bytes <= limits_.decoded_bytes_max) {
    nghttp2_nv field{};
    int flags = 0;
    const ssize_t used = nghttp2_hd_inflate_hd2(
        inflater_, &field, &flags, reinterpret_cast<const uint8_t*>(block.data()), block.size(), 1);
    if (used < 0) return false;
    block.remove_prefix(static_cast<size_t>(used));
    if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
      decoded->list_bytes += field.namelen + field.valuelen + kBytesPerField;
      if (decoded->list_bytes > limits_.kept_bytes_max) continue;
      decoded->fields.Add({TextOf(field.name, field.namelen), TextOf(field.value, field.valuelen)});
    } else {
      nghttp2_hd_inflate_end_headers(inflater_);
      return (flags & NGHTTP2_HD_INFLATE_FINAL) != 0;
    }
  }
  return true;
}

HeaderEncoder::HeaderEncoder() {
  KEEL_CHECK(nghttp2_hd_deflate_new(&deflater_, kHpackTableBytes) == 0) << "out of memory";
}

HeaderEncoder::~HeaderEncoder() { nghttp2_hd_deflate_del(deflater_); }

template <class Fields>
std::string_view HeaderEncoder::EncodeFields(const Fields& fields) {
  for (const CacheEntry& each : cache_) {
    if (AreEqual(each.fields, fields)) return each.block;
  }
  CacheEntry& entry = cache_[oldest_];
  entry.fields.Clear();
  if (entry.block.capacity() > 2 * kCachedListBytesMax) std::string().swap(entry.block);
  std::vector<nghttp2_nv> converted(fields.size());
  for (size_t i = 0; i < fields.size(); ++i) converted[i] = Convert(fields[i]);
  entry.block.resize(nghttp2_hd_deflate_bound(deflater_, converted.data(), converted.size()));
  const bool is_small = entry.block.size() <= kCachedListBytesMax;
  const ssize_t size =
      nghttp2_hd_deflate_hd(deflater_, reinterpret_cast<uint8_t*>(entry.block.data()),
                            entry.block.size(), converted.data(), converted.size());
  KEEL_CHECK(size >= 0) << nghttp2_strerror(static_cast<int>(size));
  entry.block.resize(static_cast<size_t>(size));
  if (ChangesTable(entry.block)) {
    ClearCache();
  } else if (is_small) {
    for (size_t i = 0; i < fields.size(); ++i) entry.fields.Add(fields[i]);
    oldest_ = (oldest_ + 1) % kCachedBlocks;
  }
  return entry.block;
}

std::string_view HeaderEncoder::Encode(std::span<const Metadata::Field> fields) {
  return EncodeFields(fields);
}

std::string_view HeaderEncoder::Encode(const Metadata& fields) { return EncodeFields(fields); }

void HeaderEncoder::LimitTable(size_t size_bytes) {
  KEEL_CHECK(nghttp2_hd_deflate_change_table_size(deflater_, size_bytes) == 0) << "out of memory";
  ClearCache();
}

// The newest two blocks are usually the headers and the trailers.
void HeaderEncoder::AddTo(Footprint* footprint) const {
  for (const size_t age : {1, 2}) {
    const CacheEntry& entry = cache_[(oldest_ + kCachedBlocks - age) % kCachedBlocks];
    entry.fields.AddTo(footprint);
    footprint->Add(entry.block.data());
  }
}

void HeaderEncoder::ClearCache() {
  for (CacheEntry& each : cache_) each.fields.Clear();
}

}  // namespace keel::net
