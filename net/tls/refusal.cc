#include "net/tls/refusal.h"

#include <algorithm>
#include <array>

namespace keel::net {

namespace {

constexpr std::string_view kHttp2Start = "PRI * HTTP/2.0";
constexpr size_t kReasonBytesMax = 1024;
// A GOAWAY frame that accepts no stream: its length has three bytes, and then come these, the last
// byte of the error code, and the text.
constexpr size_t kLengthBytes = 3;
constexpr std::string_view kGoAwayFields("\x7\0\0\0\0\0\0\0\0\0\0\0\0", 13);
constexpr char kRefusedStreamCode = 0x7;
constexpr char kInadequateSecurityCode = 0xc;

}  // namespace

bool IsHttp(std::string_view first_bytes) {
  constexpr std::array<std::string_view, 4> kStarts = {kHttp2Start, "GET /", "HEAD /", "POST /"};
  return std::ranges::any_of(
      kStarts, [first_bytes](std::string_view start) { return first_bytes.starts_with(start); });
}

std::string EncodeRefusal(const Refusal& refusal, std::string_view first_bytes) {
  const std::string reason(refusal.reason.substr(0, kReasonBytesMax));
  if (!first_bytes.starts_with(kHttp2Start)) {
    // A program can tell the kinds apart by the status.
    const char* status = "400 Bad Request";
    if (refusal.kind == Refusal::Kind::kNotReady) status = "503 Service Unavailable";
    if (refusal.kind == Refusal::Kind::kNeedsTls)
      status = "426 Upgrade Required\r\nUpgrade: TLS/1.2";
    return std::string("HTTP/1.1 ") + status +
           "\r\nContent-Type: text/plain\r\nContent-Length: " + std::to_string(reason.size() + 1) +
           "\r\nConnection: close\r\n\r\n" + reason + '\n';
  }
  const size_t payload_bytes = 8 + reason.size();
  std::string frame = {0, static_cast<char>(payload_bytes >> 8), static_cast<char>(payload_bytes)};
  frame += kGoAwayFields;
  frame += refusal.kind == Refusal::Kind::kNeedsTls ? kInadequateSecurityCode : kRefusedStreamCode;
  return frame + reason;
}

std::optional<Refusal> DecodeRefusal(std::string_view first_bytes) {
  constexpr size_t kReasonAt = kLengthBytes + kGoAwayFields.size() + 1;
  if (first_bytes.size() <= kReasonAt) return std::nullopt;
  if (!first_bytes.substr(kLengthBytes).starts_with(kGoAwayFields)) return std::nullopt;
  const bool needs_tls = first_bytes[kReasonAt - 1] == kInadequateSecurityCode;
  return Refusal{.kind = needs_tls ? Refusal::Kind::kNeedsTls : Refusal::Kind::kNotReady,
                 .reason = first_bytes.substr(kReasonAt, kReasonBytesMax)};
}

}  // namespace keel::net
