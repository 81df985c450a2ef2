// The client of an operation, and the options that apply to it. The methods of Kv set them.
//
// Plain values; any thread may use them.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/options.h"

namespace keel {

// The member to which a call is sent.
struct Target {
  enum class Kind : uint8_t { kAny, kLeader, kEndpoint };
  Target() = default;
  Target(Kind which, std::string address) : kind(which), endpoint(std::move(address)) {}

  [[nodiscard]] static Target Any() { return {}; }
  [[nodiscard]] static Target Leader() { return {Kind::kLeader, ""}; }
  // The address is written as in Options::endpoints, but need not be one of those.
  [[nodiscard]] static Target At(std::string address) {
    return {Kind::kEndpoint, std::move(address)};
  }

  Kind kind = Kind::kAny;
  std::string endpoint;
};

struct View {
  // Takes the options of the client.
  explicit View(Dispatcher* client);

  Dispatcher* core;
  std::string prefix;
  Milliseconds timeout;
  ReadMode read;
  std::optional<Target> target;
  std::vector<std::pair<std::string, std::string>> metadata;
  std::string traceparent;
  // Once this is true, calls end with CANCELLED. Only a worker's view has it.
  std::shared_ptr<const std::atomic<bool>> is_abandoned;
};

namespace internal {
// Returns a view whose calls stay in the current thread's trace, whichever thread makes them.
[[nodiscard]] View InCurrentTrace(View view);
}  // namespace internal

}  // namespace keel
