// One attempt to connect to a server that may have several names, each with several addresses.
//
// The dialer works in steps: it looks up a name, or it connects to one address, with a TLS
// handshake if necessary. The next step starts when the last one fails, or soon if it takes long,
// while the earlier ones go on (RFC 8305). The first connection wins. So a dead address or a silent
// name costs a fraction of a second. The destructor cancels the attempt. The class belongs to the
// executor of its Network, and does no I/O itself.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/executor.h"
#include "net/io/name_cache.h"
#include "net/io/network.h"
#include "net/lifetime_token.h"
#include "net/tls/client.h"

namespace keel::net {

class Dialer {
 public:
  // A step waits at most this long for the one before it.
  static constexpr uint64_t kStaggerUs = 200'000;

  // All of these must outlive the dialer.
  struct Environment {
    Executor* executor = nullptr;
    Network* network = nullptr;
    NameCache* names = nullptr;
    tls::Client* tls = nullptr;  // for addresses with TLS
  };
  struct Options {
    std::vector<Address> addresses;  // at least one
    // Each value begins with another address. Raise it after a failure, so that an address that
    // accepts connections but does not serve them cannot win for ever.
    size_t rotation = 0;
    // The limit for each step, so a lookup does not shorten the time to connect. 0 means none.
    uint64_t step_timeout_us = 0;
    uint64_t user_timeout_us = 0;  // see Network::ListenOptions
  };
  struct Outcome {
    Result<std::unique_ptr<ByteStream>> stream;
    bool has_tls = false;
    bool is_refused = false;  // an address has refused the connection, and none has accepted it
  };

  // Calls `done` once, in a later task. The callback may destroy the dialer.
  Dialer(const Environment& environment, Options options, OnceCallback<Outcome> done);
  ~Dialer();
  Dialer(const Dialer&) = delete;
  Dialer& operator=(const Dialer&) = delete;

  // True while the attempt waits for DNS.
  [[nodiscard]] bool is_resolving() const;

 private:
  struct Step {
    Address address;
    std::string ip;  // empty if the step looks up the name, or connects to a Unix socket
    TimerId timeout;
    NameCache::Request lookup;
    std::unique_ptr<Network::Operation> connecting;
    std::unique_ptr<tls::Handshake> handshake;
  };

  void StartNextStep();
  void OnFound(Step* step, const Network::LookupResult& found);
  void OnConnect(Step* step, Network::ConnectResult result);
  void OnTimeout(Step* step);
  void Fail(Step* step, const Status& why);
  void EndStep(Step* step);
  void EndAllSteps();
  void Succeed(Step* step, std::unique_ptr<ByteStream> stream);
  void GiveUp();

  const Environment environment_;
  const Options options_;
  OnceCallback<Outcome> done_;
  std::list<Step> planned_;
  std::list<Step> running_;
  TimerId stagger_;
  // Sorted by message, so that attempts that fail for the same reasons give the same error.
  std::map<std::string, Status> errors_;
  bool was_refused_ = false;
  bool was_accepted_ = false;
  LifetimeToken alive_;
};

}  // namespace keel::net
