#include "net/rpc/metadata.h"

#include <algorithm>
#include <array>
#include <utility>

namespace keel::net {

namespace {

bool IsNameByte(char c) {
  return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.';
}

bool IsValueByte(char c) { return c >= 0x20 && c <= 0x7e; }

// Names that only the transport may write.
constexpr std::array<std::string_view, 6> kReserved = {
    "content-type", "te", "user-agent", "connection", "transfer-encoding", "host"};

}  // namespace

Metadata::Metadata(std::span<const Field> fields) {
  size_t text_bytes = 0;
  for (const Field& field : fields) text_bytes += field.name.size() + field.value.size();
  text_.reserve(text_bytes);
  entries_.reserve(fields.size());
  for (const Field& field : fields) Add(field);
}

void Metadata::Add(Field field) {
  name_filter_ |= FilterBitOf(field.name);
  entries_.push_back({static_cast<uint32_t>(text_.size()), static_cast<uint32_t>(field.name.size()),
                      static_cast<uint32_t>(field.value.size())});
  text_.append(field.name).append(field.value);
}

void Metadata::Clear() {
  constexpr size_t kKeptBytes = 4 * 1024;
  if (MemoryBytes() > kKeptBytes) {
    Metadata fresh;
    std::swap(*this, fresh);
    return;
  }
  text_.clear();
  entries_.clear();
  name_filter_ = 0;
}

bool Metadata::MaySend(Field field) {
  if (field.name.empty() || field.name.starts_with("grpc-")) return false;
  if (std::find(kReserved.begin(), kReserved.end(), field.name) != kReserved.end()) return false;
  if (field.value.starts_with(' ') || field.value.ends_with(' ')) return false;
  return std::all_of(field.name.begin(), field.name.end(), IsNameByte) &&
         std::all_of(field.value.begin(), field.value.end(), IsValueByte);
}

bool operator==(const Metadata& a, const Metadata& b) {
  if (a.size() != b.size()) return false;
  for (size_t i = 0; i < a.size(); ++i) {
    if (a[i].name != b[i].name || a[i].value != b[i].value) return false;
  }
  return true;
}

}  // namespace keel::net
