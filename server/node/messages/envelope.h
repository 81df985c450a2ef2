// The payload of a command entry in the log: the command, the id of its proposal, and the time at
// which the leader accepted it.
//
//   format version (1 byte, now 1) · proposer · boot · sequence (varints) ·
//   time in milliseconds since 1970 (8 bytes, little-endian) ·
//   the leader's monotonic clock in milliseconds (varint) · command
//
// Proposer, boot and sequence identify a proposal for ever, so the member that applies the entry
// knows whether it proposed the command itself. The leader stamps the cluster's time
// (server/node/cluster_clock.h) on its own proposals and on forwarded ones. kv/index/log_time.h
// says how the store uses both times. Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/payload.h"
#include "raft/types.h"

namespace keel::node {

struct ProposalId {
  NodeId proposer;
  raft::BootId boot;
  uint64_t sequence = 0;

  friend auto operator<=>(const ProposalId&, const ProposalId&) = default;
};

struct Envelope {
  ProposalId id;
  uint64_t stamped_ms = 0;
  uint64_t monotonic_ms = 0;
  std::string_view command;  // points into the buffer of the caller
};

inline constexpr uint8_t kEnvelopeFormat = 1;

// Returns one payload for each envelope. Small neighbours share a buffer.
[[nodiscard]] std::vector<Payload> EncodeEnvelopes(std::span<const Envelope> envelopes);
// The command in the result points into `bytes`. Returns nothing if `bytes` is not a valid
// envelope.
[[nodiscard]] std::optional<Envelope> DecodeEnvelope(std::string_view bytes);

}  // namespace keel::node
