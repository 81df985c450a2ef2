// A list of names and values: the headers or trailers of a call, as they are on the wire.
//
// All text lies in one string, so a reused list needs no allocation. Names are lower case. The list
// keeps duplicates and their order. It is a plain value for one thread at a time; the views that it
// returns are valid until it changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace keel::net {

class Metadata {
 public:
  struct Field {
    std::string_view name;
    std::string_view value;
  };

  Metadata() = default;
  explicit Metadata(std::span<const Field> fields);

  void Add(Field field);
  // Removes all entries, and keeps the buffer unless it is large.
  void Clear();

  [[nodiscard]] size_t size() const { return entries_.size(); }
  [[nodiscard]] bool empty() const { return entries_.empty(); }
  [[nodiscard]] Field operator[](size_t position) const {
    const Entry& entry = entries_[position];
    const char* const begin = text_.data() + entry.begin;
    return {{begin, entry.name_bytes}, {begin + entry.name_bytes, entry.value_bytes}};
  }

  // Returns the first value under `name`. Inlining computes the filter bit of a constant name.
  [[nodiscard, gnu::always_inline]] std::optional<std::string_view> Find(
      std::string_view name) const {
    if ((name_filter_ & FilterBitOf(name)) == 0) return std::nullopt;
    for (const Entry& entry : entries_) {
      if (entry.name_bytes != name.size()) continue;
      const char* const begin = text_.data() + entry.begin;
      if (std::string_view(begin, name.size()) != name) continue;
      return std::string_view(begin + name.size(), entry.value_bytes);
    }
    return std::nullopt;
  }

  // The size as HTTP/2 counts it: names, values and 32 bytes for each field (RFC 9113, 6.5.2).
  [[nodiscard]] size_t ListBytes() const { return text_.size() + entries_.size() * 32; }

  [[nodiscard]] size_t MemoryBytes() const {
    return text_.capacity() + entries_.capacity() * sizeof(Entry);
  }

  // Returns whether a program may send this field. The name must be a lower-case token that neither
  // HTTP/2 nor gRPC reserves. The value must be printable ASCII without leading or trailing spaces.
  [[nodiscard]] static bool MaySend(Field field);

  friend bool operator==(const Metadata& a, const Metadata& b);

 private:
  struct Entry {
    uint32_t begin;
    uint32_t name_bytes;
    uint32_t value_bytes;
  };

  [[nodiscard]] static uint64_t FilterBitOf(std::string_view name) {
    const size_t last = name.empty() ? 0 : static_cast<uint8_t>(name.back());
    return uint64_t{1} << ((7 * name.size() + last) % 64);
  }

  std::string text_;
  std::vector<Entry> entries_;
  // Each name sets one bit here. A call looks up a dozen names, and most of them are absent.
  uint64_t name_filter_ = 0;
};

}  // namespace keel::net
