#include "kv/command/counter.h"

#include <algorithm>
#include <cstring>
#include <variant>

#include "base/numbers.h"
#include "kv/command/txn.h"

namespace keel::kv {

namespace {

// Unlike string_view::find, memmem is fast for any input. Returns the text's size if it finds none.
size_t Search(std::string_view text, std::string_view placeholder, size_t from = 0) {
  if (text.size() - from < placeholder.size()) return text.size();
  const void* const found =
      memmem(text.data() + from, text.size() - from, placeholder.data(), placeholder.size());
  return found == nullptr ? text.size()
                          : static_cast<size_t>(static_cast<const char*>(found) - text.data());
}

// Calls `visit` with each key and value of an operation that is no transaction.
template <class Op, class Visitor>
void ForEachText(Op& op, const Visitor& visit) {
  const auto visit_both = [&](auto& first, auto& second) {
    visit(first);
    visit(second);
  };
  if (auto* put = std::get_if<PutOp>(&op)) visit_both(put->key, put->value);
  if (auto* range = std::get_if<RangeRequest>(&op)) visit_both(range->keys.begin, range->keys.end);
  if (auto* remove = std::get_if<DeleteRangeOp>(&op)) {
    visit_both(remove->keys.begin, remove->keys.end);
  }
  if (auto* add = std::get_if<AddOp>(&op)) visit(add->key);
}

Placeholders Without(const Placeholders& placeholders, std::string_view removed) {
  Placeholders rest;
  for (const std::string& placeholder : placeholders.all()) {
    if (placeholder != removed) rest.Add(placeholder);
  }
  return rest;
}

// `unset` are those placeholders that may have no number when the transaction begins.
bool UsesOnlyEarlierNumbers(const TxnOp& txn, const Placeholders& all, const Placeholders& unset) {
  for (const Compare& compare : txn.compares) {
    if (all.OccurIn(compare.keys) || all.OccurIn(compare.value)) return false;
  }
  for (const auto* branch : {&txn.success, &txn.failure}) {
    Placeholders later = unset;
    for (const RequestOp& op : *branch) {
      const auto* nested = std::get_if<NestedTxn>(&op);
      bool is_valid = nested == nullptr || UsesOnlyEarlierNumbers(nested->txn.front(), all, later);
      // Operations on tables are not filled in, so a placeholder would stay in their rows.
      is_valid &= !FindRowAccess(op).has_value();
      ForEachText(op, [&](const std::string& text) { is_valid &= !later.OccurIn(text); });
      if (!is_valid) return false;
      const auto* add = std::get_if<AddOp>(&op);
      if (add == nullptr || add->placeholder.empty()) continue;
      // Such a counter is read before the permissions for numbered keys are checked.
      if (all.OccurIn(add->key)) return false;
      later = Without(later, add->placeholder);
    }
  }
  return true;
}

// Returns whether the text has changed.
bool FillInText(std::span<const AddResult> numbers, std::string* text) {
  bool has_changed = false;
  for (const auto& [value, placeholder] : numbers) {
    for (size_t at = Search(*text, placeholder); at < text->size();
         at = Search(*text, placeholder, at + placeholder.size())) {
      auto rest = static_cast<uint64_t>(value);
      for (size_t i = placeholder.size(); i-- > 0; rest /= 10) {
        (*text)[at + i] = static_cast<char>('0' + rest % 10);
      }
      has_changed = true;
    }
  }
  return has_changed;
}

}  // namespace

std::optional<int64_t> ParseCounter(std::string_view value) {
  return value.size() <= kCounterBytesMax ? ParseNumber<int64_t>(value) : std::nullopt;
}

std::string DescribeCrossedBound(const BoundedAdd& add) {
  const std::string bound = add.value + add.delta < add.min ? "min " + std::to_string(add.min)
                                                            : "max " + std::to_string(add.max);
  return "value " + std::to_string(add.value) + ", delta " + std::to_string(add.delta) + ", " +
         bound;
}

Placeholders::Placeholders(const TxnOp& txn) {
  ForEachOperation(txn, [this](const RequestOp& op) {
    if (const auto* add = std::get_if<AddOp>(&op)) Add(add->placeholder);
  });
}

void Placeholders::Add(std::string_view placeholder) {
  if (!placeholder.empty() && all_.size() <= kPlaceholdersMax) all_.emplace_back(placeholder);
}

size_t Placeholders::FindFirst(std::string_view text) const {
  size_t first = text.size();
  for (const std::string& placeholder : all_) first = std::min(first, Search(text, placeholder));
  return first;
}

KeyRange Placeholders::Cover(const KeyRange& keys) const {
  const auto cover = [this](std::string_view key) -> std::optional<KeyRange> {
    const size_t first = FindFirst(key);
    if (first == key.size()) return std::nullopt;
    return PrefixRange(key.substr(0, first));
  };
  const std::optional<KeyRange> begins = cover(keys.begin);
  if (keys.IsSingle()) return begins.value_or(keys);
  return {.begin = begins.value_or(keys).begin, .end = cover(keys.end).value_or(keys).end};
}

bool HasValidPlaceholders(const TxnOp& txn, const Placeholders& placeholders) {
  const std::vector<std::string>& all = placeholders.all();
  const auto is_well_formed = [&](const std::string& one) {
    const auto contains = [&](const std::string& other) {
      return Search(other, one) < other.size();
    };
    return one.size() <= kPlaceholderBytesMax &&
           one.find_first_of("0123456789") == std::string::npos &&
           std::ranges::count_if(all, contains) == 1;
  };
  return all.size() <= kPlaceholdersMax && std::ranges::all_of(all, is_well_formed) &&
         UsesOnlyEarlierNumbers(txn, placeholders, placeholders);
}

std::vector<KeyRange> FindComputedWrites(const TxnOp& txn) {
  const Placeholders placeholders(txn);
  std::vector<KeyRange> found;
  ForEachOperation(txn, [&](const RequestOp& op) {
    if (const auto* add = std::get_if<AddOp>(&op)) {
      found.push_back(placeholders.Cover({.begin = add->key}));
    }
    if (auto rows = FindRowAccess(op); rows.has_value() && rows->writes)
      found.push_back(std::move(rows->keys));
    const auto* put = std::get_if<PutOp>(&op);
    if (put != nullptr && (placeholders.OccurIn(put->key) || placeholders.OccurIn(put->value))) {
      found.push_back(placeholders.Cover({.begin = put->key}));
    }
    const auto* remove = std::get_if<DeleteRangeOp>(&op);
    if (remove != nullptr && placeholders.OccurIn(remove->keys)) {
      found.push_back(placeholders.Cover(remove->keys));
    }
  });
  return found;
}

bool FitsPlaceholder(const AddResult& number) {
  return number.value >= 0 && std::to_string(number.value).size() <= number.placeholder.size();
}

void FillIn(std::span<const AddResult> numbers, KeyRange* keys) {
  FillInText(numbers, &keys->begin);
  FillInText(numbers, &keys->end);
}

void FillIn(std::span<const AddResult> numbers, RequestOp* op) {
  auto* const put = std::get_if<PutOp>(op);
  ForEachText(*op, [&](std::string& text) {
    // The log has the value with its placeholder, so the store cannot point there.
    if (FillInText(numbers, &text) && put != nullptr && &text == &put->value) put->value_offset = 0;
  });
}

}  // namespace keel::kv
