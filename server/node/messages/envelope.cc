#include "server/node/messages/envelope.h"

#include <algorithm>
#include <memory>

#include "base/coding.h"

namespace keel::node {

namespace {

constexpr size_t kEnvelopeHeaderBytesMax = 1 + 4 * kVarint64BytesMax + 8;
// One payload keeps its whole buffer alive, and no limit counts the rest, so buffers are small.
constexpr size_t kSharedEnvelopeBytesMax = size_t{12} << 10;

// Returns the position behind the envelope.
char* WriteEnvelope(char* at, const Envelope& envelope) {
  *at++ = static_cast<char>(kEnvelopeFormat);
  at = EncodeVarint64(at, envelope.id.proposer.value());
  at = EncodeVarint64(at, envelope.id.boot.value());
  at = EncodeVarint64(at, envelope.id.sequence);
  EncodeFixed64(at, envelope.stamped_ms);
  at = EncodeVarint64(at + 8, envelope.monotonic_ms);
  return std::copy(envelope.command.begin(), envelope.command.end(), at);
}

}  // namespace

std::vector<Payload> EncodeEnvelopes(std::span<const Envelope> envelopes) {
  std::vector<Payload> payloads;
  payloads.reserve(envelopes.size());
  while (!envelopes.empty()) {
    size_t count = 0;
    size_t size_bytes = 0;
    for (; count < envelopes.size(); ++count) {
      const size_t more_bytes = kEnvelopeHeaderBytesMax + envelopes[count].command.size();
      if (count > 0 && size_bytes + more_bytes > kSharedEnvelopeBytesMax) break;
      size_bytes += more_bytes;
    }
    const auto buffer = std::make_shared_for_overwrite<char[]>(size_bytes);
    char* at = buffer.get();
    for (const Envelope& envelope : envelopes.first(count)) {
      char* const end = WriteEnvelope(at, envelope);
      payloads.push_back(Payload::Slice(buffer, {at, end}));
      at = end;
    }
    envelopes = envelopes.subspan(count);
  }
  return payloads;
}

std::optional<Envelope> DecodeEnvelope(std::string_view bytes) {
  ByteReader reader(bytes);
  uint8_t format = 0;
  uint64_t proposer = 0;
  uint64_t boot = 0;
  Envelope envelope;
  reader.ReadByte(&format);
  reader.ReadVarint64(&proposer);
  reader.ReadVarint64(&boot);
  reader.ReadVarint64(&envelope.id.sequence);
  reader.ReadFixed64(&envelope.stamped_ms);
  reader.ReadVarint64(&envelope.monotonic_ms);
  if (!reader.ok() || format != kEnvelopeFormat) return std::nullopt;
  envelope.id.proposer = NodeId(proposer);
  envelope.id.boot = raft::BootId(boot);
  envelope.command = reader.rest();
  return envelope;
}

}  // namespace keel::node
