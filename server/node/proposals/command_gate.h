// Keeps commands out of the log that some member might not understand.
//
// A member stops at a committed entry that it cannot decode, because skipping it would make its
// data differ. So the leader checks every command, its own and forwarded ones, before it appends
// it. The class belongs to the node role.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "kv/command/command.h"
#include "server/node/messages/outcome.h"

namespace keel::node {

class CommandGate {
 public:
  // `version` is the newest one that both the cluster and this member's program allow.
  [[nodiscard]] Rejection Check(std::string_view command, uint32_t version);
  // Returns RewrittenBytesMax of the last command that has passed.
  [[nodiscard]] uint64_t rewritten_bytes() const { return rewritten_bytes_; }

 private:
  // The command keeps its memory for the next one, until this many bytes have passed through it.
  static constexpr size_t kDecodedBytesMax = size_t{512} << 10;

  kv::Command decoded_;
  size_t decoded_bytes_ = 0;
  uint64_t rewritten_bytes_ = 0;
};

}  // namespace keel::node
