// Sends requests through libkeel, which chooses the member and repeats requests if that is safe. If
// the server supports sessions, libkeel sends writes in a session, so that they take effect once.
//
// Call the methods on the executor of the network, which later also runs `done`. The destructor
// stops the thread of libkeel. Replies that arrive after the executor has stopped are dropped.
#pragma once

#include <boost/asio/thread_pool.hpp>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "client/cpp/core/raw.h"
#include "jepsen/network/network.h"
#include "keel/client.h"
#include "keel/kv.h"

namespace keel::jepsen {

class Sdk {
 public:
  Sdk(Network* network, size_t nodes, uint64_t seed);

  using Done = std::function<void(Result<std::string>)>;
  void SendRequest(std::string_view path, std::string request, uint64_t timeout_us, Done done);
  // Runs a function that makes waiting calls of libkeel, on another thread.
  void Call(std::function<Status(const keel::Kv&)> function, uint64_t timeout_us,
            std::function<void(Status)> done);

 private:
  Executor* const executor_;
  keel::Client client_;
  boost::asio::thread_pool threads_{16};  // they end before the client
};

// Returns how libkeel may repeat a failed attempt of this call.
[[nodiscard]] keel::Retry RetryOf(std::string_view path);

}  // namespace keel::jepsen
