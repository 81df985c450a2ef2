#include "server/api/limits/request_limits.h"

#include <string>
#include <variant>

#include "kv/command/validate.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

Status RequestLimits::Check(const kv::Command& command, size_t encoded_bytes) const {
  // No limit may refuse the command that would raise it.
  if (std::holds_alternative<kv::SettingsOp>(command.operation)) return {};
  if (encoded_bytes > request_bytes_max) return StatusOf(ApiError::kRequestTooLarge);
  if (std::holds_alternative<kv::LeaseGrantOp>(command.operation) && !may_grant_lease) {
    return TooManyRequests(
        "the cluster has too many leases: revoke some, or raise the setting max-leases");
  }
  const size_t key_bytes = kv::LongestWrittenKeyBytes(command.operation);
  if (key_bytes <= key_bytes_max) return {};
  return StatusOf(ApiError::kKeyTooLong, ": it has " + std::to_string(key_bytes) +
                                             " bytes, and the limit is " +
                                             std::to_string(key_bytes_max) +
                                             ": shorten it, or raise the setting max-key-bytes");
}

}  // namespace keel::server_api
