// Runs one TLS handshake. It has no time limit: its owner destroys it to give up. One executor.
#pragma once

#include <memory>

#include "base/once_callback.h"
#include "net/lifetime_token.h"
#include "net/tls/stream.h"

namespace keel::net::tls {

class Handshake final : private StreamOwner {
 public:
  // Called once, in a later task, with the stream, even after a failure. The callback may destroy
  // the handshake.
  using Done = OnceCallback<Status, std::unique_ptr<Stream>>;

  Handshake(Executor* executor, std::unique_ptr<Stream> stream, Done done);

 private:
  void OnReadable() override { Continue(); }
  void OnWritable() override { Continue(); }
  void Continue();

  Executor* const executor_;
  std::unique_ptr<Stream> stream_;
  Done done_;
  LifetimeToken alive_;
};

}  // namespace keel::net::tls
