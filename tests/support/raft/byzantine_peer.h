// ByzantinePeer decodes bytes into messages, both valid ones and ones that no correct peer would
// send.
//
// Most indexes and terms are close to those of the receiving core, because the core drops distant
// ones before it processes the message. A ByteSource without bytes left returns zeros. The byte
// source and the core must outlive the peer. One thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "raft/raft.h"

namespace keel::raft {

class ByteSource {
 public:
  explicit ByteSource(std::span<const uint8_t> bytes) : bytes_(bytes) {}

  [[nodiscard]] bool AtEnd() const { return bytes_.empty(); }
  uint8_t Byte();
  // Returns a number in [0, bound), or 0 if the bound is 0.
  uint64_t Below(uint64_t bound) { return bound == 0 ? 0 : Byte() % bound; }
  bool Flag() { return (Byte() & 1) != 0; }
  // Returns a number below 16 most of the time, and any 64-bit number otherwise.
  uint64_t Wide();

 private:
  std::span<const uint8_t> bytes_;
};

class ByzantinePeer {
 public:
  ByzantinePeer(ByteSource& source, const Raft& core) : source_(source), core_(core) {}

  [[nodiscard]] Message AnyMessage();
  // Returns an append or a snapshot that the core is likely to accept, from its leader or from
  // that of the next term.
  [[nodiscard]] Message AnyMessageOfALeader();
  // Returns the reply with which a correct peer accepts this request, or nothing if the message
  // needs no reply.
  [[nodiscard]] static std::optional<Message> HonestReply(const Message& incoming);
  [[nodiscard]] std::shared_ptr<const Config> AnyConfig();
  [[nodiscard]] Index AnyIndex();
  [[nodiscard]] NodeId AnyNode() { return NodeId(source_.Below(7)); }

 private:
  [[nodiscard]] Body AnyBody(Term term);
  [[nodiscard]] Term AnyTerm();
  [[nodiscard]] Position AnyPosition();
  [[nodiscard]] AppendRequest AnyAppend(Term term);
  [[nodiscard]] Health AnyHealth() { return static_cast<Health>(source_.Below(3)); }
  [[nodiscard]] BootId AnyBoot() { return BootId(source_.Below(4)); }
  [[nodiscard]] std::vector<ReadId> AnyReads();

  ByteSource& source_;
  const Raft& core_;
};

}  // namespace keel::raft
