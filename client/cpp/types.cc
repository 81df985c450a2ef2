#include "keel/types.h"

#include "base/bytes.h"

namespace keel::client {

namespace {

// In etcd's API, a range with this end has no upper bound.
const std::string kNoEnd(1, '\0');
constexpr std::string_view kOutcomeUnknown = "outcome unknown";
constexpr std::string_view kOutOfBoundsWords = "the counter would be outside its bounds: key \"";

}  // namespace

KeyRange KeyRange::Prefix(std::string_view prefix) {
  if (prefix.empty()) return All();
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (end.empty()) return {.begin = std::string(prefix), .end = kNoEnd};
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {.begin = std::string(prefix), .end = std::move(end)};
}

KeyRange KeyRange::From(std::string_view key) {
  // No key is empty; the smallest one is a single zero byte.
  return {.begin = key.empty() ? kNoEnd : std::string(key), .end = kNoEnd};
}

KeyRange KeyRange::All() { return From(""); }

bool KeyRange::Contains(std::string_view key) const {
  return IsOne() ? key == begin : key >= begin && (end == kNoEnd || key < end);
}

bool IsOutcomeUnknown(const Status& status) {
  return !status.ok() && status.message().starts_with(kOutcomeUnknown);
}

bool IsTooLarge(const Status& status) {
  const std::string_view words = status.message();
  return words.find("too many operations in txn request") != std::string_view::npos ||
         words.find("request is too large") != std::string_view::npos ||
         words.find("message larger than max") != std::string_view::npos;
}

bool IsOutOfBounds(const Status& status) {
  return status.code() == Code::kOutOfRange &&
         status.message().find(kOutOfBoundsWords) != std::string_view::npos;
}

bool IsOutOfBounds(const Status& status, std::string_view key) {
  if (!IsOutOfBounds(status)) return false;
  std::string_view shown = status.message();
  shown.remove_prefix(shown.find(kOutOfBoundsWords) + kOutOfBoundsWords.size());
  const std::string whole = ToPrintable(key, key.size()) + '"';
  // The server shows only the beginning of a long key.
  return shown == whole ||
         (shown.ends_with(" more)\"") && whole.starts_with(shown.substr(0, shown.rfind("...("))));
}

}  // namespace keel::client
