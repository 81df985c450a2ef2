#include "keel/types.h"

#include <array>

#include "base/bytes.h"
#include "client/cpp/core/home_cluster.h"
#include "client/cpp/core/outcome.h"

namespace keel {

namespace {

// In etcd's API, a range with this end has no upper bound.
const std::string kNoEnd(1, '\0');
constexpr std::string_view kOutcomeUnknown = "outcome unknown";
constexpr std::string_view kOutOfBoundsWords = "the counter would be outside its bounds";
constexpr std::string_view kKeyMark = ": key \"";

struct KindRule {
  Code code;
  std::string_view words;  // a part of the message; empty: any message
  ErrorKind kind;
};

// The first rule that matches decides.
constexpr auto kKindRules = std::to_array<KindRule>({
    {Code::kUnavailable, "", ErrorKind::kUnavailable},
    {Code::kDeadlineExceeded, "conflicts with other clients", ErrorKind::kConflict},
    {Code::kDeadlineExceeded, "", ErrorKind::kUnavailable},
    {Code::kAborted, "", ErrorKind::kConflict},
    {Code::kInvalidArgument, "etcdserver: authentication failed", ErrorKind::kDenied},
    {Code::kInvalidArgument, "etcdserver: user name is empty", ErrorKind::kDenied},
    {Code::kInvalidArgument, "", ErrorKind::kInvalidArgument},
    {Code::kResourceExhausted, "etcdserver: too many wrong passwords", ErrorKind::kDenied},
    {Code::kResourceExhausted, "database space exceeded", ErrorKind::kNoSpace},
    {Code::kPermissionDenied, "", ErrorKind::kDenied},
    {Code::kUnauthenticated, "", ErrorKind::kDenied},
    {Code::kOutOfRange, "the counter would", ErrorKind::kOutOfRange},
    {Code::kOutOfRange, "has been compacted", ErrorKind::kCompacted},
    {Code::kAlreadyExists, "", ErrorKind::kAlreadyExists},
    {Code::kNotFound, "requested lease not found", ErrorKind::kLeaseNotFound},
    {Code::kNotFound, "the lease has expired", ErrorKind::kLeaseNotFound},
    {Code::kNotFound, "no such table or queue", ErrorKind::kNotFound},
    {Code::kNotFound, "the row does not exist", ErrorKind::kNotFound},
    {Code::kFailedPrecondition, "etcdserver: the row does not have the", ErrorKind::kNotAsExpected},
    {Code::kFailedPrecondition, "etcdserver: the claim of the task has", ErrorKind::kClaimLost},
    {Code::kFailedPrecondition, "etcdserver: no complete index fits", ErrorKind::kInvalidArgument},
    {Code::kFailedPrecondition, kClusterChangedWords, ErrorKind::kClusterChanged},
    {Code::kUnimplemented, "", ErrorKind::kUnsupported},
    {Code::kCancelled, "", ErrorKind::kClosed},
});

}  // namespace

KeyRange KeyRange::Prefix(std::string_view prefix) {
  if (prefix.empty()) return All();
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (end.empty()) return {std::string(prefix), kNoEnd};
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {std::string(prefix), std::move(end)};
}

KeyRange KeyRange::From(std::string_view key) {
  // No key is empty; the smallest one is a single zero byte.
  return {key.empty() ? kNoEnd : std::string(key), kNoEnd};
}

KeyRange KeyRange::All() { return From(""); }

bool KeyRange::Contains(std::string_view key) const {
  return IsOne() ? key == begin : key >= begin && (end == kNoEnd || key < end);
}

ErrorKind ErrorKindOf(const Status& status) {
  if (status.ok()) return ErrorKind::kNone;
  if (IsOutcomeUnknown(status)) return ErrorKind::kOutcomeUnknown;
  if (IsTlsRefusal(status)) return ErrorKind::kTls;
  for (const KindRule& rule : kKindRules) {
    if (rule.code == status.code() && status.message().find(rule.words) != std::string_view::npos) {
      return rule.kind;
    }
  }
  return ErrorKind::kOther;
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
  const size_t mark = shown.rfind(kKeyMark);
  if (mark == std::string_view::npos) return false;
  shown.remove_prefix(mark + kKeyMark.size());
  const std::string whole = ToPrintable(key, key.size()) + '"';
  // The server shows only the beginning of a long key.
  return shown == whole ||
         (shown.ends_with(" more)\"") && whole.starts_with(shown.substr(0, shown.rfind("...("))));
}

void OrThrow(const Status& status) {
  if (!status.ok()) throw Error(status);
}

}  // namespace keel
