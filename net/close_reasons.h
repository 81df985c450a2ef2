// The reasons for which this side closes a connection, as Session::CloseReason reports them. They
// are labels of a metric, and some are also sent to the peer in a GOAWAY.
#pragma once

#include <string_view>

namespace keel::net::close_reasons {

inline constexpr char kBadRequest[] = "bad_request";
inline constexpr char kConnectionLimit[] = "connection_limit";
inline constexpr char kFrameFlood[] = "frame_flood";
inline constexpr char kMemoryLimit[] = "memory_limit";
inline constexpr char kKeepalive[] = "keepalive";
inline constexpr char kRequestTimeout[] = "request_timeout";
inline constexpr char kNoSettingsInTime[] = "no_settings_in_time";
inline constexpr char kProtocolError[] = "protocol_error";
inline constexpr char kRequestTooLarge[] = "request_too_large";
inline constexpr char kStalledReader[] = "stalled_reader";
inline constexpr char kTlsOnPlainPort[] = "tls_on_plain_port";
inline constexpr char kTooManyIdleFrames[] = "too_many_idle_frames";
inline constexpr char kTooManyMalformed[] = "too_many_malformed";
// gRPC clients double their keepalive interval when a GOAWAY carries this text.
inline constexpr char kTooManyPings[] = "too_many_pings";
inline constexpr char kTooManyResets[] = "too_many_resets";
inline constexpr char kTooManySettings[] = "too_many_settings";

inline constexpr std::string_view kAll[] = {
    kBadRequest,     kFrameFlood,       kMemoryLimit,       kKeepalive,
    kRequestTimeout, kNoSettingsInTime, kProtocolError,     kRequestTooLarge,
    kStalledReader,  kTlsOnPlainPort,   kTooManyIdleFrames, kTooManyMalformed,
    kTooManyPings,   kTooManyResets,    kTooManySettings,   kConnectionLimit};

}  // namespace keel::net::close_reasons
