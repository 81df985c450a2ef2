// Header compression (HPACK, RFC 7541) for one direction of a connection. nghttp2 does the coding.
//
// Most calls of a connection have the same headers. Once these are in the compression table, their
// block no longer changes the table, and so equal blocks stand for equal fields. The decoder and
// the encoder remember the last few such blocks, until another block changes the table.
//
// An Http2Session owns them. Blocks must be coded in the order in which they are on the wire.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "net/metadata.h"
#include "net/request_rules.h"

struct nghttp2_hd_deflater;
struct nghttp2_hd_inflater;

namespace keel::net {

inline constexpr size_t kCachedBlocks = 4;

struct DecodedBlock {
  Metadata fields;
  // The size as HTTP/2 counts it, including the fields that were dropped.
  size_t list_bytes = 0;
  // Set by a server that has checked the fields as the headers of a request.
  std::optional<RequestRules> rules;
};

class HeaderDecoder {
 public:
  struct Limits {
    size_t kept_bytes_max = 0;     // later fields are dropped
    size_t decoded_bytes_max = 0;  // decoding stops, and the decoder must not be used again
  };
  explicit HeaderDecoder(Limits limits);
  HeaderDecoder(const HeaderDecoder&) = delete;
  HeaderDecoder& operator=(const HeaderDecoder&) = delete;
  ~HeaderDecoder();

  // Returns null if the block is invalid. The result may be the same object as an earlier one.
  [[nodiscard]] std::shared_ptr<DecodedBlock> Decode(std::string_view block);
  void AddTo(Footprint* footprint) const;

 private:
  struct CacheEntry {
    std::string block;  // empty if only the memory of `decoded` is kept
    std::shared_ptr<DecodedBlock> decoded;
  };

  [[nodiscard]] bool Inflate(std::string_view block, DecodedBlock* decoded);

  const Limits limits_;
  nghttp2_hd_inflater* inflater_ = nullptr;
  std::array<CacheEntry, kCachedBlocks> cache_;
  size_t oldest_ = 0;
};

class HeaderEncoder {
 public:
  HeaderEncoder();
  HeaderEncoder(const HeaderEncoder&) = delete;
  HeaderEncoder& operator=(const HeaderEncoder&) = delete;
  ~HeaderEncoder();

  // The result is valid until the next call.
  [[nodiscard]] std::string_view Encode(std::span<const Metadata::Field> fields);
  [[nodiscard]] std::string_view Encode(const Metadata& fields);
  // Applies the peer's SETTINGS_HEADER_TABLE_SIZE.
  void LimitTable(size_t size_bytes);
  void AddTo(Footprint* footprint) const;

 private:
  struct CacheEntry {
    Metadata fields;  // empty if the block must not be used again
    std::string block;
  };

  template <class Fields>
  [[nodiscard]] std::string_view EncodeFields(const Fields& fields);
  void ClearCache();

  nghttp2_hd_deflater* deflater_ = nullptr;
  std::array<CacheEntry, kCachedBlocks> cache_;
  size_t oldest_ = 0;
};

}  // namespace keel::net
