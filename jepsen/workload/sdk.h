// Sends requests through libkeel, which chooses the member and repeats requests if that is safe. If
// the server supports sessions, libkeel sends writes in a session, so that they take effect once.
//
// Call SendRequest on the executor of the network, which later also runs `done`. The destructor
// stops the thread of libkeel. Replies that arrive after the executor has stopped are dropped.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "jepsen/network/network.h"
#include "keel/client.h"
#include "keel/raw.h"

namespace keel::jepsen {

class Sdk {
 public:
  Sdk(Network* network, size_t nodes, uint64_t seed);

  using Done = std::function<void(Result<std::string>)>;
  void SendRequest(std::string_view path, std::string request, uint64_t timeout_us, Done done);

 private:
  Executor* const executor_;
  client::Client client_;
};

// Returns how libkeel may repeat a failed attempt of this call.
[[nodiscard]] client::Retry RetryOf(std::string_view path);

}  // namespace keel::jepsen
