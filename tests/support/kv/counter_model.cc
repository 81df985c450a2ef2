#include "tests/support/kv/counter_model.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <variant>

namespace keel::kv::counter_model {

namespace {

bool HasPart(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// Returns the keys and values of an operation, but not those of a nested transaction.
std::vector<std::string*> TextsOf(RequestOp* op) {
  if (auto* put = std::get_if<PutOp>(op)) return {&put->key, &put->value};
  if (auto* add = std::get_if<AddOp>(op)) return {&add->key};
  if (auto* range = std::get_if<RangeRequest>(op)) return {&range->keys.begin, &range->keys.end};
  if (auto* gone = std::get_if<DeleteRangeOp>(op)) return {&gone->keys.begin, &gone->keys.end};
  return {};
}

// `is_set` says whether an earlier Add has given the placeholder a number.
bool IsMisplaced(const std::string& placeholder, const TxnOp& txn, bool is_set) {
  for (const Compare& compare : txn.compares) {
    for (const std::string& text : {compare.keys.begin, compare.keys.end, compare.value}) {
      if (HasPart(text, placeholder)) return true;
    }
  }
  for (const auto* branch : {&txn.success, &txn.failure}) {
    bool is_set_here = is_set;
    for (RequestOp op : *branch) {
      const auto* nested = std::get_if<NestedTxn>(&op);
      if (nested != nullptr && IsMisplaced(placeholder, nested->txn[0], is_set_here)) return true;
      const auto* add = std::get_if<AddOp>(&op);
      const bool may_have_it = is_set_here && (add == nullptr || add->placeholder.empty());
      for (const std::string* text : TextsOf(&op)) {
        if (!may_have_it && HasPart(*text, placeholder)) return true;
      }
      if (add != nullptr && add->placeholder == placeholder) is_set_here = true;
    }
  }
  return false;
}

}  // namespace

std::optional<int64_t> ToNumber(const std::string& value) {
  const size_t sign = value.starts_with('-') ? 1 : 0;
  if (value.size() == sign || value.size() > 20) return std::nullopt;
  if (value.find_first_not_of("0123456789", sign) != std::string::npos) return std::nullopt;
  errno = 0;
  const int64_t number = std::strtoll(value.c_str(), nullptr, 10);
  if (errno != 0) return std::nullopt;
  return number;
}

Sum AddTo(const std::string& value, const AddOp& add) {
  const std::optional<int64_t> old = ToNumber(value);
  if (!old.has_value()) return {KvError::kNotANumber};
  if (add.delta > 0 ? *old > INT64_MAX - add.delta : *old < INT64_MIN - add.delta) {
    return {KvError::kOverflow};
  }
  const int64_t sum = *old + add.delta;
  const std::string facts =
      "value " + std::to_string(*old) + ", delta " + std::to_string(add.delta);
  if (sum < add.min) return {KvError::kOutOfBounds, 0, facts + ", min " + std::to_string(add.min)};
  if (add.max < sum) return {KvError::kOutOfBounds, 0, facts + ", max " + std::to_string(add.max)};
  size_t digits = 1;
  for (int64_t rest = sum; rest > 9; rest /= 10) ++digits;
  if (!add.placeholder.empty() && (sum < 0 || digits > add.placeholder.size())) {
    return {KvError::kNumberDoesNotFit};
  }
  return {.value = sum};
}

std::vector<std::string> ListPlaceholders(const TxnOp& txn) {
  std::vector<std::string> all;
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      const auto* add = std::get_if<AddOp>(&op);
      if (add != nullptr && !add->placeholder.empty()) all.push_back(add->placeholder);
      if (const auto* nested = std::get_if<NestedTxn>(&op)) {
        for (const std::string& inner : ListPlaceholders(nested->txn[0])) all.push_back(inner);
      }
    }
  }
  return all;
}

bool MisusesPlaceholders(const TxnOp& txn) {
  const std::vector<std::string> all = ListPlaceholders(txn);
  const auto is_digit = [](char byte) { return byte >= '0' && byte <= '9'; };
  for (size_t i = 0; i < all.size(); ++i) {
    if (all[i].size() > 32 || std::ranges::any_of(all[i], is_digit)) return true;
    if (IsMisplaced(all[i], txn, /*is_set=*/false)) return true;
    for (size_t j = 0; j < all.size(); ++j) {
      if (i != j && HasPart(all[j], all[i])) return true;
    }
  }
  return all.size() > 8;
}

void Substitute(const std::string& placeholder, int64_t number, RequestOp* op) {
  std::string digits = std::to_string(number);
  digits.insert(0, placeholder.size() - digits.size(), '0');
  for (std::string* text : TextsOf(op)) {
    while (HasPart(*text, placeholder)) {
      text->replace(text->find(placeholder), digits.size(), digits);
    }
  }
  auto* nested = std::get_if<NestedTxn>(op);
  if (nested == nullptr) return;
  for (RequestOp& inner : nested->txn[0].success) Substitute(placeholder, number, &inner);
  for (RequestOp& inner : nested->txn[0].failure) Substitute(placeholder, number, &inner);
}

}  // namespace keel::kv::counter_model
