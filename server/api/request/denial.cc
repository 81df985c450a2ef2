#include "server/api/request/denial.h"

#include <string>
#include <utility>

#include "base/bytes.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

std::string QuoteShort(std::string_view bytes) {
  constexpr size_t kShownBytesMax = 200;
  std::string text = "\"";
  for (const char c : ToPrintable(bytes.substr(0, kShownBytesMax), kShownBytesMax))
    text += c == '"' ? "\\\"" : std::string(1, c);
  return text + (bytes.size() > kShownBytesMax ? "\"..." : "\"");
}

std::string DescribeKeys(const kv::KeyRange& keys) {
  const std::string begin = QuoteShort(keys.begin);
  if (keys.IsSingle()) return "the key " + begin;
  if (keys.IsOpen()) return keys.begin <= keys.end ? "all keys" : "all keys from " + begin;
  if (keys == kv::PrefixRange(keys.begin)) return "all keys with the prefix " + begin;
  return "all keys from " + begin + " to " + QuoteShort(keys.end);
}

}  // namespace

std::optional<KeyAccess> FindDenied(const kv::AuthState& auth, const Caller& caller,
                                    std::span<const KeyAccess> accesses) {
  using Kind = kv::AuthState::Access;
  const std::string& user = caller.origin.user;
  for (const KeyAccess& access : accesses) {
    const bool reads = access.reads && !auth.Permits(user, access.keys, Kind::kRead);
    const bool writes = access.writes && !auth.Permits(user, access.keys, Kind::kWrite);
    if (reads || writes) return KeyAccess{.keys = access.keys, .reads = reads, .writes = writes};
  }
  return std::nullopt;
}

std::optional<KeyAccess> FindDenied(const kv::AuthState& auth, const Caller& caller,
                                    const google::protobuf::Message& request) {
  RequestSummary summary{.request_class = caller.method->Classify(request)};
  summary.Read(request);
  return FindDenied(auth, caller, summary.keys);
}

bool NeedsExplanation(const Status& failure, const Caller& caller) {
  return caller.wants_details && HasReason(failure, ApiError::kPermissionDenied);
}

Status ExplainDenial(Status failure, const kv::AuthState& auth, const Caller& caller,
                     const std::optional<KeyAccess>& denied) {
  if (!NeedsExplanation(failure, caller)) return failure;
  ErrorDetails details = DetailsOf(failure);
  std::string& text = details.explanation;
  text = "user " + QuoteShort(caller.origin.user);
  const std::string& path = caller.method->path;
  if (auth.CheckUser(caller.origin) == kv::KvError::kPermissionDenied) {
    text += " does not exist";
  } else if (denied.has_value()) {
    text += !denied->writes ? " may not read "
            : denied->reads ? " may not read or write "
                            : " may not write ";
    text += DescribeKeys(denied->keys);
    details.key = denied->keys.begin.substr(0, kErrorKeyBytesMax);
  } else if (caller.needs_root || caller.method->usual.kind == RequestKind::kAdmin) {
    text += " needs the role root for " + path.substr(path.rfind('/') + 1);
  } else {
    text += " may not access all keys that this " + path.substr(path.rfind('/') + 1) +
            " involves, such as the keys of its lease";
  }
  return WithDetails(failure, std::move(details));
}

}  // namespace keel::server_api
