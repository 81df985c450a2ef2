// The answer to a client that a port will not serve, with the reason in words. Pure functions; any
// thread may call them.
//
// An HTTP/2 client gets a GOAWAY frame without the SETTINGS that must precede it. After SETTINGS,
// gRPC's libraries would count the connection as established, and reconnect without a pause.
// Without them, they count it as a failed attempt. Keel's own client shows the reason.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace keel::net {

// The failure_reason() of a client's HTTP/2 session that got such an answer. The second one is for
// kNeedsTls.
inline constexpr std::string_view kRefusedByServer = "refused_by_server";
inline constexpr std::string_view kRefusedWithoutTls = "refused_without_tls";

struct Refusal {
  enum class Kind : uint8_t { kNeedsTls, kWrongPort, kNotReady };
  Kind kind = Kind::kWrongPort;
  std::string_view reason;
};

// Returns whether a connection that begins with these bytes speaks HTTP/1 or HTTP/2.
[[nodiscard]] bool IsHttp(std::string_view first_bytes);
// Answers in the protocol of `first_bytes`.
[[nodiscard]] std::string EncodeRefusal(const Refusal& refusal, std::string_view first_bytes);
// Returns the refusal if the first bytes from an HTTP/2 server are such an answer. On the wire,
// kWrongPort looks like kNotReady.
[[nodiscard]] std::optional<Refusal> DecodeRefusal(std::string_view first_bytes);

}  // namespace keel::net
