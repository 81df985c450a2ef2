#include "net/rpc/call_counts.h"

#include <algorithm>
#include <variant>

namespace keel::net {

namespace {

constexpr size_t kKindBytesMax = 32;

// The kind becomes a label of a metric, and clients choose it freely, so only short and plain text
// is accepted.
bool IsPlain(std::string_view kind) {
  const auto is_plain = [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' ||
           c == '-' || c == '+';
  };
  return !kind.empty() && kind.size() <= kKindBytesMax &&
         std::all_of(kind.begin(), kind.end(), is_plain);
}

}  // namespace

CallCounts::MethodCounts* CallCounts::Begin(const MethodTable::Method* method,
                                            const Metadata& fields) {
  ClientCounts* const kind = KindOf(fields);
  const bool is_streaming = method != nullptr && std::holds_alternative<StreamingMethod>(*method);
  ++(is_streaming ? kind->streaming : kind->unary);
  MethodCounts* const counts = &methods_[method];
  counts->method = method;
  ++counts->started;
  return counts;
}

CallCounts::ClientCounts* CallCounts::KindOf(const Metadata& fields) {
  const std::string_view said = fields.Find(kind_field_).value_or(kUnknownKind);
  const auto found = kinds_.find(said);
  if (found != kinds_.end()) return &found->second;
  const bool is_kept = IsPlain(said) && kinds_.size() < kKindsMax;
  return &kinds_[std::string(is_kept ? said : kUnknownKind)];
}

const CallCounts::MethodCounts& CallCounts::Of(const MethodTable::Method* method) const {
  static const MethodCounts kNever;
  const auto found = methods_.find(method);
  return found == methods_.end() ? kNever : found->second;
}

}  // namespace keel::net
