// Encodes and decodes the messages between members (api/keel/peer.proto).
//
// DecodeFrame() treats its input as untrusted. It returns nothing if the bytes are no frame, belong
// to another version, or contain an unknown kind, health or refusal. The core itself
// checks its messages for plausibility (raft::IsWellFormed). The payloads of decoded entries may
// share the memory of their frame. Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/payload.h"
#include "server/node/messages/peer_message.h"

namespace keel::node {

inline constexpr uint32_t kPeerFormat = 1;

// The entries of a leader's last append. The next follower usually gets the same ones. A leader
// never changes its own log, so its term and the indexes identify them.
struct EncodedEntries {
  Term leader_term;
  Index first;
  size_t count = 0;
  std::vector<Payload> pieces;
};

// Returns the bytes of the frame in pieces, so that large entries need not be copied. A sender
// passes the same `last` to all calls.
[[nodiscard]] std::vector<Payload> EncodeFrame(const PeerMessage& message, EncodedEntries* last);
[[nodiscard]] std::optional<PeerMessage> DecodeFrame(const Payload& encoded);

}  // namespace keel::node
