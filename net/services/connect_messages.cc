#include "net/services/connect_messages.h"

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/text.h"
#include "net/rpc/error_details.h"
#include "net/services/json_messages.h"

namespace keel::net {

namespace {

constexpr size_t kEnvelopeBytes = 5;  // the flags, and the size of the message (4 BE)
constexpr char kEndOfStream = 2;
constexpr size_t kEnvelopesMax = 1'000;
constexpr size_t kTimeoutDigitsMax = 10;

std::string Wrap(char flags, std::string_view message) {
  std::string envelope(1, flags);
  envelope.reserve(kEnvelopeBytes + message.size());
  for (int shift = 24; shift >= 0; shift -= 8)
    envelope += static_cast<char>(message.size() >> shift);
  return envelope.append(message);
}

}  // namespace

Result<std::vector<std::string>> ReadConnectMessages(const HttpRequest& request, bool is_stream) {
  const auto encoding =
      request.headers.Find(is_stream ? "connect-content-encoding" : "content-encoding");
  if (encoding.value_or("identity") != "identity")
    return Unimplemented("compression is not supported: use the encoding identity");
  if (request.headers.Find("connect-protocol-version").value_or("1") != "1")
    return InvalidArgument("unknown connect-protocol-version: want 1");
  if (!is_stream) return std::vector{std::string(request.body)};
  std::vector<std::string> messages;
  std::string_view rest = request.body;
  do {
    size_t size_bytes = 0;
    for (size_t i = 1; i < std::min(kEnvelopeBytes, rest.size()); ++i)
      size_bytes = size_bytes << 8 | static_cast<uint8_t>(rest[i]);
    if (rest.size() < kEnvelopeBytes + size_bytes || rest.front() != 0 ||
        messages.size() == kEnvelopesMax) {
      return InvalidArgument("invalid body: want 1 to 1000 whole envelopes without flags");
    }
    messages.emplace_back(rest.substr(kEnvelopeBytes, size_bytes));
    rest.remove_prefix(kEnvelopeBytes + size_bytes);
  } while (!rest.empty());
  return messages;
}

Result<uint64_t> ReadConnectTimeoutUs(const Metadata& headers) {
  const auto text = headers.Find("connect-timeout-ms");
  if (!text.has_value()) return uint64_t{0};
  const uint64_t timeout_ms = ParseNumber<uint64_t>(*text).value_or(0);
  if (timeout_ms == 0 || text->size() > kTimeoutDigitsMax)
    return InvalidArgument("invalid connect-timeout-ms: want a positive number of up to 10 digits");
  return 1'000 * timeout_ms;
}

HttpResponse ConnectError(const Status& failure) {
  return {.status = failure.code() == Code::kCancelled ? 499 : HttpStatusOf(failure.code()),
          .content_type = kJsonType,
          .body = ToConnectJson(failure),
          .ends_connection = AdvisesOtherCluster(failure)};
}

std::string ConnectEnvelope(std::string_view message) { return Wrap(0, message); }

std::string ConnectEnd(const Status& status) {
  return Wrap(kEndOfStream, status.ok() ? "{}" : R"({"error":)" + ToConnectJson(status) + "}");
}

}  // namespace keel::net
