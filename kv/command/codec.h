// Encodes and decodes structs field by field, from one description of their fields.
//
// A type needs a function template `Visit(archive, value)` that names its fields in order. Encoder
// appends them. Decoder accepts untrusted bytes: it limits enums to their range, counts to the
// remaining bytes and nesting to kNestingMax, and stops at the first failure. It overwrites each
// field in place, so that a used value keeps its memory. Only kv and the
// archive's catalogue use this header.
#pragma once

#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/coding.h"
#include "base/ids.h"
#include "kv/command/command.h"

namespace keel::kv {

class Encoder {
 public:
  static constexpr bool kDecoding = false;
  explicit Encoder(std::string* out) : out_(out) {}

  void operator()(const std::string& bytes) { AppendLengthPrefixed(out_, bytes); }
  void operator()(bool value) { out_->push_back(value ? 1 : 0); }
  void operator()(uint64_t value) { AppendVarint64(out_, value); }
  void operator()(int64_t value) { AppendVarint64(out_, static_cast<uint64_t>(value)); }
  template <class Tag>
  void operator()(const StrongId<Tag>& value) {
    AppendVarint64(out_, value.value());
  }
  template <class Tag>
  void operator()(const Ordinal<Tag>& value) {
    AppendVarint64(out_, value.value());
  }
  template <class Enum, class = std::enable_if_t<std::is_enum_v<Enum>>>
  void Limited(const Enum& value, Enum /*greatest*/) {
    out_->push_back(static_cast<char>(value));
  }
  template <class T>
  void Many(const std::vector<T>& values) {
    AppendVarint64(out_, values.size());
    for (const T& value : values) Each(value);
  }
  template <class... Types>
  void OneOf(const std::variant<Types...>& value) {
    out_->push_back(static_cast<char>(value.index()));
    std::visit([this](const auto& held) { Visit(*this, held); }, value);
  }
  [[nodiscard]] bool Enter() { return true; }
  void Leave() {}

 private:
  template <class T>
  void Each(const T& value) {
    Visit(*this, value);
  }
  template <class... Types>
  void Each(const std::variant<Types...>& value) {
    OneOf(value);
  }
  template <class Tag>
  void Each(const StrongId<Tag>& value) {
    (*this)(value);
  }
  void Each(const std::string& value) { (*this)(value); }

  std::string* const out_;
};

class Decoder {
 public:
  static constexpr bool kDecoding = true;
  explicit Decoder(std::string_view bytes) : size_bytes_(bytes.size()), reader_(bytes) {}

  [[nodiscard]] bool Finished() const { return ok_ && reader_.AtEnd(); }
  [[nodiscard]] bool ok() const { return ok_ && reader_.ok(); }
  [[nodiscard]] size_t offset() const { return size_bytes_ - reader_.rest().size(); }
  void Fail() { ok_ = false; }

  void operator()(std::string& bytes) {
    std::string_view view;
    if (reader_.ReadLengthPrefixed(&view)) bytes = view;
  }
  void operator()(bool& value) {
    uint8_t byte = 0;
    if (!reader_.ReadByte(&byte) || byte > 1) return Fail();
    value = byte == 1;
  }
  void operator()(uint64_t& value) { reader_.ReadVarint64(&value); }
  void operator()(int64_t& value) {
    uint64_t number = 0;
    if (reader_.ReadVarint64(&number)) value = static_cast<int64_t>(number);
  }
  template <class Tag>
  void operator()(StrongId<Tag>& value) {
    uint64_t number = 0;
    if (reader_.ReadVarint64(&number)) value = StrongId<Tag>(number);
  }
  template <class Tag>
  void operator()(Ordinal<Tag>& value) {
    uint64_t number = 0;
    if (reader_.ReadVarint64(&number)) value = Ordinal<Tag>(number);
  }
  template <class Enum, class = std::enable_if_t<std::is_enum_v<Enum>>>
  void Limited(Enum& value, Enum greatest) {
    uint8_t byte = 0;
    if (!reader_.ReadByte(&byte) || byte > static_cast<uint8_t>(greatest)) return Fail();
    value = static_cast<Enum>(byte);
  }
  template <class T>
  void Many(std::vector<T>& values) {
    uint64_t count = 0;
    // Each value takes at least one byte, so a larger count is invalid. The check also limits the
    // memory for untrusted input.
    if (!reader_.ReadVarint64(&count) || count > reader_.rest().size()) return Fail();
    if (values.size() > count) values.resize(count);
    for (uint64_t i = 0; i < count && ok(); ++i) {
      Each(i < values.size() ? values[i] : values.emplace_back());
    }
  }
  template <class... Types>
  void OneOf(std::variant<Types...>& value) {
    uint8_t index = 0;
    if (!reader_.ReadByte(&index) || index >= sizeof...(Types)) return Fail();
    Emplace(value, index, std::index_sequence_for<Types...>());
  }
  [[nodiscard]] bool Enter() {
    if (++depth_ > kNestingMax) Fail();
    return ok();
  }
  void Leave() { --depth_; }

 private:
  template <class T>
  void Each(T& value) {
    Visit(*this, value);
  }
  template <class... Types>
  void Each(std::variant<Types...>& value) {
    OneOf(value);
  }
  template <class Tag>
  void Each(StrongId<Tag>& value) {
    (*this)(value);
  }
  void Each(std::string& value) { (*this)(value); }
  template <class Variant, size_t... kIndexes>
  void Emplace(Variant& value, size_t index, std::index_sequence<kIndexes...> /*indexes*/) {
    if (index != value.index()) {
      ((index == kIndexes ? void(value.template emplace<kIndexes>()) : void()), ...);
    }
    ((index == kIndexes ? Visit(*this, std::get<kIndexes>(value)) : void()), ...);
  }

  const size_t size_bytes_;
  ByteReader reader_;
  bool ok_ = true;
  int depth_ = 0;
};

// Matches T and const T, so that one description serves both encoding and decoding.
template <class T, class Named>
concept Is = std::is_same_v<std::remove_const_t<T>, Named>;

void VisitAll(auto& codec, auto&... fields) { (codec(fields), ...); }

// ---- types that commands and outcomes share ----
template <class Codec>
void Visit(Codec& /*a*/, const std::monostate& /*nothing*/) {}

template <class Codec, class T>
  requires std::is_same_v<std::remove_const_t<T>, KeyRange>
void Visit(Codec& a, T& v) {
  a(v.begin);
  a(v.end);
}

template <class Codec, class T>
  requires std::is_same_v<std::remove_const_t<T>, KeyValue>
void Visit(Codec& a, T& v) {
  a(v.key);
  a(v.value);
  a(v.create);
  a(v.mod);
  a(v.version);
  a(v.lease);
  a(v.expires_at_ms);
}

}  // namespace keel::kv
