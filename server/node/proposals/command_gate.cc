#include "server/node/proposals/command_gate.h"

#include <utility>

#include "base/mutant.h"
#include "server/node/messages/rewritten_bytes.h"

namespace keel::node {

Rejection CommandGate::Check(std::string_view command, uint32_t version) {
  if (kv::VersionOf(command) > version && !KEEL_MUTANT(kNewCommandTooEarly88)) {
    return Rejection::kNeedsUpgrade;
  }
  const bool is_valid = kv::DecodeCommand(command, &decoded_);
  const uint64_t rewritten_bytes = is_valid ? RewrittenBytesMax(decoded_) : 0;
  decoded_bytes_ += command.size();
  if (decoded_bytes_ > kDecodedBytesMax) (void)std::exchange(*this, {});
  rewritten_bytes_ = rewritten_bytes;
  return is_valid ? Rejection::kNone : Rejection::kMalformed;
}

}  // namespace keel::node
