#include "kv/store/row_prefetch.h"

#include <algorithm>
#include <optional>
#include <string>
#include <variant>

#include "kv/command/command.h"

namespace keel::kv {

namespace {

// A larger command is not worth decoding twice, and of a larger row only the start is read ahead.
constexpr size_t kPrefetchBytesMax = size_t{16} << 10;

// Returns the one key that an operation puts or deletes, or nothing.
template <class AnyOperation>
std::string KeyChangedBy(const AnyOperation& operation) {
  if (const auto* put = std::get_if<PutOp>(&operation)) return put->key;
  const auto* deletion = std::get_if<DeleteRangeOp>(&operation);
  return deletion != nullptr && deletion->keys.IsSingle() ? deletion->keys.begin : "";
}

}  // namespace

void PrefetchRows(std::string_view command, const Tables& tables, KeyCache* cache,
                  ValueReader* values) {
  if (tables.empty() || command.size() > kPrefetchBytesMax) return;
  const std::optional<Command> decoded = DecodeCommand(command);
  if (!decoded.has_value()) return;
  const auto prefetch = [&](const std::string& key) {
    const std::optional<KeyMetadata> head = cache->Find(cache->HashOf(key));
    if (!head.has_value() || head->pointer.file == 0) return;
    values->Prefetch({.file = head->pointer.file,
                      .offset = head->pointer.offset,
                      .size_bytes = std::min<size_t>(head->value_bytes, kPrefetchBytesMax)});
  };
  const auto prefetch_if_indexed = [&](const std::string& key) {
    if (tables.FindIndexedOf(key) != nullptr) prefetch(key);
  };
  const auto* const txn = std::get_if<TxnOp>(&decoded->operation);
  if (txn == nullptr) return prefetch_if_indexed(KeyChangedBy(decoded->operation));
  for (const RequestOp& op : txn->success) {
    if (const auto* update = std::get_if<UpdateOp>(&op)) {
      prefetch(RowKey(update->table, update->id));
    } else {
      prefetch_if_indexed(KeyChangedBy(op));
    }
  }
}

}  // namespace keel::kv
