#include "server/api/audit/audit.h"

#include <algorithm>
#include <string_view>

#include "base/bytes.h"
#include "base/timestamp.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr std::string_view kKindNames[] = {"read", "write", "admin"};
constexpr size_t kAuditTextBytesMax = 512;
// The line for a refused request omits further keys once it has this size. Otherwise a client
// without any permission could quickly rotate the older lines out of the log.
constexpr size_t kRefusedLineBytesMax = size_t{4} << 10;

// Appends the name of the next member of a JSON object.
std::string* AddName(std::string* line, std::string_view name) {
  if (line->back() != '{') *line += ',';
  return &line->append("\"").append(name).append("\":");
}

// Keys may contain any bytes, but JSON allows only text, so non-ASCII bytes are written as \xNN.
void AddText(std::string* line, std::string_view bytes) {
  *line += '"';
  for (const char c : ToPrintable(bytes, kAuditTextBytesMax)) {
    if (c == '"' || c == '\\') *line += '\\';
    *line += c;
  }
  *line += '"';
}

void AddAccesses(std::string* line, const std::vector<KeyAccess>& accesses, size_t line_bytes_max) {
  *AddName(line, "keys") += '[';
  size_t written = 0;
  for (; written < accesses.size() && line->size() < line_bytes_max; ++written) {
    const KeyAccess& access = accesses[written];
    *line += written == 0 ? "{" : ",{";
    AddText(AddName(line, "key"), access.keys.begin);
    if (!access.keys.IsSingle()) AddText(AddName(line, "range_end"), access.keys.end);
    const auto how = std::string(access.reads ? "read" : "") + (access.writes ? "write" : "");
    if (!how.empty()) AddText(AddName(line, "access"), how);
    *line += '}';
  }
  *line += ']';
  if (written == accesses.size()) return;
  *AddName(line, "omitted_keys") += std::to_string(accesses.size() - written);
}

}  // namespace

Result<AuditRule> AuditRule::Parse(const std::string& text) {
  AuditRule rule;
  const size_t colon = text.find(':');
  if (colon != std::string::npos) rule.prefix = text.substr(colon + 1);
  const std::string word = text.substr(0, colon);
  if (word == "reads") rule.kind = RequestKind::kRead;
  if (word == "writes") rule.kind = RequestKind::kWrite;
  if (word == "admin") rule.kind = RequestKind::kAdmin;
  if (rule.kind.has_value() || word == "denied") return rule;
  return InvalidArgument("invalid rule \"" + text +
                         "\": want reads, writes, admin or denied, alone or as in reads:PREFIX");
}

bool AuditRule::Matches(const RequestSummary& request, const Status& result) const {
  const bool has_kind = kind.has_value() ? kind == request.request_class.kind
                                         : ErrorKindOf(result) == ErrorKind::kDenied;
  if (has_kind && !prefix.has_value()) return true;
  // A write request can also read data, in a transaction or by asking for the previous value.
  return std::any_of(request.keys.begin(), request.keys.end(), [&](const KeyAccess& access) {
    if (prefix.has_value() && !access.Touches(*prefix)) return false;
    if (kind == RequestKind::kRead) return access.reads;
    return kind == RequestKind::kWrite ? access.writes : has_kind;
  });
}

std::string FormatAuditLine(const RequestSummary& request, const Status& result, uint64_t wall_ms) {
  const bool is_denied = ErrorKindOf(result) == ErrorKind::kDenied;
  std::string line = "{";
  AddText(AddName(&line, "time"), FormatTimestamp(wall_ms));
  AddText(AddName(&line, "user"), request.user);
  AddText(AddName(&line, "address"), request.address);
  AddText(AddName(&line, "method"), request.method);
  AddText(AddName(&line, "kind"), kKindNames[static_cast<size_t>(request.request_class.kind)]);
  AddText(AddName(&line, "result"), is_denied ? "denied" : result.ok() ? "allowed" : "failed");
  // The message about a crossed bound goes on to name the stored value.
  const Status shown = HasReason(result, ApiError::kOutOfBounds) ? StatusOf(ApiError::kOutOfBounds)
                       : HasReason(result, ApiError::kOverflow)  ? StatusOf(ApiError::kOverflow)
                                                                 : result;
  if (!result.ok()) AddText(AddName(&line, "error"), shown.message());
  if (!request.arguments.empty()) {
    *AddName(&line, "arguments") += '{';
    for (const auto& [name, value] : request.arguments) AddText(AddName(&line, name), value);
    line += '}';
  }
  if (!request.keys.empty()) {
    const bool is_refused = is_denied || result.code() == Code::kInvalidArgument ||
                            DetailsOf(result).retry == ErrorRetry::kLater;
    AddAccesses(&line, request.keys, is_refused ? kRefusedLineBytesMax : SIZE_MAX);
  }
  return line + "}\n";
}

}  // namespace keel::server_api
