#include "kv/store/row_prefetch.h"

#include <algorithm>
#include <optional>
#include <string>

#include "kv/command/command.h"
#include "kv/command/traits.h"

namespace keel::kv {

namespace {

// A larger command is not worth decoding twice, and of a larger row only the start is read ahead.
constexpr size_t kPrefetchBytesMax = size_t{16} << 10;

}  // namespace

void PrefetchRows(std::string_view command, const Tables& tables, KeyCache* cache,
                  ValueReader* values) {
  if (tables.empty() || command.size() > kPrefetchBytesMax) return;
  const std::optional<Command> decoded = DecodeCommand(command);
  if (!decoded.has_value()) return;
  ForEachPart(TraitsOfCommand(decoded->operation), [&](const OpTraits& part) {
    if (!part.Writes() || !part.keys.IsSingle()) return;
    const std::string key = part.keys.ToRange().begin;
    // Any other write reads its old row only for the index entries.
    if (!part.parses_row && tables.FindIndexedOf(key) == nullptr) return;
    const std::optional<KeyMetadata> head = cache->Find(cache->HashOf(key));
    if (!head.has_value() || head->pointer.file == 0) return;
    values->Prefetch({.file = head->pointer.file,
                      .offset = head->pointer.offset,
                      .size_bytes = std::min<size_t>(head->value_bytes, kPrefetchBytesMax)});
  });
}

}  // namespace keel::kv
