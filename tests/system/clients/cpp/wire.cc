#include "tests/system/clients/cpp/wire.h"

#include <iostream>
#include <map>
#include <mutex>

namespace keel::driver {

void Print(const Json& line) {
  static std::mutex mutex;
  const std::string text = line.dump(-1, ' ', false, Json::error_handler_t::replace);
  const std::lock_guard lock(mutex);
  std::cout << text << '\n' << std::flush;
}

std::string BytesOf(const Json& text) {
  if (text.is_string()) return text.get<std::string>();
  const auto hex = text.at("hex").get<std::string>();
  std::string bytes;
  for (size_t at = 0; at < hex.size(); at += 2) {
    bytes += static_cast<char>(std::stoi(hex.substr(at, 2), nullptr, 16));
  }
  return bytes;
}

Json ToJson(const std::string& bytes) {
  try {
    (void)Json(bytes).dump();
    return bytes;
  } catch (const Json::type_error& /*invalid_utf8*/) {
    std::string hex;
    for (const char c : bytes) {
      const auto byte = static_cast<unsigned char>(c);
      hex += {"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};
    }
    return {{"hex", hex}};
  }
}

Json ToJson(const std::optional<KeyValue>& kv) {
  if (!kv) return nullptr;
  return {{"key", ToJson(kv->key)},
          {"value", ToJson(kv->value)},
          {"create_revision", kv->create_revision.value()},
          {"mod_revision", kv->mod_revision.value()},
          {"version", kv->version},
          {"lease", kv->lease.value()},
          {"expires_at_ms", kv->expires_at_ms}};
}

Json ToJson(const Status& error) {
  static const std::map<ErrorKind, std::string> names = {
      {ErrorKind::kUnavailable, "unavailable"},
      {ErrorKind::kOutcomeUnknown, "outcome_unknown"},
      {ErrorKind::kInvalidArgument, "invalid_argument"},
      {ErrorKind::kDenied, "denied"},
      {ErrorKind::kTls, "tls"},
      {ErrorKind::kCompacted, "compacted"},
      {ErrorKind::kClusterChanged, "cluster_changed"},
      {ErrorKind::kOutOfRange, "out_of_range"},
      {ErrorKind::kAlreadyExists, "already_exists"},
      {ErrorKind::kNotFound, "not_found"},
      {ErrorKind::kNotAsExpected, "not_as_expected"},
      {ErrorKind::kClaimLost, "claim_lost"},
      {ErrorKind::kLeaseNotFound, "lease_not_found"},
      {ErrorKind::kUnsupported, "unsupported"},
      {ErrorKind::kConflict, "conflict"},
      {ErrorKind::kClosed, "closed"},
      {ErrorKind::kNoSpace, "no_space"},
      {ErrorKind::kReadOnly, "read_only"},
      {ErrorKind::kFenced, "fenced"},
      {ErrorKind::kOther, "other"}};
  const ErrorDetails details = DetailsOf(error);
  return {{"error", names.at(details.kind)},
          {"message", error.ToString()},
          {"reason", details.reason},
          {"key", details.key},
          {"index", details.index}};
}

KeyRange RangeOf(const Json& request) {
  return request.contains("prefix") ? KeyRange::Prefix(BytesOf(request["prefix"]))
                                    : KeyRange::One(BytesOf(request.at("key")));
}

std::optional<Milliseconds> TtlOf(const Json& request) {
  if (!request.contains("ttl_ms")) return std::nullopt;
  return Milliseconds(request["ttl_ms"].get<int64_t>());
}

PutRequest PutOf(const Json& request) {
  return {BytesOf(request.at("key")),
          BytesOf(request.at("value")),
          {.lease = LeaseId(request.value("lease", uint64_t{0})),
           .ttl = TtlOf(request),
           .create_only = request.value("create_only", false)}};
}

AddRequest AddOf(const Json& request) {
  return {BytesOf(request.at("key")),
          request.at("delta").get<int64_t>(),
          {.min = FindField<int64_t>(request, "min"), .max = FindField<int64_t>(request, "max")}};
}

Compare CompareOf(const Json& condition) {
  static const std::map<std::string, Compare::Relation> relations = {
      {"=", Compare::Relation::kEqual},
      {"!=", Compare::Relation::kNotEqual},
      {"<", Compare::Relation::kLess},
      {">", Compare::Relation::kGreater}};
  const Compare::Relation relation = relations.at(condition.at("is").get<std::string>());
  const std::string key = BytesOf(condition.at("key"));
  const auto target = condition.at("target").get<std::string>();
  if (target == "value") return ValueOf(key).Against(relation, BytesOf(condition.at("to")));
  const auto number = condition.at("to").get<uint64_t>();
  if (target == "version") return VersionOf(key).Against(relation, number);
  return (target == "mod_revision" ? ModRevisionOf(key) : CreateRevisionOf(key))
      .Against(relation, Revision(number));
}

}  // namespace keel::driver
