// Encodes and decodes the frames that carry log entries, without Protobuf's generated code.
//
// Every value travels in such a frame. The generated code would copy each payload into a string of
// its own and allocate four times for each entry. These functions produce and read the same bytes
// (api/keel/peer.proto). The functions of wire.h call them. Pure functions; any thread may call
// them.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/payload.h"
#include "server/node/messages/peer_message.h"
#include "server/node/messages/wire.h"

namespace keel::node {

// The body of `core` must be an AppendRequest. Each large payload becomes a piece of the result.
[[nodiscard]] std::vector<Payload> EncodeEntriesFrame(const CoreMessage& core,
                                                      EncodedEntries* last);

// Decodes an AppendRequest whose payloads are slices of `frame`. Returns nothing unless the frame
// has only known fields, in the order of their numbers; the generated code must decode all others.
// So the slices keep hardly more memory alive than raft::CostBytes() charges for their entries.
[[nodiscard]] std::optional<CoreMessage> DecodeEntriesFrame(const Payload& frame);

}  // namespace keel::node
