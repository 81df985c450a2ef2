// Chooses the requests for the audit log, and formats its lines (docs/reference/security.md).
//
// Pure functions; any thread may call them. server/api/audit/audit_file.h writes the lines to disk.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"
#include "server/api/request/request_summary.h"

namespace keel::server_api {

struct AuditRule {
  std::optional<RequestKind> kind;    // without one, the rule matches denied requests of all kinds
  std::optional<std::string> prefix;  // the request must name a key with this prefix

  // Parses "reads", "writes", "admin" or "denied", which ":PREFIX" may follow.
  [[nodiscard]] static Result<AuditRule> Parse(const std::string& text);
  [[nodiscard]] bool Matches(const RequestSummary& request, const Status& result) const;
};

// Returns one JSON object and a newline.
[[nodiscard]] std::string FormatAuditLine(const RequestSummary& request, const Status& result,
                                          uint64_t wall_ms);

}  // namespace keel::server_api
